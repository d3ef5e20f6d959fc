# Stands in for RabbitMQ's official image, with the same user ID and paths. The context is conda-forge's installation.
FROM debian:bookworm-slim
ARG PREFIX
COPY . $PREFIX
ENV PATH=$PREFIX/lib/rabbitmq/sbin:$PREFIX/lib/erlang/bin:$PATH RABBITMQ_LOGS=- HOME=/var/lib/rabbitmq LANG=C.UTF-8
RUN groupadd -g 999 rabbitmq && useradd -u 999 -g rabbitmq -d /var/lib/rabbitmq rabbitmq \
 && sed -i 's/^SYS_PREFIX=.*/SYS_PREFIX=/' $PREFIX/lib/rabbitmq/sbin/rabbitmq-defaults \
 && install -d -o rabbitmq -g rabbitmq /var/lib/rabbitmq /var/log/rabbitmq /etc/rabbitmq /etc/rabbitmq/conf.d
ARG ENTRYPOINT
RUN printf '%s\n' "$ENTRYPOINT" >/usr/local/bin/docker-entrypoint.sh && chmod 755 /usr/local/bin/docker-entrypoint.sh
VOLUME /var/lib/rabbitmq
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["rabbitmq-server"]
