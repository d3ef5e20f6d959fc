"""The entry points of the state API."""

from typing import Literal
from uuid import UUID

from celery import Celery

from .._common.job import current_job
from .._runtime.steps import enclosing_step
from .._storage import settings
from .._storage.access import Access
from .._storage.connection import Connection
from .._storage.values import FRAMES, checked_id
from .._storage.write_names import TaskWrites
from .direct import DirectAccess
from .document import Document, T
from .metric import Metric
from .running import delivered_request, running_id
from .threads import threads
from .through_worker import WorkerAccess, settings_of_worker
from .watch import Watch
from .weights import Weights


class State:
    """The shared state. It connects on first use, and can be shared by threads.

    In a task under `chard -A`, it uses the worker's `state` settings. Elsewhere it uses the app's settings
    `chard_state_url` and `chard_state_key_prefix` (by default the result backend's) and `chard_session_ttl`. `url`
    overrides the Redis in both cases.
    """

    def __init__(self, app: Celery, *, url: str | None = None) -> None:
        self._app = app
        self._url = url
        #: The connections, keyed by whether they use the worker's settings.
        self._connections: dict[bool, Connection] = {}

    def session(self, id: str | int | UUID, *, as_type: type[T] | None = None) -> Document[T]:
        """Returns a session. With `as_type`, such as a dataclass, its values are read and written as that type."""
        return self._document("session", checked_id(id), as_type)

    def agent(self, id: str | int | UUID, *, as_type: type[T] | None = None) -> Document[T]:
        """Returns an agent's state. `as_type` is as for `session`."""
        return self._document("agent", checked_id(id), as_type)

    def weights(self, name: str) -> Weights:
        """Returns the model weights with this name."""
        return Weights(checked_id(name), self._connection)

    def metric(self, service: str, name: str) -> Metric:
        """Returns a service's metric. The name of the service must not contain a colon."""
        if ":" in checked_id(service):
            raise ValueError(f"the service name {service!r} must not contain a colon")
        return Metric(checked_id(f"{service}:{checked_id(name)}"), self._connection)

    def watch(self, kind: Literal["session", "agent", "weights", "metric"]) -> Watch:
        """Follows the changes of all items of a kind."""
        if kind not in FRAMES:
            raise ValueError(f"kind must be one of {', '.join(FRAMES)}, not {kind!r}")
        return Watch(self._connection(), kind, None)

    watch_async = threads.method(watch)

    def close(self) -> None:
        """Closes the connections to Redis. A later call opens them again."""
        for connection in self._connections.values():
            connection.close()

    def _document(self, kind: str, id: str, as_type: type[T] | None) -> Document[T]:
        """Returns a document that goes through the worker inside its tasks, and directly to Redis elsewhere."""
        # For threads that the task passes the document to: Celery does not tell them about the task.
        creator = delivered_request()
        creating_job = current_job.get()

        # Looked up for each call, because a document may outlive the task that made it.
        def access() -> Access:
            job = current_job.get() or (creating_job if creating_job and not creating_job.has_ended else None)
            if job and job.context is not None:
                writes = TaskWrites.of(job.context) if job.task else None
                return DirectAccess(self._connection(), kind, id, writes, enclosing_step(job))
            if job and self._url is None:
                return WorkerAccess(job, kind, id)
            request = delivered_request() or creator
            writes = TaskWrites.of(request) if request else None
            if writes and job and job.has_resumed:
                writes.stop_matching()
            return DirectAccess(self._connection(), kind, id, writes, enclosing_step(job) if job else "")

        return Document(kind, id, access, self._connection, as_type)

    def _connection(self) -> Connection:
        job = current_job.get() if self._url is None else None
        job = job if job and job.context is None else None
        # Threads that a task has started have no job.
        uses_worker_settings = job is not None or True in self._connections
        if uses_worker_settings not in self._connections:
            state_settings = settings_of_worker(job) if job else settings.of_app(self._app, self._url)
            self._connections.setdefault(uses_worker_settings, Connection(state_settings))
        return self._connections[uses_worker_settings]


def current_session(*, as_type: type[T] | None = None) -> Document[T]:
    """The session of the running task, which its header or argument `session_id` names.

    A task that runs inline has its own session. If it takes no `session_id`, it has its caller's.
    """
    state, id = _current("session_id")
    return state.session(id, as_type=as_type)


def current_agent_state(*, as_type: type[T] | None = None) -> Document[T]:
    """The state of the agent that the running task's header or argument `agent_id` names."""
    state, id = _current("agent_id")
    return state.agent(id, as_type=as_type)


def _current(name: str) -> tuple[State, str]:
    app, id = running_id(name)
    if "_chard_state" not in vars(app):
        app._chard_state = State(app)
    return app._chard_state, id
