"""The `queues` section. Chard must declare a queue exactly as the app does, or RabbitMQ refuses one of the two."""

import re
from collections.abc import Mapping
from typing import Any

import kombu
from celery import Celery
from kombu import Queue
from kombu.common import Broadcast
from kombu.transport.base import to_rabbitmq_queue_arguments

from .._common import redis_transport
from . import redis_options
from .bindings import Binding, bindings_of
from .report import Report
from .values import is_key, number, present, reads_as_none

_GENERATED_NAME = re.compile(r".*\.[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def consumed_queues(app: Celery) -> list[str]:
    """The queues that a Celery worker of this app consumes, under their names in the translation."""
    queues = app.amqp.queues
    return list(dict.fromkeys(name_of(app, queue, queues) for queue in queues.consume_from.values()))


def name_of(app: Celery, queue: Queue, queues: Mapping[str, Queue]) -> str:
    """Returns the queue's name in the translation.

    Chard knows a broadcast by its exchange, and makes each worker's queue itself.
    """
    return str(queue.exchange.name if _is_broadcast(app, queue, queues) else queue.name)


def is_valid_name(name: str) -> bool:
    return is_key(name) and not reads_as_none(name) and len(name.encode()) <= 250 and not name.startswith("amq.")


def translate(
    app: Celery, queues: Mapping[str, Queue], routes: dict[str, list[str]], report: Report
) -> tuple[str | None, dict[str, dict[str, Any]]]:
    """Returns the name of the default queue, and the entries of all queues."""
    entries: dict[str, dict[str, Any]] = {}
    exchanges = {binding.exchange.name for queue in queues.values() for binding in bindings_of(queue)}
    is_redis = redis_transport.is_broker_of(app)
    for queue in queues.values():
        name = name_of(app, queue, queues)
        if not is_valid_name(name):
            report.note(f"queue {name!r} is left out: Chard cannot use that name")
        elif is_redis and _is_broadcast(app, queue, queues):
            entries[name] = _redis_broadcast(app, queue, entries.get(name), report)
        elif _is_broadcast(app, queue, queues):
            entries[name] = {"exchange_type": "fanout"}
            if _arguments(name, queue, report):
                report.note(f"broadcast {name}: its queue arguments are ignored; Chard declares each worker's queue")
        elif report.for_file and _is_per_worker_queue(queue):
            report.note(f"broadcast {queue.alias} is left out: it needs a fanout exchange that no queue is named after")
        else:
            if is_redis:
                entries[name] = {}
                _note_redis_differences(queue, report)
            else:
                entries[name] = _arguments(name, queue, report) | _lifetime(queue, report)
            if not (report.for_file and _is_bound_by_default(app, queue) and name not in exchanges):
                entries[name] |= _bindings(queue, report)

    if is_redis:
        _assign_priorities(app, entries, report)
    _add_dead_letters_and_routes(entries, routes, report)
    entries = _in_route_order(entries, routes)

    default = app.conf.task_default_queue
    default_queue = next((queue for queue in queues.values() if default in (queue.name, queue.alias)), None)
    default = name_of(app, default_queue, queues) if default_queue else default
    if report.for_file:
        consumed = [name for name in consumed_queues(app) if name in entries]
        if others := [name for name in entries if name not in consumed]:
            report.note(
                f"a Chard worker consumes every queue of the file, also {', '.join(others)}, which a Celery worker "
                "consumes only with -Q"
            )
    return (default if default and is_valid_name(default) else None), entries


def _add_dead_letters_and_routes(
    entries: dict[str, dict[str, Any]], routes: dict[str, list[str]], report: Report
) -> None:
    """Adds each queue's routes, and turns dead letters off where the app has a queue with that name."""
    for name, entry in entries.items():
        if f"{name}.dead" in entries:
            entry["dead_letter"] = False
            report.note(f"queue {name} keeps no dead letters, because the app has its own queue {name}.dead")
        if routes.get(name):
            entry["routes"] = routes[name]


def _in_route_order(entries: dict[str, dict[str, Any]], routes: dict[str, list[str]]) -> dict[str, dict[str, Any]]:
    """Reorders the queues that have routes, because Chard tries patterns in the order of the queues."""
    routed = iter([name for name in routes if name in entries])
    names = [next(routed) if name in routes else name for name in entries]
    return {name: entries[name] for name in names}


def _is_per_worker_queue(queue: Queue) -> bool:
    return isinstance(queue, Broadcast) and bool(_GENERATED_NAME.fullmatch(queue.name))


def _is_broadcast(app: Celery, queue: Queue, queues: Mapping[str, Queue]) -> bool:
    if _is_on_fanout(queue) and redis_transport.is_broker_of(app):
        # Each worker subscribes to the exchange, whatever its queue is called.
        namesake = queues.get(queue.exchange.name, queue)
        return _is_on_fanout(namesake) and namesake.exchange.name == queue.exchange.name
    return _is_per_worker_queue(queue) and queue.exchange.type == "fanout" and queue.exchange.name not in queues


def _is_on_fanout(queue: Queue) -> bool:
    return bool(queue.exchange and queue.exchange.name and queue.exchange.type == "fanout")


def _redis_broadcast(app: Celery, queue: Queue, earlier: dict[str, Any] | None, report: Report) -> dict[str, Any]:
    """The routing key is a part of the channel on which Celery's workers listen."""
    key = queue.routing_key or ""
    entry = present(exchange_type="fanout", routing_key=None if reads_as_none(key) else key)
    if earlier not in (None, entry) and app.conf.broker_transport_options.get("fanout_patterns", True):
        report.note(
            f"broadcast {queue.exchange.name}: a Chard worker receives all of its tasks, whatever their routing key"
        )
    return earlier or entry


def _note_redis_differences(queue: Queue, report: Report) -> None:
    """Notes the options of a queue that behave differently under Chard on Redis.

    Celery ignores a queue's other arguments and options on Redis too.
    """
    if any(binding.exchange.type == "fanout" for binding in bindings_of(queue)):
        report.note(
            f"queue {queue.name}: a task from its fanout exchange runs once for each worker, but not always on each "
            "of them; give the exchange a queue of its own"
        )
    if (queue.expires or "x-expires" in (queue.queue_arguments or {})) and tuple(kombu.VERSION[:2]) >= (5, 7):
        report.note(f"queue {queue.name}: only Python's senders renew its expiry; Chard's workers do not")
    if queue.no_ack:
        report.note(f"queue {queue.name}: no_ack is ignored; Chard acknowledges every message")


def _assign_priorities(app: Celery, entries: dict[str, dict[str, Any]], report: Report) -> None:
    """Translates `queue_order_strategy`. A queue that is added later has the default priority, 5, and comes last."""
    strategy = redis_options.queue_order(app)
    if strategy is None:
        report.note("broker_transport_options: this queue_order_strategy is ignored; set each queue's priority instead")
    if strategy not in ("priority", "sorted"):
        return
    names = sorted(entries) if strategy == "sorted" else [name for name in consumed_queues(app) if name in entries]
    for index, name in enumerate(names):
        # Broadcasts take no part in Celery's order, and so never wait for another queue.
        is_broadcast = entries[name].get("exchange_type") == "fanout"
        entries[name]["priority"] = 255 if is_broadcast else max(6, min(len(names) + 5, 254) - index)


def _is_bound_by_default(app: Celery, queue: Queue) -> bool:
    """Whether the only binding is the one that Celery gives a bare `Queue(name)`. Its senders do not use that one."""
    default = Binding(app.amqp.default_exchange, app.conf.task_default_routing_key, {})
    return bindings_of(queue) == [default] and default.exchange.type == "direct"


def _arguments(name: str, queue: Queue, report: Report) -> dict[str, Any]:
    """Translates a RabbitMQ queue's type, priority range and other arguments."""
    options = ("expires", "message_ttl", "max_length", "max_length_bytes", "max_priority")
    arguments = dict(
        to_rabbitmq_queue_arguments(
            queue.queue_arguments or {}, **{option: getattr(queue, option) for option in options}
        )
    )
    kind = arguments.pop("x-queue-type", None)
    if kind not in (None, "classic", "quorum"):
        report.note(f"queue {name}: the type {kind} is ignored; Chard has classic and quorum queues")
        kind = None

    priority = arguments.pop("x-max-priority", None)
    if priority is not None and (kind == "quorum" or number(priority) not in range(1, 256)):
        report.note(f"queue {name}: x-max-priority is ignored; it needs a classic queue and a value from 1 to 255")
        priority = None
    if queue.consumer_arguments:
        report.note(f"queue {name}: consumer_arguments are ignored; Chard's consumers have none")
    if queue.no_ack:
        report.note(f"queue {name}: no_ack is ignored; Chard acknowledges every message")

    return present(
        type=kind, max_priority=number(priority), arguments=_table(f"queue {name}", arguments, report) or None
    )


def _lifetime(queue: Queue, report: Report) -> dict[str, Any]:
    if queue.exclusive:
        report.note(f"queue {queue.name}: exclusive is ignored; the queue is deleted with its last consumer")
    if queue.no_declare:
        report.note(f"queue {queue.name}: despite no_declare, Chard creates it if it is missing, without bindings")
    return present(durable=None if queue.durable else False, auto_delete=bool(queue.auto_delete) or None)


def _bindings(queue: Queue, report: Report) -> dict[str, Any]:
    """Translates a queue's bindings, in the short form if it has only the exchange of its own name."""
    if queue.no_declare:
        return {"bindings": []}
    bindings = [_binding(queue.name, binding, report) for binding in bindings_of(queue)]
    if len(bindings) == 1 and bindings[0].keys() == {"exchange", "type", "routing_key"}:
        exchange, kind, key = bindings[0].values()
        if exchange == queue.name and kind in ("direct", "topic") and not reads_as_none(key):
            return present(
                routing_key=None if key == queue.name else key, exchange_type=None if kind == "direct" else kind
            )
    # Chard binds the queue to Celery's native delayed delivery by routing_key. That needs a topic exchange.
    is_delayed_by_key = queue.exchange and queue.exchange.type == "topic" and not reads_as_none(queue.routing_key or "")
    return present(routing_key=queue.routing_key if is_delayed_by_key else None, bindings=bindings or None)


def _binding(queue: str, binding: Binding, report: Report) -> dict[str, Any]:
    exchange = binding.exchange
    return present(
        exchange=exchange.name,
        type=exchange.type or "direct",
        routing_key=binding.routing_key,
        durable=None if exchange.durable else False,
        auto_delete=bool(exchange.auto_delete) or None,
        arguments=_table(f"queue {queue}, binding to {exchange.name}", binding.arguments, report) or None,
        exchange_arguments=_table(f"exchange {exchange.name}", exchange.arguments or {}, report) or None,
    )


def _table(owner: str, arguments: Mapping[str, object], report: Report) -> dict[str, object]:
    """Returns the AMQP arguments that Chard accepts, and notes the others."""
    table: dict[str, object] = {}
    for key, value in arguments.items():
        if isinstance(value, float) and value.is_integer():
            value = int(value)
        if isinstance(value, str) or (isinstance(value, int) and abs(value) < 2**63):
            table[key] = value
        else:
            report.note(f"{owner}: the argument {key} is ignored; Chard accepts strings, integers and booleans")
    return table
