"""The example's Dockerfile and Compose file, and Chard's own image with both of Docker's builders."""
import os
import shutil
import subprocess
import uuid

import django_under_test
import pytest
from engines import images
from package_under_test import engine_with, linux_wheel, provide
from support.monitor import Client
from support.services import ROOT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.limit(900)]

#: Stands in for Swift's image. Its "build" takes no time, and lists the build context as the program's output.
COMPILER = f"""FROM {images.BASE}
COPY swift strip /usr/local/bin/
"""
SWIFT = """#!/bin/sh
case "$*" in *--show-bin-path*) echo /built; exit ;; esac
mkdir /built
{ printf '#!/bin/sh\\ncat <<END\\n'; find . -type f; echo END; } >/built/chard
"""
SECRETS = ["deploy/secrets/ca.key", "deploy/secrets/redis_password", ".env", ".git/config", ".run/dev/ENV",
           "Examples/python_app/settings.py", "Tests/Interop/.env", "Tests/client.key"]


@pytest.fixture(scope="module")
def engine():
    with engine_with(images.BASE) as engine:
        yield engine


def test_compose_starts_the_example_app(engine, tmp_path):
    provide(engine, "debian:trixie-slim", images.PYTHON_SLIM, "chard-stand-ins", "redis:7")
    app = shutil.copytree(ROOT / "Examples/python_app", tmp_path / "app", ignore=shutil.ignore_patterns("*.whl"))
    shutil.copy(linux_wheel(), app)
    # The containers reach no package index.
    django_under_test.download("13", app / "wheels")
    requirements = app / "requirements.txt"
    requirements.write_text(f"--no-index\n--find-links wheels\n{requirements.read_text()}")
    project = f"shop{uuid.uuid4().hex[:8]}"

    def compose(*words):
        done = subprocess.run(["docker-compose", "--project-name", project, *words], cwd=app, text=True, check=False,
                              env={**os.environ, **engine.environment, "DOCKER_BUILDKIT": "0", "MONITOR_PORT": "0"},
                              capture_output=True, timeout=600)
        assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
        return done.stdout.strip()

    try:
        compose("up", "--build", "--detach")
        eventually(lambda: "results are right" in compose("logs", "send"), 120, every=1, what="the example's results")
        assert "5 of 5 results are right" in compose("logs", "send")
        address = compose("port", "monitor", "5555")
        assert address.startswith("127.0.0.1:")
        monitor = Client(f"http://{address}")
        eventually(lambda: "shop.total" in monitor.get("/tasks").text, 60, what="the tasks in the monitor")
        compose("stop", "worker")
        assert engine.docker("inspect", "-f", "{{.State.ExitCode}}", compose("ps", "--all", "-q", "worker")) == "0"
    finally:
        print(compose("logs"))
        compose("down", "--volumes", "--rmi", "local")


@pytest.fixture(scope="module")
def compiler(engine, tmp_path_factory):
    folder = tmp_path_factory.mktemp("compiler")
    tag = f"compiler:{uuid.uuid4().hex[:8]}"
    for name, text in {"Dockerfile": COMPILER, "swift": SWIFT, "strip": "#!/bin/sh\n"}.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    images.docker_build(engine, tag, folder / "Dockerfile", folder)
    yield tag
    engine.docker("rmi", tag)


@pytest.mark.parametrize("buildkit", [False, True], ids=["classic", "buildkit"])
def test_the_image_builds_from_a_checkout_without_its_secrets(engine, compiler, tmp_path, buildkit):
    tracked = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")[:-1]
    for name in [*tracked, *SECRETS]:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        if name in SECRETS:
            (tmp_path / name).write_text("secret")
        elif (ROOT / name).exists():
            shutil.copy(ROOT / name, tmp_path / name)
    dockerfile = tmp_path / "deploy/Dockerfile"
    assert "FROM swift:6.3-bookworm " in dockerfile.read_text()
    dockerfile.write_text(dockerfile.read_text().replace("swift:6.3-bookworm", compiler))
    tag = f"chard:{uuid.uuid4().hex[:8]}"
    images.docker_build(engine, tag, dockerfile, tmp_path, buildkit=buildkit)
    try:
        context = {line.removeprefix("./") for line in engine.docker("run", "--rm", tag).splitlines()}
    finally:
        engine.docker("rmi", tag)
    assert not context & set(SECRETS)
    assert {name for name in tracked if name.endswith(".swift") and (ROOT / name).exists()} <= context
