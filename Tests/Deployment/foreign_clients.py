"""What Celery's clients in other languages declare, publish and read, replayed as the user `chard` of the stack.

These follow gocelery of November 2020, celery-node 0.5.9, rusty-celery 0.5.5 and celery-php 3.0, with the settings in
deploy/README.md. Each function sends a task with one argument, `value`, and returns the task's ID.
"""

import contextlib
import json
import ssl
import time
import uuid

import amqp
import redis
from support.waiting import eventually

JSON = {"content_type": "application/json", "content_encoding": "utf-8"}


def declare(channel, queue):
    """None of them gives a queue type, so the virtual host's default must apply."""
    channel.queue_declare(queue, durable=True, auto_delete=False)


def publish(channel, body, routing_key, exchange="", **properties):
    message = amqp.Message(json.dumps(body).encode(), **properties)
    channel.basic_publish(message, exchange=exchange, routing_key=routing_key)


def gocelery(channel, task, _queue, value):
    """Protocol 1 without an encoding or headers, always to the queue `celery`."""
    task_id = str(uuid.uuid4())
    declare(channel, "celery")
    channel.exchange_declare("default", "direct", durable=True, auto_delete=True)
    body = {"id": task_id, "task": task, "args": [value], "kwargs": {}, "retries": 0, "eta": None, "expires": None}
    publish(channel, body, "celery", content_type="application/json", delivery_mode=2, timestamp=int(time.time()))
    return task_id


def celery_node(channel, task, queue, value):
    task_id = str(uuid.uuid4())
    channel.exchange_declare("default", "direct", durable=True, auto_delete=True)
    declare(channel, queue)
    properties = {**JSON, "delivery_mode": 2, "correlation_id": task_id, "reply_to": ""}
    headers = {"lang": "js", "task": task, "id": task_id}
    publish(channel, [[value], {}, {}], queue, application_headers=headers, **properties)
    return task_id


def rusty_celery(channel, task, queue, value):
    """It also declares its default queue and sets a global prefetch count, and sends only keyword arguments."""
    task_id = str(uuid.uuid4())
    declare(channel, "celery")
    declare(channel, queue)
    channel.basic_qos(0, 10, True)
    properties = {**JSON, "delivery_mode": 2, "correlation_id": task_id, "priority": 0}
    headers = {"id": task_id, "task": task, "timelimit": [None, None], "origin": "gen1@host"}
    body = [[], {"value": value}, dict.fromkeys(["callbacks", "errbacks", "chain", "chord"])]
    publish(channel, body, queue, application_headers=headers, **properties)
    return task_id


def celery_php(channel, task, queue, value):
    """It publishes through the queue's exchange, and its IDs are not UUIDs."""
    task_id = f"php_{uuid.uuid4().hex[:14]}.12345678"
    declare(channel, queue)
    channel.exchange_declare(queue, "direct", durable=True, auto_delete=False)
    channel.queue_bind(queue, queue)
    headers = {"lang": "py", "task": task, "id": task_id}
    publish(channel, [[value], {}, None], queue, queue, application_headers=headers, correlation_id=task_id, **JSON)
    return task_id


SENDERS = (gocelery, celery_node, rusty_celery, celery_php)


@contextlib.contextmanager
def channel_to(stack):
    tls = {"ca_certs": str(stack.secrets / "ca.crt"), "cert_reqs": ssl.CERT_REQUIRED, "server_hostname": stack.host}
    address = f"{stack.host}:{stack.ports['AMQP']}"
    with amqp.Connection(address, "chard", stack.secret("rabbitmq_password"), ssl=tls) as connection:
        yield connection.channel()


def result_of(stack, task_id):
    """Polls with GET as they do, after celery-node's INFO."""
    login = {"username": "chard", "password": stack.secret("redis_password"), "protocol": 2}
    tls = {"ssl": True, "ssl_ca_certs": str(stack.secrets / "ca.crt")}
    key = f"{{chard}}_celery-task-meta-{task_id}"

    def finished():
        stored = json.loads(results.get(key) or "{}")
        return stored if stored.get("status") in ("SUCCESS", "FAILURE") else None

    with redis.Redis(stack.host, stack.ports["REDIS"], **login, **tls) as results:
        assert not results.info()["loading"]
        return eventually(finished, 120, 0.2, what=f"the result of {task_id}")
