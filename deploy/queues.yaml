# The settings of everything in swarm-stack.yml. ../queues.yaml explains them, and has more of them. Docker puts the secrets
# into their places. After a change: deploy/prepare, and deploy again.

broker:
  url: 'amqp://chard:{{ secret "rabbitmq_password" }}@rabbitmq1:5672//;amqp://chard:{{ secret "rabbitmq_password" }}@rabbitmq2:5672//;amqp://chard:{{ secret "rabbitmq_password" }}@rabbitmq3:5672//'
management:
  url: 'http://chard:{{ secret "rabbitmq_password" }}@haproxy:15672'
  default_queue_type: quorum                    # clients that declare a queue as ever get one with three copies

# Clients: redis://:PASSWORD@HOST:6379/0 and result_backend_transport_options = {'global_keyprefix': '{chard}'}
result_backend:
  url: 'redis+cluster://:{{ secret "redis_password" }}@redis:6379/0'
  key_prefix: "{chard}"                         # the braces keep all results on one node: see haproxy.cfg
  expires: 1d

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
consul: {url: "http://haproxy:8500"}

monitor:
  address: 0.0.0.0
  access:
    users: {admin: {password: '{{ secret "admin_password" }}', role: operator}}
    session_key: '{{ secret "session_key" }}'
    proxies: [tasks.haproxy]                    # HAProxy says for whom it asks

# Create an API key with: docker exec CONTAINER chard gateway keys create app
gateway:
  address: 0.0.0.0
  drain_delay: 5s                               # longer than HAProxy needs to notice that a replica is stopping
  proxies: [tasks.haproxy]
  clients:
    app: {tasks: ["ai.inference.*"], rate: 100/s}

shards:
  servers:
    a: {url: 'postgres://chard:{{ secret "postgres_password" }}@postgres:5432/chard', tenants: 0..999999}
vectors:
  stores:
    one: {url: "chroma://chroma1:8000"}
    two: {url: "chroma://chroma2:8000"}
inference:
  instances: [http://ollama:11434]              # docker exec … ollama pull all-minilm, once
  embedding_model: all-minilm
