# The example app with Redis and the monitor, which is at http://localhost:5555.
# Put Chard's Linux wheel into this folder, then run: docker compose up --build

x-app: &app
  build: .
  init: true
  user: nobody
  environment:
    CELERY_BROKER_URL: redis://redis:6379/0
    CELERY_RESULT_BACKEND: redis://redis:6379/0
    CHARD_HEALTH_PORT: "8080"
    # The monitor needs no login. That is safe only because its port is published on the loopback interface.
    CHARD_MONITOR_ACCESS_OPEN: "true"
  depends_on:
    redis: {condition: service_healthy}

services:
  redis:
    image: redis:7
    # Without its append-only file, a Redis that crashes loses the queued tasks.
    command: redis-server --appendonly yes
    volumes: ["redis:/data"]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
      retries: 30

  worker:
    <<: *app
    command: chard -A shop worker --task-events --loglevel info
    # The worker waits up to 30 days for its running tasks. Docker would kill them after 10 s.
    stop_grace_period: 721h
    healthcheck:
      test: [CMD, chard, probe, ready]
      interval: 5s
      retries: 24

  monitor:
    <<: *app
    command: chard -A shop monitor --address 0.0.0.0 --history /tmp/monitor.sqlite
    ports: ["127.0.0.1:${MONITOR_PORT:-5555}:5555"]
    healthcheck:
      test: [CMD, chard, probe, ready, --port, "5555"]
      interval: 5s
      retries: 24

  # Sends the example tasks once. To send them again: docker compose run --rm send
  send:
    <<: *app
    command: python send.py
    depends_on:
      worker: {condition: service_healthy}
      monitor: {condition: service_healthy}

volumes:
  redis:
