"""The workers of a soak, each with a program that reads its log."""
import contextlib
import os
import signal
import subprocess
from pathlib import Path

from support.proc import children
from support.waiting import eventually

HERE = Path(__file__).resolve().parent


class Worker:
    #: Added to its environment.
    variables: dict[str, str] = {}

    def __init__(self, command: list[str], log: Path) -> None:
        self.command = command
        self.log = log
        self.starts = self.kills = 0
        self.start()

    def start(self) -> None:
        self.starts += 1
        read, write = os.pipe()
        with open(self.log, "ab") as log:
            self.reader = subprocess.Popen(["cat"], stdin=read, stdout=log)
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("CELERY_", "CHARD_"))}
        self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=write, stderr=write,
                                        env=environment | self.variables, cwd=self.log.parent)
        os.close(read)
        os.close(write)

    def signal(self, number: int) -> None:
        """A worker that is still starting gets TERM and HUP once it handles them."""
        if number in (signal.SIGTERM, signal.SIGHUP):
            eventually(lambda: self.process.poll() is not None or self.handles(number), 120, 0.05,
                       what=f"the start of the worker whose log is {self.log}")
        if self.process.poll() is None:
            os.kill(self.process.pid, number)

    def handles(self, number: int) -> bool:
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        masks = [int(line.split()[1], 16) for line in lines if line.startswith(("SigBlk:", "SigIgn:", "SigCgt:"))]
        return any(mask >> (number - 1) & 1 for mask in masks)

    def kill(self) -> None:
        self.kills += 1
        self.signal(signal.SIGKILL)
        self.process.wait()
        self.end_reader()

    def stop(self) -> int:
        """Shuts down gracefully, and returns the exit status."""
        self.signal(signal.SIGTERM)
        status = self.process.wait(120)
        self.end_reader()
        return status

    def end_reader(self) -> None:
        if self.reader.poll() is None:
            os.kill(self.reader.pid, signal.SIGTERM)
        self.reader.wait()

    def memory(self) -> int:
        """Resident megabytes; 0 while it is being started."""
        try:
            status = Path(f"/proc/{self.process.pid}/status").read_text()
        except FileNotFoundError:
            return 0
        return next((int(line.split()[1]) // 1024 for line in status.splitlines() if line.startswith("VmRSS:")), 0)


class PythonWorker(Worker):
    """Runs soak_app.py. Its children are loaders, and theirs run the tasks."""

    #: How many synchronous and how many `async def` tasks it runs at a time.
    CONCURRENCY = 4
    ASYNC_CONCURRENCY = 8
    variables = {"PYTHONPATH": str(HERE), "PYTHONDONTWRITEBYTECODE": "1", "C_FORCE_ROOT": "1"}
    # The prefork pool then overlaps, and the threads pool still restarts.
    variables["CHARD_WORKER_OVERLAP_RELOADS"] = "true"

    def loaders(self) -> list[int]:
        return children(self.process.pid)

    def has_started(self) -> bool:
        """Whether it has been ready since its last start. Before that, a dead loader ends the worker."""
        with contextlib.suppress(OSError):
            threads = Path(f"/proc/{self.process.pid}/task").iterdir()
            is_connected = any((thread / "comm").read_text().startswith("chard-worker") for thread in threads)
            log = self.log.read_bytes()
            return is_connected and log.rfind(b" ready.") > log.rfind(b" tasks, Celery ")
        return False

    def pool(self) -> list[int]:
        """The processes that the loaders have forked. The threads pool has none."""
        return [child for loader in self.loaders() for child in children(loader)]


def kill(pids: list[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
