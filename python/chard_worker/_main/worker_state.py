"""Makes `celery.worker.state` show the worker's state, and passes the app's changes on.

Each read asks the worker, so tasks cost nothing extra unless the app looks. As under Celery, a child of the prefork
pool sees an empty state.
"""

import base64
import contextlib
import weakref
from collections import Counter
from collections.abc import Iterable, Iterator
from signal import SIGTERM
from types import ModuleType
from typing import Any

# Celery's own modules keep the plain objects, which they import by name.
import celery.apps.worker
import celery.worker.consumer
from celery import current_app
from celery.exceptions import WorkerTerminate
from celery.local import Proxy
from celery.utils.collections import LimitedSet
from celery.utils.imports import symbol_by_name
from celery.worker import state
from kombu.serialization import prepare_accept_content
from kombu.utils import json

from .. import signing
from .._child.message import Message
from .._protocol.worker_calls import worker_calls
from .._settings import Unsupported

#: A request that the app still holds stays the same object.
_live_requests: "weakref.WeakValueDictionary[tuple[str, int], Any]" = weakref.WeakValueDictionary()
_app: Any = current_app


def install() -> None:
    """Replaces the objects of `celery.worker.state` with views of the worker's state.

    Call it before the app is imported, which may import these objects by name.
    """
    state.active_requests = _View(lambda: set(_active()))
    state.reserved_requests = _View(lambda: {*_waiting(), *_active()})
    state.requests = _View(lambda: {request.id: request for request in (*_scheduled(), *_waiting(), *_active())})
    if hasattr(state, "scheduled_requests"):
        state.scheduled_requests = _View(lambda: set(_scheduled()))
    state.total_count = _View(_totals)
    state.all_total_count = _View(lambda: [sum(_totals().values())])
    state.revoked = _Revoked(maxlen=state.REVOKES_MAX, expires=state.REVOKE_EXPIRES)
    state.__class__ = _StateModule


def connect(app: celery.Celery) -> None:
    """Passes on the changes that the app made before the worker could be called."""
    global _app
    _app = app
    if isinstance(state.revoked, _Revoked):
        state.revoked.flush()


def begin_shutdown(end: SystemExit) -> None:
    """Begins the shutdown that `end` asks for, where raising it would not reach Celery's worker."""
    setattr(state, "should_terminate" if isinstance(end, WorkerTerminate) else "should_stop", end.code or 0)


class _StateModule(ModuleType):
    """Notifies the worker when the app sets `should_stop` or `should_terminate`."""

    def __setattr__(self, name: str, value: Any) -> None:
        super().__setattr__(name, value)
        if name in ("should_stop", "should_terminate") and value is not None and value is not False:
            worker_calls.ask("stopping", cold=name == "should_terminate")


class _View(Proxy):  # type: ignore[misc]
    """A proxy that fetches a fresh copy of its value at each use."""

    def __json__(self) -> Any:
        return self._get_current_object()


def _totals() -> Counter[str]:
    return Counter(worker_calls.ask("totals") or {})


def _active() -> list[Any]:
    return _requests(worker_calls.ask("active") or [])


def _waiting() -> list[Any]:
    return _requests(worker_calls.ask("waiting") or [])


def _scheduled() -> list[Any]:
    """The messages of most delayed tasks are in the broker. Their description is all that the worker has."""
    entries = []
    for entry in worker_calls.command("scheduled") or []:
        info = entry["request"]
        headers = {"id": info["id"], "task": info["type"], "eta": entry["eta"]}
        route = [info["delivery_info"][key] for key in ("exchange", "routing_key", "redelivered")]
        entries.append({"info": info, "fields": json.dumps([headers, {}, *route]), "body": ""})
    return _requests(entries)


def _requests(entries: list[dict[str, Any]]) -> list[Any]:
    # Swift and command tasks have no request.
    return [_request(entry) for entry in entries if entry["info"]["type"] in _app.tasks]


def _request(entry: dict[str, Any]) -> Any:
    """Returns Celery's `Request` for one of the worker's entries, reusing the object if the app still holds it."""
    info = entry["info"]
    message = Message(json.loads(entry["fields"]), base64.b64decode(entry["body"]))
    key = info["id"], message.headers.get("retries") or 0
    if (request := _live_requests.get(key)) is None:
        if isinstance(info["args"], list):
            message.payload = info["args"], info["kwargs"], {}
        # A request whose body is broken is listed without arguments.
        with contextlib.suppress(Exception):
            message.unpack(prepare_accept_content(_app.conf.accept_content) | signing.opened_types())
        task = _app.tasks[info["type"]]
        _live_requests[key] = request = symbol_by_name(task.Request)(
            message,
            on_ack=_reject_acknowledgement,
            on_reject=_reject_acknowledgement,
            hostname=info["hostname"],
            app=_app,
            task=task,
            body=message.payload,
            headers={"id": info["id"], "task": task.name, **message.headers},
            decoded=True,
        )
        request.terminate = lambda pool, signal=None: terminate(info["id"], signal)

    request.time_start = info["time_start"]
    request.worker_pid = info["worker_pid"]
    request.acknowledged = info["acknowledged"]
    return request


def terminate(task_id: str, signal: int | str | None) -> None:
    worker_calls.command("terminate", task_id=task_id, signal=signal or SIGTERM)


def _reject_acknowledgement(*_: Any) -> None:
    raise Unsupported("Request.acknowledge and Request.reject are not available: Chard answers the broker itself")


def _send_ids(name: str, items: Iterable[str]) -> None:
    """Sends the IDs in small calls, because a signal handler's call could split one that needs several writes."""
    ids = [str(item) for item in items]
    for start in range(0, len(ids), 500):
        worker_calls.ask(name, ids=ids[start : start + 500])


class _Revoked(LimitedSet):  # type: ignore[misc]
    """The worker's revoked task IDs. Without a worker to call, it is an ordinary set."""

    def flush(self) -> None:
        """Sends the worker the IDs that were added before it could be called."""
        self.update(list(super().__iter__()))
        super().clear()

    def add(self, item: str, now: float | None = None) -> None:
        if worker_calls.is_open:
            self.update([item])
        else:
            super().add(item, now)

    def update(self, other: Iterable[str] | None) -> None:
        if worker_calls.is_open:
            _send_ids("add_revoked", other or ())
        else:
            super().update(other)

    def discard(self, item: str) -> None:
        _send_ids("discard_revoked", [item])
        super().discard(item)

    pop_value = discard

    def clear(self) -> None:
        _send_ids("discard_revoked", self)
        super().clear()

    def __contains__(self, item: object) -> bool:
        if worker_calls.is_open:
            return isinstance(item, str) and bool(worker_calls.ask("is_revoked", ids=[item]))
        return bool(super().__contains__(item))

    def __iter__(self) -> Iterator[str]:
        return iter((worker_calls.command("revoked") or []) if worker_calls.is_open else super().__iter__())

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def __bool__(self) -> bool:
        return len(self) > 0

    def as_dict(self) -> Any:
        return self._copy().as_dict()

    def __reduce__(self) -> Any:
        """`--statedb` stores Celery's own class."""
        return self._copy().__reduce__()

    def _copy(self) -> Any:
        return LimitedSet(self.maxlen, self.expires, list(self))
