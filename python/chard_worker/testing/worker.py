"""A real Chard worker for the duration of a test."""

import ctypes
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from uuid import uuid4

from .._common.job import current_job

_START_SECONDS = 60
_STOP_SECONDS = 10
_PR_SET_PDEATHSIG = 1


class Worker:
    """A context manager that runs a real worker in a subprocess.

    `with Worker("proj", "-c", "4"):` runs `chard -A proj worker -c 4`, on the app's broker and result backend.

    The worker imports the app from this process's module path. It is ready when the block begins.
    """

    def __init__(self, app: str, *options: str) -> None:
        if not isinstance(app, str):
            raise TypeError(f'pass the name of the app as for -A, such as "proj.celery", not {type(app).__name__}')
        #: The node name, for `app.control`.
        self.name = f"test-{uuid4().hex[:8]}@localhost"
        self._arguments = ["-A", app, "worker", "--without-mingle", *options, "-n", self.name, "-l", "INFO"]
        self._log_path: Path | None = None
        self._last_log = ""

    @property
    def log(self) -> str:
        """All that the worker has printed."""
        return self._log_path.read_text("utf-8", "replace") if self._log_path else self._last_log

    def __enter__(self) -> "Worker":
        if (job := current_job.get()) and type(job.pool).__name__ == "MemoryPool":
            raise RuntimeError(
                "a real worker cannot be used with the fixture `chard`, `ChardMixin` or `with Chard():`, which keep "
                "results, steps and sessions in the test's memory; use only one of the two in a test"
            )

        command = [_executable(), *self._arguments]
        prctl = ctypes.CDLL(None).prctl
        path = os.pathsep.join(folder or os.getcwd() for folder in sys.path)
        with tempfile.NamedTemporaryFile(prefix="chard-", suffix=".log", delete=False) as log:
            self._log_path = Path(log.name)
            self._process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, "CHARD_PYTHON": sys.executable, "PYTHONPATH": path},
                # The worker also ends if the test's process is killed.
                preexec_fn=lambda: prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL)),
            )

        try:
            self._wait_until_ready()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        """Shuts the worker down, and kills it if its tasks still run after 10 s."""
        try:
            self._process.terminate()
            self._process.wait(_STOP_SECONDS)
        except subprocess.TimeoutExpired:
            pass
        finally:
            self.kill()

    def kill(self) -> None:
        """Ends the worker and its child processes at once, as a crash would."""
        self._process.kill()
        self._process.wait()
        if path := self._log_path:
            self._last_log = self.log
            self._log_path = None
            path.unlink()

    def _wait_until_ready(self) -> None:
        end = time.monotonic() + _START_SECONDS
        while f"{self.name} ready." not in self.log:
            if (status := self._process.poll()) is not None:
                raise RuntimeError(f"the worker exited with status {status}:\n{self.log}")
            if time.monotonic() > end:
                raise TimeoutError(f"the worker is not ready after {_START_SECONDS} s; is the broker up?\n{self.log}")
            time.sleep(0.02)


def _executable() -> str:
    """Returns the path of the bundled executable, or of `chard` on the PATH.

    The command of the portable wheel explains what to install, and exits.
    """
    bundled = Path(__file__).parents[1] / "bin" / "chard"
    path = str(bundled) if bundled.exists() else shutil.which("chard")
    if sys.platform != "linux" or not path:
        raise RuntimeError("this test needs the chard executable; install the Linux wheel, or put chard on the PATH")
    return path
