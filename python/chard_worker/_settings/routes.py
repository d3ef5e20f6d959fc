"""Each queue's `routes`.

Under `-A`, messages are sent with the app's own router. These routes are for beat's entries, and for programs without
`-A`. Patterns are copied where Chard reads them alike; for every known task, the router's answer is final.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any
from weakref import WeakValueDictionary

from celery import Celery
from celery.exceptions import QueueNotFound

from .bindings import bindings_of
from .queues import is_valid_name, name_of
from .report import Report

_ADDRESS = ("queue", "exchange", "exchange_type", "routing_key")
#: The exchange, key and queue of durable processes, which Chard declares and the app does not know.
_PROCESSES = "chard.process"


@dataclass
class Destination:
    """Where the app sends a message."""

    queue: str | None
    #: False if the app's message may reach other queues than this one.
    is_exact: bool
    #: The other options of sending, such as priority.
    options: dict[str, Any]


class Router:
    """Asks the app's router, with a copy of the app's queues.

    Routing creates missing queues, and a worker of Celery 5.3 would go on to consume them.
    """

    def __init__(self, app: Celery) -> None:
        self._app = app
        own = app.amqp.queues
        self.queues: Any = dict.__new__(own.__class__)
        vars(self.queues).update(vars(own), aliases=WeakValueDictionary(own.aliases))
        dict.update(self.queues, own)
        self._router = app.amqp.Router(self.queues)
        if app.conf.task_create_missing_queues and app.conf.task_default_queue:
            self.of_route(app.conf.task_default_queue)

    def of_task(
        self,
        name: str,
        args: Sequence[object] = (),
        kwargs: Mapping[str, object] | None = None,
        options: Mapping[str, object] | None = None,
    ) -> Destination | None:
        """Where the app sends this call; None if its router fails."""
        task = self._app.tasks.get(name)
        own = {key: value for key, value in (task._get_exec_options() if task else {}).items() if value is not None}
        try:
            return self._destination(self._router.route(own | dict(options or {}), name, args, kwargs, task))
        except Exception:  # A router is the app's code, and may expect arguments.
            return None

    def of_route(self, route: str | Mapping[str, object]) -> Destination | None:
        """Returns the destination of a queue name or a route's options, or None if the router rejects it."""
        try:
            return self._destination(self._router.expand_destination(route if isinstance(route, str) else dict(route)))
        except (QueueNotFound, KeyError, TypeError, ValueError):
            return None

    def _destination(self, options: dict[str, Any]) -> Destination:
        """Follows `send_task_message` in `celery/app/amqp.py`, and then the broker."""
        queue, exchange, kind, key = (options.get(option) for option in _ADDRESS)
        others = {name: value for name, value in options.items() if name not in _ADDRESS and value is not None}
        if queue is None and exchange is None:
            queue = self.queues[self._app.conf.task_default_queue]
        if queue is not None and queue.name not in self.queues:
            # A route may hold a Queue object, which the sender declares as it is.
            dict.__setitem__(self.queues, queue.name, queue)

        name = name_of(self._app, queue, self.queues) if queue is not None else None
        kind = kind or getattr(getattr(queue, "exchange", None), "type", "direct")
        if kind == "direct" and not (exchange and key):
            return Destination(name, name is not None, others)
        if exchange is None:
            exchange = queue.exchange  # type: ignore[union-attr]
            key = key or queue.routing_key  # type: ignore[union-attr]

        exchange = getattr(exchange, "name", exchange)
        if exchange == key == _PROCESSES:
            return Destination(key, True, others)

        candidates = [
            (name_of(self._app, candidate, self.queues), binding.matches(key or ""))
            for candidate in self.queues.values()
            for binding in bindings_of(candidate)
            if binding.exchange.name == exchange
        ]
        reached = {target for target, matches in candidates if matches is not False}
        if len(reached) == 1 and all(matches is not None for _, matches in candidates):
            return Destination(reached.pop(), True, others)
        return Destination(name, False, others)


def translate(app: Celery, router: Router, report: Report) -> dict[str, list[str]]:
    """The routes by queue. The queues must keep this order."""
    names = set(app.tasks)
    listed: set[str] = set()
    patterns: list[tuple[str, str]] = []
    for key, route in _static_routes(app, report):
        destination = router.of_route(route)
        if destination and destination.options:
            report.note_for_swift(
                f"route {_text(key)}: Chard's senders ignore {', '.join(sorted(destination.options))}"
            )
        if not isinstance(key, str):
            report.note_for_swift(
                f"route {_text(key)} is a regular expression: only the app's present tasks are routed, by name"
            )
        elif "*" not in key:
            listed.add(key)
        elif queue := _queue(key, destination, report):
            # A pattern behind a wider one is never reached in Celery either.
            if not any(_covers(wider, key) for wider, _ in patterns):
                patterns.append((key, queue))

    routes = _by_queue(patterns, report)
    ordered = [(pattern, queue) for queue, own in routes.items() for pattern in own]
    default = router.of_route(app.conf.task_default_queue or "")
    for name in sorted(names | listed):
        queue = _queue(name, router.of_task(name), report)
        by_pattern = next((to for key, to in ordered if fnmatchcase(name, key)), default and default.queue)
        if queue and "*" not in name and (name in listed or queue != by_pattern):
            routes.setdefault(queue, []).insert(0, name)
    return routes


def _static_routes(app: Celery, report: Report) -> Iterator[tuple[object, Any]]:
    routers = app.conf.task_routes or ()
    for router in routers if isinstance(routers, list | tuple) else [routers]:
        if isinstance(router, Mapping | list | tuple):
            yield from dict(router).items()
        else:
            report.note_for_swift(
                "task_routes has a function: it was asked about the app's present tasks, without arguments"
            )


def _queue(key: str, destination: Destination | None, report: Report) -> str | None:
    """The queue of a name or pattern, if Chard can have that route."""
    is_malformed = not key or key != key.strip() or "," in key or key[0] in "\"'[" or key[-1] in "\"'"
    queue = destination.queue if destination else None
    if destination is None or queue is None or is_malformed or not is_valid_name(queue):
        if not key.startswith("celery."):
            report.note_for_swift(f"route {key} is left out: no single queue could be found for it")
        return None
    if not destination.is_exact and not key.startswith("celery."):
        report.note_for_swift(f"route {key}: Chard sends to the queue {queue}, but the app sends through an exchange")
    return queue


def _by_queue(patterns: list[tuple[str, str]], report: Report) -> dict[str, list[str]]:
    """Groups the patterns by queue, since Chard tries all of one queue's patterns before the next queue's."""
    groups: dict[str, list[str]] = {}
    for pattern, queue in patterns:
        groups.setdefault(queue, []).append(pattern)

    routes: dict[str, list[str]] = {}

    def hides(queue: str, other: str) -> bool:
        return queue != other and any(_covers(wide, narrow) for wide in groups[queue] for narrow in groups[other])

    while groups:
        queue = next(
            (candidate for candidate in groups if not any(hides(candidate, other) for other in groups)),
            next(iter(groups)),
        )
        earlier = [pattern for own in routes.values() for pattern in own]
        routes[queue] = []
        for pattern in groups.pop(queue):
            if any(_covers(wider, pattern) for wider in earlier):
                report.note_for_swift(
                    f"route {pattern} is left out, because another queue's pattern would hide it: the app's present "
                    "tasks are routed by name, others are not"
                )
            else:
                routes[queue].append(pattern)
    return routes


def _covers(wide: str, narrow: str) -> bool:
    """Returns whether every name that matches `narrow` also matches `wide`, like `GlobPattern.covers` in Swift."""
    if "?" in wide or ("[" in wide and "]" in wide.partition("[")[2]):
        return wide == narrow
    return fnmatchcase(narrow, wide)


def _text(key: object) -> str:
    return str(getattr(key, "pattern", key))
