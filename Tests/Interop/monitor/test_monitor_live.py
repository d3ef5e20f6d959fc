"""Live pages: what flows, who is kept out, and what is left when readers are gone."""
import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import proc
from support.event_sender import EventSender, received
from support.monitor import Client
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard

USERS = {"eve": {"password": "viewer-password"}}


class Stream:
    """A live page, read event by event."""

    def __init__(self, client, path="/stream/audit", headers=None):
        self.connection = client.connect()
        cookie = "; ".join(f"{key}={value}" for key, value in client.cookies.items())
        self.connection.request("GET", client.prefix + path, headers={"Cookie": cookie, **(headers or {})})
        self.response = self.connection.getresponse()
        self.status = self.response.status

    def event(self):
        """(name, data) of the next event; comments are passed over. None at the end."""
        name, data = None, []
        while True:
            line = self.response.readline().decode()
            if not line:
                return None
            if line.startswith("event: "):
                name = line[7:].rstrip("\n")
            elif line.startswith("data: "):
                data.append(line[6:].rstrip("\n"))
            elif line == "\n" and name:
                return name, "\n".join(data)

    def close(self):
        self.connection.sock and self.connection.sock.close()
        self.response.close()
        self.connection.close()


def descriptors(monitor):
    return len(os.listdir(f"/proc/{monitor.process.pid}/fd"))


@pytest.mark.heavy
def test_a_page_is_sent_at_once_and_when_it_changes(monitor):
    """Changes are sent at most once a second, so a change right after the first page waits for that long."""
    begin = time.monotonic()
    stream = Stream(monitor)
    assert stream.response.headers["content-type"] == "text/event-stream"
    name, data = stream.event()
    assert name == "main" and "<h1>Audit</h1>" in data and "<html" not in data
    first = time.monotonic()
    assert first - begin < 1
    monitor.post("/api/task/revoke/x", {}, None)                          # refused: no credentials for the API
    monitor.post("/actions/worker-shutdown", {"csrf": "wrong"}, None)     # refused, and written down
    name, data = stream.event()
    assert name == "main" and "worker-shutdown" in data and 0.8 < time.monotonic() - first < 1.5
    stream.close()


def test_what_was_rendered_for_a_stream_can_be_posted(monitor):
    stream = Stream(monitor)
    _, data = stream.event()
    assert f'value="{monitor.csrf()}"' in data
    stream.close()


def test_readers_who_are_gone_leave_nothing_behind(monitor):
    def read(_):
        # Not what other tests have done: of a hundred lines each reader would cost ten times as much.
        stream = Stream(monitor, "/stream/audit?who=nobody")
        stream.event()
        stream.close()

    def many(count):
        with ThreadPoolExecutor(10) as readers:
            list(readers.map(read, range(count)))
    many(50)
    eventually(lambda: descriptors(monitor) < 60, 60, what="the first streams' end")
    before, memory = descriptors(monitor), proc.allocated(monitor.process.pid)
    many(1000)
    eventually(lambda: descriptors(monitor) <= before + 3, 60, what="the end of the streams")
    assert proc.allocated(monitor.process.pid) - memory < 30 << 20, "a thousand streams must not stay in memory"
    processor = monitor.process.cpu_seconds()
    assert stays(lambda: monitor.process.cpu_seconds() - processor < 0.5, 2, what="rest") is None


def test_streams_are_bounded(new_monitor):
    monitor = new_monitor({"access": {"max_streams": 8}})
    streams = [Stream(monitor) for _ in range(2)]
    assert [stream.status for stream in streams] == [200, 200]
    assert streams[0].event() and streams[1].event()
    assert Stream(monitor).status == 429, "one person gets a quarter"
    monitor.get("/audit")
    streams.pop().close()
    eventually(lambda: Stream(monitor).status == 200, 60, what="the place of the stream that was closed")


def test_a_stream_ends_with_its_login(new_monitor):
    monitor = new_monitor({"access": {"users": USERS}})
    browser = Client(monitor.url)
    token = browser.get("/login").text.split('name="csrf" value="')[1].split('"')[0]
    browser.post("/login", {"name": "eve", "password": "viewer-password", "csrf": token}, 303)
    stream = Stream(browser)
    assert stream.status == 200 and stream.event()[0] == "main"
    browser.post("/logout", {"csrf": browser.csrf()}, 303)
    while (event := stream.event()) and event[0] == "main":
        pass
    assert event == ("end", "")
    assert Stream(browser).status == 401
    assert "www-authenticate" not in Stream(browser, headers={"Sec-Fetch-Mode": "cors"}).response.headers


OPEN = {"FLOWER_UNAUTHENTICATED_API": "true"}


def test_event_streams_are_bounded(new_monitor):
    """They share the places of live pages; whoever asks for the head alone takes none."""
    monitor = new_monitor({"access": {"max_streams": 8}}, env=OPEN)
    for _ in range(10):
        assert monitor.request("HEAD", "/api/events").status == 200
    streams = [Stream(monitor, "/api/events") for _ in range(2)]
    assert [stream.status for stream in streams] == [200, 200]
    assert all(stream.response.readline().startswith(b":") for stream in streams), "they follow"
    refused = Stream(monitor, "/api/events")
    assert refused.status == 429 and refused.response.headers["retry-after"]
    assert b"too many live pages and event streams are open" in refused.response.read()
    streams.pop().close()
    eventually(lambda: Stream(monitor, "/api/events").status == 200, 60, what="the place of the stream that was closed")


@pytest.mark.heavy
def test_the_monitor_stops_at_once_with_event_streams(new_monitor, vhost):
    """Live pages, event streams of quiet readers, and one whose reader does not read. After 5 s they end by force."""
    monitor = new_monitor(broker=vhost, env=OPEN)
    pages = [Stream(monitor) for _ in range(20)]
    for stream in pages:
        stream.event()
    quiet = [Stream(monitor, "/api/events?type=nothing") for _ in range(5)]
    lazy = socket.socket()
    lazy.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    lazy.connect((monitor.host, monitor.port))
    lazy.sendall(b"GET /api/events HTTP/1.1\r\nHost: localhost\r\n\r\n")
    assert lazy.recv(12) == b"HTTP/1.1 200"
    with EventSender(vhost, monitor) as sender:
        for part in range(7):                                            # 8 MB: more than any socket's buffer
            sender.send([received(f"{part}-{n}", **{key: "x" * 2000 for key in ("args", "kwargs", "eta")})
                         for n in range(200)])

        def has_heard():
            sender.send([received("last")])                              # the broker drops events that wait for 5 s
            return monitor.get("/api/task/info/last", None).status == 200
        eventually(has_heard, 90, what="the last event")
    begin = time.monotonic()
    monitor.stop()
    assert 0.9 < time.monotonic() - begin < 4.5, "a reader who does not read is given a second"
    assert all(stream.event() is None for stream in quiet)
    for stream in pages:
        while stream.event():                                   # what had changed before
            pass
    lazy.close()


def test_a_reader_who_does_not_read_holds_up_nobody(monitor):
    with monitor.socket() as socket:
        socket.sendall(b"GET /stream/audit HTTP/1.1\r\nHost: localhost\r\n\r\n" * 1)
        stream = Stream(monitor)
        assert stream.event()[0] == "main"
        monitor.get("/audit")
        stream.close()
