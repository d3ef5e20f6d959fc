"""Has the worker publish a task's messages, after the app's routers, signals and serializers have prepared them.

The worker waits for the broker's confirm, outlasts an outage, and gives each message a token, so that sending it again
runs its task once. `PythonPublisher.swift` is the other side.

This applies to what continues the task: its retry, its replacement and its workflow. What the task's own code sends is
left to kombu and the app's settings.
"""

import contextlib
import functools
import json
import os
import sys
import threading
from types import FrameType
from typing import Any

import amqp
from amqp.exceptions import MessageNacked
from celery.utils.log import get_logger
from kombu import Connection, Exchange, Producer, Queue, pools
from kombu.exceptions import OperationalError
from kombu.utils import json as kombu_json

from .._common.job import Job, current_job
from .._patches import tracer
from .._runtime.calls import call_ids
from .._settings import declarations

logger = get_logger("chard.broker")
#: A plugin's exchange, such as x-delayed-message, reports every message as unroutable.
_ROUTING_TYPES = ("direct", "topic", "fanout", "headers")
#: The transport options that decide where a message goes.
_ADDRESS_OPTIONS = ("global_keyprefix", "virtual_host", "master_name", "sep", "priority_steps")
_CONTINUING_FUNCTIONS = {("celery.app.task", "replace"), ("celery.app.trace", "_dispatch_callbacks_and_chain")}


def install(app: Any) -> None:
    """Patches kombu's `Producer.publish`. Call it in the process that runs the tasks."""
    original = Producer.publish
    pid = os.getpid()
    own_broker = functools.cache(lambda: _broker_address(app.connection_for_read()))

    @functools.wraps(original)
    def publish(producer: Any, *args: Any, **options: Any) -> Any:
        job = current_job.get()
        headers = options.get("headers")
        # A process that the task has forked shares its socket to the worker.
        if job is None or not headers or "task" not in headers or job.has_ended or os.getpid() != pid:
            return original(producer, *args, **options)

        connection = producer.connection
        driver = connection.transport.driver_type if connection else None
        is_redis = driver == "redis"
        if driver not in ("redis", "amqp") or not _continues_task(job, headers):
            return original(producer, *args, **options)
        if _broker_address(connection) == own_broker() and _may_call(job, headers):
            recorder = _Recorder(producer, is_redis)
            original(recorder, *args, **{**options, "retry": False})
            with contextlib.suppress(_Undeclarable):
                return _send(job, recorder, options.get("exchange"))
        if is_redis:
            return original(producer, *args, **options)
        with pools.producers[_with_confirms(connection)].acquire(block=True) as confirming_producer:
            return original(confirming_producer, *args, **options)

    Producer.publish = publish


def _with_confirms(connection: Any) -> Any:
    """Returns a connection to the same broker that waits for publisher confirms."""
    transport_options = {**connection.transport_options, "confirm_publish": True}
    return Connection(**{**connection.info(), "transport_options": transport_options})


class _Undeclarable(Exception):
    """Only kombu can declare the message's queue."""


class _Recorder(Producer):  # type: ignore[misc]
    """A producer that is its own channel, and keeps what kombu would send to the broker."""

    def __init__(self, producer: Any, is_redis: bool) -> None:
        self.__dict__.update(vars(producer), _channel=self, _batch_local=None, __connection__=producer.connection)
        self.is_redis = is_redis
        self.declared: list[Any] = []

    def maybe_declare(self, entity: Any, *_args: Any, **_options: Any) -> None:
        self.declared.append(entity)

    def prepare_message(
        self, body: Any, priority: Any, content_type: str, encoding: str, headers: Any, properties: dict[str, Any]
    ) -> None:
        codec = "utf-8" if self.is_redis or not encoding else encoding
        self.body = body.encode(codec) if isinstance(body, str) else bytes(body)
        self.headers = headers
        self._fields = (priority, content_type, encoding, properties)

    def basic_publish(self, _message: None, exchange: str, routing_key: str, **_options: Any) -> None:
        self.route = exchange or "", routing_key or ""
        priority, content_type, encoding, properties = self._fields
        if self.is_redis:
            fields = {"content-type": content_type, "content-encoding": encoding, "headers": self.headers}
            text = kombu_json.dumps({"body": "", **fields, "properties": {**properties, "priority": priority or 0}})
            self.properties = text.encode()
        else:
            fields = {"content_type": content_type, "content_encoding": encoding, "application_headers": self.headers}
            self.properties = amqp.Message(priority=priority, **fields, **properties)._serialize_properties()


def _continues_task(job: Job, headers: dict[str, Any]) -> bool:
    """Returns whether the message is the job's retry or replacement, or a next step of its workflow."""
    request = job.request
    in_workflow = job.has_next_step or any(request.get(link) for link in ("chain", "chord", "callbacks", "errbacks"))
    return headers.get("id") == request["id"] or (in_workflow and _is_sent_by_celery())


def _is_sent_by_celery() -> bool:
    """Whether the tracer, the backend or `replace` is sending, and not the task's own code."""
    frame: FrameType | None = sys._getframe()
    callee = ""
    while frame:
        module = frame.f_globals.get("__name__", "")
        function = frame.f_code.co_name
        if module.startswith("celery.backends.") or (module, function) in _CONTINUING_FUNCTIONS:
            return True
        if module == "celery.app.trace" and (callee == "celery.canvas" or function in tracer.BODY_NAMES):
            return callee == "celery.canvas"
        callee = module
        frame = frame.f_back
    return False


def _broker_address(connection: Any) -> tuple[object, ...]:
    """Returns a value that is equal for all connections that reach the same queues."""
    info = connection.info()
    servers = sorted(connection.alt) or (info["hostname"], info["port"], info["virtual_host"])
    return info["transport"], servers, [connection.transport_options.get(name) for name in _ADDRESS_OPTIONS]


def _may_call(job: Job, headers: dict[str, Any]) -> bool:
    """Returns whether the current code may use the job's socket to the worker.

    It may not outside the tracer, in a thread that can outlive the tracer, or in a signal handler that has interrupted
    another call.
    """
    thread = threading.get_ident()
    if not job.is_traced or getattr(job.pool, "caller", None) == thread:
        return False
    if thread == job.thread or headers.get("id") == job.request["id"]:
        return True
    # Not imported here, because it would add to the memory of every child.
    if job.run and job.run.task:
        with contextlib.suppress(RuntimeError):
            return sys.modules["asyncio"].current_task() is job.run.task
    return False


def _send(job: Job, message: _Recorder, exchange: Any) -> None:
    """Has the worker publish a recorded message. If it is unroutable, declares the app's bindings and tries again."""
    exchange_name, routing_key = message.route
    headers = message.headers

    # A retry names only its exchange and routing key, so look the exchange up in the app's queues too.
    queues = job.task.app.amqp.queues.values() if exchange_name else ()
    bound = [(queue, other) for queue in queues for other in _exchanges_of(queue) if other.name == exchange_name]
    declared_exchanges = [other for queue in message.declared for other in _exchanges_of(queue)]
    candidates = [exchange, *declared_exchanges, *(other for _, other in bound)]
    matching = [other for other in candidates if other and isinstance(other, Exchange) and other.name == exchange_name]
    exchange_type = matching[0].type if matching else None

    def publish(entities: list[Any]) -> bool:
        try:
            described = json.dumps(declarations.describe(entities))
        except ValueError:
            raise _Undeclarable from None

        fields = {"task": headers["task"], "task_id": str(headers.get("id"))}
        retries = headers.get("retries")
        reply = job.pool.call(
            job,
            {
                "id": next(call_ids),
                "name": "publish",
                **fields,
                "retries": retries if isinstance(retries, int) else 0,
                "exchange": exchange_name,
                "routing_key": routing_key,
                "mandatory": message.is_redis or not exchange_name or exchange_type in _ROUTING_TYPES,
                "declarations": described,
                "is_json": message.is_redis,
                "attachments": (message.properties, message.body),
            },
        )
        if reply.get("error"):
            error = MessageNacked if reply["error"] == "nacked" else OperationalError
            raise error(f"cannot send {headers['task']}: {reply['text']}")
        return bool(reply["value"])

    if publish(message.declared):
        return
    if exchange_name and publish(
        [*message.declared, *matching[:1], *(queue for queue, _ in bound if not queue.auto_delete)]
    ):
        return

    problem = f"no queue is bound to the exchange {exchange_name!r} with the routing key {routing_key!r}"
    is_retry = headers.get("id") == job.request["id"]
    has_queue = any(other.name == exchange_name for queue in message.declared for other in _exchanges_of(queue))
    # Celery drops all of these. A topic may have no subscriber on purpose.
    if is_retry or has_queue or exchange_type in (None, "direct"):
        raise OperationalError(f"cannot send {headers['task']}: {problem}; check the route, or start its worker")
    logger.warning("Task %s[%s] was dropped: %s", headers["task"], headers.get("id"), problem)


def _exchanges_of(entity: Any) -> list[Any]:
    return (
        [source.exchange for source in (entity, *entity.bindings) if source.exchange]
        if isinstance(entity, Queue)
        else []
    )
