"""Reports where running tasks are. `Sources/Worker/ChardEngine/Stacks/StackProbe.swift` is the other side.

Each pool has a thread that sleeps on a socket of its own. The worker sends a job's number, and the thread replies with
a line of JSON. If C code holds the GIL, the worker signals that thread instead, and `faulthandler` writes the stacks.
A task's thread gets no signal, so its system calls are never interrupted. No values of variables are reported.
"""

import _socket
import _thread
import contextlib
import faulthandler
import functools
import gc
import itertools
import json
import os
import signal
import socket
import struct
import sys
import types
import weakref
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, Protocol

from .._common.job import Job
from .._protocol.channel import Channel, End, Role

#: The first of the real-time signals for `faulthandler`. A process may have a pool for each role.
_FIRST_DUMP_SIGNAL = 42
_MAX_FRAMES = 300
_MARKS = 1024
_JOB = struct.Struct(">I")
_Run = Callable[[Job], End]


class Pool(Protocol):
    """What the stack reporter needs from a pool."""

    #: Whether jobs run on the thread that serves the pool, and so have no handle.
    is_exclusive: bool

    def running(self, number: int) -> Job | None:
        """The job with this number, if the pool has it."""


def serve(channel: Channel, role: Role, pool: Pool) -> None:
    """Lets the worker ask for the stacks of the pool's jobs.

    Call it on the thread that will serve the pool, before the pool reads its channel.
    """
    if (descriptor := _take_descriptor(channel)) is None:
        return
    start, new_lock, get_ident = map(_unpatched, ("start_new_thread", "allocate_lock", "get_ident"))
    runner = get_ident()
    own_id = _thread.get_native_id()
    dump_signal = _FIRST_DUMP_SIGNAL + role
    # Weak, because Python closes the app's files at exit only if it can collect them.
    pool_reference = weakref.ref(pool)
    started = new_lock()
    thread_ids = []

    def work() -> None:
        thread_ids.append(_thread.get_native_id())
        started.release()
        # Another library may have replaced threads with green ones.
        if thread_ids != [own_id]:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, {dump_signal})
            _serve_requests(descriptor, pool_reference, runner)

    # The new thread inherits the mask, so it never takes a signal that is meant to interrupt a task.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        started.acquire()
        # Not through `threading`, so that a task that waits for all other threads does not see this one.
        start(work, ())
    except RuntimeError:
        return
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    started.acquire()
    if thread_ids != [own_id]:
        faulthandler.register(dump_signal, descriptor)
        with contextlib.suppress(OSError):
            _send(descriptor, {"thread": thread_ids[0], "runner": f"{runner:x}", "signal": dump_signal})


def run_marked(run: _Run, job: Job) -> End:
    """Calls `run` below a frame whose line number identifies the job in the output of `faulthandler`."""
    return _marked(job.order.job % _MARKS)(run, job)


@functools.cache
def _marked(mark: int) -> Callable[[_Run, Job], End]:
    code = (lambda run, job: run(job)).__code__.replace(co_filename="<chard job>", co_firstlineno=mark + 1)
    return types.FunctionType(code, globals())


def _take_descriptor(channel: Channel) -> int | None:
    """Receives the reporter's socket, which the worker sends before it starts this role."""
    # The plain method, because gevent's would wait.
    connection = getattr(channel.socket, "_sock", channel.socket)
    flags = socket.MSG_DONTWAIT | socket.MSG_CMSG_CLOEXEC
    with contextlib.suppress(OSError):
        for _, _, data in _socket.socket.recvmsg(connection, 1, socket.CMSG_SPACE(4), flags)[1]:
            return int.from_bytes(data, sys.byteorder) if data else None
    return None


def _unpatched(name: str) -> Any:
    """Returns a function of `_thread` as it was before gevent patched it."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original("_thread", name) if monkey else getattr(_thread, name)


def _serve_requests(descriptor: int, pool: Callable[[], Pool | None], runner: int) -> None:
    """Replies to each job number with that job's stack, until the worker closes the socket."""
    with contextlib.suppress(OSError):
        while requests := os.read(descriptor, 1024 * _JOB.size):
            numbers = {number for (number,) in _JOB.iter_unpack(requests)}
            _send(descriptor, *({"job": number, **_describe(pool(), number, runner)} for number in numbers))


def _send(descriptor: int, *replies: dict[str, Any]) -> None:
    """Writes all replies together, because the thread must wait for the GIL after each write."""
    data = "".join(json.dumps(reply) + "\n" for reply in replies).encode()
    while data:
        data = data[os.write(descriptor, data) :]


def _describe(pool: Pool | None, number: int, runner: int) -> dict[str, Any]:
    """Returns the stack of a job, or an empty dict if the job has ended or its stack cannot be read."""
    if pool is None or (job := pool.running(number)) is None:
        return {}
    handle = _handle(job)
    is_on_loop = False
    # The task keeps running, so the objects that are read here may change at any time.
    with contextlib.suppress(Exception):
        if hasattr(handle, "get_coro"):
            awaited = list(itertools.islice(_awaited(handle), _MAX_FRAMES))
            is_on_loop = any(is_running for _, is_running in awaited)
            loop_thread = getattr(handle.get_loop(), "_thread_id", runner)
            frames = _callers(_current_frame(loop_thread)) if is_on_loop else [frame for frame, _ in awaited]
        elif hasattr(handle, "gr_frame"):
            # The greenlet that is running has no frame of its own.
            frames = _callers(handle.gr_frame or _current_frame(runner))
        elif handle is not None or pool.is_exclusive:
            frames = _callers(_current_frame(handle or runner))
        else:
            return {}
        locations = [[frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name] for frame in frames]
        if pool.running(number) is job and _handle(job) is handle:
            return {"frames": locations, "on_loop": is_on_loop}
    return {}


def _handle(job: Job) -> Any:
    """Returns the asyncio task, the greenlet or the thread ID that runs the job."""
    return (job.run and job.run.task) or job.handle


def _current_frame(thread: int) -> FrameType | None:
    # Before Python 3.12, a collection inside this call can deadlock the process.
    pauses_collector = sys.version_info < (3, 12) and gc.isenabled()
    if pauses_collector:
        gc.disable()
    try:
        return sys._current_frames().get(thread)
    finally:
        if pauses_collector:
            gc.enable()


def _callers(frame: FrameType | None) -> list[FrameType]:
    """Returns the frame and its callers, outermost first."""
    frames: list[FrameType] = []
    while frame and len(frames) < _MAX_FRAMES:
        frames.append(frame)
        frame = frame.f_back
    return frames[::-1]


def _awaited(task: Any) -> Iterator[tuple[FrameType, bool]]:
    """The frames of an asyncio task and of the tasks that it waits for, each with whether it is running."""
    seen = set()
    while task is not None and task not in seen:
        seen.add(task)
        awaitable = task.get_coro()
        candidates = []
        while awaitable is not None:
            if type(awaitable).__name__ in ("async_generator_asend", "async_generator_athrow", "coroutine_wrapper"):
                # These have no attribute for what they wrap.
                awaitable = gc.get_referents(awaitable)[0]
            prefix = _ATTRIBUTE_PREFIXES.get(type(awaitable))
            if prefix is None or (frame := getattr(awaitable, f"{prefix}_frame")) is None:
                break
            # An async generator counts as running while it awaits.
            is_running = getattr(awaitable, f"{prefix}_running") and (prefix != "ag" or awaitable.ag_await is None)
            yield frame, is_running
            if not is_running and frame.f_code.co_name == "wait_for" and sys.version_info < (3, 12):
                # It waits for a plain future, and only a local variable refers to its task.
                candidates = gc.get_referents(awaitable, frame)
            if is_running:
                break
            awaitable = awaitable.gi_yieldfrom if prefix == "gi" else getattr(awaitable, f"{prefix}_await")
        waiter = task._fut_waiter
        # Of the tasks in a `gather`, the first that has not finished.
        candidates += getattr(waiter, "_children", [waiter])
        task = next(
            (candidate for candidate in candidates if hasattr(type(candidate), "get_coro") and not candidate.done()),
            None,
        )


_ATTRIBUTE_PREFIXES: dict[type, str] = {
    types.CoroutineType: "cr",
    types.GeneratorType: "gi",
    types.AsyncGeneratorType: "ag",
}
