"""Docker's client reads the stack's files without a warning."""

import os
import subprocess

import pytest
from support.stack_files import copy_files, prepare

pytestmark = pytest.mark.short

OVERLAYS = ("admin-ports", "own-workers")


def test_the_files_are_clean(tmp_path):
    copy_files(tmp_path)
    subprocess.run([tmp_path / "deploy" / "add-shard", "b"], check=True)
    prepare(tmp_path).check_returncode()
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
