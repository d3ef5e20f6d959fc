# A Docker Swarm stack that runs Chard on one or more machines:
#
#   deploy/prepare                                     # run once, and after each change to a file in deploy/
#   docker stack deploy -c swarm-stack.yml chard
#
# Variables set the images, replicas, published ports and reservations. deploy/laptop.env has values for one small machine.
# Add `-c deploy/admin-ports.yml` to publish the monitor and the other admin pages, and `-c deploy/own-workers.yml` to run
# WORKER_IMAGE in the workers. See deploy/README.md for the guide.
# deploy/prepare ends the name of each config and secret with a hash of its file.
version: "3.9"

x-environment: &environment
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTLP_URL-https://haproxy:4318}
  # deploy/healthcheck ends a container that is not ready although these servers have been up for this long.
  HEALTHCHECK_SERVERS: rabbitmq1:5671 rabbitmq2:5671 rabbitmq3:5671 redis:6379 postgres1:5432 postgres2:5432 postgres3:5432
  HEALTHCHECK_READY_SECONDS: ${READY_SECONDS:-90}

# Docker 29 allows a container only 1,024 open files by default.
x-ulimits: &ulimits {nofile: {soft: "${OPEN_FILES:-65536}", hard: "${OPEN_FILES:-65536}"}}

# Each service adds its IDENTITY and that identity's secrets: see deploy/queues.yaml.
x-chard: &chard
  image: ${CHARD_IMAGE:-chard:latest}
  hostname: '{{.Task.Slot}}-{{printf "%.4s" .Task.ID}}'       # unique for each Swarm task
  init: true
  read_only: true
  networks: [net]
  configs: [{source: queues, target: /chard/queues.yaml, uid: "10001", gid: "0", mode: 0440}]
  volumes: [{type: tmpfs, target: /tmp}]
  # A deployment can restart the servers too. A rollback meanwhile would restore the old passwords and certificates.
  # All checks in this file may take 20 s. On a busy node, a shorter timeout restarts working containers, which adds load.
  healthcheck: &patient {start_period: 10m, timeout: 20s, retries: 4}
  # Docker's 10 s are too short while a server does not respond.
  stop_grace_period: 30s
  logging: &logging {driver: json-file, options: {max-size: 50m, max-file: "5"}}
  ulimits: *ulimits

x-deploy: &deploy
  placement: &anywhere
    constraints: [node.labels.chard.work != false]
    preferences: [spread: node.id]
  # Rolling update, two containers at a time. New ones start before old ones stop. An unhealthy one triggers a rollback.
  update_config: &update {parallelism: 2, delay: 10s, order: start-first, failure_action: rollback, monitor: 20s}
  rollback_config: {parallelism: 2, order: start-first}
  restart_policy: &restart {condition: any, delay: 5s}
  resources: &resources
    limits: {cpus: "${CPUS:-2}", memory: 1G}
    reservations: {cpus: "${RESERVED_CPUS:-0.25}", memory: "${RESERVED_MEMORY:-128M}"}

# Stateful services are pinned to the nodes labelled chard.member=1, 2 and 3, which hold their data. A node without the
# label can run any of them, which suits a single-node Swarm. See "Nodes" in deploy/README.md.
x-member-1: &member-1 {constraints: [node.labels.chard.member != 0, node.labels.chard.member != 2, node.labels.chard.member != 3]}
x-member-2: &member-2 {constraints: [node.labels.chard.member != 0, node.labels.chard.member != 1, node.labels.chard.member != 3]}
x-member-3: &member-3 {constraints: [node.labels.chard.member != 0, node.labels.chard.member != 1, node.labels.chard.member != 2]}
x-members: &members {constraints: [node.labels.chard.member != 0], preferences: [spread: node.id]}

x-one: &one
  endpoint_mode: dnsrr                               # the name resolves to the container's address
  restart_policy: *restart
  # Swarm rolls back only for a failure within `monitor`. A busy node can report an exit more than 10 s late.
  update_config: &replace {order: stop-first, failure_action: rollback, monitor: 1m}

x-rabbitmq: &rabbitmq
  image: ${RABBITMQ_IMAGE:-rabbitmq:4.2-management}
  networks: [net]
  environment:
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: +sbwt none +sbwtdcpu none +sbwtdio none -proto_dist inet_tls -ssl_dist_optfile /etc/rabbitmq/inter-node-tls.config
    RABBITMQ_CTL_ERL_ARGS: -proto_dist inet_tls -ssl_dist_optfile /etc/rabbitmq/inter-node-tls.config
  entrypoint: [bash, /start.sh]
  configs:
    - {source: rabbitmq_start, target: /start.sh}
    - &check-certificate {source: check_certificate, target: /check-certificate.sh}
    - {source: rabbitmq, target: /etc/rabbitmq/conf.d/20-chard.conf}
    - {source: rabbitmq_advanced, target: /etc/rabbitmq/advanced.config}
    - {source: rabbitmq_plugins, target: /etc/rabbitmq/enabled_plugins}
    - {source: rabbitmq_tls, target: /etc/rabbitmq/inter-node-tls.config}
    - {source: rabbitmq_users, target: /etc/rabbitmq/users.json}
  secrets:
    - ca.crt
    - {source: rabbitmq.pem, target: tls.pem, uid: "999", mode: 0400}
    - consul_rabbitmq
    - rabbitmq_password
    - rabbitmq_worker
    - rabbitmq_beat
    - rabbitmq_gateway
    - rabbitmq_monitor
    - rabbitmq_autoscaler
    - rabbitmq_admin
    - {source: erlang_cookie, target: /var/lib/rabbitmq/.erlang.cookie, uid: "999", gid: "999", mode: 0400}
  # Swarm's DNS lists only healthy containers, and a node looks up its peers during startup. So a node counts as healthy
  # as soon as its peers can reach it. HAProxy checks whether it can serve clients.
  healthcheck: {test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/25672"], interval: 3s, timeout: 20s, retries: 10, start_period: 10m}
  stop_grace_period: 1m
  logging: *logging
  ulimits: *ulimits

x-postgres: &postgres
  image: ${PATRONI_IMAGE:-chard-postgres:latest}      # built from deploy/postgres/Dockerfile
  networks: [net]
  init: true
  entrypoint:
    - sh
    - -c
    - sh /check-certificate.sh && install -d -o postgres -g postgres -m 700 /var/lib/postgresql/data &&
      HOME=/var/lib/postgresql exec setpriv --reuid=postgres --regid=postgres --init-groups patroni /etc/patroni.yml
  configs: [{source: patroni, target: /etc/patroni.yml}, {source: postgres_roles, target: /roles.sh}, *check-certificate]
  secrets: [ca.crt, {source: postgres.pem, target: tls.pem, uid: "999", mode: 0400}, consul_postgres, patroni_password, postgres_worker, postgres_monitor, postgres_admin]
  stop_grace_period: 1m
  logging: *logging
  ulimits: *ulimits

services:
  # --- load balancer: one address for clients --------------------------------------------------------------------------
  haproxy:
    image: ${HAPROXY_IMAGE:-haproxy:2.8}
    networks: {net: {aliases: [postgres, consul-api, rabbitmq]}, private: {}}
    configs: [{source: haproxy, target: /usr/local/etc/haproxy/haproxy.cfg}, *check-certificate]
    healthcheck: {test: [CMD, sh, /check-certificate.sh], interval: 5s, timeout: 20s, retries: 3}
    secrets: [ca.crt, {source: haproxy.pem, target: tls.pem, uid: "99", mode: 0400}, {source: public.pem, uid: "99", mode: 0400}, redis_haproxy, consul_haproxy, admin_password]
    ports:
      - "${AMQP_PORT:-5671}:5671"
      - "${REDIS_PORT:-6379}:6379"
      - "${GATEWAY_PORT:-8443}:8443"
    # Connections stay open this long when a container is replaced. Removing the stack's network waits this long too.
    stop_grace_period: 30s
    logging: *logging
    ulimits: *ulimits
    deploy:
      replicas: ${HAPROXY_REPLICAS:-2}
      placement: *anywhere
      update_config: *update
      rollback_config: {order: start-first}
      restart_policy: *restart
      resources: {limits: {memory: 256M}}

  # --- servers ---------------------------------------------------------------------------------------------------------
  consul:
    image: &consul-image "${CONSUL_IMAGE:-hashicorp/consul:1.19}"
    hostname: "consul{{.Task.Slot}}"
    networks: [net]
    # Consul refuses to start a week after the time in this file (server_rejoin_age_max). It holds nothing else.
    entrypoint: [sh, -c, 'rm -f /consul/data/server_metadata.json && exec docker-entrypoint.sh "$$@"', consul]
    command: [agent, '-bind={{ GetPrivateInterfaces | include "network" "${SUBNET:-10.77.0.0/20}" | attr "address" }}']
    environment: &consul-cli
      CONSUL_HTTP_ADDR: https://localhost:8500
      CONSUL_CACERT: /run/secrets/ca.crt
      CONSUL_CLIENT_CERT: /run/secrets/tls.pem
      CONSUL_CLIENT_KEY: /run/secrets/tls.pem
      CONSUL_HTTP_TOKEN_FILE: /run/secrets/consul_root
    configs: [{source: consul, target: /consul/config/server.hcl}]
    secrets: [ca.crt, &consul-certificate {source: consul.pem, target: tls.pem, uid: "100", mode: 0400}, consul_root, gossip_key]
    volumes: ["consul:/consul/data"]
    # Does not require a leader: the first election needs DNS names, which only healthy containers have.
    healthcheck: {test: [CMD, consul, catalog, datacenters], interval: 10s, timeout: 20s, retries: 5}
    logging: *logging
    ulimits: *ulimits
    deploy:
      replicas: 3
      placement: *members
      # A server that restarts with a new address can vote again after about 80 s.
      update_config: {<<: *replace, parallelism: 1, delay: 90s}
      rollback_config: {parallelism: 1, delay: 90s, order: stop-first}
      restart_policy: *restart
      resources: {limits: {memory: 512M}}

  rabbitmq1: {<<: *rabbitmq, hostname: rabbitmq1, volumes: ["rabbitmq1:/var/lib/rabbitmq"], deploy: {<<: *one, placement: *member-1, resources: &broker {limits: {memory: 2G}}}}
  rabbitmq2: {<<: *rabbitmq, hostname: rabbitmq2, volumes: ["rabbitmq2:/var/lib/rabbitmq"], deploy: {<<: *one, placement: *member-2, resources: *broker}}
  rabbitmq3: {<<: *rabbitmq, hostname: rabbitmq3, volumes: ["rabbitmq3:/var/lib/rabbitmq"], deploy: {<<: *one, placement: *member-3, resources: *broker}}

  redis:
    image: &redis-image "${REDIS_IMAGE:-redis:7}"
    hostname: "{{.Node.ID}}-{{.Task.Slot}}.redis.internal"       # the certificate lists *.redis.internal
    networks: [net]
    entrypoint: [sh, /node.sh]
    configs: [{source: redis_start, target: /node.sh}, &redis-settings {source: redis, target: /etc/redis.conf}, &redis-admin {source: redis_cli, target: /usr/local/bin/redis-admin, mode: 0555}]
    secrets: &redis-secrets [ca.crt, {source: redis.pem, target: tls.pem, uid: "999", mode: 0400}, redis_node, redis_haproxy, redis_password,
              redis_worker, redis_beat, redis_gateway, redis_monitor, redis_autoscaler, redis_admin]
    volumes: ["redis:/data"]
    healthcheck: {test: [CMD-SHELL, "redis-admin ping | grep -q -e PONG -e LOADING -e MASTERDOWN -e BUSY"], interval: 5s, timeout: 20s, retries: 5}
    logging: *logging
    ulimits: *ulimits
    deploy:
      replicas: 6
      endpoint_mode: dnsrr
      placement: *members
      update_config: {<<: *replace, parallelism: 1, delay: 30s}
      rollback_config: {parallelism: 1, delay: 30s, order: stop-first}
      restart_policy: *restart
      resources: {limits: {memory: 1G}}

  postgres1:
    <<: *postgres
    hostname: postgres1
    environment: {NODE: postgres1, PATRONICTL_CONFIG_FILE: /etc/patroni.yml}
    volumes: ["postgres:/var/lib/postgresql/data"]   # the volume of release 0.1.0
    deploy: {<<: *one, placement: *member-1, resources: &database {limits: {memory: 2G}}}
  postgres2:
    <<: *postgres
    hostname: postgres2
    environment: {NODE: postgres2, PATRONICTL_CONFIG_FILE: /etc/patroni.yml}
    volumes: ["postgres2:/var/lib/postgresql/data"]
    deploy: {<<: *one, placement: *member-2, resources: *database}
  postgres3:
    <<: *postgres
    hostname: postgres3
    environment: {NODE: postgres3, PATRONICTL_CONFIG_FILE: /etc/patroni.yml}
    volumes: ["postgres3:/var/lib/postgresql/data"]
    deploy: {<<: *one, placement: *member-3, resources: *database}

  chroma1: &chroma
    image: ${CHROMA_IMAGE:-chromadb/chroma:1.5.9}
    networks: [private]
    command: [run, --host, 0.0.0.0, --port, "8000", --path, /data]
    volumes: ["chroma1:/data"]
    healthcheck: {test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/8000"], interval: 5s, timeout: 20s, retries: 5, start_period: 1m}
    logging: *logging
    ulimits: *ulimits
    deploy: {<<: *one, placement: *member-1, resources: *database}
  chroma2: {<<: *chroma, volumes: ["chroma2:/data"], deploy: {<<: *one, placement: *member-2, resources: *database}}

  ollama:
    image: ${OLLAMA_IMAGE:-ollama/ollama:0.11.4}
    networks: [private]
    volumes: ["ollama:/root/.ollama"]
    healthcheck: {test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/11434"], interval: 5s, timeout: 20s, retries: 5}
    logging: *logging
    ulimits: *ulimits
    deploy: {placement: *member-3, restart_policy: *restart, update_config: {order: stop-first}}

  # --- jobs: idempotent, run on every deployment --------------------------------------------------------------------------
  redis-cluster:
    image: *redis-image
    networks: [net]
    entrypoint: [sh, /cluster.sh]
    configs: [{source: redis_cluster, target: /cluster.sh}, *redis-settings, *redis-admin]
    secrets: *redis-secrets
    deploy: &job {mode: replicated-job, restart_policy: {condition: on-failure, delay: 3s, max_attempts: 200}}
  consul-tokens:
    image: *consul-image
    networks: [net]
    entrypoint: [sh, /tokens.sh]
    environment: *consul-cli
    configs: [{source: consul_tokens, target: /tokens.sh}]
    secrets: [ca.crt, *consul-certificate, consul_root, consul_rabbitmq, consul_postgres, consul_haproxy, consul_prometheus,
              consul_worker, consul_beat, consul_gateway, consul_monitor, consul_autoscaler, consul_admin]
    deploy: *job
  topology: &admin
    <<: *chard
    command: [topology, apply]
    environment: {<<: *environment, IDENTITY: admin}
    secrets: [ca.crt, {source: admin.pem, target: tls.pem, uid: "10001", mode: 0400}, rabbitmq_admin, redis_admin, consul_admin, postgres_admin]
    healthcheck: {disable: true}
    deploy: *job
  tables: {<<: *admin, command: [shards, migrate]}
  # A container for `chard` commands that need more permissions than a worker has. Scale it to 1 while you need it.
  admin: {<<: *admin, entrypoint: [sleep], command: [infinity], deploy: {replicas: 0}}

  # --- Chard -------------------------------------------------------------------------------------------------------------
  worker-inference: &worker
    <<: *chard
    command: [worker, -Q, inference, -n, "inference@%h"]
    # With SWARM_SERVICE, a service that has run your own image does not start Chard's: see deploy/own-workers.yml.
    environment: {<<: *environment, IDENTITY: worker, SWARM_SERVICE: "{{.Service.Name}}"}
    secrets: [ca.crt, {source: worker.pem, target: tls.pem, uid: "10001", mode: 0400}, rabbitmq_worker, redis_worker, consul_worker, postgres_worker]
    # Longer than worker.grace_period in deploy/queues.yaml: running tasks finish, prefetched ones are requeued.
    stop_grace_period: 90s
    deploy: {<<: *deploy, replicas: "${INFERENCE_REPLICAS:-3}"}
  worker-health: {<<: *worker, command: [worker, -Q, health, -n, "health@%h"], deploy: {<<: *deploy, replicas: "${HEALTH_REPLICAS:-2}"}}
  worker-processing: {<<: *worker, command: [worker, -Q, processing, -n, "processing@%h"], deploy: {<<: *deploy, replicas: "${PROCESSING_REPLICAS:-2}"}}
  worker-training:
    <<: *worker
    command: [worker, -Q, training, -n, "training@%h"]
    deploy:
      <<: *deploy
      replicas: ${TRAINING_REPLICAS:-1}
      resources: {<<: *resources, limits: {cpus: "${TRAINING_CPUS:-4}", memory: 8G}}
  # For clients that can only send to Celery's default queue, such as gocelery. It is off, because that queue may have other workers.
  worker-default: {<<: *worker, command: [worker, -Q, celery, -n, "default@%h"], deploy: {<<: *deploy, replicas: "${DEFAULT_REPLICAS:-0}"}}

  beat:
    <<: *chard
    command: [beat]
    environment: {<<: *environment, IDENTITY: beat}
    secrets: [ca.crt, {source: beat.pem, target: tls.pem, uid: "10001", mode: 0400}, rabbitmq_beat, redis_beat, consul_beat]
    deploy: {<<: *deploy, replicas: "${BEAT_REPLICAS:-2}"}

  gateway:
    <<: *chard
    command: [gateway]
    environment: {<<: *environment, IDENTITY: gateway}
    secrets: [ca.crt, {source: gateway.pem, target: tls.pem, uid: "10001", mode: 0400}, rabbitmq_gateway, redis_gateway, consul_gateway]
    # Longer than gateway.drain_delay in deploy/queues.yaml, plus the time to answer the open requests.
    stop_grace_period: 30s
    deploy: {<<: *deploy, replicas: "${GATEWAY_REPLICAS:-2}"}

  autoscaler:
    <<: *chard
    command: [autoscale]
    # The Docker socket requires root and gives full control of the Swarm, so nothing else runs in this container.
    user: "0:0"
    cap_drop: [ALL]
    secrets: [ca.crt, {source: autoscaler.pem, target: tls.pem, uid: "0", mode: 0400}, rabbitmq_autoscaler, redis_autoscaler, consul_autoscaler]
    environment:
      <<: *environment
      IDENTITY: autoscaler
      CHARD_AUTOSCALE_SERVICES_WORKER_INFERENCE_MIN: ${INFERENCE_REPLICAS:-3}
      CHARD_AUTOSCALE_SERVICES_WORKER_HEALTH_MIN: ${HEALTH_REPLICAS:-2}
      CHARD_AUTOSCALE_SERVICES_WORKER_PROCESSING_MIN: ${PROCESSING_REPLICAS:-2}
      CHARD_AUTOSCALE_SERVICES_WORKER_TRAINING_MIN: ${TRAINING_REPLICAS:-1}
    volumes:
      - {type: tmpfs, target: /tmp}
      - {type: bind, source: "${DOCKER_SOCKET:-/var/run/docker.sock}", target: /var/run/docker.sock}
    deploy: {<<: *deploy, replicas: "${AUTOSCALER_REPLICAS:-2}", placement: {constraints: [node.role == manager]}}

  monitor:
    <<: *chard
    command: [monitor]
    environment: {<<: *environment, IDENTITY: monitor}
    secrets: [ca.crt, {source: monitor.pem, target: tls.pem, uid: "10001", mode: 0400}, rabbitmq_monitor, redis_monitor, consul_monitor, postgres_monitor, admin_password, session_key]
    hostname: "monitor{{.Task.Slot}}"
    volumes: [{type: tmpfs, target: /tmp}, "monitor:/data"]
    healthcheck: {<<: *patient, test: [CMD, healthcheck, "5555"]}
    # A history file allows one writer, so the old container stops before the new one starts.
    deploy: {<<: *deploy, replicas: "${MONITOR_REPLICAS:-2}", placement: *members, update_config: {<<: *update, parallelism: 1, order: stop-first}, rollback_config: {order: stop-first}}

  # --- observability -------------------------------------------------------------------------------------------------------
  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.53.5}
    networks: [net]
    command: [--config.file=/etc/prometheus/prometheus.yml, --web.config.file=/etc/prometheus/web.yml, --storage.tsdb.path=/prometheus]
    configs: [{source: prometheus, target: /etc/prometheus/prometheus.yml}, {source: prometheus_web, target: /etc/prometheus/web.yml}]
    secrets: [ca.crt, {source: prometheus.pem, target: tls.pem, uid: "65534", mode: 0400}, consul_prometheus]
    volumes: ["prometheus:/prometheus"]
    logging: *logging
    ulimits: *ulimits
    deploy: {placement: *member-3, restart_policy: *restart, update_config: *replace, resources: {limits: {memory: 2G}}}

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.1.0}
    networks: [net]
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/admin_password
      GF_SECURITY_COOKIE_SECURE: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_SERVER_PROTOCOL: https
      GF_SERVER_CERT_FILE: /run/secrets/tls.pem
      GF_SERVER_CERT_KEY: /run/secrets/tls.pem
    configs:
      - {source: grafana_sources, target: /etc/grafana/provisioning/datasources/chard.yaml}
      - {source: grafana_dashboards, target: /etc/grafana/provisioning/dashboards/chard.yaml}
      - {source: grafana_chard, target: /etc/grafana/provisioning/dashboards/chard.json}
    secrets: [ca.crt, {source: grafana.pem, target: tls.pem, uid: "472", mode: 0400}, admin_password]
    logging: *logging
    ulimits: *ulimits
    deploy: {placement: *anywhere, restart_policy: *restart, update_config: *replace, resources: {limits: {memory: 512M}}}

  jaeger:
    image: ${JAEGER_IMAGE:-jaegertracing/jaeger:2.5.0}
    networks: [private]
    logging: *logging
    ulimits: *ulimits
    deploy: {placement: *anywhere, restart_policy: *restart, resources: {limits: {memory: 1G}}}

networks:
  net:
    driver: overlay
    ipam: {config: [{subnet: "${SUBNET:-10.77.0.0/20}"}]}
  # For servers without TLS. Only HAProxy can reach them, and IPsec encrypts the traffic between Swarm nodes.
  private:
    driver: overlay
    driver_opts: {encrypted: "true"}

volumes:
  consul: {name: "${STACK:-chard}_consul_{{.Task.Slot}}"}
  redis: {name: "${STACK:-chard}_redis_{{.Task.Slot}}"}
  monitor: {name: "${STACK:-chard}_monitor_{{.Task.Slot}}"}
  rabbitmq1: {}
  rabbitmq2: {}
  rabbitmq3: {}
  postgres: {}
  postgres2: {}
  postgres3: {}
  chroma1: {}
  chroma2: {}
  ollama: {}
  prometheus: {}

secrets:
  # Certificates
  ca.crt: {file: deploy/secrets/ca.crt, name: "${STACK:-chard}-ca-crt-00000000"}
  public.pem: {file: deploy/secrets/public.pem, name: "${STACK:-chard}-public-pem-00000000"}
  haproxy.pem: {file: deploy/secrets/haproxy.pem, name: "${STACK:-chard}-haproxy-pem-00000000"}
  consul.pem: {file: deploy/secrets/consul.pem, name: "${STACK:-chard}-consul-pem-00000000"}
  rabbitmq.pem: {file: deploy/secrets/rabbitmq.pem, name: "${STACK:-chard}-rabbitmq-pem-00000000"}
  redis.pem: {file: deploy/secrets/redis.pem, name: "${STACK:-chard}-redis-pem-00000000"}
  postgres.pem: {file: deploy/secrets/postgres.pem, name: "${STACK:-chard}-postgres-pem-00000000"}
  prometheus.pem: {file: deploy/secrets/prometheus.pem, name: "${STACK:-chard}-prometheus-pem-00000000"}
  grafana.pem: {file: deploy/secrets/grafana.pem, name: "${STACK:-chard}-grafana-pem-00000000"}
  worker.pem: {file: deploy/secrets/worker.pem, name: "${STACK:-chard}-worker-pem-00000000"}
  beat.pem: {file: deploy/secrets/beat.pem, name: "${STACK:-chard}-beat-pem-00000000"}
  gateway.pem: {file: deploy/secrets/gateway.pem, name: "${STACK:-chard}-gateway-pem-00000000"}
  monitor.pem: {file: deploy/secrets/monitor.pem, name: "${STACK:-chard}-monitor-pem-00000000"}
  autoscaler.pem: {file: deploy/secrets/autoscaler.pem, name: "${STACK:-chard}-autoscaler-pem-00000000"}
  admin.pem: {file: deploy/secrets/admin.pem, name: "${STACK:-chard}-admin-pem-00000000"}
  # For your applications and for people
  rabbitmq_password: {file: deploy/secrets/rabbitmq_password, name: "${STACK:-chard}-rabbitmq-password-00000000"}
  redis_password: {file: deploy/secrets/redis_password, name: "${STACK:-chard}-redis-password-00000000"}
  admin_password: {file: deploy/secrets/admin_password, name: "${STACK:-chard}-admin-password-00000000"}
  # Within one service
  erlang_cookie: {file: deploy/secrets/erlang_cookie, name: "${STACK:-chard}-erlang-cookie-00000000"}
  gossip_key: {file: deploy/secrets/gossip_key, name: "${STACK:-chard}-gossip-key-00000000"}
  consul_root: {file: deploy/secrets/consul_root, name: "${STACK:-chard}-consul-root-00000000"}
  redis_node: {file: deploy/secrets/redis_node, name: "${STACK:-chard}-redis-node-00000000"}
  patroni_password: {file: deploy/secrets/patroni_password, name: "${STACK:-chard}-patroni-password-00000000"}
  session_key: {file: deploy/secrets/session_key, name: "${STACK:-chard}-session-key-00000000"}
  # SERVER_IDENTITY: the password or token of one identity on one server
  rabbitmq_worker: {file: deploy/secrets/rabbitmq_worker, name: "${STACK:-chard}-rabbitmq-worker-00000000"}
  rabbitmq_beat: {file: deploy/secrets/rabbitmq_beat, name: "${STACK:-chard}-rabbitmq-beat-00000000"}
  rabbitmq_gateway: {file: deploy/secrets/rabbitmq_gateway, name: "${STACK:-chard}-rabbitmq-gateway-00000000"}
  rabbitmq_monitor: {file: deploy/secrets/rabbitmq_monitor, name: "${STACK:-chard}-rabbitmq-monitor-00000000"}
  rabbitmq_autoscaler: {file: deploy/secrets/rabbitmq_autoscaler, name: "${STACK:-chard}-rabbitmq-autoscaler-00000000"}
  rabbitmq_admin: {file: deploy/secrets/rabbitmq_admin, name: "${STACK:-chard}-rabbitmq-admin-00000000"}
  redis_worker: {file: deploy/secrets/redis_worker, name: "${STACK:-chard}-redis-worker-00000000"}
  redis_beat: {file: deploy/secrets/redis_beat, name: "${STACK:-chard}-redis-beat-00000000"}
  redis_gateway: {file: deploy/secrets/redis_gateway, name: "${STACK:-chard}-redis-gateway-00000000"}
  redis_monitor: {file: deploy/secrets/redis_monitor, name: "${STACK:-chard}-redis-monitor-00000000"}
  redis_autoscaler: {file: deploy/secrets/redis_autoscaler, name: "${STACK:-chard}-redis-autoscaler-00000000"}
  redis_admin: {file: deploy/secrets/redis_admin, name: "${STACK:-chard}-redis-admin-00000000"}
  redis_haproxy: {file: deploy/secrets/redis_haproxy, name: "${STACK:-chard}-redis-haproxy-00000000"}
  postgres_worker: {file: deploy/secrets/postgres_worker, name: "${STACK:-chard}-postgres-worker-00000000"}
  postgres_monitor: {file: deploy/secrets/postgres_monitor, name: "${STACK:-chard}-postgres-monitor-00000000"}
  postgres_admin: {file: deploy/secrets/postgres_admin, name: "${STACK:-chard}-postgres-admin-00000000"}
  consul_worker: {file: deploy/secrets/consul_worker, name: "${STACK:-chard}-consul-worker-00000000"}
  consul_beat: {file: deploy/secrets/consul_beat, name: "${STACK:-chard}-consul-beat-00000000"}
  consul_gateway: {file: deploy/secrets/consul_gateway, name: "${STACK:-chard}-consul-gateway-00000000"}
  consul_monitor: {file: deploy/secrets/consul_monitor, name: "${STACK:-chard}-consul-monitor-00000000"}
  consul_autoscaler: {file: deploy/secrets/consul_autoscaler, name: "${STACK:-chard}-consul-autoscaler-00000000"}
  consul_admin: {file: deploy/secrets/consul_admin, name: "${STACK:-chard}-consul-admin-00000000"}
  consul_haproxy: {file: deploy/secrets/consul_haproxy, name: "${STACK:-chard}-consul-haproxy-00000000"}
  consul_rabbitmq: {file: deploy/secrets/consul_rabbitmq, name: "${STACK:-chard}-consul-rabbitmq-00000000"}
  consul_postgres: {file: deploy/secrets/consul_postgres, name: "${STACK:-chard}-consul-postgres-00000000"}
  consul_prometheus: {file: deploy/secrets/consul_prometheus, name: "${STACK:-chard}-consul-prometheus-00000000"}

# Configs with a template driver contain placeholders for secrets.
configs:
  queues: {file: deploy/queues.yaml, name: "${STACK:-chard}-queues-6e8a31fd", template_driver: golang}
  check_certificate: {file: deploy/check-certificate.sh, name: "${STACK:-chard}-check-certificate-36a575cc"}
  haproxy: {file: deploy/haproxy.cfg, name: "${STACK:-chard}-haproxy-b4eb34ce", template_driver: golang}
  rabbitmq: {file: deploy/rabbitmq/rabbitmq.conf, name: "${STACK:-chard}-rabbitmq-801e4059", template_driver: golang}
  rabbitmq_start: {file: deploy/rabbitmq/start.sh, name: "${STACK:-chard}-rabbitmq-start-bf8b3431"}
  rabbitmq_advanced: {file: deploy/rabbitmq/advanced.config, name: "${STACK:-chard}-rabbitmq-advanced-64a64578"}
  rabbitmq_plugins: {file: deploy/rabbitmq/enabled_plugins, name: "${STACK:-chard}-rabbitmq-plugins-6193792c"}
  rabbitmq_tls: {file: deploy/rabbitmq/inter-node-tls.config, name: "${STACK:-chard}-rabbitmq-tls-29b9c99a"}
  rabbitmq_users: {file: deploy/rabbitmq/users.json.tmpl, name: "${STACK:-chard}-rabbitmq-users-7484921d", template_driver: golang}
  redis: {file: deploy/redis/redis.conf, name: "${STACK:-chard}-redis-217d514c", template_driver: golang}
  redis_start: {file: deploy/redis/node.sh, name: "${STACK:-chard}-redis-start-e7211464"}
  redis_cluster: {file: deploy/redis/cluster.sh, name: "${STACK:-chard}-redis-cluster-7fb9965a"}
  redis_cli: {file: deploy/redis/admin.sh, name: "${STACK:-chard}-redis-cli-0fb2d885"}
  consul: {file: deploy/consul/server.hcl, name: "${STACK:-chard}-consul-c597f748", template_driver: golang}
  consul_tokens: {file: deploy/consul/tokens.sh, name: "${STACK:-chard}-consul-tokens-b54bfeb8"}
  patroni: {file: deploy/postgres/patroni.yml, name: "${STACK:-chard}-patroni-7f26fb33", template_driver: golang}
  postgres_roles: {file: deploy/postgres/roles.sh, name: "${STACK:-chard}-postgres-roles-b70c77e6"}
  prometheus: {file: deploy/prometheus.yml, name: "${STACK:-chard}-prometheus-cda0aecf", template_driver: golang}
  prometheus_web: {file: deploy/prometheus-web.yml, name: "${STACK:-chard}-prometheus-web-e965999b"}
  grafana_sources: {file: deploy/grafana/sources.yaml, name: "${STACK:-chard}-grafana-sources-3529e814"}
  grafana_dashboards: {file: deploy/grafana/dashboards.yaml, name: "${STACK:-chard}-grafana-dashboards-7ce1ee6b"}
  grafana_chard: {file: deploy/grafana/chard.json, name: "${STACK:-chard}-grafana-chard-9aaba81e"}
