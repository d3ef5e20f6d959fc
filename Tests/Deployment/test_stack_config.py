"""Docker's client reads the stack's files without a warning."""

import subprocess

import pytest
from support.stack_files import copy_files, prepare

pytestmark = pytest.mark.short


def test_the_files_are_clean(tmp_path):
    copy_files(tmp_path)
    prepare(tmp_path).check_returncode()
    done = subprocess.run(
        ["docker", "stack", "config", "-c", "swarm-stack.yml", "-c", "deploy/admin-ports.yml"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
    )
    if "docker stack COMMAND" in done.stdout + done.stderr:
        pytest.skip("this docker client has no `stack config`")
    assert (done.returncode, done.stderr) == (0, "")
