"""The frames between a child and the Swift process."""

import random
import re
import signal
import socket
import threading
from datetime import UTC, datetime

import pytest
from chard_worker._protocol import channel as frames
from chard_worker._protocol.channel import INTERRUPT, REPLY, REQUEST, RUN, End, Order
from support import ROOT
from support.frames import CALL, END, READY, frame


class ShortReads:
    """A socket that returns its bytes in pieces of random sizes."""

    def __init__(self, data, chance):
        self._data = data
        self._chance = chance

    def recv(self, most, flags=0):
        size = min(most, self._chance.choice([1, 2, 13, 14, 15, 1000, 100_000]))
        piece = self._data[:size]
        self._data = self._data[size:]
        return piece


def test_the_numbers_are_those_of_swift():
    source = (ROOT / "Sources/Worker/ChardPython/PythonFrame.swift").read_text()
    numbers = re.findall(r"(?:case|let) \.?(\w+)(?: =|:) (?:Flags\(rawValue: )?(\d+)", source)
    swift = {name: int(number) for name, number in numbers}
    names = {"run": "RUN", "interrupt": "INTERRUPT", "reply": "REPLY", "request": "REQUEST", "softLimit": "SOFT_LIMIT"}
    names |= {"stop": "STOP", "recycle": "RECYCLE", "mayHandOver": "MAY_HAND_OVER", "isAcknowledgedLate": "LATE"}
    names |= {"hasEvents": "EVENTS", "ignoresResult": "IGNORE_RESULT"}
    assert {name: getattr(frames, own) for name, own in names.items()} == {name: swift[name] for name in names}
    assert (swift["ready"], swift["end"], swift["call"]) == (READY, END, CALL)


def test_a_posted_call_does_not_wait_for_a_frame_that_is_being_sent(peer):
    channel = peer.open_channel()
    with channel.sending:
        channel.post_call(7, {"name": "log"})
    channel.send_ready()
    assert [peer.report() for _ in range(2)] == [(CALL, 7, {"name": "log"}), (READY, 0, None)]


def test_orders_survive_any_splitting_of_the_stream(peer):
    channel = peer.open_channel()
    for seed in range(30):
        chance = random.Random(seed)
        bodies = [chance.randbytes(chance.choice([0, 1, 300, 16_384, 40_000])) for _ in range(8)]
        sent = [(chance.randint(1, 4), chance.getrandbits(32), chance.getrandbits(8), one) for one in bodies]
        stream = b"".join(frame(kind, job, flags, ["é"], body) for kind, job, flags, body in sent)
        channel.socket = ShortReads(stream, chance)
        orders = list(iter(channel.receive, None))
        assert [(one.kind, one.job, one.flags, one.body) for one in orders] == sent, seed
        assert all(one.value() == ["é"] for one in orders)


def test_a_frame_larger_than_the_socket_buffer_and_the_one_behind_it(peer):
    channel = peer.open_channel()
    body = random.Random(1).randbytes(5 << 20)
    threading.Thread(target=peer.socket.sendall, args=[frame(RUN, 1, body=body) + frame(INTERRUPT, 2)]).start()
    assert channel.receive().body == body
    assert channel.receive().job == 2


def test_a_tasks_own_timeout_does_not_cut_a_frame_off(peer):
    channel = peer.open_channel()
    text = "x" * (5 << 20)
    reports = []
    has_timed_out = threading.Event()

    def time_out(*_):
        has_timed_out.set()
        raise TimeoutError

    def interrupt_and_read():
        peer.socket.recv(1, socket.MSG_PEEK)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        has_timed_out.wait(30)
        reports.extend([peer.report().value, peer.report().value])

    reader = threading.Thread(target=interrupt_and_read)
    former = signal.signal(signal.SIGUSR1, time_out)
    reader.start()
    try:
        with pytest.raises(TimeoutError):
            channel.send_call(1, {"text": text})
    finally:
        signal.signal(signal.SIGUSR1, former)
    channel.send_call(1, {"text": "next"})
    reader.join(30)
    assert reports == [{"text": text}, {"text": "next"}]


@pytest.mark.parametrize("size", [0, 3, 14, 50])
@pytest.mark.parametrize("has_unread_report", [False, True], ids=["closed", "reset"])
def test_a_frame_that_is_cut_off_is_the_end_of_the_stream(peer, size, has_unread_report):
    channel = peer.open_channel()
    if has_unread_report:
        channel.send_ready()
    peer.socket.sendall(frame(RUN, body=bytes(100))[:size])
    peer.socket.close()
    assert channel.receive() is None


def test_polling_returns_what_has_arrived_and_does_not_wait(peer):
    channel = peer.open_channel()
    assert channel.receive(wait=False) is None
    peer.socket.sendall(frame(INTERRUPT, 1) + frame(INTERRUPT, 2))
    assert [one.job for one in iter(lambda: channel.receive(wait=False), None)] == [1, 2]


def test_the_socket_has_no_timeout_and_is_not_inherited(peer):
    socket.setdefaulttimeout(0.01)
    own = peer.open_channel().socket
    assert (own.gettimeout(), own.get_inheritable()) == (None, False)


def test_each_report_has_its_fields(peer):
    channel = peer.open_channel()
    end = End(frames.RETRIED, frames.REQUEUE, "é", "Traceback", b'{"a": 1}', 2**31)
    channel.send_ready()
    channel.send_end(2**32 - 1, end)
    channel.send_call(7, {"name": "log"})
    assert [peer.report() for _ in range(3)] == [(READY, 0, None), (END, 2**32 - 1, end), (CALL, 7, {"name": "log"})]


def test_an_error_text_with_a_lone_surrogate_is_still_reported(peer):
    peer.open_channel().send_end(1, End(frames.FAILED, text="a\udc80", traceback="\ud800b"))
    assert peer.report().value[2:4] == ("a?", "?b")


def test_large_reports_of_several_threads_do_not_mix(peer):
    channel = peer.open_channel()
    ends = {job: End(frames.SUCCEEDED, result=bytes([job]) * 600_000) for job in range(6)}
    for job, end in ends.items():
        threading.Thread(target=channel.send_end, args=(job, end)).start()
    assert {one.job: one.value for one in (peer.report() for _ in ends)} == ends


def test_times_in_headers_are_naive_as_from_py_amqp(peer):
    channel = peer.open_channel()
    time = datetime(2026, 1, 2, tzinfo=UTC)
    headers = {"x-death": [{"time": time}]}
    naive = {"x-death": [{"time": datetime(2026, 1, 2)}]}
    peer.send(RUN, value=[headers, {}])
    peer.send(REQUEST, value=["lost", {}, [headers, {}]])
    peer.send(REPLY, value={"value": time})
    assert channel.receive().value()[0] == naive
    assert channel.receive().value()[2][0] == naive
    assert channel.receive().value() == {"value": time}


def test_a_header_that_only_looks_like_an_envelope_stays_as_it_is():
    text = b'[{"a": {"__type__": "unknown", "__value__": 1}}]'
    assert Order(RUN, 1, 0, text, b"").value() == [{"a": {"__type__": "unknown", "__value__": 1}}]
