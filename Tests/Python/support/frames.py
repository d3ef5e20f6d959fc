"""The Swift process's end of a child's socket, written from the description in `PythonFrame.swift`."""

import io
import json
import socket
import struct
from typing import Any, NamedTuple

from chard_worker._protocol.channel import Channel, End
from kombu.utils import json as kombu_json

from . import WAIT

READY = 1
END = 2
CALL = 3
SIGNALLED = 4


class Report(NamedTuple):
    kind: int
    job: int
    #: An `End`, or the fields of a call.
    value: Any = None


def word(number):
    return number.to_bytes(4, "big")


def frame(kind, job=1, flags=0, value=None, body=b""):
    text = b"" if value is None else kombu_json.dumps(value).encode()
    rest = bytes([kind]) + word(job) + flags.to_bytes(2, "big") + word(len(text)) + text + body
    return word(len(rest)) + rest


class Peer:
    def __init__(self):
        self.socket, other = socket.socketpair()
        self.socket.settimeout(WAIT)
        self.descriptor = other.detach()
        #: What the last job has used, as far as it was measured: microseconds, memory, growth and peak.
        self.usage = []

    def open_channel(self):
        return Channel(self.descriptor)

    def send(self, *args, **kwargs):
        self.socket.sendall(frame(*args, **kwargs))

    def read_frame(self):
        return self._read(int.from_bytes(self._read(4), "big"))

    def report(self):
        fields = io.BytesIO(self.read_frame())

        def number(size=4):
            return int.from_bytes(fields.read(size), "big")

        def data():
            return fields.read(number())

        kind = number(1)
        job = number()
        value = None
        if kind == END:
            ending = number(1)
            answer = number(1)
            delay = number()
            value = End(ending, answer, data().decode(), data().decode(), data(), delay)
            self.usage = [one for (one,) in struct.iter_unpack(">q", fields.read())]
        elif kind == CALL:
            value = json.loads(data())
        assert fields.read() == b""
        return Report(kind, job, value)

    def _read(self, size):
        data = b""
        while len(data) < size:
            assert (more := self.socket.recv(size - len(data))), "the socket was closed"
            data += more
        return data
