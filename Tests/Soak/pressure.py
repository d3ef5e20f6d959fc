"""The faults in which a server is full, slow, busy or absent. Other work must go on while they last.

The ledger notices a task that fails because of them. Built-in tasks have no retries here, so using one is a failure.
"""

import contextlib
import functools
import random
import signal
import time
import uuid
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

from brokers import Broker
from fleet import Worker
from jobs import BUILT_IN, DRAIN, Message, new_message
from mocks import Mock
from redis import Redis
from support.ledger import key
from support.waiting import eventually

#: The number of tasks that must run during each fault, and the seconds that they have.
PROBES = 20
WAIT = 120


class Pressure:
    def __init__(self, broker: Broker, drainer: Worker, mocks: dict[str, Mock], seed: int, folder: Path) -> None:
        """`drainer` alone consumes the queue DRAIN, so no task that waits to send holds one of its slots."""
        self.broker = broker
        self.drainer = drainer
        self.folder = folder
        self.stalls = Counter[str]()
        self.rng = random.Random(f"{seed}.pressure")
        self.redis = Redis.from_url(broker.services.backend, socket_timeout=30)
        self.faults: dict[str, Callable[[], None]] = {
            name: functools.partial(self.fill, name, full) for name, full in broker.ways_to_fill().items()
        }
        for server, mock in mocks.items():
            for mode in "slow", "busy", "absent":
                self.faults[f"{mode} {server}"] = functools.partial(self.hinder, f"{mode} {server}", mock, mode)

    def fill(self, name: str, full: Callable[[], contextlib.AbstractContextManager]) -> None:
        """The probes have a concurrency limit, and every fifth has a countdown, so the worker would move them."""
        path = self.folder / f"probes-{uuid.uuid4().hex[:8]}"
        path.touch()
        eta = (datetime.now(UTC) + timedelta(seconds=5)).isoformat()
        probes = [
            new_message("examples.append", (str(path), str(number)), DRAIN, **({} if number % 5 else {"eta": eta}))
            for number in range(PROBES)
        ]
        with contextlib.ExitStack() as stack:
            self.drainer.signal(signal.SIGSTOP)
            try:
                confirmed = self.publish(probes)
                stack.enter_context(full())
            finally:
                self.drainer.signal(signal.SIGCONT)
            wanted = {str(number) for number, probe in enumerate(probes) if probe.id in confirmed}
            time.sleep(self.rng.choice([2, 6, 20]))
            self.expect(lambda: wanted <= {*path.read_text().split()}, name)
        repeated = [line for line, count in Counter(path.read_text().split()).items() if count > 1]
        assert not repeated, f"{len(repeated)} tasks ran twice during a {name}"

    def hinder(self, name: str, mock: Mock, mode: str) -> None:
        """The probes need no server, but share their queue and its slots with the tasks that wait for one."""
        with mock.being(mode):
            # The longer time exceeds the tasks' time limit.
            time.sleep(self.rng.choice([10, 40]))
            ids = self.publish([new_message("ai.inference.echo", (number,), BUILT_IN) for number in range(PROBES)])
            self.expect(lambda: all(self.redis.mget(map(key, ids))), name)

    def expect(self, probes_have_run: Callable[[], bool], name: str) -> None:
        """A stall fails the soak only at its end, so that it hides no other fault."""
        try:
            eventually(probes_have_run, WAIT)
        except AssertionError:
            print(f"STALLED: unrelated tasks did not run within {WAIT} s of a {name}", flush=True)
            self.stalls[name] += 1

    def publish(self, messages: list[Message]) -> set[str]:
        with contextlib.closing(self.broker.new_channel()) as channel:
            confirmed = channel.publish(messages)
        assert confirmed, "the broker has accepted none of the probes"
        return confirmed
