"""deploy/prepare, deploy/certificates and the stack's files, without a Docker Engine."""

import os
import re
import shutil
import subprocess

import pytest
import yaml
from stack_under_test import copy_files, prepare
from support.services import ROOT

pytestmark = [pytest.mark.short, pytest.mark.limit(300)]


@pytest.fixture(scope="module")
def prepared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("prepared")
    copy_files(folder)
    prepare(folder).check_returncode()
    return folder


@pytest.fixture
def folder(prepared, tmp_path):
    shutil.copytree(prepared, tmp_path, dirs_exist_ok=True)
    return tmp_path


def stack_file(folder):
    return yaml.safe_load((folder / "swarm-stack.yml").read_text())


def certificate(secrets, name, *options):
    """A key and a certificate that expires in ten days. It is self-signed unless the options name a CA."""
    command = f"openssl req -config /dev/null -x509 -newkey rsa:2048 -nodes -days 10 -keyout - -subj /CN={name}"
    words = [*command.split(), "-addext", f"subjectAltName=DNS:{name},DNS:chard", *options]
    return subprocess.run(words, cwd=secrets, capture_output=True, text=True, check=True).stdout


def with_docker(folder, script):
    """Runs deploy/prepare with a script in place of `docker`, and without checking the certificates."""
    (folder / "deploy" / "certificates").write_text("#!/bin/sh\n")
    (folder / "docker").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "docker").chmod(0o755)
    return prepare(folder, PATH=f"{folder}:{os.environ['PATH']}")


def test_names_of_configs_are_up_to_date(prepared):
    """Otherwise the next deploy of a user who does not run deploy/prepare would fail."""
    assert stack_file(prepared)["configs"] == stack_file(ROOT)["configs"], "run deploy/prepare"


def test_the_files_are_clean(prepared):
    done = subprocess.run(
        ["docker", "stack", "config", "-c", "swarm-stack.yml", "-c", "deploy/admin-ports.yml"],
        cwd=prepared,
        capture_output=True,
        text=True,
    )
    if "docker stack COMMAND" in done.stdout + done.stderr:
        pytest.skip("this docker client has no `stack config`")
    assert (done.returncode, done.stderr) == (0, "")


def test_only_the_ports_for_applications_are_published():
    ports = [port for service in stack_file(ROOT)["services"].values() for port in service.get("ports", [])]
    assert [re.search(r"\w+", port)[0] for port in ports] == ["AMQP_PORT", "REDIS_PORT", "GATEWAY_PORT"]


def test_secrets_are_private_and_distinct(prepared):
    files = list((prepared / "deploy" / "secrets").iterdir())
    assert {file.stat().st_mode & 0o077 for file in files} == {0}
    assert len({file.read_text() for file in files}) == len(files)
    assert "ca.key" not in (prepared / "swarm-stack.yml").read_text()


def test_only_what_is_missing_expiring_or_renamed_is_replaced(folder):
    secrets, before = folder / "deploy" / "secrets", stack_file(folder)["secrets"]
    (secrets / "redis_beat").unlink()
    (secrets / "public_names").write_text("tasks.example.org 192.0.2.7\n")
    expiring = certificate(secrets, "beat", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "keyUsage=digitalSignature")
    (secrets / "beat.pem").write_text(expiring)
    prepare(folder).check_returncode()
    after = stack_file(folder)["secrets"]
    assert {name for name in after if after[name] != before[name]} == {"redis_beat", "public.pem", "beat.pem"}
    names = subprocess.run(
        ["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", secrets / "public.pem"],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    assert "DNS:tasks.example.org, IP Address:192.0.2.7" in names


def test_certificates_of_another_ca_are_checked_and_kept(folder):
    secrets = folder / "deploy" / "secrets"
    (secrets / "ca.key").unlink()
    (secrets / "public_names").unlink()
    foreign = certificate(secrets, "beat")
    (secrets / "public.pem").write_text(foreign)
    done = prepare(folder)
    assert (done.returncode, done.stderr) == (0, "warning: deploy/secrets/public.pem expires within 30 days\n")
    assert (secrets / "public.pem").read_text() == foreign

    (secrets / "beat.pem").write_text(foreign)
    (secrets / "redis.pem").unlink()
    shutil.copy(secrets / "worker.pem", secrets / "grafana.pem")
    shutil.copy(secrets / "ca.crt", secrets / "monitor.pem")
    done = prepare(folder)
    assert done.returncode == 1
    for problem in (
        "beat.pem is not signed by ca.crt",
        "redis.pem is missing. Provide a certificate and key for: redis",
        "grafana.pem does not list grafana",
        "monitor.pem does not contain a certificate and its unencrypted key",
    ):
        assert problem in done.stderr


@pytest.mark.parametrize(
    "labels, are_right",
    [
        ([""], True),
        (["1", "2", "3"], True),
        (["1", "2", "3", "0", "0"], True),
        (["", "0"], True),
        (["", ""], False),
        (["1", "2", "3", ""], False),
        (["1", "2"], False),
        (["1", "1", "2", "3"], False),
    ],
)
def test_a_warning_when_data_could_move(folder, labels, are_right):
    """deploy/prepare looks at the nodes' labels `chard.member`."""
    done = with_docker(
        folder,
        "case $2 in ls) echo nodes ;; inspect) " + "; ".join(f"echo member={label}" for label in labels) + " ;; esac",
    )
    assert done.returncode == 0 and ("warning" in done.stderr) != are_right, done.stderr
