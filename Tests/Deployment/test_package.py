"""The Debian package in a clean container of Debian's slim image, with this machine's servers."""
import subprocess
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import django_under_test
import package_under_test
import pytest
from celery import Celery
from package_under_test import RELEASES, Container, engine_with
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.limit(900)]


@pytest.fixture(scope="module", params=sorted(RELEASES), ids="debian{}".format)
def release(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def package(release: str) -> Path:
    return package_under_test.package(release)


@pytest.fixture(scope="module")
def clean(release: str, package: Path) -> Iterator[Container]:
    with engine_with(RELEASES[release]) as engine:
        container = Container(engine, package.parent, RELEASES[release], "--init")
        yield container
        container.end()


def test_lintian_finds_no_error(package: Path) -> None:
    done = subprocess.run(["lintian", "--allow-root", "--fail-on", "error", package], capture_output=True, text=True,
                          check=False)
    assert done.returncode == 0, done.stdout


def test_a_life_from_installation_to_removal(clean: Container, package: Path, broker_url: str, backend_url: str,
                                             make_app: Callable[..., Celery]) -> None:
    clean.run(f"apt-get update && apt-get install -y /package/{package.name}")
    queue = f"package-{uuid.uuid4().hex[:10]}"
    secrets = f"CELERY_BROKER_URL={broker_url} CELERY_RESULT_BACKEND={backend_url}"
    assert "permission" in clean.run("cat /etc/chard/queues.yaml", user="nobody", status=1).lower()
    assert "queues.yaml is ignored" in clean.run("cd / && chard check", user="nobody", status=1)
    clean.run(f"cd / && {secrets} chard topology show", user="chard")               # reads it by default
    start = f"chard worker -Q {queue} -n {queue}@clean"
    clean.run(f"cd /tmp && ({secrets} setsid {start} >worker.log 2>&1 & echo $! >pid)", user="chard")
    app = make_app(queue)

    def answer(word: str) -> str:
        return app.send_task("ai.inference.echo", [word]).get(timeout=60)
    assert answer("installed") == "installed"
    # An upgrade replaces the file. After HUP, the worker drains and executes the new one.
    waiting = [app.send_task("ai.inference.echo", [number]) for number in range(200)]
    clean.run(f"dpkg --install /package/{package.name} && kill -HUP $(cat /tmp/pid)")
    waiting += [app.send_task("ai.inference.echo", [number]) for number in range(200)]
    assert [result.get(timeout=60) for result in waiting] == [*range(200), *range(200)]
    eventually(lambda: clean.run("cat /tmp/worker.log").count("ready.") == 2, 60, what="the worker's second beginning")
    assert "deleted" not in clean.run("readlink /proc/$(cat /tmp/pid)/exe", user="chard")
    clean.run("kill $(cat /tmp/pid) && tail --pid=$(cat /tmp/pid) -f /dev/null")
    clean.run("apt-get purge -y chard && ! ls -d /etc/chard /var/lib/chard /usr/lib/chard")


def test_the_monitor_has_its_pages(clean: Container, package: Path, broker_url: str, backend_url: str) -> None:
    clean.run(f"apt-get install -y /package/{package.name}")
    secrets = f"CELERY_BROKER_URL={broker_url} CELERY_RESULT_BACKEND={backend_url}"
    clean.run(f"cd /tmp && ({secrets} setsid chard monitor --port 0 >monitor.log 2>&1 & echo $! >monitor.pid)")
    eventually(lambda: "The monitor is at" in clean.run("cat /tmp/monitor.log"), 60, what="the monitor")
    clean.run("kill $(cat /tmp/monitor.pid)")


def test_a_python_app_runs_in_its_virtualenv(clean, package, release, tmp_path, queue, broker_url, backend_url,
                                             make_app):
    clean.run(f"apt-get update && apt-get install -y /package/{package.name} python3-venv")
    django_under_test.copy_to(clean, tmp_path, release)
    clean.run("python3 -m venv /venv && /venv/bin/pip install -r /srv/shop/requirements.txt")
    shop = django_under_test.Shop(queue, broker_url, backend_url, make_app)
    shop.run_a_task(clean, "chard --python /venv/bin/python", "/venv", user="chard")
    # Root also writes compiled modules beside the package's, which must not outlive it.
    shop.run_a_task(clean, "VIRTUAL_ENV=/venv chard", "/venv", user="root")
    clean.run("apt-get purge -y chard && ! ls -d /usr/share/chard")


def test_units_are_right(package: Path, tmp_path: Path) -> None:
    subprocess.run(["dpkg-deb", "-x", package, tmp_path], check=True)
    units = sorted((tmp_path / "usr/lib/systemd/system").iterdir())
    assert len(units) == 6
    for unit in units:
        text = unit.read_text("utf-8")
        unit.write_text(text.replace("/usr/bin/chard", f"{tmp_path}/usr/bin/chard"), "utf-8")
    named = [str(unit).replace("@.", "@inference.") for unit in units]
    command = ["systemd-analyze", "verify", "--man=no", *named]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
