"""Has the worker publish a task's messages, after the app's routers, signals and serializers have prepared them.

The worker waits for the broker's confirm, outlasts an outage, and gives each message a token, so that sending it again
runs its task once. `PythonPublisher.swift` is the other side.

* What continues the task waits for its confirm: its retry, its replacement and its workflow.
* What the task's own code sends to RabbitMQ waits only before the task's outcome is stored. See `sends.py`.
* What the worker cannot send to RabbitMQ, such as a message for another broker, is confirmed by kombu, with a token.

On Redis, kombu sends the last two kinds unchanged, because it waits for each reply. It also does so during a RabbitMQ
alarm, which would never end if every child waited for a confirm. It then also sends what continues the task, unless a
second run would send that again: a kill would lose all that the worker's memory had collected.
"""

import contextlib
import functools
import json
import os
import sys
from collections.abc import Callable, Iterable
from types import FrameType
from typing import Any

from celery.utils.log import get_logger
from kombu import Connection, Exchange, Producer, Queue, pools
from kombu.exceptions import OperationalError

from .._common.job import Job, current_job
from .._patches import tracer
from .._runtime.calls import call_ids
from .._settings import declarations
from . import sends
from .producers import AlarmAwareProducer, ConnectedRecorder, Recorder, TokenProducer

logger = get_logger("chard.broker")
#: A plugin's exchange, such as x-delayed-message, reports every message as unroutable.
_ROUTING_TYPES = ("direct", "topic", "fanout", "headers")
#: The transport options that decide where a message goes.
_ADDRESS_OPTIONS = ("global_keyprefix", "virtual_host", "master_name", "sep", "priority_steps")
#: Celery passes all of these. A call without them may rely on its own producer's defaults and connection.
_CELERYS_OPTIONS = frozenset(("exchange", "routing_key", "serializer", "compression", "retry", "declare"))
_CONTINUING_FUNCTIONS = {("celery.app.task", "replace"), ("celery.app.trace", "_dispatch_callbacks_and_chain")}


def install(app: Any) -> None:
    """Patches kombu's `Producer.publish`. Call it in the process that runs the tasks."""
    original = Producer.publish
    pid = os.getpid()
    own_connection = functools.cache(app.connection_for_read)

    @functools.wraps(original)
    def publish(producer: Any, *args: Any, **options: Any) -> Any:
        headers = options.get("headers")
        # A process that the task has forked shares the sockets of its parent.
        if not headers or "task" not in headers or os.getpid() != pid:
            return original(producer, *args, **options)

        connection = producer.connection
        driver = connection.transport.driver_type if connection else None
        if driver not in ("redis", "amqp"):
            return original(producer, *args, **options)

        job = current_job.get()
        is_redis = driver == "redis"
        if job and job.is_broker_blocked and not _would_be_sent_again(job, headers):
            return original(producer, *args, **options)
        if job and job.is_traced and _continues_task(job, headers):
            is_own_broker = _broker_address(connection) == _broker_address(own_connection())
            if is_own_broker and sends.may_call(job, from_any_thread=headers.get("id") == job.request["id"]):
                recorder = Recorder(producer, is_redis)
                original(recorder, *args, **{**options, "retry": False})
                with contextlib.suppress(_Undeclarable):
                    return _send(job, recorder, options.get("exchange"))
        elif not options.keys() >= _CELERYS_OPTIONS or (job and job.is_broker_blocked):
            return original(producer, *args, **options)
        elif job and not is_redis and sends.may_send(job) and _worker_can_replace(producer, own_connection()):
            recorder = ConnectedRecorder(producer)
            original(recorder, *args, **options)
            if _hand_over(job, recorder, options):
                return None

        if is_redis:
            return original(producer, *args, **options)
        return _publish_confirmed(producer, lambda confirming: original(confirming, *args, **options))

    Producer.publish = publish


def _worker_can_replace(producer: Any, own_connection: Any) -> bool:
    """Returns whether the app would see no difference if the worker wrote this producer's messages."""
    connection = producer.connection
    # The app expects the broker's answer from the call that sends.
    if producer.on_return or connection.transport_options.get("confirm_publish"):
        return False
    if "_chard_is_own" not in vars(connection):
        # A list of URLs is compared whole, including its users.
        is_same_user = bool(connection.alt) or (connection.userid or "guest") == (own_connection.userid or "guest")
        connection._chard_is_own = is_same_user and _broker_address(connection) == _broker_address(own_connection)
    return bool(connection._chard_is_own)


def _publish_confirmed(producer: Any, publish: Callable[[Any], Any]) -> Any:
    """Calls `publish` with a producer for the same broker that adds a token and waits for the confirm.

    During an alarm it waits only if the app has asked for confirms, because the caller may be the main process.
    """
    if producer.on_return or producer.connection.transport_options.get("confirm_publish"):
        return publish(TokenProducer(producer))
    with pools.producers[_with_confirms(producer.connection)].acquire(block=True) as confirming:
        waiting = AlarmAwareProducer(confirming)
        return publish(TokenProducer(producer) if waiting.is_blocked() else waiting)


def _with_confirms(connection: Any) -> Any:
    """Returns a connection to the same broker that waits for publisher confirms."""
    transport_options = {**connection.transport_options, "confirm_publish": True}
    return Connection(**{**connection.info(), "transport_options": transport_options})


class _Undeclarable(Exception):
    """Only kombu can declare the message's queue."""


def _continues_task(job: Job, headers: dict[str, Any]) -> bool:
    """Returns whether the message is the job's retry or replacement, or a next step of its workflow."""
    request = job.request
    in_workflow = job.has_next_step or any(request.get(link) for link in ("chain", "chord", "callbacks", "errbacks"))
    return headers.get("id") == request["id"] or (in_workflow and _is_sent_by_celery())


def _would_be_sent_again(job: Job, headers: dict[str, Any]) -> bool:
    """Returns whether a kill of the worker would bring about this message again.

    A chord's callback is sent only once, because Celery then deletes the chord's parts.
    """
    return job.acks_late and (headers.get("id") == job.request["id"] or not job.request.get("chord"))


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
    # kombu replaces this name when it connects.
    host = "127.0.0.1" if info["hostname"] == "localhost" else info["hostname"]
    servers = sorted(connection.alt) or (host, info["port"], info["virtual_host"])
    return info["transport"], servers, [connection.transport_options.get(name) for name in _ADDRESS_OPTIONS]


def _hand_over(job: Job, message: Recorder, options: dict[str, Any]) -> bool:
    """Has the worker publish a message of the task's own code. Returns False if the job has ended meanwhile."""
    exchange_name = message.route[0]
    exchanges = [options.get("exchange"), *(other for queue in message.declared for other in _exchanges_of(queue))]
    # Any other exchange may have no subscriber on purpose.
    is_direct = not exchange_name or any(other.type == "direct" for other in _named(exchange_name, exchanges))
    described = _describe_declared(tuple(message.declared))
    return sends.of(job).add(job, _fields(message, is_direct or bool(options.get("mandatory")), described))


@functools.lru_cache(maxsize=256)
def _describe_declared(entities: tuple[Any, ...]) -> str:
    """Describes what kombu has declared, so that the worker can declare it again if it has been deleted."""
    try:
        return _describe(entities)
    except _Undeclarable:
        return _describe(())


def _fields(message: Recorder, is_mandatory: bool, described: str) -> dict[str, Any]:
    """Describes a message for `PythonPublisher.Message`."""
    headers = message.headers
    retries = headers.get("retries")
    return {
        "task": headers["task"],
        "task_id": str(headers.get("id")),
        "retries": retries if isinstance(retries, int) else 0,
        "exchange": message.route[0],
        "routing_key": message.route[1],
        "mandatory": is_mandatory,
        "declarations": described,
        "is_json": message.is_redis,
        "attachments": (message.properties, message.body),
    }


def _describe(entities: Iterable[Any]) -> str:
    try:
        return json.dumps(declarations.describe(entities))
    except ValueError:
        raise _Undeclarable from None


def _send(job: Job, message: Recorder, exchange: Any) -> None:
    """Has the worker publish a recorded message. If it is unroutable, declares the app's bindings and tries again."""
    if job.sends:
        # It must not overtake what the task has sent before.
        job.sends.wait(job)

    exchange_name, routing_key = message.route
    headers = message.headers

    # A retry names only its exchange and routing key, so look the exchange up in the app's queues too.
    queues = job.task.app.amqp.queues.values() if exchange_name else ()
    bound = [(queue, other) for queue in queues for other in _exchanges_of(queue) if other.name == exchange_name]
    declared_exchanges = [other for queue in message.declared for other in _exchanges_of(queue)]
    candidates = [exchange, *declared_exchanges, *(other for _, other in bound)]
    matching = _named(exchange_name, candidates)
    exchange_type = matching[0].type if matching else None

    def publish(entities: list[Any]) -> bool:
        is_mandatory = message.is_redis or not exchange_name or exchange_type in _ROUTING_TYPES
        fields = _fields(message, is_mandatory, _describe(entities))
        reply = job.pool.call(job, {"id": next(call_ids), "name": "publish", **fields})
        if reply.get("error"):
            raise sends.error_class(reply)(f"cannot send {headers['task']}: {reply['text']}")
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


def _named(name: str, exchanges: list[Any]) -> list[Any]:
    return [exchange for exchange in exchanges if exchange and isinstance(exchange, Exchange) and exchange.name == name]


def _exchanges_of(entity: Any) -> list[Any]:
    return (
        [source.exchange for source in (entity, *entity.bindings) if source.exchange]
        if isinstance(entity, Queue)
        else []
    )
