"""Docker's client reads the stack's files without a warning."""

import os
import re
import subprocess

import pytest
import yaml
from support.services import ROOT
from support.stack_files import copy_files, prepare

pytestmark = pytest.mark.short

OVERLAYS = ("admin-ports", "own-workers", "secret")


def test_the_files_are_clean(tmp_path):
    copy_files(tmp_path)
    subprocess.run([tmp_path / "deploy" / "add-shard", "b"], check=True)
    prepare(tmp_path).check_returncode()
    manual = (ROOT / "docs/swift/deploying.md").read_text("utf-8")
    (tmp_path / "deploy" / "secret.yml").write_text(re.search(r"^```yml\n(.*?)^```", manual, re.M | re.S)[1])
    done = subprocess.run(
        ["docker", "stack", "config", "-c", "swarm-stack.yml", *(f"-cdeploy/{name}.yml" for name in OVERLAYS)],
        cwd=tmp_path,
        env={**os.environ, "WORKER_IMAGE": "helpdesk:1"},
        capture_output=True,
        text=True,
    )
    if "docker stack COMMAND" in done.stdout + done.stderr:
        pytest.skip("this docker client has no `stack config`")
    assert (done.returncode, done.stderr) == (0, "")
    worker = yaml.safe_load(done.stdout)["services"]["worker-processing"]
    assert {"mail_key", "redis_worker"} <= {secret["source"] for secret in worker["secrets"]}
    assert {"IDENTITY", "SWARM_SERVICE", "WORKER_IMAGE"} <= set(worker["environment"])
