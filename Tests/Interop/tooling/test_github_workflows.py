"""The files in .github. They run only on GitHub, so these tests compare them with the scripts that they call."""

import fnmatch
import json
import re

import pytest
import yaml
from support.services import ROOT

FILES = sorted((ROOT / ".github").rglob("*.yml"))
CI, NIGHTLY, RELEASE = (
    yaml.safe_load((ROOT / f".github/workflows/{name}.yml").read_text())["jobs"]
    for name in ("ci", "nightly", "release")
)


def inputs(job, action):
    """The inputs of the job's first step that uses the action."""
    return next(step["with"] for step in job["steps"] if action in step.get("uses", ""))


def commands(job):
    return [step["run"] for step in job["steps"] if "run" in step]


def uploads(job, path):
    """Whether one of the job's patterns matches the path or a folder above it. `*` does not match a slash."""
    parts = path.split("/")
    patterns = [pattern.split("/") for pattern in inputs(job, "upload-artifact")["path"].split()]
    return any(len(one) <= len(parts) and all(map(fnmatch.fnmatchcase, parts, one)) for one in patterns)


def written(script, pattern):
    """The paths that the pattern finds in the script, with a word in place of each variable."""
    paths = re.findall(pattern, (ROOT / script).read_text())
    assert paths, f"{script} no longer matches {pattern}"
    return [re.sub(r"\$(\w+|\{.*?\})", "word", path) for path in paths]


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.name)
def test_every_action_is_pinned_to_a_commit(file):
    for action in re.findall(r"uses: (.*)", file.read_text()):
        assert re.fullmatch(r"\./\S+|[\w./-]+@[0-9a-f]{40} # v\d+\.\d+\.\d+", action)


@pytest.mark.parametrize("job", [CI["test"], NIGHTLY["suite"]], ids=["ci", "nightly"])
def test_a_failure_uploads_the_results_and_the_logs(job):
    assert inputs(job, "upload-artifact")["include-hidden-files"]
    for path in written("scripts/test", r'\bRESULTS="?(\.run/[^\s";]+)'):
        assert uploads(job, path), path
    for path in written("scripts/conformance", r"LOG=\$ROOT/(\S+)"):
        assert uploads(job, path), path


def test_a_nightly_failure_uploads_the_findings_of_fuzz_and_soak():
    paths = written("scripts/fuzz", r'(?:log=|-artifact_prefix=")([^\s"]+)')
    paths += [f"/tmp/{prefix}word" for prefix in written("Tests/Soak/soak.py", r'mkdtemp\(prefix="(.*?)"')]
    assert [path for path in paths if not uploads(NIGHTLY["suite"], path)] == []


def test_the_last_job_of_ci_always_runs_and_needs_all_others():
    assert CI["passed"]["if"] == "always()"
    assert set(CI["passed"]["needs"]) == set(CI) - {"passed"}


def test_ci_runs_every_share_of_the_lanes():
    shares = re.findall(r"lanes (\d+)/(\d+)", json.dumps(CI["test"]["strategy"]))
    assert shares and shares == [(str(number + 1), str(len(shares))) for number in range(len(shares))]


def test_nothing_is_published_before_every_check_has_passed():
    def before(name):
        needs = RELEASE[name].get("needs", [])
        return {job for need in ([needs] if isinstance(needs, str) else needs) for job in {need, *before(need)}}

    publishing = {"github", "pypi", "registry"}
    for name in publishing:
        assert before(name) >= set(RELEASE) - publishing, name


def test_the_rehearsal_checks_the_wheels_that_are_uploaded():
    assert "if" not in RELEASE["wheels"]
    assert "scripts/release twine" in commands(RELEASE["wheels"])
    assert inputs(RELEASE["wheels"], "download-artifact") == inputs(RELEASE["pypi"], "download-artifact")


def test_the_pinned_twine_is_that_of_the_pinned_action():
    [version] = re.findall(r"gh-action-pypi-publish@\w+ # (\S+)", (ROOT / ".github/workflows/release.yml").read_text())
    assert f"gh-action-pypi-publish {version}.\n" in (ROOT / "scripts/requirements-wheel.txt").read_text()


def test_the_tests_and_the_builds_of_a_release_use_the_same_swift_packages():
    artifact = inputs(RELEASE["check"], "upload-artifact")["name"]
    assert RELEASE["test"]["with"]["resolved"] == inputs(RELEASE["build"], "download-artifact")["name"] == artifact
    for job, build in (CI["build"], ".ci/run build"), (RELEASE["build"], "scripts/release wheel"):
        pins = inputs(job, "download-artifact")["path"] + "/Package.resolved"
        order = [f"cp {pins} .", build, f"scripts/release pinned {pins}"]
        assert [command for command in commands(job) if command in order] == order
