# Debian's packages of the stack's servers, a stage for each official image that they stand in for: same user ids, same
# paths, same environment variables, as far as swarm-stack.yml uses them. images.py builds them under the official names.
FROM debian:bookworm-slim AS servers
RUN groupadd -g 999 service && useradd -u 999 -g service -d /nonexistent service \
 && printf 'create_main_cluster = false\n' >/tmp/createcluster && mkdir -p /etc/postgresql-common \
 && mv /tmp/createcluster /etc/postgresql-common/createcluster.conf \
 && apt-get update && apt-get install -y -o Dpkg::Options::=--force-confold \
      redis-server redis-tools postgresql-15 haproxy python3 python3-yaml iproute2 \
 && rm -rf /var/lib/apt/lists/*
# Consul is in Debian 11 only; Prometheus of Debian 12 was built without its discovery by Consul. Both need libc alone.
RUN sed -n 's/ bookworm / bullseye /p;T;q' /etc/apt/sources.list >/etc/apt/sources.list.d/bullseye.list \
 && apt-get update && cd /tmp && apt-get download consul/bullseye prometheus/bullseye \
 && for package in *.deb; do dpkg-deb -x "$package" files; done \
 && install -m 755 files/usr/bin/consul files/usr/bin/prometheus files/usr/bin/promtool /bin/ \
 && cp -r files/usr/share/prometheus /usr/share/ \
 && rm -rf /tmp/* /etc/apt/sources.list.d/bullseye.list /var/lib/apt/lists/*
COPY lib.sh /usr/local/lib/stand-in.sh

FROM servers AS redis
RUN usermod -o -u 999 redis && groupmod -o -g 999 redis && usermod -g 999 redis && install -d -o redis -g redis /data
COPY redis.sh /usr/local/bin/docker-entrypoint.sh
VOLUME /data
WORKDIR /data
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]

FROM servers AS postgres
RUN usermod -o -u 999 postgres && groupmod -o -g 999 postgres && usermod -g 999 postgres \
 && sed -i "s/^#*listen_addresses = .*/listen_addresses = '*'/" /usr/share/postgresql/15/postgresql.conf.sample \
 && mkdir -p /docker-entrypoint-initdb.d /var/lib/postgresql/data \
 && chown -R postgres:postgres /var/lib/postgresql /var/run/postgresql && chmod 3777 /var/run/postgresql
ENV PGDATA=/var/lib/postgresql/data PATH=/usr/lib/postgresql/15/bin:$PATH LANG=C.UTF-8
COPY postgres.sh /usr/local/bin/docker-entrypoint.sh
VOLUME /var/lib/postgresql/data
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]

FROM servers AS haproxy
RUN usermod -o -u 99 haproxy && groupmod -o -g 99 haproxy && usermod -g 99 haproxy \
 && install -d -o haproxy -g haproxy /usr/local/etc/haproxy /var/lib/haproxy
STOPSIGNAL SIGUSR1
USER haproxy
WORKDIR /var/lib/haproxy
ENTRYPOINT ["haproxy", "-W", "-db"]
CMD ["-f", "/usr/local/etc/haproxy/haproxy.cfg"]

FROM servers AS consul
RUN groupadd -o -g 1000 consul && useradd -o -u 100 -g 1000 consul && install -d -o consul -g 1000 /consul/data /consul/config
COPY consul.sh /usr/local/bin/docker-entrypoint.sh
VOLUME /consul/data
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["agent", "-dev", "-client", "0.0.0.0"]

FROM servers AS prometheus
RUN install -d -o nobody -g nogroup /etc/prometheus /prometheus
USER nobody
VOLUME /prometheus
WORKDIR /prometheus
ENTRYPOINT ["/bin/prometheus"]
CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]

# Grafana and Jaeger are in no package. These two only check what the stack mounts and posts, and say so.
FROM servers AS grafana
COPY grafana.py /grafana.py
USER 472
ENTRYPOINT ["python3", "/grafana.py"]

FROM servers AS jaeger
COPY jaeger.py /jaeger.py
USER 10001
ENTRYPOINT ["python3", "/jaeger.py"]
