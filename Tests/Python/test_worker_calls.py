"""Calls from the main process to the Swift process."""

import signal
import threading

import pytest
from chard_worker._protocol.channel import REPLY
from chard_worker._protocol.worker_calls import WorkerCalls
from support.frames import frame


@pytest.fixture
def calls(peer):
    calls = WorkerCalls()
    calls.open(peer.descriptor)
    return calls


def in_background(function):
    threading.Thread(target=function, daemon=True).start()


def test_without_a_worker_there_is_no_reply(peer, calls):
    assert WorkerCalls().ask("totals") is None
    peer.socket.close()
    assert calls.ask("totals") is None


def test_a_worker_that_ends_during_a_call_does_not_block_it(peer, calls):
    in_background(lambda: (peer.report(), peer.socket.close()))
    assert calls.ask("totals") is None


def test_a_large_call_and_a_large_reply(peer, calls):
    in_background(lambda: peer.send(REPLY, (call := peer.report()).job, value=call.value))
    ids = ["x" * 36] * 20_000
    assert calls.ask("echo", ids=ids) == {"name": "echo", "ids": ids}


def test_a_signal_handler_can_call_while_a_call_is_waiting(peer, calls):
    inner = []
    signal.signal(signal.SIGUSR1, lambda *_: inner.append(calls.ask("inner")))

    def answer():
        first = peer.report()
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        second = peer.report()
        peer.socket.sendall(b"".join(frame(REPLY, one.job, value=one.value["name"]) for one in (first, second)))

    in_background(answer)
    assert (calls.ask("outer"), inner) == ("outer", ["inner"])


def test_a_failed_command_raises(peer, calls):
    in_background(lambda: peer.send(REPLY, peer.report().job, value={"error": "not allowed"}))
    with pytest.raises(ValueError, match="pool_grow: not allowed"):
        calls.command("pool_grow", n=1)
