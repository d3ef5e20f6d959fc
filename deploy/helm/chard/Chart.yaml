apiVersion: v2
name: chard
description: Celery-compatible workers, with beat, the outbox relay, the HTTP gateway, the monitor and the autoscaler
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
keywords: [celery, rabbitmq, redis, tasks]
