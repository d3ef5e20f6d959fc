"""scripts/services leaves no RabbitMQ node behind when its start times out."""

import os
import subprocess
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from support.services import ROOT
from support.waiting import eventually


def test_a_node_without_a_pid_file_is_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(ROOT / "scripts")
    from servers.process import Account, Failure, birth, read
    from servers.rabbit import Rabbit

    node = tmp_path / "node"
    (tmp_path / "rabbitmq-server").write_text(f"#!/bin/sh\nsleep 120 &\necho $! >{node}\nwait\n")
    (tmp_path / "rabbitmq-server").chmod(0o755)
    (tmp_path / "rabbit" / "log").mkdir(parents=True)

    def time_out(child: subprocess.Popen[bytes], *_: Any) -> None:
        eventually(lambda: read(node), what="the node")
        raise Failure("timed out")

    rabbit = Rabbit(SimpleNamespace(name="test", folder=tmp_path, ports={}), "rabbit")
    rabbit.epmd = SimpleNamespace(pid=1)
    rabbit.sbin = lambda: tmp_path
    rabbit.account = lambda: Account("no-such-user", tmp_path)
    rabbit.configure = lambda _: None
    rabbit.environment = lambda: {"PATH": os.environ["PATH"]}
    rabbit.wait_until_ready = time_out
    with pytest.raises(Failure):
        rabbit.start()
    eventually(lambda: not birth(read(node)), what="the end of the node")
