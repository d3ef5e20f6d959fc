"""deploy/healthcheck ends a program that does not become ready while its servers are up."""

import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.ports import own_port
from support.services import ROOT


class Container:
    """A shell stands in for the container's init, and its child for a program that never becomes ready."""

    def __init__(self, folder: Path) -> None:
        self.ready = folder / "ready"
        self.seen = folder / "ready.servers"
        self.server = socket.create_server(("127.0.0.1", own_port()))
        command = ["sh", "-c", "sh -c 'echo started; read line'; exit $?"]
        pipe = subprocess.PIPE
        self.init = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        assert self.init.stdout and self.init.stdout.readline()
        self.environment = {
            "PATH": os.environ["PATH"],
            "HEALTHCHECK_STATE": str(self.ready),
            "HEALTHCHECK_INIT": str(self.init.pid),
            "HEALTHCHECK_SERVERS": f"127.0.0.1:{self.server.getsockname()[1]}",
        }
        self.port = own_port()

    def check(self) -> None:
        """Returns when the background part has ended too: it inherits the pipe."""
        read, write = os.pipe()
        command = [str(ROOT / "deploy" / "healthcheck"), str(self.port)]
        done = subprocess.run(command, env=self.environment, pass_fds=[write], capture_output=True, timeout=60)
        os.close(write)
        with open(read) as pipe:
            pipe.read()
        assert done.returncode == 1

    def pass_the_deadline(self) -> None:
        os.utime(self.seen, (0, 0))

    def end(self) -> tuple[int, str]:
        _, log = self.init.communicate("\n", timeout=60)
        return self.init.returncode, log


@pytest.fixture
def container(tmp_path: Path) -> Iterator[Container]:
    one = Container(tmp_path)
    with one.server, one.init:
        one.check()
        yield one


def test_it_is_killed_at_the_deadline(container: Container) -> None:
    container.pass_the_deadline()
    container.check()
    status, log = container.end()
    assert status == 137 and "not ready after 90 s" in log


@pytest.mark.parametrize("reason", ["too early", "was ready", "a server is down", "a server has restarted"])
def test_it_is_left_alone(container: Container, reason: str) -> None:
    if reason == "was ready":
        container.ready.touch()
    elif reason == "a server is down":
        container.server.close()
    elif reason == "a server has restarted":
        container.seen.write_text("another address\n")
    if reason != "too early":
        container.pass_the_deadline()
    container.check()
    container.check()
    assert container.end() == (0, "")
