"""Builds a task's messages with the app's own `apply_async`. Chard's senders publish them."""

import time
from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime
from functools import partial
from typing import Any

from celery.utils.log import get_logger
from kombu import Exchange, Queue
from kombu.exceptions import EncodeError
from kombu.utils import json

from .._patches import outages
from ..outbox import recording
from ..outbox.rows import Row

logger = get_logger("chard.gateway")
#: The name and the options of the task whose message has not been built yet.
_expected: ContextVar[tuple[str, dict[str, Any]] | None] = ContextVar("chard_gateway_task", default=None)
#: No further call of a request is begun after this time.
_REQUEST_SECONDS = 1.0
#: The sender's options that an overridden `apply_async` may not change.
_BINDING_OPTIONS = (
    *("task_id", "ignore_result", "reply_to", "root_id", "parent_id"),
    *("link", "link_error", "chain", "chord", "group_id", "group_index"),
)


class Refused(Exception):
    """The app will not send this call. The client reads the message."""

    def __init__(self, message: str, is_conflict: bool = False) -> None:
        super().__init__(message)
        self.is_conflict = is_conflict


class Builder:
    """Calls the app's `apply_async`, and returns the messages that it would have published."""

    def __init__(self, app: Any, reply_queue: Queue | None) -> None:
        self._app = app
        self._reply_queue = reply_queue
        self._send_task = app.send_task
        app.send_task = self._send_expected

    def build_all(self, calls: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """For each set of arguments of `build`, its rows or its refusal. AppSender.swift reads the replies.

        It repeats the calls without a reply. So a backlog neither causes a timeout nor blocks a worker's timers.
        """
        replies: list[dict[str, Any]] = []
        end = time.monotonic() + _REQUEST_SECONDS
        for call in calls:
            try:
                replies.append({"rows": self.build(**call)})
            except Refused as refusal:
                replies.append({"refused": str(refusal), "conflict": refusal.is_conflict})
            except Exception:
                # The messages that are built can be sent. The repeated call reports its error.
                if replies:
                    break
                raise
            if time.monotonic() > end:
                break
        return replies

    def build(
        self, task: str, call: str, options: dict[str, Any], own_queue: str | None, insists: bool = False
    ) -> list[Row] | None:
        """The task's message and whatever else the app sends with it. None if the app has neither the task nor a route.

        `call` is the JSON of `[args, kwargs, headers]`. `own_queue` is a queue that Chard has chosen. A sender that
        `insists` gets a message even if `apply_async` objects: a step of a workflow, for example, is never a duplicate.
        """
        try:
            args, kwargs, headers = json.loads(call)
            if task not in self._app.tasks and not self._app.amqp.router.lookup_route(task, args, kwargs, {}):
                return None
            options = self._options(options, own_queue) | {"headers": headers}
            rows = (self._insist if insists else self._apply)(task, args, kwargs, options)
        except Refused:
            raise
        except Exception as error:
            if outages.is_unavailable(error):
                raise
            # Wrong arguments are the client's mistake, and must not fill the log.
            if not isinstance(error, TypeError | ValueError | EncodeError):
                logger.exception("The app raised %r while sending %s", error, task)
            raise Refused(f"{type(error).__name__}: {error}") from error
        if self._reply_queue:
            rows[0]["envelope"]["queues"].append({"name": self._reply_queue.name})
        return rows

    def _apply(self, task: str, args: list[Any], kwargs: dict[str, Any], options: dict[str, Any]) -> list[Row]:
        if task not in self._app.tasks:
            return _record(partial(self._app.send_task, task), task, args, kwargs, options)
        return _record(self._app.tasks[task].apply_async, task, args, kwargs, options)

    def _insist(self, task: str, args: list[Any], kwargs: dict[str, Any], options: dict[str, Any]) -> list[Row]:
        """Builds the message with `apply_async`, and falls back to `send_task` if that raises an error."""
        if (registered := self._app.tasks.get(task)) is None:
            # It may be a Swift task, which cannot read the app's serializer.
            return self._apply(task, args, kwargs, {"serializer": "json", **options})

        # An eager `apply_async` would run the task in a worker's main process.
        if not self._app.conf.task_always_eager:
            try:
                return self._apply(task, args, kwargs, options)
            except Exception as error:
                if outages.is_unavailable(error):
                    raise
                logger.debug("Sending %s without its apply_async, which raised %s", task, type(error).__name__)

        task_options = {key: value for key, value in registered._get_exec_options().items() if value is not None}
        send = partial(self._app.send_task, task, task_type=registered)
        return _record(send, task, args, kwargs, {"ignore_result": registered.ignore_result, **task_options, **options})

    def _send_expected(self, name: str, *args: Any, **options: Any) -> Any:
        """Replaces `app.send_task`, and restores the sender's options for the expected task.

        An overridden `apply_async` may drop or replace options, but the sender depends on these.
        """
        if (expected := _expected.get()) and expected[0] == name:
            _expected.set(None)
            own = expected[1]
            options |= {key: own[key] for key in _BINDING_OPTIONS if key in own}
            options["headers"] = {**(options.get("headers") or {}), **own["headers"]}
        return self._send_task(name, *args, **options)

    def _options(self, given: dict[str, Any], own_queue: str | None) -> dict[str, Any]:
        """Converts the sender's JSON options to those of `apply_async`."""
        # The arguments of callbacks may have typed values too.
        options: dict[str, Any] = json.loads(json.dumps(given))
        for name in ("eta", "expires"):
            if isinstance(options.get(name), str):
                options[name] = datetime.fromisoformat(options[name])
        if self._reply_queue:
            options["reply_to"] = self._reply_queue.name
        if own_queue:
            # The exchange and the key of the app's route would otherwise win. Chard declares the queue.
            queue = Queue(own_queue, Exchange(""), own_queue, no_declare=True)
            options |= {"queue": queue, "exchange": "", "exchange_type": "direct", "routing_key": own_queue}
        return options


def _record(
    send: Callable[..., Any], task: str, args: list[Any], kwargs: dict[str, Any], options: dict[str, Any]
) -> list[Row]:
    """The rows of what `send` publishes. The task's own comes first."""
    token = _expected.set((task, options))
    try:
        with recording.record() as rows:
            send(args, kwargs, **options | {"headers": dict(options["headers"])})
    finally:
        # A child that is forked later would inherit it.
        _expected.reset(token)
    own = next((row for row in rows if row["message_id"] == options["task_id"]), None)
    if own is None:
        raise Refused("its apply_async sent no message, perhaps because it is a duplicate", is_conflict=True)
    return [own, *(row for row in rows if row is not own)]
