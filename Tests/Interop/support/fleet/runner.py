"""Runs many histories at once, each under both kinds of worker."""

import contextlib
import json
import os
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from ..management import Management
from .generator import generate
from .launcher import Launched
from .outcome import KINDS, Outcome

#: The seeds and brokers of `make test`. test_fleet_plan.py checks that they contain the situations that matter.
FIXED = ()
#: Histories mostly wait. Each takes about 400 MB of memory.
AT_ONCE = int(os.environ.get("CHARD_TEST_FLEETS_AT_ONCE", 24))
#: Seconds between the starts of two histories, so that their workers do not all start together.
SPACING = 1.5
#: Seconds after which a history is abandoned.
LIMIT = 420


def parse_seeds(text):
    """For example "7,20-29"."""
    ranges = (part.partition("-") for part in text.replace(",", " ").split())
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]


class Runner:
    """`services` may be None if no history runs on RabbitMQ. After `close`, `cpu` has the seconds by kind of process."""

    def __init__(self, folder, chard, environment, services):
        self.folder, self.chard, self.services = folder, chard, services
        self.address, self.cpu = f"chard-fleet-{uuid.uuid4().hex}", {}
        self.turn, self.is_closed = threading.Lock(), False
        variables = {"PYTHONPATH": str(Path(__file__).parents[2]), "CHARD_PYTHON": sys.executable, "C_FORCE_ROOT": "1"}
        self.launcher = subprocess.Popen(
            [sys.executable, "-m", "support.fleet.launcher", self.address],
            env={**environment, **variables},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            # Ctrl-C must not end it before it has ended the workers.
            start_new_session=True,
        )
        assert self.launcher.stdout.readline() == b"ready\n", "the launcher did not start"
        self.threads = ThreadPoolExecutor(AT_ONCE)

    def close(self):
        self.is_closed = True
        self.cpu = json.loads(self.launcher.communicate(timeout=60)[0] or "{}")
        self.threads.shutdown(cancel_futures=True)

    def run_all(self, pairs):
        """Yields an outcome for each pair of a seed and a broker."""
        return self.threads.map(lambda pair: self.run_and_confirm(*pair), pairs)

    def run_and_confirm(self, seed, broker):
        """The two fleets are not in lockstep, so one finding can be chance. It counts if a replay has it too."""
        history = generate(seed)
        outcome = self.run(history, broker, self.folder / f"{seed}-{broker}")
        if outcome.unexpected:
            outcome.replay = self.run(history, broker, self.folder / f"{seed}-{broker}-replay")
        return outcome

    def run(self, history, broker, folder):
        with self.turn:
            time.sleep(0 if self.is_closed else SPACING)
        with contextlib.ExitStack() as stack:
            drivers = []
            for kind in KINDS:
                apps = 0 if broker == "redis" else 2 if history.app.second_app else 1
                hosts = [stack.enter_context(self.virtual_host()) for _ in range(apps)]
                (folder / kind).mkdir(parents=True)
                arguments = [history.seed, kind, self.chard, self.address, hosts]
                drivers.append(Launched(self.address, "fleet", arguments, folder / kind / "driver.log"))
                stack.callback(drivers[-1].close)
            deadline = time.monotonic() + LIMIT
            while any(driver.running for driver in drivers) and time.monotonic() < deadline:
                time.sleep(0.5)
        return Outcome(history, broker, folder).judge()

    @contextlib.contextmanager
    def virtual_host(self):
        with self.services.virtual_host("fleet") as url:
            Management(self.services.management).mark_as_used(url.rpartition("/")[2])
            yield url
