"""The servers under test: those the environment names, or an instance of scripts/services of our own."""
import contextlib
import os
import shlex
import subprocess
import uuid
from pathlib import Path

import pytest

from servers.instance import Instance
from servers.server import variable
from servers.stores import VENV

from . import tiers
from .management import Management

ROOT = Path(__file__).resolve().parents[3]
SCRIPT = ROOT / "scripts" / "services"

#: How the broker is made to take no messages, and how it takes them again.
ALARMS = {
    "memory": ("vm_memory_monitor:set_vm_memory_high_watermark(0.0001).",
               "vm_memory_monitor:set_vm_memory_high_watermark({absolute, 2000000000})."),
    "disk": ('rabbit_disk_monitor:set_disk_free_limit("100000GB").', 'rabbit_disk_monitor:set_disk_free_limit("50MB").'),
}

#: What undoes a command.
BACK = {"stop": "start", "kill": "start", "freeze": "thaw"}

#: These take processor time while nobody uses them.
RESTLESS = {"consul", "redis-cluster", "redis-sentinel"}

#: All lanes have these in common.
BROKER_VARIABLES = ("CHARD_TEST_BROKER_URL", "CHARD_TEST_BROKER_TLS_URL", "CHARD_TEST_MANAGEMENT_URL", "CHARD_TEST_TLS_CA",
                    "CHARD_TEST_TLS_CERT", "CHARD_TEST_TLS_KEY")


class Services:
    def __init__(self, name=None, isolation=None):
        """`name`: of an instance that only the caller uses, with the usual servers.

        With an `isolation`, `broker` and `backend` are those of its current sandbox.
        """
        self.command = [] if name else shlex.split(os.environ.get("CHARD_TEST_SERVICES", ""))
        self.environment = {key: value for key, value in os.environ.items() if key.startswith("CHARD_TEST_")}
        self.isolation, self.may_disturb_broker = isolation, isolation is None
        self._ours, self._away, self._asked = False, {}, set()
        lane = "gw0" if name else os.environ.get("PYTEST_XDIST_WORKER", "gw0")
        name = name or os.environ.get("CHARD_INSTANCE", "interop")
        self.broker_command = self.command or [str(SCRIPT), name]
        if lane != "gw0":
            self.command, self._ours = [str(SCRIPT), f"{name}-{int(lane[2:]) + 1}"], True
            self._reserve_ports()
            self._up()
        elif not self.command:
            self.command = self.broker_command
            self._ours = self("status", check=False) != 0
            self._up()

    def _reserve_ports(self) -> None:
        """A lane's ports are often unused, so another instance could choose them. The process that chooses them keeps them."""
        self("wipe")
        instance = Instance(self.command[-1])
        with instance.locked():
            instance.open(make=True)

    def _up(self, *names: str) -> None:
        has_broker = self.command == self.broker_command
        for line in self.output("up", *([] if has_broker else ["only"]), *names).splitlines():
            key, _, value = line.removeprefix("export ").partition("=")
            if has_broker or key not in BROKER_VARIABLES:
                self.environment[key] = shlex.split(value)[0]

    def _command(self, words):
        if words[0] in ("eval", "ctl") or words[1:] == ("rabbit",):
            return [*self.broker_command, *words]
        if words[1:] == ("redis",) and self.isolation:
            return [*self.command, words[0], self.isolation.current.redis_server]
        return [*self.command, *words]

    def _check_is_alone(self):
        assert self.may_disturb_broker, "other tests use this broker: a test that stops or blocks it needs the fixture `alone`"

    def url(self, name: str) -> str:
        """Where a server is, or a set of them, by its name in scripts/services. It starts when it is first asked for."""
        if not name.startswith("postgres"):
            tiers.forbid_in_quick_run(name)
        if name not in self._asked:
            self._up(name)
            self._asked.add(name)
        return self.environment[variable(name)]

    def store(self, name: str) -> str:
        """The `url` of one that needs `scripts/install stores`; without that the test is skipped."""
        if not name.startswith("postgres") and variable(name) not in self.environment and not VENV.exists():
            pytest.skip(f"no {name}: scripts/install stores")
        return self.url(name)

    def stop_restless(self) -> None:
        if names := self._asked & RESTLESS:
            self._asked -= names
            self("down", *names)

    def __call__(self, *words, check=True, timeout=240):
        """Runs one command of scripts/services, e.g. ("restart", "rabbit"), and returns its exit status."""
        if words[1:] == ("rabbit",) and words[0] in (*BACK, "restart"):
            self._check_is_alone()
        if words[0] in BACK:
            self._away[words[1]] = BACK[words[0]]
        elif words[0] in ("start", "restart", "thaw"):
            self._away.pop(words[1], None)
        done = subprocess.run(self._command(words), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=timeout)
        assert not check or done.returncode == 0, f"services {' '.join(words)}: {done.stdout}"
        return done.returncode

    def mend(self):
        """Brings back what a test left stopped or frozen, for those that come after it."""
        while self._away:
            server, back = self._away.popitem()
            self(back, server)

    def output(self, *words, timeout=240):
        return subprocess.run(self._command(words), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              text=True, timeout=timeout, check=True).stdout

    def queue_count(self, queue, item):
        """`consumers` or `messages_unacknowledged` of a classic queue now. The management API's may be an interval old."""
        return int(self.output("eval", f'{{ok, Queue}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"{self.vhost}">>, queue, <<"{queue}">>)), '
                                       f"proplists:get_value({item}, rabbit_amqqueue:info(Queue, [{item}]))."))

    def status(self) -> str:
        """Its exit status is 1 in a lane without a broker of its own."""
        return subprocess.run([*self.command, "status"], stdout=subprocess.PIPE, text=True, timeout=240).stdout

    @contextlib.contextmanager
    def alarm(self, kind):
        """The broker is short of "memory" or "disk" meanwhile."""
        self._check_is_alone()
        begin, end = ALARMS[kind]
        self("eval", begin)
        try:
            yield
        finally:
            self("eval", end)

    @property
    def vhost(self):
        return self.isolation.current.vhost(self.management) if self.isolation else "/"

    @property
    def broker(self):
        return self.broker_at(self.vhost)

    def broker_at(self, vhost):
        return f"{self.environment['CHARD_TEST_BROKER_URL'].rstrip('/')}/{vhost}"

    @contextlib.contextmanager
    def virtual_host(self, prefix):
        """Yields the URL of a new virtual host that belongs to no sandbox."""
        management, name = Management(self.management), f"{prefix}-{uuid.uuid4().hex[:8]}"
        management.make_vhost(name)
        management.mark_as_used(name)
        try:
            yield self.broker_at(name)
        finally:
            management.drop_vhost(name)

    @property
    def backend(self):
        if self.isolation:
            return self.isolation.current.backend(self.command[-1])
        return self.environment["CHARD_TEST_REDIS_URL"]

    @property
    def management(self):
        return self.environment["CHARD_TEST_MANAGEMENT_URL"]

    def close(self):
        if self._ours:
            self("down")
