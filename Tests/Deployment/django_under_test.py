"""A small Django project with a Celery app, to run in containers that have no access to a package index."""
import shutil
import subprocess
import uuid
from pathlib import Path

from package_under_test import Container
from support.services import ROOT
from support.waiting import eventually

#: Debian release -> its Python.
PYTHONS = {"12": "3.11", "13": "3.13"}
REQUIREMENTS = ["celery[redis]==5.7.0", "django==5.2.20"]
#: Only downloaded: the wheel has to ask for it.
INDIRECT = ["greenlet"]

FILES = {
    "shop/__init__.py": "",
    "shop/settings.py": """
import os

SECRET_KEY = "test"
INSTALLED_APPS = ["orders"]
CELERY_BROKER_URL = os.environ["SHOP_BROKER"]
CELERY_RESULT_BACKEND = os.environ["SHOP_BACKEND"]
CELERY_TASK_DEFAULT_QUEUE = os.environ["SHOP_QUEUE"]
""",
    "shop/celery.py": """
import os

from celery import Celery

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
app = Celery("shop")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
""",
    "orders/__init__.py": "",
    "orders/tasks.py": """
import sys

from celery import shared_task
from chard_worker import checkpoint
from django.utils.text import slugify


@shared_task
def label(title):
    checkpoint(title)
    return {"slug": slugify(title), "virtualenv": sys.prefix}
""",
}


def write(folder: Path, release: str) -> None:
    """The project and its requirements.txt, which installs from the folder `wheels` beside it."""
    for name, text in FILES.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text.lstrip())
    (folder / "requirements.txt").write_text("\n".join(["--no-index", "--find-links wheels", *REQUIREMENTS, ""]))
    download(release, folder / "wheels")
    folder.chmod(0o755)


def download(release: str, folder: Path) -> None:
    """Creates the folder, with the wheels of all requirements for that Debian release's Python."""
    cache = ROOT / ".run" / "test-wheels" / release
    subprocess.run([ROOT / ".run/uv/bin/python", "-m", "pip", "download", "--quiet", "--only-binary", ":all:",
                    "--dest", cache, "--python-version", PYTHONS[release], *REQUIREMENTS, *INDIRECT], check=True)
    shutil.copytree(cache, folder)


def copy_to(container: Container, folder: Path, release: str) -> None:
    """Writes the project to `folder`, and to /srv/shop in the container."""
    write(folder, release)
    container.engine.docker("cp", folder, f"{container.id}:/srv/shop")


class Shop:
    """The project's queue, and a client that sends to it."""

    def __init__(self, queue, broker_url, backend_url, make_app):
        self.environment = {"SHOP_BROKER": broker_url, "SHOP_BACKEND": backend_url, "SHOP_QUEUE": queue}
        self.client = make_app(queue)

    def expect_a_worker_in(self, virtualenv):
        result = self.client.send_task("orders.tasks.label", ["Blue Suede Shoes"]).get(timeout=60)
        assert result == {"slug": "blue-suede-shoes", "virtualenv": virtualenv}

    def run_a_task(self, container, chard, virtualenv, user="nobody"):
        """Starts `CHARD -A shop worker`, has it run one task, and stops it."""
        name = f"/tmp/worker-{uuid.uuid4().hex[:6]}"
        variables = " ".join(f"{key}={value}" for key, value in self.environment.items())
        start = f"{variables} {chard} -A shop worker -c 2 -l info >{name}.log 2>&1 & echo $! >{name}.pid"
        container.run(f"cd /srv/shop; ({start}; wait $!; echo $? >{name}.status) >/dev/null 2>&1 &", user)

        def has_ended():
            return container.try_to(f"test -s {name}.status").returncode == 0
        try:
            eventually(lambda: "ready." in container.try_to(f"cat {name}.log").stdout or has_ended(), 60, every=0.5,
                       what="the worker")
            assert not has_ended()
            self.expect_a_worker_in(virtualenv)
        finally:
            container.try_to(f"kill $(cat {name}.pid)")
            print(container.run(f"cat {name}.log"))
        eventually(has_ended, 60, every=0.5, what="the worker's exit")
        assert container.run(f"cat {name}.status") == "0\n"
