"""Starts durable processes, and finds existing ones."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any
from uuid import uuid4

from celery import Celery
from celery.canvas import Signature

from .._common.times import seconds
from .builder import Process
from .handle import ProcessHandle
from .replies import replies_of
from .requests import QUEUE, Requests, address, checked_id, threads
from .state import Signal


class Processes:
    """The client. It connects on first use, and can be shared by threads and used inside tasks.

    `timeout` is the number of seconds that a request waits for its reply. `result_backend` is the URL of the result
    backend of the worker that drives processes, if the app has another one.
    """

    def __init__(self, app: Celery, *, timeout: float | timedelta = 30, result_backend: str | None = None) -> None:
        timeout = seconds(timeout)
        if not 0 < timeout <= 86_400:
            raise ValueError(f"timeout must be more than 0 and at most 86,400 seconds, not {timeout}")
        self._app = app
        self._timeout = timeout
        self._result_backend = result_backend
        self._prepared: Requests | None = None

    def start(
        self,
        name: str | Process,
        input: Mapping[str, object] | None = None,
        *,
        id: str | None = None,
        version: str | None = None,
        project: str | None = None,
        signal: Signal | None = None,
    ) -> ProcessHandle:
        """Starts a process, and returns once it is stored.

        Repeating a start with the same `id`, name, project and input returns the same process. With `signal`, the
        process receives the signal, and is started first if it does not exist.
        """
        if signal is not None and id is None:
            raise TypeError("signal requires id, to find an existing process")
        name, version = _named(name, version)
        reply = self._requests.send(
            "start",
            str(uuid4()) if id is None else checked_id(id),
            name=name,
            input=_plain(input),
            version=version,
            project=project,
            signal=signal and {key: value for key, value in vars(signal).items() if value is not None},
        )
        return ProcessHandle(reply["id"], self._requests)

    start_async = threads.method(start)

    def handle(self, id: str) -> ProcessHandle:
        """The process with this ID. Nothing is sent, so it need not exist yet."""
        return ProcessHandle(checked_id(id), self._requests)

    def signature(
        self,
        name: str | Process,
        input: Mapping[str, object] | None = None,
        *,
        id: str | None = None,
        version: str | None = None,
        project: str | None = None,
    ) -> Signature:
        """A Celery signature that runs a process as if it were a task, for chains, groups, chords and beat.

        Without `input`, the result of the previous task is the input. The signature's result is the output.
        """
        name, version = _named(name, version)
        given = {"process": name, "version": version, "project": project}
        return self._app.signature(
            "chard.process.run",
            args=() if input is None else (_plain(input),),
            kwargs={key: value for key, value in given.items() if value is not None},
            options=address(exchange=QUEUE) | ({} if id is None else {"task_id": checked_id(id)}),
            immutable=input is not None,
        )

    @property
    def _requests(self) -> Requests:
        # Not in __init__: the app may be configured after the client is created.
        if self._prepared is None:
            self._prepared = Requests(self._app, replies_of(self._app, self._result_backend), self._timeout)
        return self._prepared


def _named(process: str | Process, version: str | None) -> tuple[str, str | None]:
    return (process.name, version or process.version) if isinstance(process, Process) else (process, version)


def _plain(input: Mapping[str, object] | None) -> dict[str, Any] | None:
    if input is not None and not isinstance(input, Mapping):
        raise TypeError(f"the input of a process must be a dict, not {type(input).__name__}")
    return None if input is None else dict(input)
