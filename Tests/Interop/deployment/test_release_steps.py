"""The steps of scripts/release that guard or do the publishing, with stand-ins for Docker and the registry.

Tests/Deployment/test_release_files.py installs the files of a release.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import zipfile

import pytest
from support.services import ROOT

HELM = shutil.which("helm", path=f"{ROOT}/.run/helm/bin:{ROOT}/.run/kube/tools/bin") or shutil.which("helm")
needs_helm = pytest.mark.skipif(not HELM, reason="Helm is not installed: run scripts/install helm")
REPOSITORY = "registry.example.org:5000/team/worker"


@pytest.fixture
def release(tmp_path):
    """Runs a step. The stand-ins write their calls to the file `calls`, and a pushed chart to `pushed.tgz`."""
    programs = tmp_path / "bin"
    programs.mkdir()
    record = f'echo "${{0##*/}} $*" >>"{tmp_path}/calls"'
    stand_ins = {
        "docker": record,
        "helm": f'[ "$1" = push ] || exec "{HELM}" "$@"\n{record}\ncp "$2" "{tmp_path}/pushed.tgz"',
    }
    for name, script in stand_ins.items():
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o755)
    environment = {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}", "CHARD_RELEASE": str(tmp_path / "dist")}

    def release(*words, status=0):
        done = subprocess.run([ROOT / "scripts/release", *words], env=environment, capture_output=True, text=True)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    return release


def images(chart):
    """Chard's images in the chart's pods."""
    objects = subprocess.check_output([HELM, "template", "chard", chart, "--set=trial.enabled=true"], text=True)
    return {image for image in re.findall(r'image: "(.*)"', objects) if re.search("chard|worker", image)}


@needs_helm
def test_the_pushed_chart_names_the_pushed_image(release, tmp_path):
    release("chart")
    release("push", REPOSITORY)
    calls = (tmp_path / "calls").read_text()
    [pushed] = re.findall(r"^docker buildx imagetools create -t (\S+)", calls, re.M)
    assert images(tmp_path / "pushed.tgz") == {pushed}
    assert calls.endswith(" oci://registry.example.org:5000/team/charts\n")
    # The release's own chart goes with the image in the release's archive.
    assert images(*(tmp_path / "dist").glob("*.tgz")) == {pushed.replace(REPOSITORY, "chard")}


@pytest.mark.parametrize("repository", ["chard", f"{REPOSITORY}:latest", "registry.example.org/Team/chard"])
def test_nothing_is_pushed_to_an_invalid_repository(release, tmp_path, repository):
    assert "is not a repository" in release("push", repository, status=1)
    assert not (tmp_path / "calls").exists()


def test_twine_accepts_the_wheel_and_rejects_a_broken_one(release, tmp_path):
    assert "has no wheels" in release("twine", status=1)
    release("portable")
    assert "PASSED" in release("twine")

    [wheel] = (tmp_path / "dist").glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        [name] = [name for name in archive.namelist() if name.endswith("/METADATA")]
        metadata = archive.read(name).decode()
    assert metadata.startswith("Metadata-Version: 2.4\n")  # twine 6 rejects 2.5
    with zipfile.ZipFile(wheel.with_name(wheel.name.replace("any", "manylinux_2_34_x86_64")), "w") as archive:
        archive.writestr(name, metadata.replace("2.4", "9.9", 1))
    assert "9.9" in release("twine", status=1)


@pytest.mark.parametrize(
    ("builds", "error"),
    [
        ([{"nio": "a1"}, None], None),
        ([None, {"nio": "a1", "log": "b1"}], None),
        ([{"nio": "a1"}, {"nio": "a2"}], "has nio at a2"),
        ([{"other": "c1"}], "has no version"),
        ([{"other": None}], "has other at a local path"),
        ([None, None], "nothing was built"),
    ],
)
def test_builds_must_use_the_resolved_swift_packages(tmp_path, builds, error):
    pins = [{"identity": name, "state": {"revision": revision}} for name, revision in [("nio", "a1"), ("log", "b1")]]
    (tmp_path / "Package.resolved").write_text(json.dumps({"pins": pins}))
    folders = [tmp_path / f"build-{number}" for number in range(len(builds))]
    for folder, build in zip(folders, builds, strict=True):
        if build:
            folder.mkdir()
            packages = [
                {"packageRef": {"identity": name}, "state": {"checkoutState": {"revision": commit}} if commit else {}}
                for name, commit in build.items()
            ]
            (folder / "workspace-state.json").write_text(json.dumps({"object": {"dependencies": packages}}))
    command = [sys.executable, ROOT / "scripts/packaging/pinned.py", tmp_path / "Package.resolved", *folders]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == (1 if error else 0), done.stderr
    assert (error or "") in done.stderr
