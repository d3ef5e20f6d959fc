# The queues of this deployment: routing, concurrency and failure handling.
#
# `chard worker --config queues.yaml` reads this file (default: ./queues.yaml). `chard check` tests the settings, the
# broker and Redis. To override a setting, set CHARD_ followed by its path in capitals, for example
# CHARD_QUEUES_INFERENCE_CONCURRENCY=16. The broker and result backend URLs use Celery's variables. A duration is a
# number of seconds, or a number with ms, s, m, h or d. `chard schema` prints a JSON Schema for your editor.

broker:
  url: amqp://guest:guest@localhost:5672//      # CELERY_BROKER_URL; separate failover URLs with ";"
  heartbeat: 30                                 # seconds

result_backend:
  url: redis://localhost:6379/0                 # CELERY_RESULT_BACKEND; also `none` (no results) or `rpc://`
  expires: 1d                                   # how long results are kept

# `replication`, `message_ttl` and `max_length` need RabbitMQ's management API. They are set as policies, so they never
# conflict with a client's queue declaration. `chard check` also uses the API. Variable: CHARD_MANAGEMENT_URL.
# management:
#   url: http://guest:guest@localhost:15672

# Defaults for every queue.
defaults:
  concurrency: 8                                # tasks that run at once; other queues cannot use these slots
  prefetch: 64                                  # messages that a worker holds; higher is faster, lower is fairer
  delivery: at_least_once                       # acknowledge after the result is stored; at_most_once: before the run
  max_deliveries: 5                             # dead-letter a message after it has crashed its worker this many times
  dead_letter: true                             # messages that cannot run go to <queue>.dead, with the reason
  retry:                                        # for retryable failures
    max_retries: 5
    backoff: [1, 2, 4, 8, 16]                   # the delay before each retry; the last one repeats
    jitter: true                                # randomise each delay to between 50% and 100%
  type: classic                                 # or quorum (replicated); clients must declare the same type
  replication: none                             # mirrored (RabbitMQ up to 3.13), quorum, or none for a single broker

# A Celery client needs only these routes:
#
#   task_routes = {
#       'ai.inference.*':    {'queue': 'inference',  'routing_key': 'ai.inference'},
#       'ai.training.*':     {'queue': 'training',   'routing_key': 'ai.training'},
#       'data.processing.*': {'queue': 'processing', 'routing_key': 'data.proc'},
#       'system.health.*':   {'queue': 'health',     'routing_key': 'system.health'},
#   }
#
# A worker serves higher-priority queues first, without starving the others.
queues:
  # Interactive tasks: highest priority, short time limits, few retries.
  inference:
    routes: ["ai.inference.*"]
    routing_key: ai.inference
    priority: 10
    concurrency: 8
    prefetch: 64
    soft_time_limit: 30                         # the task is cancelled and can clean up
    time_limit: 60                              # the task fails even if it is still running
    retry: {max_retries: 2, backoff: [1, 2]}
    fair: {key: tenant_id}                      # under a backlog, tenants share the run time equally

  # Health probes must run even when other queues are busy. A stale probe is useless, so probes are not retried.
  health:
    routes: ["system.health.*"]
    routing_key: system.health
    priority: 8
    concurrency: 4
    prefetch: 16
    delivery: at_most_once
    soft_time_limit: 20                         # a check waits up to 10 s before it reports an unresponsive server
    time_limit: 25
    retry: {max_retries: 0}

  # Bulk work.
  processing:
    routes: ["data.processing.*", "chard.session.*", "chard.agent.*", "chard.weights.*", "chard.metric.*"]
    routing_key: data.proc
    priority: 5
    concurrency: 16
    prefetch: 256
    soft_time_limit: 5m
    time_limit: 10m
    fair: {key: tenant_id}                      # weights: {7: 3} would give tenant 7 three times as much

  # Long tasks: low concurrency and no extra prefetch, so that idle workers can start the queued tasks.
  training:
    routes: ["ai.training.*"]
    routing_key: ai.training
    priority: 3
    concurrency: 2
    prefetch: 2
    max_deliveries: 10                          # worker crashes that a run survives; graceful shutdowns do not count
    time_limit: 1d
    retry: {max_retries: 3, backoff: [60, 300, 900]}

# Options by task name or pattern. They override the task's own options and its queue's settings.
tasks: {}
#  data.processing.checksum: {rate_limit: 100/s, time_limit: 30}
#  data.processing.fetch: {rate_limit: 10/s, rate_limit_scope: cluster}     # shared by all workers
#  crm.push: {throttle: {name: crm, key: account, rate: [10/s, 5000/h]}}     # for each account
#  ai.training.*: {blocking: true}              # blocking code runs on a dedicated thread
#  ai.training.fit: {leased: true}              # runs for hours, under a lease in Redis instead of unacknowledged
#  ai.training.fit: {pool: processes}           # a child process isolates crashes, and a time limit can kill it
#  reports.render: {command: [python3, render.py], env: {LANG: C}, time_limit: 90}     # JSON on stdin and stdout
#  scores.compute: {http: "https://scores.internal/compute", headers: {Authorization: "Bearer ${SCORES_TOKEN}"}}

# Ordered tasks: tasks with the same agent ID run in order. The workers share 10 queues, ai.tasks.0 and so on. A client
# publishes to the exchange with the routing key ai.tasks.N, N = int(md5(agent_id), 16) % 10: see
# Examples/celery_client/partitions.py. `chard partitions` shows which worker owns each partition.
# partitions:
#   routes: ["agents.*"]                        # Chard routes these tasks by their agent_id argument
#   time_limit: 5m                              # a partition can move to another worker only after its task finishes

# --- Servers for the built-in tasks of `chard worker` ----------------------------------------------------------------
# The worker connects to a server when a task first needs it. `system.health.check` checks all of them.

# Tenant data in PostgreSQL. `chard shards migrate` creates the tables, and `chard shards status` shows them.
# `chard shards move --tenants 1000..1999 --to b` moves tenants while tasks keep running.
shards:
  partition_width: 1000                         # tenants per table partition
  partitions_ahead: 1                           # table partitions to create in advance
  pool: 4                                       # connections per server for each queue
  servers:
    a: {url: postgres://postgres@localhost:5432/chard, tenants: 0..99999}
    b: {url: postgres://postgres@localhost:5433/chard, tenants: 100000..199999}

# Vector collections: `chard shards vectors status|rebalance`.
vectors:
  routing: md5_modulo                           # int(md5(name)) % stores; or consistent
  metric: cosine
  stores:                                       # their order matters for md5_modulo
    one: {url: "chroma://localhost:8000"}
    two: {url: "chroma://localhost:8001"}
  # spread: ["*-docs"]                          # collections distributed across all stores by point ID

# Sessions, agents, models and metrics in Redis. Without a url, the result backend is used.
state:
  session_ttl: 1d                               # after its last change
  compress_above: 1024                          # bytes

# Model servers: Ollama, or any server with an OpenAI-compatible API.
inference:
  instances: [http://localhost:11434]           # or {url: "http://gpu:8000/v1", api: openai, api_key: "…"}
  # models: [llama3.2, all-minilm]              # allowed models; default: all models on the instances
  embedding_model: all-minilm                   # for documents and searches, if a task does not specify a model
  timeout: 5s                                   # maximum pause in the middle of a response
  load_timeout: 5m                              # maximum time until a response starts, including loading the model
  breaker: {window: 1m, error_rate: 0.5, open_for: 30s}
  cache: {local_ttl: 5m, redis_ttl: 1h}
  history_tokens: 2048                          # budget for the earlier messages of a conversation
  batch: {max_texts: 64}                        # concurrent embedding requests are batched into one call

# Programs for `ai.training.train(recipe, parameters)`. Each reads JSON from standard input, writes its progress and
# result as JSON lines, and saves checkpoints to the file in CHARD_CHECKPOINT (Examples/training_recipe.py).
# If its worker crashes or shuts down, a training run resumes on another worker from its last checkpoint.
training:
  # checkpoint_dir: /mnt/checkpoints             # shared by all workers; default: in Redis, up to worker.checkpoint_limit
  recipes:
    logistic:
      command: [python3, Examples/training_recipe.py]
      cpus: 1                                   # cores that the program can use
      memory: 512MB                             # per OS process
      time_limit: 1h                            # per attempt
      # cpu_time: 30m                           # per OS process
      # cwd: /srv/recipes
      # env: {OMP_NUM_THREADS: 1}
      # parameters: [epochs, rate, seed]        # others are rejected; default: any
      # stop_time: 5s                           # time to save a final checkpoint at shutdown

# Periodic tasks, sent by `chard beat` or `chard worker -B`. `chard beat list` shows the next runs.
# beat:
#   timezone: Europe/Berlin                     # the time zone of crontabs; default UTC
#   lock_ttl: 10s                               # how soon another beat takes over from a failed leader
#   entries:
#     ping: {task: system.health.ping, schedule: 30s, catch_up: skip}
#     weekly:
#       task: reports.weekly
#       schedule: {crontab: "0 4 * * mon"}      # minute hour day_of_month month_of_year day_of_week
#       args: [2026]
#       expires: 12h
#       catch_up: once                          # missed runs: skip, once (the latest) or all
#     lamps: {task: lamps.on, schedule: {solar: {event: sunset, latitude: 52.5, longitude: 13.4}}}

# `chard gateway` lets services send tasks over HTTP. `chard gateway keys create shop` prints an API key.
# gateway:
#   port: 8080
#   clients:
#     shop: {tasks: ["ai.inference.*"], tenant: 7, rate: 100/s, quota: 100000/d}

# Health checks over HTTP: /health, /ready, /live and /metrics. Disabled without a port. Port 0 selects a free one.
# health: {address: 127.0.0.1, port: 8080}

# The local Consul agent: service registration, service discovery, leader election and runtime settings.
# consul:
#   url: http://127.0.0.1:8500
#   token_file: /run/secrets/consul             # or CONSUL_HTTP_TOKEN
#   tags: [blue]
#   sidecar: false                              # register a Connect sidecar proxy
#   discover:                                   # Consul services for these servers; the configured hosts are the fallback
#     broker: rabbitmq                          # or tag.name
#     result_backend: redis
#     shards: {a: postgres-a}
#     vectors: {one: chroma}
#     inference: ollama

# `chard autoscale` scales Docker Swarm services with the load on their queues. It needs management.url, and Redis or
# Consul for leader election. The rules below are the defaults.
# autoscale:
#   docker: unix:///var/run/docker.sock         # a Swarm manager; or https://manager:2376 with tls: {ca, certificate, key}
#   stack: chard                                # worker-inference means chard_worker-inference
#   interval: 10s
#   defaults:                                   # inherited by every service; none disables a rule
#     min: 1
#     max: 10
#     cpu: {target: 70, up: 80, down: 30}       # percent
#     memory: 80                                # percent
#     queue_length: {target: 100, up: 200, down: 50}      # queued messages
#     oldest_message: 100ms
#     active: 1000                              # running tasks per worker
#     cooldown: {up: 60s, down: 300s}
#     drain: 60s                                # target time for clearing a backlog
#   services:
#     worker-inference: {queues: [inference], min: 3, max: 50}
#     worker-training: {queues: [training], min: 0, max: 4, cpu: none}
