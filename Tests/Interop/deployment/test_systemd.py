"""A worker's notifications to systemd (`Type=notify`)."""
import socket

import pytest
from conftest import CHARD
from support.ports import own_port

pytestmark = pytest.mark.chard


@pytest.fixture
def manager(tmp_path_factory):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(str(tmp_path_factory.mktemp("sd") / "notify"))
        listener.settimeout(60)
        yield listener


def test_the_start_does_not_wait_for_an_unavailable_broker(worker, queue, manager):
    worker(queue, program=[CHARD, "worker"], routes=["ai.*"], broker=f"amqp://127.0.0.1:{own_port()}//", wait=False,
           env={"NOTIFY_SOCKET": manager.getsockname()})
    assert [manager.recv(100), manager.recv(100)] == [b"STATUS=waiting for the broker", b"READY=1"]


def test_commands_cannot_report_to_systemd(worker, queue, manager, make_app):
    tasks = {"environment": {"command": ["sh", "-c", "echo \"[$NOTIFY_SOCKET]\""]}}
    worker(queue, program=[CHARD, "worker"], routes=["*"], top={"tasks": tasks},
           env={"NOTIFY_SOCKET": manager.getsockname()})
    while manager.recv(100) != b"READY=1":
        pass
    assert make_app(queue).send_task("environment").get(60) == []
