"""Processes that receive SIGTERM at a bad time: while clients connect, or while their servers hang."""
import contextlib
import re
import socket
import threading
from urllib.parse import urlsplit

import pytest
from support.beat_fixtures import beats  # noqa: F401
from support.beats import LEADING
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.faults]

#: `stop_grace_period` in swarm-stack.yml, and the default in Kubernetes.
STOP_TIMEOUT = 30


@contextlib.contextmanager
def connecting(url):
    """Opens and closes connections as fast as possible, as many health checks would."""
    address = (urlsplit(url).hostname, urlsplit(url).port)
    done = threading.Event()
    connected = []

    def connect():
        while not done.is_set():
            with contextlib.suppress(OSError), socket.create_connection(address, 1):
                connected.append(True)

    threads = [threading.Thread(target=connect) for _ in range(3)]
    for thread in threads:
        thread.start()
    try:
        eventually(lambda: len(connected) >= 20, what="connections")
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


@pytest.fixture
def hanging_consul():
    """Accepts connections and never responds."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"


def test_a_worker_stops_while_clients_connect(worker, queue):
    for _ in range(3):
        process = worker(queue, top={"health": {"port": 0}})
        with connecting(process.wait_for_log(re.compile(r"serving health checks at (\S+)"))[0][1]):
            process.stop()


def test_the_monitor_stops_while_clients_connect(monitor):
    with connecting(monitor.url):
        monitor.stop()
    assert "ERROR" not in monitor.log()


def test_the_monitor_stops_while_its_servers_hang(new_monitor, proxy, services, hanging_consul):
    servers = [proxy(url) for url in (services.broker, services.backend, services.management)]
    monitor = new_monitor(None, *(server.url for server in servers), top={"consul": {"url": hanging_consul}})
    for server in servers:
        server.change(mode="hang")
    with monitor.socket() as unfinished:
        unfinished.sendall(b"POST /login HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n")
        monitor.process.stop(STOP_TIMEOUT)
    assert not re.search("CancellationError|Already closed", monitor.log())


def test_beat_stops_while_its_servers_hang(beats, proxy, broker_url, backend_url, hanging_consul):  # noqa: F811
    broker = proxy(broker_url)
    redis = proxy(backend_url)
    beats.environment = {**beats.environment, "CHARD_CONSUL_URL": hanging_consul, "CHARD_HEALTH_PORT": "0"}
    beat = beats.configure({"often": {"schedule": "1s"}}).start(broker=broker.url, backend=redis.url)
    beat.wait_for_log(LEADING)
    broker.change(mode="hang")
    beat.wait_for_log("Sending due task", count=beat.log().count("Sending due task") + 1)
    redis.change(mode="hang")
    beat.stop(STOP_TIMEOUT)
    assert "cancelled" not in beat.log()
