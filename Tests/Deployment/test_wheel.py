"""Every way to install Chard for a Python app: the wheel, a git URL and the image. See also test_package.py."""
import http.server
import os
import re
import shutil
import ssl
import subprocess
import sys
import threading
import zipfile
from pathlib import Path

import django_under_test
import pytest
from django_under_test import Shop
from engines import images
from interop_fixtures import CHARD, clean_environment
from package_under_test import RELEASES, Container, engine_with, linux_wheel
from support.monitor import LISTENING, Client
from support.ports import own_port
from support.process import WorkerProcess
from support.services import ROOT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.limit(900)]

#: The libraries that a manylinux wheel may take from the system.
GUARANTEED = {"libc.so.6", "libm.so.6", "libresolv.so.2", "libgcc_s.so.1", "libstdc++.so.6", "libz.so.1"}


@pytest.fixture(scope="module")
def wheel():
    return linux_wheel()


@pytest.fixture(scope="module")
def engine():
    with engine_with(images.BASE) as engine:
        yield engine


@pytest.fixture(scope="module", params=sorted(RELEASES), ids="debian{}".format)
def clean(request, engine, wheel, tmp_path_factory):
    """A Debian with nothing but Python. The wheel and Django are in the virtualenv /venv."""
    image = RELEASES[request.param]
    with engine_with(image):
        container = Container(engine, wheel.parent, image, "--init")
        try:
            container.run("apt-get update && apt-get install -y python3-venv")
            django_under_test.copy_to(container, tmp_path_factory.mktemp("shop"), request.param)
            container.run(f"python3 -m venv /venv && /venv/bin/pip install /package/{wheel.name} "
                          "-r /srv/shop/requirements.txt")
            yield container
        finally:
            container.end()


@pytest.fixture
def shop(queue, broker_url, backend_url, make_app):
    return Shop(queue, broker_url, backend_url, make_app)


def test_the_wheel_has_the_licences_of_its_contents(wheel):
    assert re.fullmatch(r"chard_worker-[\d.]+-py3-none-manylinux_2_34_\w+\.whl", wheel.name)
    with zipfile.ZipFile(wheel) as archive:
        names = {name.removeprefix("chard_worker/share/") for name in archive.namelist()}
    assert {"licences/debian/libssl3", "licences/debian/SOURCES", "licences/swift/runtime/LICENSE.txt",
            "licences/swift/swift-nio/NOTICE.txt", "chard/monitor/chart.js/LICENSE"} <= names


def test_the_wheel_has_one_copy_of_the_chart_library(wheel):
    with zipfile.ZipFile(wheel) as archive:
        assert {Path(name).name for name in archive.namelist() if "/chart.js/" in name and name[-1] != "/"} == {
            "LICENSE", "chart.min.js"}


def test_the_executable_runs_with_the_libraries_of_rhel_9(wheel, tmp_path):
    subprocess.run([ROOT / "scripts" / "install", "glibc-2.34"], check=True)
    old = ROOT / ".run" / "glibc-2.34"
    (loader,) = old.glob("*/sysroot/lib64/ld-linux-*")
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tmp_path)
    start = [loader, "--library-path", f"{loader.parent}:{old}/lib", tmp_path / "chard_worker/bin/chard"]
    listed = subprocess.check_output([loader, "--list", *start[1:]], text=True)
    assert f"libm.so.6 => {old}/" in listed and f"libstdc++.so.6 => {old}/" in listed
    version = subprocess.check_output([*start, "--version"], text=True, env={"LD_BIND_NOW": "1"})
    assert version.split()[0] == wheel.name.split("-")[1]


def test_the_wheel_brings_its_libraries(clean):
    listed = clean.run("ldd /venv/lib/python3*/site-packages/chard_worker/bin/chard")
    assert {name for name, path in re.findall(r"(\S+) => (\S+)", listed) if not path.startswith("/venv/")} <= GUARANTEED


def test_a_django_app_runs_without_activating_the_virtualenv(clean, shop):
    shop.run_a_task(clean, "/venv/bin/chard", "/venv")


def test_the_monitor_has_its_pages_and_charts(clean, broker_url, backend_url):
    servers = f"CELERY_BROKER_URL={broker_url} CELERY_RESULT_BACKEND={backend_url}"
    clean.run(f"cd /tmp && ({servers} setsid /venv/bin/chard monitor --port 0 >monitor.log 2>&1 & echo $! >pid)")
    try:
        eventually(lambda: LISTENING.search(clean.run("cat /tmp/monitor.log")), 60, what="the monitor")
        monitor = Client(LISTENING.search(clean.run("cat /tmp/monitor.log"))[1])
        assert "</html>" in monitor.get("/").text
        assert monitor.get("/static/chart.js").body == Path("/usr/share/javascript/chart.js/chart.min.js").read_bytes()
    finally:
        clean.run("kill $(cat /tmp/pid)")


def test_time_zones_need_no_files(clean):
    settings = '{beat: {timezone: Asia/Kathmandu, entries: {one: {task: one, schedule: {crontab: "0 4 * * *"}}}}}'
    clean.run(f"echo '{settings}' >/tmp/beat.yaml")
    clean.run("mv /usr/share/zoneinfo /usr/share/zoneinfo.away")
    try:
        assert "T04:00:00+05:45" in clean.run("cd /tmp && /venv/bin/chard beat list --config beat.yaml")
    finally:
        clean.run("mv /usr/share/zoneinfo.away /usr/share/zoneinfo")       # Celery needs them


def test_tls_trusts_the_cas_of_the_system(clean, services, queue):
    call = f"/venv/bin/chard call anything --queue {queue} -b {services.environment['CHARD_TEST_BROKER_TLS_URL']}"
    assert "certificate" in clean.run(call, status=1)
    clean.engine.docker("cp", services.environment["CHARD_TEST_TLS_CA"],
                        f"{clean.id}:/usr/local/share/ca-certificates/test.crt")
    clean.run(f"update-ca-certificates && {call}")


@pytest.fixture
def https(tmp_path):
    """A server with a self-signed certificate, which records the paths of its requests."""
    certificate = tmp_path / "server.crt"
    key = tmp_path / "server.key"
    paths = []
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=test", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            paths.append(self.path)
            self.send_error(404)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"https://user:password@127.0.0.1:{server.server_port}", certificate, paths
        server.shutdown()


def test_tls_finds_the_cas_where_rhel_and_amazon_linux_keep_them(clean, services, queue, https, broker_url):
    url, certificate, paths = https
    call = f"/venv/bin/chard call anything --queue {queue} -b {services.environment['CHARD_TEST_BROKER_TLS_URL']}"
    check = f"/venv/bin/chard check -b {broker_url} --result-backend none --management {url}"
    bundle = "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
    authorities = Path(services.environment["CHARD_TEST_TLS_CA"]).read_text() + certificate.read_text()
    clean.run("mv /etc/ssl /etc/ssl.away && mv /usr/lib/ssl /usr/lib/ssl.away")
    try:
        clean.run(call, status=1)
        clean.try_to(check)
        assert not paths
        clean.run(f"mkdir -p $(dirname {bundle}) && echo '{authorities}' >{bundle}")
        clean.run(call)
        output = clean.try_to(check).stdout
        assert paths, output
    finally:
        clean.run("rm -rf /etc/pki && mv /etc/ssl.away /etc/ssl && mv /usr/lib/ssl.away /usr/lib/ssl")


@pytest.mark.short
@pytest.mark.parametrize("named, used", [("", sys.executable), ("/other/python", "/other/python")])
def test_the_launcher_hands_over_a_clean_process(tmp_path, named, used):
    package = shutil.copytree(ROOT / "python" / "chard_worker", tmp_path / "chard_worker")
    (package / "bin").mkdir()
    (package / "bin" / "chard").write_text('#!/bin/sh\necho "$CHARD_PYTHON|$1|$2"; grep SigIgn /proc/$$/status\n')
    (package / "bin" / "chard").chmod(0o755)
    # Without site-packages, importing Celery would fail.
    command = [sys.executable, "-S", "-c", "from chard_worker.launcher import main; main()", "-A", "two words"]
    ignored = subprocess.check_output(["grep", "SigIgn", "/proc/self/status"], text=True)
    output = subprocess.check_output(command, cwd=tmp_path, text=True, env={**os.environ, "CHARD_PYTHON": named})
    assert output == f"{used}|-A|two words\n{ignored}"


def repository_of_the_work_tree(folder):
    """A clone would lack the changes that are not committed yet."""
    git = ["git", "--git-dir", folder, "--work-tree", ROOT, "-c", "user.name=Test", "-c", "user.email=test@example.org"]
    subprocess.run(["git", "init", "--quiet", "--bare", folder], check=True)
    subprocess.run([*git, "add", "."], cwd=ROOT, check=True)
    subprocess.run([*git, "commit", "--quiet", "--message", "Snapshot"], cwd=ROOT, check=True)
    return folder


def test_pip_installs_from_a_git_url(tmp_path, shop):
    project = tmp_path / "shop"
    virtualenv = tmp_path / "venv"
    django_under_test.write(project, "12")
    url = f"git+file://{repository_of_the_work_tree(tmp_path / 'chard.git')}#subdirectory=python"
    subprocess.run([sys.executable, "-m", "venv", virtualenv], check=True)
    subprocess.run([virtualenv / "bin" / "pip", "install", "--quiet", url, *django_under_test.REQUIREMENTS],
                   env={**os.environ, "CHARD": os.path.abspath(CHARD)}, check=True)
    worker = WorkerProcess([str(virtualenv / "bin" / "chard"), "-A", "shop", "worker", "-c", "2", "-l", "info"],
                           project / "worker.log", {**clean_environment(), **shop.environment})
    try:
        worker.wait_ready()
        shop.expect_a_worker_in(str(virtualenv))
    finally:
        worker.stop()


def test_the_dockerfile_of_the_manual_runs_a_django_app(engine, tmp_path, shop, monkeypatch):
    monkeypatch.setenv("CHARD", CHARD)
    images.build(engine, [images.CHARD])
    django_under_test.write(tmp_path, "12")
    recipe = re.search(r"^```dockerfile\n(.*?)^```", (ROOT / "deploy" / "README.md").read_text("utf-8"), re.M | re.S)[1]
    (tmp_path / "Dockerfile").write_text(recipe.replace('"proj"', '"shop"'))
    images.docker_build(engine, "shop", tmp_path / "Dockerfile", tmp_path)
    health = {"CHARD_HEALTH_ADDRESS": "127.0.0.1", "CHARD_HEALTH_PORT": own_port()}
    variables = [f"--env={key}={value}" for key, value in {**shop.environment, **health}.items()]
    container = Container(engine, tmp_path, "shop", "--read-only", "--tmpfs", "/tmp", *variables, command=())
    try:
        shop.expect_a_worker_in("/venv")
        container.run("healthcheck", user="chard")
    finally:
        container.end()
