# A Docker Swarm stack that runs Chard on one or more machines:
#
#   deploy/prepare                                     # run once, and after each change to a file in deploy/
#   docker stack deploy -c swarm-stack.yml chard
#
# Variables set the images, replicas, published ports and reservations. deploy/laptop.env has values for one small machine.
# See deploy/README.md for the guide. deploy/prepare ends each config's name with a hash of its file.
version: "3.9"

x-chard: &chard
  image: ${CHARD_IMAGE:-chard:latest}
  hostname: '{{.Task.Slot}}-{{printf "%.4s" .Task.ID}}'       # unique for each Swarm task
  environment: &environment {OTEL_EXPORTER_OTLP_ENDPOINT: "${OTLP_URL-http://jaeger:4318}"}
  init: true
  read_only: true
  networks: [net]
  configs: [{source: queues, target: /chard/queues.yaml}]
  secrets: [rabbitmq_password, redis_password, postgres_password, admin_password, session_key]
  volumes: [{type: tmpfs, target: /tmp}]
  logging: &logging {driver: json-file, options: {max-size: 50m, max-file: "5"}}

x-deploy: &deploy
  placement: &anywhere
    constraints: [node.platform.arch == x86_64, node.labels.chard.work != false]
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
  update_config: {order: stop-first}

x-rabbitmq: &rabbitmq
  image: ${RABBITMQ_IMAGE:-rabbitmq:4.2-management}
  networks: [net]
  environment: {RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "+sbwt none +sbwtdcpu none +sbwtdio none"}
  entrypoint: [bash, /start.sh]
  configs:
    - {source: rabbitmq_start, target: /start.sh}
    - {source: rabbitmq, target: /etc/rabbitmq/conf.d/20-chard.conf}
    - {source: rabbitmq_advanced, target: /etc/rabbitmq/advanced.config}
    - {source: rabbitmq_plugins, target: /etc/rabbitmq/enabled_plugins}
  secrets:
    - rabbitmq_password
    - {source: erlang_cookie, target: /var/lib/rabbitmq/.erlang.cookie, uid: "999", gid: "999", mode: 0400}
  # Swarm's DNS lists only healthy containers, and a node looks up its peers during startup. So a node counts as healthy
  # as soon as its peers can reach it. HAProxy checks whether it can serve clients.
  healthcheck: {test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/25672"], interval: 2s, timeout: 5s, retries: 10, start_period: 2m}
  stop_grace_period: 1m
  logging: *logging

services:
  # --- load balancer: one address for clients --------------------------------------------------------------------------
  haproxy:
    image: ${HAPROXY_IMAGE:-haproxy:2.8}
    networks: [net]
    configs: [{source: haproxy, target: /usr/local/etc/haproxy/haproxy.cfg}]
    secrets: [redis_password, admin_password]
    ports:
      - "${AMQP_PORT:-5672}:5672"
      - "${REDIS_PORT:-6379}:6379"
      - "${GATEWAY_PORT:-8080}:8080"
      - "${MONITOR_PORT:-5555}:5555"
      - "${MANAGEMENT_PORT:-15672}:15672"
      - "${STATS_PORT:-8404}:8404"
      - "${CONSUL_PORT:-8500}:8501"
      - "${PROMETHEUS_PORT:-9090}:9090"
      - "${JAEGER_PORT:-16686}:16686"
    # Connections stay open this long when a container is replaced. Removing the stack's network waits this long too.
    stop_grace_period: 30s
    logging: *logging
    deploy:
      replicas: ${HAPROXY_REPLICAS:-2}
      placement: *anywhere
      update_config: *update
      restart_policy: *restart
      resources: {limits: {memory: 256M}}

  # --- servers ---------------------------------------------------------------------------------------------------------
  consul:
    image: ${CONSUL_IMAGE:-hashicorp/consul:1.19}
    hostname: "consul{{.Task.Slot}}"
    networks: [net]
    command:
      - agent
      - -server
      - -ui
      - -bootstrap-expect=3
      - -retry-join=tasks.consul
      - -retry-interval=2s
      - -client=0.0.0.0
      - '-bind={{ GetPrivateInterfaces | include "network" "${SUBNET:-10.77.0.0/20}" | attr "address" }}'
      - -hcl=leave_on_terminate = false
      - -hcl=performance { raft_multiplier = 1 }
      - -hcl=limits { http_max_conns_per_client = 8000 }         # all connections come from HAProxy
      - -hcl=telemetry { prometheus_retention_time = "60s" }
    volumes: ["consul:/consul/data"]
    # Does not require a leader: the first election needs DNS names, which only healthy containers have.
    healthcheck: {test: [CMD, consul, info], interval: 5s, timeout: 10s, retries: 5}
    logging: *logging
    deploy:
      replicas: 3
      placement: *members
      # A server that restarts with a new address can vote again after about 80 s.
      update_config: {parallelism: 1, delay: 90s, order: stop-first}
      restart_policy: *restart
      resources: {limits: {memory: 512M}}

  rabbitmq1: {<<: *rabbitmq, hostname: rabbitmq1, volumes: ["rabbitmq1:/var/lib/rabbitmq"], deploy: {<<: *one, placement: *member-1, resources: &broker {limits: {memory: 2G}}}}
  rabbitmq2: {<<: *rabbitmq, hostname: rabbitmq2, volumes: ["rabbitmq2:/var/lib/rabbitmq"], deploy: {<<: *one, placement: *member-2, resources: *broker}}
  rabbitmq3: {<<: *rabbitmq, hostname: rabbitmq3, volumes: ["rabbitmq3:/var/lib/rabbitmq"], deploy: {<<: *one, placement: *member-3, resources: *broker}}

  redis:
    image: &redis-image "${REDIS_IMAGE:-redis:7}"
    hostname: "redis{{.Task.Slot}}"
    networks: [net]
    entrypoint: [sh, /node.sh]
    environment: {MACHINE: "{{.Node.ID}}"}
    configs: [{source: redis_node, target: /node.sh}, {source: redis, target: /etc/redis.conf}]
    secrets: [redis_password]
    volumes: ["redis:/data"]
    healthcheck: {test: [CMD-SHELL, "redis-cli ping | grep -q -e PONG -e NOAUTH"], interval: 3s, timeout: 5s, retries: 5}
    logging: *logging
    deploy:
      replicas: 6
      endpoint_mode: dnsrr
      placement: *members
      update_config: {parallelism: 1, delay: 30s, order: stop-first}
      restart_policy: *restart
      resources: {limits: {memory: 1G}}

  postgres:
    image: &postgres-image "${POSTGRES_IMAGE:-postgres:15}"
    hostname: postgres
    networks: [net]
    # PGDATA is set because the image's default path changed in PostgreSQL 18.
    environment: {POSTGRES_USER: chard, POSTGRES_DB: chard, POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password, PGDATA: &pgdata /var/lib/postgresql/data}
    # Limits the WAL kept for an unavailable replica. A replica that falls further behind needs a new base backup.
    command: [postgres, -c, max_slot_wal_keep_size=10GB]
    configs: [{source: postgres_primary, target: /docker-entrypoint-initdb.d/replication.sh}]
    secrets: [postgres_password]
    volumes: ["postgres:/var/lib/postgresql/data"]
    # Status 1 means that PostgreSQL rejects clients during crash recovery. A restart would start the recovery over.
    healthcheck: &postgres-health {test: [CMD-SHELL, "test -e /tmp/copying || pg_isready -h 127.0.0.1 -U chard || test $$? = 1"], interval: 5s, timeout: 5s, retries: 5, start_period: 1m}
    stop_grace_period: 1m
    logging: *logging
    deploy: {<<: *one, placement: *member-1, resources: &database {limits: {memory: 2G}}}
  postgres-replica:
    image: *postgres-image
    networks: [net]
    entrypoint: [bash, /replica.sh]
    environment: {PGDATA: *pgdata}
    configs: [{source: postgres_replica, target: /replica.sh}]
    secrets: [postgres_password]
    volumes: ["postgres_replica:/var/lib/postgresql/data"]
    healthcheck: *postgres-health
    stop_grace_period: 1m
    logging: *logging
    deploy: {<<: *one, placement: *member-2, resources: *database}

  chroma1: &chroma
    image: ${CHROMA_IMAGE:-chromadb/chroma:1.5.9}
    networks: [net]
    command: [run, --host, 0.0.0.0, --port, "8000", --path, /data]
    volumes: ["chroma1:/data"]
    healthcheck: {test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/8000"], interval: 5s, timeout: 5s, retries: 5, start_period: 1m}
    logging: *logging
    deploy: {<<: *one, placement: *member-1, resources: *database}
  chroma2: {<<: *chroma, volumes: ["chroma2:/data"], deploy: {<<: *one, placement: *member-2, resources: *database}}

  ollama:
    image: ${OLLAMA_IMAGE:-ollama/ollama:0.11.4}
    networks: [net]
    volumes: ["ollama:/root/.ollama"]
    healthcheck: {test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/11434"], interval: 5s, timeout: 5s, retries: 5}
    logging: *logging
    deploy: {placement: *member-3, restart_policy: *restart, update_config: {order: stop-first}}

  # --- jobs: idempotent, run on every deployment --------------------------------------------------------------------------
  redis-cluster:
    image: *redis-image
    networks: [net]
    entrypoint: [sh, /cluster.sh]
    configs: [{source: redis_cluster, target: /cluster.sh}]
    secrets: [redis_password]
    deploy: &job {mode: replicated-job, restart_policy: {condition: on-failure, delay: 3s, max_attempts: 200}}
  topology: {<<: *chard, command: [topology, apply], healthcheck: {disable: true}, deploy: *job}
  tables: {<<: *chard, command: [shards, migrate], healthcheck: {disable: true}, deploy: *job}

  # --- Chard -------------------------------------------------------------------------------------------------------------
  worker-inference: &worker
    <<: *chard
    command: [worker, -Q, inference, -n, "inference@%h"]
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

  beat: {<<: *chard, command: [beat], deploy: {<<: *deploy, replicas: "${BEAT_REPLICAS:-2}"}}

  gateway:
    <<: *chard
    command: [gateway]
    # Longer than gateway.drain_delay in deploy/queues.yaml, plus the time to answer the open requests.
    stop_grace_period: 30s
    deploy: {<<: *deploy, replicas: "${GATEWAY_REPLICAS:-2}"}

  autoscaler:
    <<: *chard
    command: [autoscale]
    # The Docker socket requires root and gives full control of the Swarm, so nothing else runs in this container.
    user: "0:0"
    cap_drop: [ALL]
    environment:
      <<: *environment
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
    hostname: "monitor{{.Task.Slot}}"
    volumes: [{type: tmpfs, target: /tmp}, "monitor:/data"]
    healthcheck: {test: [CMD, healthcheck, "5555"]}
    # A history file allows one writer, so the old container stops before the new one starts.
    deploy: {<<: *deploy, replicas: "${MONITOR_REPLICAS:-2}", placement: *members, update_config: {<<: *update, parallelism: 1, order: stop-first}, rollback_config: {order: stop-first}}

  # --- observability -------------------------------------------------------------------------------------------------------
  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.53.5}
    networks: [net]
    configs: [{source: prometheus, target: /etc/prometheus/prometheus.yml}]
    volumes: ["prometheus:/prometheus"]
    logging: *logging
    deploy: {placement: *member-3, restart_policy: *restart, update_config: {order: stop-first}, resources: {limits: {memory: 2G}}}

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.1.0}
    networks: [net]
    environment: {GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/admin_password, GF_ANALYTICS_REPORTING_ENABLED: "false"}
    configs:
      - {source: grafana_sources, target: /etc/grafana/provisioning/datasources/chard.yaml}
      - {source: grafana_dashboards, target: /etc/grafana/provisioning/dashboards/chard.yaml}
      - {source: grafana_chard, target: /etc/grafana/provisioning/dashboards/chard.json}
    secrets: [admin_password]
    ports: ["${GRAFANA_PORT:-3000}:3000"]
    logging: *logging
    deploy: {placement: *anywhere, restart_policy: *restart, resources: {limits: {memory: 512M}}}

  jaeger:
    image: ${JAEGER_IMAGE:-jaegertracing/jaeger:2.5.0}
    networks: [net]
    logging: *logging
    deploy: {placement: *anywhere, restart_policy: *restart, resources: {limits: {memory: 1G}}}

networks:
  net:
    driver: overlay
    ipam: {config: [{subnet: "${SUBNET:-10.77.0.0/20}"}]}

volumes:
  consul: {name: "${STACK:-chard}_consul_{{.Task.Slot}}"}
  redis: {name: "${STACK:-chard}_redis_{{.Task.Slot}}"}
  monitor: {name: "${STACK:-chard}_monitor_{{.Task.Slot}}"}
  rabbitmq1: {}
  rabbitmq2: {}
  rabbitmq3: {}
  postgres: {}
  postgres_replica: {}
  chroma1: {}
  chroma2: {}
  ollama: {}
  prometheus: {}

secrets:
  erlang_cookie: {file: deploy/secrets/erlang_cookie}
  rabbitmq_password: {file: deploy/secrets/rabbitmq_password}
  redis_password: {file: deploy/secrets/redis_password}
  postgres_password: {file: deploy/secrets/postgres_password}
  admin_password: {file: deploy/secrets/admin_password}
  session_key: {file: deploy/secrets/session_key}

# Configs with a template driver contain placeholders for secrets.
configs:
  queues: {file: deploy/queues.yaml, name: "${STACK:-chard}-queues-2e20b9ef", template_driver: golang}
  haproxy: {file: deploy/haproxy.cfg, name: "${STACK:-chard}-haproxy-50da8939", template_driver: golang}
  rabbitmq: {file: deploy/rabbitmq/rabbitmq.conf, name: "${STACK:-chard}-rabbitmq-c3609952", template_driver: golang}
  rabbitmq_start: {file: deploy/rabbitmq/start.sh, name: "${STACK:-chard}-rabbitmq-start-c08d4f3d"}
  rabbitmq_advanced: {file: deploy/rabbitmq/advanced.config, name: "${STACK:-chard}-rabbitmq-advanced-64a64578"}
  rabbitmq_plugins: {file: deploy/rabbitmq/enabled_plugins, name: "${STACK:-chard}-rabbitmq-plugins-6193792c"}
  redis: {file: deploy/redis/redis.conf, name: "${STACK:-chard}-redis-bd8e8581", template_driver: golang}
  redis_node: {file: deploy/redis/node.sh, name: "${STACK:-chard}-redis-node-7fc56074"}
  redis_cluster: {file: deploy/redis/cluster.sh, name: "${STACK:-chard}-redis-cluster-8e8d3516"}
  postgres_primary: {file: deploy/postgres/primary.sh, name: "${STACK:-chard}-postgres-primary-b7394412"}
  postgres_replica: {file: deploy/postgres/replica.sh, name: "${STACK:-chard}-postgres-replica-2c4e7b01"}
  prometheus: {file: deploy/prometheus.yml, name: "${STACK:-chard}-prometheus-e90113c9"}
  grafana_sources: {file: deploy/grafana/sources.yaml, name: "${STACK:-chard}-grafana-sources-e6aeb396"}
  grafana_dashboards: {file: deploy/grafana/dashboards.yaml, name: "${STACK:-chard}-grafana-dashboards-7ce1ee6b"}
  grafana_chard: {file: deploy/grafana/chard.json, name: "${STACK:-chard}-grafana-chard-58a9286f"}
