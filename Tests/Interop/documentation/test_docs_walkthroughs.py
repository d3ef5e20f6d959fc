"""Follows the tutorial and the Django page as a reader does: saves their files and runs their commands, in order."""

import contextlib
import json
import re
import signal
import subprocess
import urllib.request
from pathlib import Path

import pytest
from conftest import CHARD, clean_environment, logged
from support.ports import own_port
from support.process import WorkerProcess
from support.services import ROOT
from support.waiting import eventually, stays

VENV = (ROOT / ".run" / "apps-venv").resolve()
#: A file that names itself in its first line, an indented command, or a command with its output.
STEP = re.compile(
    r"^```python\n# (?P<file>\S+)\n(?P<source>(?s:.*?))^```"
    r"|^    (?P<command>.+)"
    r"|^\$ (?P<prompted>.+)\n(?P<output>(?s:.*?))(?=^\$ |^```)",
    re.M,
)
#: The seconds after which Ada's third task would start, if her tasks did not overlap.
ONE_AT_A_TIME = 4

pytestmark = [pytest.mark.chard, pytest.mark.skipif(not VENV.exists(), reason="needs scripts/install tests")]


class Reader:
    """Each method takes the page's next step, and checks that it has the expected text."""

    def __init__(self, page: str, folder: Path, processes: list[WorkerProcess], environment: dict[str, str]) -> None:
        self.folder = folder
        self.processes = processes
        self.environment = environment
        self.health_port = own_port()
        text = (ROOT / "docs/start" / page).read_text("utf-8").replace("8080", str(self.health_port))
        # The packages are installed already.
        self.steps = [step for step in STEP.finditer(text) if not (step["command"] or "").startswith("pip install ")]

    def save(self, name: str, mode: str = "w") -> None:
        step = self.steps.pop(0)
        assert step["file"] == name
        with open(self.folder / name, mode) as file:
            file.write(step["source"])

    def run(self, part: str) -> tuple[str, str | None]:
        """Returns the command's output, and the output that the page shows."""
        command, shown = self._command(part)
        done = subprocess.run(
            ["sh", "-c", command], cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=120
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout, shown

    def start(self, part: str) -> WorkerProcess:
        command = self._command(part)[0]
        script = f"{command} wait $!" if command.endswith("&") else f"exec env {command}"
        log = self.folder / f"{len(self.processes)}.log"
        self.processes.append(WorkerProcess(["sh", "-c", script], log, self.environment, own_group=True))
        return self.processes[-1]

    def _command(self, part: str) -> tuple[str, str | None]:
        step = self.steps.pop(0)
        command = step["command"] or step["prompted"]
        assert command and part in command, step[0]
        return command, step["output"]


@pytest.fixture
def follow(request, tmp_path, vhost, backend_url):
    """follow(page, **variables) -> a Reader in an empty folder. The test must take every step of the page."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/chard").symlink_to(Path(CHARD).resolve())
    (tmp_path / "project").mkdir()
    environment = clean_environment()
    environment.update(
        PATH=f"{tmp_path}/bin:{VENV}/bin:{environment['PATH']}",
        VIRTUAL_ENV=str(VENV),
        PYTHONPATH=str(ROOT / "python"),
        XDG_STATE_HOME=str(tmp_path / "state"),
        CELERY_BROKER_URL=vhost,
        CELERY_RESULT_BACKEND=backend_url,
    )

    @contextlib.contextmanager
    def follow(page, **variables):
        reader = Reader(page, tmp_path / "project", logged(request), environment | variables)
        yield reader
        assert not reader.steps

    yield follow
    for process in logged(request):
        process.kill()


def delays(output: str) -> list[int]:
    """For each line of send.py, the seconds since the first task started."""
    found = re.findall(r"^(\w+) started at (\d+):(\d+):(\d+)$", output, re.M)
    assert [name for name, *_ in found] == ["ada", "ada", "ada", "bob"], output
    times = [int(hour) * 3600 + int(minute) * 60 + int(second) for _, hour, minute, second in found]
    # They may lie on both sides of midnight.
    times = [(time - times[0] + 43200) % 86400 for time in times]
    return [time - min(times) for time in times]


@pytest.mark.both_brokers
def test_the_django_page(follow):
    with follow("django.md") as reader:
        reader.run("startproject")
        reader.run("startapp")
        for name in ("shop/celery.py", "shop/__init__.py", "shop/settings.py", "orders/tasks.py"):
            reader.save(name, "a")
        reader.run("migrate")
        reader.run("chard -A shop check")
        worker = reader.start("chard -A shop worker").wait_ready()
        for task in ("register", "count_customers"):
            output, shown = reader.run(task)
            assert output == shown
        worker.stop()


@pytest.mark.any_broker
def test_the_tutorial(follow):
    port = own_port()
    with follow("tutorial.md", CHARD_MONITOR_PORT=str(port)) as reader:
        reader.save("shop.py")
        reader.save("send.py")
        celery = reader.start("celery -A shop worker").wait_ready()
        for output in reader.run("send.py"):
            assert max(delays(output)) < ONE_AT_A_TIME

        report = reader.run("chard -A shop check")[0]
        assert re.search(r"^ok +broker", report, re.M) and re.search(r"^ok +result backend", report, re.M), report

        celery.stop()
        worker = reader.start("chard -A shop worker").wait_ready()
        assert max(delays(reader.run("send.py")[0])) < ONE_AT_A_TIME
        worker.wait_for_log("succeeded", count=4)
        output, shown = reader.run("celery -A shop status")
        assert re.sub(r"@.*:", "@vm:", output) == shown

        monitor = reader.start("chard -A shop monitor")
        monitor.wait_for_log(f"http://127.0.0.1:{port}")
        with urllib.request.urlopen(f"http://127.0.0.1:{port}", timeout=30) as page:
            assert {"Tasks", "Pauses and limits"} <= set(re.findall(r">([\w ]+)</a>", page.read().decode()))

        reader.save("shop.py")
        worker.wait_for_log("ready.", count=2)
        for output in reader.run("send.py"):
            *ada, bob = delays(output)
            first, second, third = sorted(ada)
            assert second - first >= 2 and third - second >= 2 and bob < third

        reader.run("pause")
        client = reader.start("send.py")
        stays(lambda: worker.log().count("succeeded") <= 8, 5, what="the pause")
        reader.run("resume")
        assert client.wait() == 0 and delays(client.log())

        assert json.loads(reader.run("/ready")[0])["status"] == "ok"
        for process in (worker, monitor):
            process.signal(signal.SIGINT)
        eventually(lambda: not worker.running and not monitor.running, what="the end after Ctrl-C")
