"""A copy of the Swarm stack's files, and deploy/prepare."""
import os
import shutil
import subprocess

from .services import ROOT


def copy_files(folder):
    """The stack as it ships. Secrets that are in `folder` already stay."""
    shutil.copytree(ROOT / "deploy", folder / "deploy", ignore=shutil.ignore_patterns("secrets"), dirs_exist_ok=True)
    shutil.copy(ROOT / "swarm-stack.yml", folder)


def prepare(folder, **environment):
    """Runs deploy/prepare. Unless `environment` names an engine, it finds none."""
    return subprocess.run([folder / "deploy" / "prepare"], capture_output=True, text=True,
                          env={**os.environ, "DOCKER_HOST": f"unix://{folder}/no-engine", **environment})
