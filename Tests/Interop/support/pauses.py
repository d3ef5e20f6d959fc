"""A pytest plugin for `make test-races`: it stops the workers' processes briefly, as a busy machine does."""

import contextlib
import os
import random
import signal
import threading

import pytest

from .proc import descendants, is_stopped
from .process import WorkerProcess

#: The ranges of a pause and of the time between two, in seconds. A pause is far shorter than any lease or heartbeat.
PAUSE = (0.01, 0.3)
INTERVAL = (0, 0.3)


class Pauses:
    def __init__(self, seed):
        self.seed = seed

    def pause_one(self, chance, ended):
        workers = [worker for worker in WorkerProcess.started if worker.running and not worker.is_celery]
        if not workers:
            return
        worker = chance.choice(workers)
        with worker.signalling, contextlib.suppress(ProcessLookupError):
            pid = chance.choice([worker.pid, *descendants(worker.pid)])
            if not is_stopped(pid):  # or the test has frozen it on purpose
                os.kill(pid, signal.SIGSTOP)
                ended.wait(chance.uniform(*PAUSE))
                os.kill(pid, signal.SIGCONT)

    def pause_until(self, ended, chance):
        while not ended.wait(chance.uniform(*INTERVAL)):
            self.pause_one(chance, ended)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item):
        ended = threading.Event()
        chance = random.Random(f"{self.seed} {item.nodeid}")
        thread = threading.Thread(target=self.pause_until, args=(ended, chance), daemon=True)
        thread.start()
        try:
            return (yield)
        finally:
            ended.set()
            thread.join()
