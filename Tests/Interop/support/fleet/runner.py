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

from ..combinations.record import Ledger
from ..management import Management
from .generator import generate
from .launcher import Launched
from .outcome import KINDS, Outcome

#: The seeds and brokers of `make test-all`. test_fleet_plan.py checks that they have the situations that matter.
FIXED = (
    *((seed, "redis") for seed in (140, 194, 1585, 983, 95, 9, 5261, 1479, 4064)),
    *((seed, "rabbitmq") for seed in (462, 9, 570, 23, 4018)),
)
#: Histories mostly wait. Each takes about 200 MB of memory.
AT_ONCE = int(os.environ.get("CHARD_TEST_FLEETS_AT_ONCE", 24))
#: The number of histories whose first workers may be starting. This adapts the pace to the free CPU time.
STARTING_AT_ONCE = os.cpu_count()
#: Seconds after which a history is abandoned.
LIMIT = 420


def parse_seeds(text):
    """For example "7,20-29"."""
    ranges = (part.partition("-") for part in text.replace(",", " ").split())
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]


def wait(driver, deadline, condition=lambda: False):
    while driver.running and time.monotonic() < deadline and not condition():
        time.sleep(0.3)


class Runner:
    """`services` may be None if no history runs on RabbitMQ. `close` sets `cpu`: seconds by kind of process."""

    def __init__(self, folder, chard, environment, services):
        self.folder = folder
        self.chard = chard
        self.services = services
        self.address = f"chard-fleet-{uuid.uuid4().hex}"
        self.cpu = {}
        self.starting = threading.Semaphore(STARTING_AT_ONCE)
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
        self.cpu = json.loads(self.launcher.communicate(timeout=60)[0] or "{}")
        self.threads.shutdown(cancel_futures=True)

    def run_all(self, pairs):
        """Yields an outcome for each pair of a seed and a broker."""
        return self.threads.map(lambda pair: self.run_and_confirm(*pair), pairs)

    def run_and_confirm(self, seed, broker):
        """The two fleets are not in lockstep, so one finding can be chance. It counts if a replay has it too."""
        history = generate(seed)
        outcome = self.run(history, broker, self.folder / f"{seed}-{broker}")
        if outcome.findings:
            outcome.replay = self.run(history, broker, self.folder / f"{seed}-{broker}-replay")
            (outcome.folder / "report.txt").write_text(outcome.report() + "\n")
        return outcome

    def run(self, history, broker, folder):
        with contextlib.ExitStack() as stack:
            with self.starting:
                deadline = time.monotonic() + LIMIT
                drivers = {kind: self.start(history, broker, folder / kind, stack) for kind in KINDS}
                for kind, driver in drivers.items():
                    wait(driver, deadline, lambda kind=kind: Ledger().read(folder / kind).find("step"))
            for driver in drivers.values():
                wait(driver, deadline)
        return Outcome(history, broker, folder).judge()

    def start(self, history, broker, folder, stack):
        apps = 0 if broker == "redis" else 2 if history.app.second_app else 1
        hosts = [stack.enter_context(self.virtual_host()) for _ in range(apps)]
        folder.mkdir(parents=True)
        arguments = [history.seed, folder.name, self.chard, self.address, hosts]
        driver = Launched(self.address, "fleet", arguments, folder / "driver.log")
        return stack.enter_context(contextlib.closing(driver))

    @contextlib.contextmanager
    def virtual_host(self):
        with self.services.virtual_host("fleet") as url:
            Management(self.services.management).mark_as_used(url.rpartition("/")[2])
            yield url
