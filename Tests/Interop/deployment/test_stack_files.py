"""deploy/prepare, its parts and the stack's files, without a Docker Engine."""

import base64
import os
import re
import shutil
import subprocess

import pytest
import yaml
from support.services import ROOT
from support.stack_files import copy_files, prepare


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


def skip_certificates(folder):
    """Checking them is most of the work of deploy/prepare."""
    (folder / "deploy" / "certificates").write_text("#!/bin/sh\n")


def with_docker(folder, script):
    """Runs deploy/prepare with a script in place of `docker`, and without checking the certificates."""
    skip_certificates(folder)
    (folder / "docker").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "docker").chmod(0o755)
    return prepare(folder, PATH=f"{folder}:{os.environ['PATH']}")


def test_names_of_configs_are_up_to_date(prepared):
    """Otherwise the next deploy of a user who does not run deploy/prepare would fail."""
    assert stack_file(prepared)["configs"] == stack_file(ROOT)["configs"], "run deploy/prepare"


def test_only_the_ports_for_applications_are_published():
    ports = [port for service in stack_file(ROOT)["services"].values() for port in service.get("ports", [])]
    assert [re.search(r"\w+", port)[0] for port in ports] == ["AMQP_PORT", "REDIS_PORT", "GATEWAY_PORT"]


def test_secrets_are_private_and_distinct(prepared):
    files = list((prepared / "deploy" / "secrets").iterdir())
    assert {file.stat().st_mode & 0o077 for file in files} == {0}
    assert len({file.read_text() for file in files}) == len(files)
    assert "ca.key" not in (prepared / "swarm-stack.yml").read_text()


def test_own_passwords_are_kept_without_what_an_editor_adds(folder):
    skip_certificates(folder)
    secrets = folder / "deploy" / "secrets"
    passwords = {"redis_worker": "Aa0._~+=-", "rabbitmq_password": "p@ss/wörd%!", "admin_password": "-n$&;"}
    for (name, value), form in zip(passwords.items(), ["{}\n", "\ufeff{}\r\n", "{}\n\n"], strict=True):
        (secrets / name).write_bytes(form.format(value).encode())
    done = prepare(folder)
    assert (done.returncode, done.stdout.count("removed the line ending")) == (0, 3), done.stderr
    assert {name: (secrets / name).read_bytes().decode() for name in passwords} == passwords
    assert "removed" not in prepare(folder).stdout


def test_passwords_that_would_break_a_configuration_file_are_rejected(folder):
    wrong = {
        "redis_worker": "hunter2/",
        "postgres_worker": "hunter2\nhunter2",
        "redis_haproxy": "$hunter2",
        "rabbitmq_password": 'hunter2"',
        "redis_password": "hunter2 +@all",
        "admin_password": "hunter2#",
        "session_key": "hunter2'",
        "erlang_cookie": "hunter2\\",
        "consul_worker": "hunter2",
        "rabbitmq_beat": "\n",
    }
    before = stack_file(folder)
    for name, value in wrong.items():
        (folder / "deploy" / "secrets" / name).write_text(value)
    done = prepare(folder)
    assert done.returncode == 1 and set(re.findall(r"deploy/secrets/(\w+) must be", done.stderr)) == set(wrong)
    assert "hunter2" not in done.stdout + done.stderr and stack_file(folder) == before


def test_keys_of_the_wrong_length_and_shared_tokens_are_rejected(folder):
    skip_certificates(folder)
    secrets = folder / "deploy" / "secrets"
    token = (secrets / "consul_beat").read_text()
    (secrets / "consul_worker").write_text(token + "\n")
    (secrets / "session_key").write_text("k" * 31)
    (secrets / "gossip_key").write_bytes(base64.b64encode(bytes(20)))
    done = prepare(folder)
    rejected = set(re.findall(r"deploy/secrets/(\w+) must be", done.stderr))
    assert rejected == {"consul_worker", "session_key", "gossip_key"}
    assert done.returncode == 1 and token not in done.stdout + done.stderr
    (secrets / "consul_worker").unlink()
    (secrets / "session_key").write_text("k" * 32)
    for length in [16, 24, 32]:
        (secrets / "gossip_key").write_bytes(base64.b64encode(bytes(length)))
        prepare(folder).check_returncode()


def test_only_what_is_missing_expiring_or_renamed_is_replaced(folder):
    secrets = folder / "deploy" / "secrets"
    before = stack_file(folder)["secrets"]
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


def openssl(secrets, command, *words):
    return subprocess.run(["openssl", *command.split(), *words], cwd=secrets, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("\ufeff# Ours\r\na.test, *.b.test\r\n::1\r\n", "DNS:a.test, DNS:*.b.test, IP Address:0:0"),
        ("localhost", "DNS:localhost\n"),
    ],
)
def test_the_public_certificate_has_exactly_the_listed_names(folder, text, names):
    secrets = folder / "deploy" / "secrets"
    (secrets / "public_names").write_text(text)
    prepare(folder).check_returncode()
    assert names in openssl(secrets, "x509 -noout -ext subjectAltName -in public.pem").stdout
    (secrets / "public_names").unlink()
    assert "issued" not in prepare(folder).stdout


@pytest.mark.parametrize(
    ("name", "text", "error"),
    [
        ("public_names", "a.example.org:5671", "without a scheme or port"),
        ("public_names", "\n", "public_names is empty"),
        ("ca.key", "damaged", "ca.key is not the unencrypted key of ca.crt"),
        ("ca.crt", "damaged", "ca.crt is not a PEM certificate"),
    ],
)
def test_a_wrong_file_is_named(folder, name, text, error):
    (folder / "deploy" / "secrets" / name).write_text(text)
    done = prepare(folder)
    assert done.returncode == 1 and error in done.stderr


@pytest.mark.parametrize("is_lost", [False, True])
def test_an_expiring_or_lost_ca_certificate_is_signed_again_with_its_key(folder, is_lost):
    secrets = folder / "deploy" / "secrets"
    key = (secrets / "ca.key").read_text()
    openssl(secrets, "x509 -in ca.crt -key ca.key -days 3 -out old.crt").check_returncode()
    shutil.copy(secrets / "old.crt", secrets / "ca.crt")
    if is_lost:
        (secrets / "ca.crt").unlink()
    done = prepare(folder)
    assert done.returncode == 0 and "issued" not in done.stdout and ("renewed the CA" in done.stderr) != is_lost
    assert (secrets / "ca.key").read_text() == key
    openssl(secrets, f"x509 -noout -in ca.crt -checkend {3000 * 86400}").check_returncode()
    (secrets / "public.pem").unlink()
    prepare(folder).check_returncode()
    openssl(secrets, "verify -CAfile old.crt public.pem worker.pem").check_returncode()


def test_a_damaged_chain_is_rejected(folder):
    secrets = folder / "deploy" / "secrets"
    (secrets / "public_names").unlink()
    issuer = (secrets / "ca.crt").read_text().splitlines(keepends=True)
    (secrets / "public.pem").write_text(certificate(secrets, "public") + "".join(issuer[:2] + issuer[3:]))
    done = prepare(folder)
    assert done.returncode == 1 and "public.pem has a damaged certificate in its chain" in done.stderr


def test_a_new_ca_replaces_every_certificate(folder):
    secrets = folder / "deploy" / "secrets"
    (secrets / "ca.crt").unlink()
    (secrets / "ca.key").unlink()
    prepare(folder).check_returncode()
    openssl(secrets, "verify -CAfile ca.crt", *secrets.glob("*.pem")).check_returncode()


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
    # The stack's services do not trust what this machine trusts.
    (system := folder / "system-cas").mkdir()
    openssl(secrets, "x509 -in beat.pem -out", system / "foreign.crt").check_returncode()
    openssl(secrets, "rehash", system).check_returncode()
    done = prepare(folder, SSL_CERT_DIR=str(system))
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


def test_prepare_needs_no_gnu_extensions(folder):
    """Stand-ins reject the options and escapes that macOS lacks."""
    rejected = {"sed": r"-i* | *'\x'* | *'\r'*", "grep": "-*z*", "sha256sum": "*"}
    for name, pattern in rejected.items():
        check = f"for word; do case $word in {pattern}) touch {folder}/used-{name} ;; esac; done"
        (folder / name).write_text(f'#!/bin/sh\n{check}\nexec {shutil.which(name)} "$@"\n')
        (folder / name).chmod(0o755)
    (folder / "deploy" / "secrets" / "beat.pem").unlink()
    prepare(folder, PATH=f"{folder}:{os.environ['PATH']}").check_returncode()
    assert not list(folder.glob("used-*"))


def test_services_run_on_any_architecture_with_enough_open_files():
    assert "platform.arch" not in (ROOT / "swarm-stack.yml").read_text()
    without = {name for name, service in stack_file(ROOT)["services"].items() if "ulimits" not in service}
    assert without == {"redis-cluster", "consul-tokens"}


def test_only_the_workers_and_the_migrations_run_your_own_image():
    services = stack_file(ROOT)["services"]
    own = yaml.safe_load((ROOT / "deploy" / "own-workers.yml").read_text())["services"]
    workers = {name for name, service in services.items() if service.get("command", [""])[0] == "worker"}
    assert set(own) == {*workers, "tables"}
    assert {services[name]["image"] for name in own} == {"${CHARD_IMAGE:-chard:latest}"}


def test_a_warning_when_a_deploy_would_replace_your_own_image(folder, monkeypatch):
    monkeypatch.setenv("WORKER_IMAGE", "helpdesk:2")
    done = with_docker(folder, 'case "$*" in *Image*) echo chard:latest; echo helpdesk:1; echo helpdesk:2 ;; esac')
    assert re.findall(r"warning: (\S+) is running", done.stderr) == ["helpdesk:1"]


def test_the_example_compiles_in_the_same_image_as_chard():
    """Its program runs with the libraries in Chard's image."""
    pattern = r"(swift:\S+).*?(RUN apt-get .*?lists/\*)"
    files = (ROOT / "deploy" / "Dockerfile", ROOT / "Examples" / "helpdesk" / "Dockerfile")
    assert len({re.search(pattern, file.read_text(), re.S).groups() for file in files}) == 1


def add_shard(folder, *words):
    return subprocess.run([folder / "deploy" / "add-shard", *words], capture_output=True, text=True)


def test_each_added_shard_has_its_own_nodes_certificate_and_port(folder):
    before = stack_file(folder)
    add_shard(folder, "b", "1000000..1999999").check_returncode()
    add_shard(folder, "eu").check_returncode()
    done = prepare(folder)
    assert re.findall(r"issued deploy/secrets/(.*)", done.stdout) == ["postgres-b.pem", "postgres-eu.pem"], done.stderr
    after = stack_file(folder)
    # Nothing restarts the first shard.
    assert after["services"]["postgres1"] == before["services"]["postgres1"]
    assert after["configs"]["patroni"] == before["configs"]["patroni"]
    shards = yaml.safe_load((folder / "deploy" / "queues.yaml").read_text())["shards"]["servers"]
    assert [shard.get("tenants") for shard in shards.values()] == ["0..999999", "1000000..1999999", None]
    proxy = (folder / "deploy" / "haproxy.cfg").read_text()
    for name, port in {"b": 5433, "eu": 5434}.items():
        assert f"@postgres:{port}/" in shards[name]["url"]
        assert f"listen postgres-{name}\n  bind :{port}\n" in proxy
        assert not after["secrets"][f"postgres_{name}.pem"]["name"].endswith("00000000")
        for number in "123":
            node = f"postgres-{name}{number}"
            service = after["services"][node]
            model = after["services"][f"postgres{number}"]
            assert service["deploy"] == model["deploy"] and service["secrets"][1]["source"] == f"postgres_{name}.pem"
            assert service["volumes"][0].startswith(f"{node}:") and node in after["volumes"]
            assert f"server {node} {node}:5432" in proxy
            assert f" {node}:5432" in after["x-environment"]["HEALTHCHECK_SERVERS"]


def test_a_shard_that_cannot_be_added_changes_no_file(tmp_path):
    def contents():
        return {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()}

    copy_files(tmp_path)
    settings = tmp_path / "deploy" / "queues.yaml"
    settings.write_text(settings.read_text().replace("# HAProxy provides TLS", "#"))
    before = contents()
    for words, error in {
        "": "name the shard",
        "a": "exists already",
        "B-2": "lower-case letters",
        "b 9..1": "must be a range",
        "b 1000000-1999999": "must be a range",
        "b 999999..1999999": "another shard has the tenants 0..999999",
        "b": "deploy/queues.yaml has no line",
    }.items():
        done = add_shard(tmp_path, *words.split())
        assert done.returncode == 1 and error in done.stderr, words
    assert contents() == before


def test_the_dashboard_shows_no_zero_for_a_missing_metric():
    assert "vector(0)" not in (ROOT / "deploy" / "grafana" / "chard.json").read_text()


def test_a_server_does_not_start_with_a_certificate_that_others_reject(folder):
    secrets = folder / "deploy" / "secrets"

    def check(text):
        (secrets / "tls.pem").write_text(text)
        command = ["sh", ROOT / "deploy" / "check-certificate.sh", secrets, folder / "passed"]
        done = subprocess.run(command, capture_output=True, text=True)
        assert bool(done.returncode) == bool(done.stderr)
        return done.stderr

    good = (secrets / "rabbitmq.pem").read_text()
    foreign = certificate(secrets, "rabbitmq")
    assert "is not valid on this node" in check(foreign)
    assert "lacks its key" in check(good.partition("-----BEGIN PRIVATE")[0])
    assert not check(good)
    assert not check(foreign), "a running server is left alone"
