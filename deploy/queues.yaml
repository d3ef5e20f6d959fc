# The settings of everything in swarm-stack.yml. ../queues.yaml explains them, and has more of them. After a change, run
# deploy/prepare and deploy again.
#
# Docker renders this file as a Go template for each service, including the template actions in comments. IDENTITY selects
# the service's own user and secrets, and the conditions leave out the servers that it has no access to.
# {{ $me := env "IDENTITY" }} {{ $rabbitmq := printf "%s:%s" $me (secret (print "rabbitmq_" $me)) }}

tls: {ca: /run/secrets/ca.crt, certificate: /run/secrets/tls.pem, key: /run/secrets/tls.pem, require_client_certificate: true}

broker:
  url: 'amqps://{{ $rabbitmq }}@rabbitmq1:5671//;amqps://{{ $rabbitmq }}@rabbitmq2:5671//;amqps://{{ $rabbitmq }}@rabbitmq3:5671//'
# {{ if eq $me "monitor" "autoscaler" "admin" }}
management:
  url: 'https://{{ $rabbitmq }}@rabbitmq:15671'
  default_queue_type: quorum                    # clients that declare a queue as ever get one with three copies
# {{ end }}

# Clients need result_backend_transport_options = {'global_keyprefix': '{chard}'}
result_backend:
  url: 'rediss+cluster://{{ $me }}:{{ secret (print "redis_" $me) }}@redis:6379/0'
  key_prefix: "{chard}"                         # the braces keep all results on one node: see haproxy.cfg
  expires: 1d
state:
  key_prefix: none                              # spreads sessions and weights over all nodes

defaults:
  replication: quorum                           # three copies; `mirrored` up to RabbitMQ 3.13: see README.md
  max_deliveries: 5
  retry: {max_retries: 5, backoff: [1, 2, 4, 8, 16], jitter: true}

queues:
  inference:
    routes: ["ai.inference.*"]
    routing_key: ai.inference
    priority: 10
    concurrency: 8
    prefetch: 64
    soft_time_limit: 30
    time_limit: 60
    retry: {max_retries: 2, backoff: [1, 2]}
    fair: {key: tenant_id}                      # under a backlog, tenants share the run time equally
  health:
    routes: ["system.health.*"]
    routing_key: system.health
    priority: 8
    concurrency: 4
    prefetch: 16
    delivery: at_most_once
    soft_time_limit: 20
    time_limit: 25
    retry: {max_retries: 0}
  processing:
    routes: ["data.processing.*", "chard.session.*", "chard.agent.*", "chard.weights.*", "chard.metric.*"]
    routing_key: data.proc
    priority: 5
    concurrency: 16
    prefetch: 256
    soft_time_limit: 5m
    time_limit: 10m
    fair: {key: tenant_id}
  training:
    routes: ["ai.training.*"]
    routing_key: ai.training
    priority: 3
    concurrency: 2
    prefetch: 2
    max_deliveries: 10
    time_limit: 1d
    retry: {max_retries: 3, backoff: [60, 300, 900]}

worker:
  grace_period: 60                              # less than stop_grace_period in swarm-stack.yml
  task_events: true

beat:
  entries:
    health: {task: system.health.ping, schedule: 1m, catch_up: skip}

# Replicas of the workers. The fewest are in swarm-stack.yml (INFERENCE_REPLICAS, …).
autoscale:
  stack: '{{ index .Service.Labels "com.docker.stack.namespace" }}'
  services:
    worker-inference: {queues: [inference], min: 1, max: 50}
    worker-health: {queues: [health], min: 1, max: 10}
    worker-processing: {queues: [processing], min: 1, max: 20, oldest_message: 30s}
    worker-training: {queues: [training], min: 1, max: 10, cpu: none, oldest_message: 10m, queue_length: {target: 2, up: 4, down: 1}}

health: {address: 0.0.0.0, port: 8080}
consul: {url: "https://consul-api:8500", token_file: '/run/secrets/consul_{{ $me }}'}

# {{ if eq $me "monitor" }}
monitor:
  address: 0.0.0.0
  access:
    users: {admin: {password: '{{ secret "admin_password" }}', role: operator}}
    session_key: '{{ secret "session_key" }}'
    proxies: [tasks.haproxy]                    # HAProxy says for whom it asks
# {{ end }}

# Create an API key with: docker exec CONTAINER chard gateway keys create app
gateway:
  address: 0.0.0.0
  drain_delay: 5s                               # longer than HAProxy needs to notice that a replica is stopping
  proxies: [tasks.haproxy]
  clients:
    app: {tasks: ["ai.inference.*"], rate: 100/s}

# {{ if eq $me "worker" "monitor" "admin" }}
shards:
  servers:
    a: {url: 'postgres://{{ $me }}:{{ secret (print "postgres_" $me) }}@postgres:5432/chard?sslmode=verify-full', tenants: 0..999999}
# HAProxy provides TLS for these servers: see haproxy.cfg.
vectors:
  stores:
    one: {url: "chroma+https://haproxy:8001"}
    two: {url: "chroma+https://haproxy:8002"}
inference:
  instances: [https://haproxy:11434]            # docker exec … ollama pull all-minilm, once
  embedding_model: all-minilm
# {{ end }}
