"""Each pool runs, interrupts and answers the job that an order names, and no other."""

import asyncio
import signal
import socket
import threading
import time

import pytest
from billiard.pool import EX_RECYCLE
from celery import current_task
from chard_worker import last_checkpoint
from chard_worker._child import children
from chard_worker._child.pools import event_loop
from chard_worker._child.pools.exclusive import ExclusivePool
from chard_worker._child.pools.threads import ThreadPool
from chard_worker._protocol import channel
from chard_worker._protocol.channel import INTERRUPT, READ_SOCKET, REPLY, RUN, SOFT_LIMIT, STOP
from chard_worker._runtime import async_tasks
from support import WAIT
from support.frames import CALL, END, READY, SIGNALLED
from support.tasks import define, deliver, executor_of


def order(peer, job, signature):
    delivery = deliver(signature)
    peer.send(RUN, job, channel.EVENTS, delivery.fields, delivery.body)
    return delivery


def next_end(peer):
    while (report := peer.report()).kind != END:
        pass
    return report.job, report.value.kind, report.value.text


def serve_exclusive(app, peer):
    pool = ExclusivePool(peer.open_channel(), executor_of(app))
    pool.remember_handlers()
    pool.begin()
    assert peer.report().kind == READY
    return pool


def interrupt(peer, job, how):
    peer.send(INTERRUPT, job, how)
    signal.raise_signal(READ_SOCKET)


@pytest.mark.parametrize(
    ("target", "how", "kind"),
    [(1, SOFT_LIMIT, channel.FAILED), (1, STOP, channel.EXITED), (2, STOP, channel.SUCCEEDED)],
    ids=["soft limit", "stop", "another job"],
)
def test_exclusive_interrupts_the_named_job(app, peer, target, how, kind):
    order(peer, 1, define(app)(lambda: interrupt(peer, target, how)).s())
    assert serve_exclusive(app, peer).run_next()
    assert next_end(peer)[:2] == (1, kind)


def test_exclusive_obeys_an_interruption_that_arrived_with_the_job(app, peer):
    order(peer, 1, define(app)(lambda: pytest.fail("ran")).s())
    peer.send(INTERRUPT, 1, STOP)
    serve_exclusive(app, peer).run_next()
    assert next_end(peer)[1] == channel.EXITED


def test_exclusive_drops_orders_for_a_job_that_has_ended(app, peer):
    job = define(app)(lambda: 1)
    pool = serve_exclusive(app, peer)
    interrupt(peer, 1, STOP)
    peer.send(REPLY, 1, value={"id": 1})
    order(peer, 2, job.s())
    peer.send(INTERRUPT, 0, channel.RECYCLE)
    assert [pool.run_next() for _ in range(3)] == [True] * 3
    assert next_end(peer) == (2, channel.SUCCEEDED, "1")


def test_exclusive_reports_recycling_and_ends_with_its_socket(app, peer):
    peer.send(INTERRUPT, 0, channel.RECYCLE)
    peer.socket.shutdown(socket.SHUT_WR)
    pool = ExclusivePool(peer.open_channel(), executor_of(app))
    pool.serve()
    assert pool.exit_code == EX_RECYCLE


def test_exclusive_lets_a_task_handle_sigterm_as_under_celery(app, peer):
    @app.task
    def job():
        seen = []
        signal.signal(signal.SIGTERM, lambda number, _: seen.append(int(number)))
        interrupt(peer, 1, STOP)
        return seen

    order(peer, 1, job.s())
    serve_exclusive(app, peer).run_next()
    assert next_end(peer) == (1, channel.SUCCEEDED, "[15]")


def test_exclusive_delivers_the_signal_to_an_asyncio_handler(app, peer):
    async def wait():
        stopped = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGINT, stopped.set)
        interrupt(peer, 1, channel.SIGNAL | signal.SIGINT)
        return await asyncio.wait_for(stopped.wait(), WAIT)

    order(peer, 1, define(app)(lambda: asyncio.run(wait())).s())
    serve_exclusive(app, peer).run_next()
    assert next_end(peer) == (1, channel.SUCCEEDED, "True")


def run_as_child(app, peer, body):
    """Returns the kinds of the reports before the job's end, and that end."""

    def job():
        try:
            return body()
        finally:
            peer.socket.shutdown(socket.SHUT_WR)

    order(peer, 1, define(app)(job).s())
    ExclusivePool(peer.open_channel(), executor_of(app)).serve()
    reports = [peer.report()]
    while reports[-1].kind != END:
        reports.append(peer.report())
    return [one.kind for one in reports[1:-1]], (reports[-1].value.kind, reports[-1].value.text)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT])
@pytest.mark.parametrize("is_frame_first", [True, False])
def test_a_childs_task_is_stopped_once_by_a_signal_with_its_frame(app, peer, number, is_frame_first):
    cleanups = []
    # As Celery does with REMAP_SIGTERM.
    signal.signal(signal.SIGQUIT, signal.SIG_IGN)

    def body():
        try:
            if is_frame_first:
                peer.send(INTERRUPT, 1, channel.SIGNAL | number)
                signal.raise_signal(number)
            else:
                signal.raise_signal(number)
                interrupt(peer, 1, channel.SIGNAL | number)
            time.sleep(WAIT)
        finally:
            signal.raise_signal(number)
            cleanups.append("complete")

    assert run_as_child(app, peer, body)[1] == (channel.EXITED, f"exitcode {number - 256}")
    assert cleanups == ["complete"]


@pytest.mark.parametrize(
    ("number", "reports"), [(signal.SIGTERM, [SIGNALLED]), (signal.SIGHUP, []), (signal.SIGINT, [])]
)
def test_a_child_leaves_a_signal_from_elsewhere_to_the_worker(app, peer, number, reports):
    assert run_as_child(app, peer, lambda: signal.raise_signal(number)) == (reports, (channel.SUCCEEDED, "None"))


def test_a_childs_task_that_has_handled_its_signal_is_not_stopped_later(app, peer):
    def body():
        seen = []
        before = signal.signal(signal.SIGTERM, lambda *_: seen.append(bool(signal.signal(signal.SIGTERM, before))))
        peer.send(INTERRUPT, 1, channel.SIGNAL | signal.SIGTERM)
        signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(READ_SOCKET)
        return seen

    assert run_as_child(app, peer, body)[1] == (channel.SUCCEEDED, "[True]")


@pytest.mark.parametrize("is_answered", [True, False])
def test_exclusive_waits_for_the_reply_to_its_own_call(app, peer, is_answered):
    def answer():
        call = peer.report().value
        peer.send(REPLY, 1, value={"id": call["id"] + 1, "value": '"stale"'})
        if is_answered:
            peer.send(REPLY, 1, value={"id": call["id"], "value": '"own"'})
        peer.socket.shutdown(socket.SHUT_WR)

    order(peer, 1, define(app)(lambda: last_checkpoint()).s())
    pool = serve_exclusive(app, peer)
    threading.Thread(target=answer).start()
    pool.run_next()
    assert next_end(peer)[1:] == ((channel.SUCCEEDED, "'own'") if is_answered else (channel.EXITED, "exitcode 1"))


def serve_threads(app, peer):
    threading.Thread(target=ThreadPool(peer.open_channel(), executor_of(app)).serve, daemon=True).start()
    assert peer.report().kind == READY


def test_threads_get_their_own_replies_in_any_order(app, peer):
    job = define(app)(lambda: last_checkpoint())
    serve_threads(app, peer)
    for number in range(4):
        order(peer, number, job.s())
    calls = [peer.report() for _ in range(4)]
    for call in reversed(calls):
        assert call.kind == CALL
        peer.send(REPLY, call.job, value={"id": call.value["id"], "value": str(call.job)})
    assert sorted(next_end(peer) for _ in calls) == [(one, channel.SUCCEEDED, str(one)) for one in range(4)]


@pytest.mark.parametrize(("how", "kind"), [(SOFT_LIMIT, channel.FAILED), (STOP, channel.EXITED)])
def test_threads_interrupt_one_job_and_the_thread_serves_the_next(app, peer, how, kind):
    started = threading.Semaphore(0)
    release = threading.Event()

    @app.task
    def job():
        started.release()
        while not release.is_set():
            time.sleep(0.002)

    serve_threads(app, peer)
    for number in 1, 2:
        order(peer, number, job.s())
        assert started.acquire(timeout=WAIT)
    peer.send(INTERRUPT, 1, how)
    assert next_end(peer)[:2] == (1, kind)
    peer.send(INTERRUPT, 1, how)
    order(peer, 3, job.s())
    release.set()
    assert sorted(next_end(peer)[:2] for _ in range(2)) == [(2, channel.SUCCEEDED), (3, channel.SUCCEEDED)]


def test_threads_survive_an_interruption_under_a_debugger(app, peer):
    job = define(app)(lambda: last_checkpoint())
    threading.settrace(lambda *_: None)
    serve_threads(app, peer)
    order(peer, 1, job.s())
    assert peer.report().kind == CALL
    peer.send(INTERRUPT, 1, SOFT_LIMIT)
    assert next_end(peer) == (1, channel.FAILED, "SoftTimeLimitExceeded()")


def serve_loop(app, peer, task):
    async_tasks.prepare(app)
    arguments = peer.open_channel(), executor_of(app), 20
    threading.Thread(target=children.serve_async_tasks, args=arguments, daemon=True).start()
    assert peer.report().kind == READY


@pytest.mark.parametrize("has_greenlet", [True, False])
def test_async_tasks_run_at_once_each_with_its_own_request(app, peer, has_greenlet):
    event_loop.greenlet = event_loop.greenlet if has_greenlet else None
    barrier = asyncio.Barrier(10)

    @app.task(bind=True)
    async def job(self):
        await barrier.wait()
        return [self.request.id, current_task.request.id]

    serve_loop(app, peer, job)
    ids = [order(peer, number, job.s()).id for number in range(10)]
    assert sorted(next_end(peer) for _ in ids) == [(n, channel.SUCCEEDED, repr([id, id])) for n, id in enumerate(ids)]


@pytest.mark.parametrize(
    ("how", "returns", "kind", "text"),
    [
        (SOFT_LIMIT, False, channel.FAILED, "SoftTimeLimitExceeded()"),
        (SOFT_LIMIT, True, channel.SUCCEEDED, "'partial'"),
        (STOP, True, channel.EXITED, "exitcode 0"),
    ],
)
def test_an_interruption_cancels_the_coroutine(app, peer, how, returns, kind, text):
    started = threading.Event()

    @app.task
    async def job():
        try:
            started.set()
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            if returns:
                return "partial"
            raise

    serve_loop(app, peer, job)
    order(peer, 1, job.s())
    assert started.wait(WAIT)
    peer.send(INTERRUPT, 1, how)
    assert next_end(peer) == (1, kind, text)


def test_an_async_task_retries_and_exits_without_stopping_the_loop(app, peer):
    @app.task(autoretry_for=[OSError])
    async def job(exits):
        raise SystemExit(3) if exits else OSError()

    serve_loop(app, peer, job)
    order(peer, 1, job.s(True))
    assert next_end(peer) == (1, channel.EXITED, "exitcode 3")
    order(peer, 2, job.s(False))
    assert next_end(peer) == (2, channel.RETRIED, "OSError()")
