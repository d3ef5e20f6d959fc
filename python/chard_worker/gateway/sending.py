"""Builds a task's messages with the app's own `apply_async`. The gateway publishes them."""

from contextvars import ContextVar
from datetime import datetime
from typing import Any

from celery.utils.log import get_logger
from kombu import Exchange, Queue
from kombu.exceptions import EncodeError
from kombu.utils import json

from .. import outages
from ..outbox import recording
from ..outbox.rows import Row

logger = get_logger("chard.gateway")
#: The name and the options of the task whose message has not been built yet.
_expected: ContextVar[tuple[str, dict[str, Any]] | None] = ContextVar("chard_gateway_task", default=None)


class Refused(Exception):
    """The app will not send this call. The client reads the message."""

    def __init__(self, message: str, is_conflict: bool = False) -> None:
        super().__init__(message)
        self.is_conflict = is_conflict


class Builder:
    def __init__(self, app: Any, reply_queue: Queue | None) -> None:
        self._app = app
        self._reply_queue = reply_queue
        self._send_task = app.send_task
        app.send_task = self._send_expected

    def build(self, task: str, call: str, options: dict[str, Any], own_queue: str | None) -> list[Row] | None:
        """The task's message and whatever else the app sends with it. None if the app has neither the task nor a route.

        `call` is the JSON of `[args, kwargs, headers]`. `own_queue` is a queue that queues.yaml has chosen.
        """
        try:
            args, kwargs, headers = json.loads(call)
            if task not in self._app.tasks and not self._app.amqp.router.lookup_route(task, args, kwargs, {}):
                return None
            with recording.record() as rows:
                self._send(task, args, kwargs, self._options(options, own_queue) | {"headers": headers})
        except Exception as error:
            if outages.is_unavailable(error):
                raise
            # Wrong arguments are the client's mistake, and must not fill the log.
            if not isinstance(error, TypeError | ValueError | EncodeError):
                logger.exception("The app raised %r while sending %s", error, task)
            raise Refused(f"{type(error).__name__}: {error}") from error
        own = [row for row in rows if row["task_id"] == options["task_id"]]
        if not own:
            raise Refused("its apply_async sent no message, perhaps because it is a duplicate", is_conflict=True)
        if self._reply_queue:
            own[0]["envelope"]["queues"].append({"name": self._reply_queue.name})
        return [own[0], *(row for row in rows if row is not own[0])]

    def _send(self, task: str, args: list[Any], kwargs: dict[str, Any], options: dict[str, Any]) -> None:
        _expected.set((task, {**options, "headers": dict(options["headers"])}))
        if task in self._app.tasks:
            self._app.tasks[task].apply_async(args, kwargs, **options)
        else:
            self._app.send_task(task, args, kwargs, **options)

    def _send_expected(self, name: str, *args: Any, **options: Any) -> Any:
        """An overridden `apply_async` may drop or replace options, but the gateway depends on these."""
        if (expected := _expected.get()) and expected[0] == name:
            _expected.set(None)
            own = expected[1]
            options |= {key: own[key] for key in ("task_id", "ignore_result", "reply_to") if key in own}
            options["headers"] = {**(options.get("headers") or {}), **own["headers"]}
        return self._send_task(name, *args, **options)

    def _options(self, given: dict[str, Any], own_queue: str | None) -> dict[str, Any]:
        # Waiting, webhooks and the limit on tasks in flight all need a stored end.
        options = {**given, "ignore_result": False}
        if "eta" in options:
            options["eta"] = datetime.fromisoformat(options["eta"])
        if self._reply_queue:
            options["reply_to"] = self._reply_queue.name
        if own_queue:
            # The exchange and the key of the app's route would otherwise win. The gateway declares the queue.
            queue = Queue(own_queue, Exchange(""), own_queue, no_declare=True)
            options |= {"queue": queue, "exchange": "", "exchange_type": "direct", "routing_key": own_queue}
        return options
