"""The manual's links resolve, and its YAML and Python parse."""
import ast
import re
import subprocess
import unicodedata
from pathlib import Path

import pytest
import yaml
from celery.app.defaults import NAMESPACES, flatten
from conftest import CHARD, clean_environment
from support.services import ROOT

MANUAL = sorted((ROOT / "docs").rglob("*.md"))
OTHER_PAGES = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "deploy/README.md", "Tests/README.md",
               "Benchmarks/README.md", "scripts/packaging/README.md")
PAGES = [*(ROOT / name for name in OTHER_PAGES), *MANUAL]
EXAMPLE = re.compile(r"^```(\w+)\n(.*?)^```", re.M | re.S)


def anchors(page: Path) -> set[str]:
    """The anchors of its headings, as GitHub and GitLab generate them."""
    text = EXAMPLE.sub("", page.read_text("utf-8"))
    titles = [re.sub(r"\[(.*?)\]\(.*?\)", r"\1", title).lower() for title in re.findall(r"^#+ (.*)", text, re.M)]
    return {"".join(one for one in title if one in " -_" or unicodedata.category(one)[0] in "LN").replace(" ", "-")
            for title in titles}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page: Path) -> None:
    missing = []
    for target in re.findall(r"\]\(([^)\s]+)\)", EXAMPLE.sub("", page.read_text("utf-8"))):
        path, _, anchor = target.partition("#")
        if not target.startswith(("http://", "https://")):
            file = (page.parent / path) if path else page
            if not file.exists() or anchor and anchor not in anchors(file):
                missing.append(target)
    assert not missing


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_examples_can_be_read(page: Path) -> None:
    for language, text in EXAMPLE.findall(page.read_text("utf-8")):
        if language == "yaml":
            assert yaml.safe_load(text)
        elif language == "python":
            ast.parse(text)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_settings_are_taken_as_they_stand(page: Path, tmp_path: Path) -> None:
    """Only the secrets that an example omits may be missing."""
    if page.name == "signing.md":                                         # creates the files that its settings name
        commands = page.read_text("utf-8").split("```sh\n")[1].split("```")[0]
        subprocess.run(["sh", "-ec", commands], cwd=tmp_path, capture_output=True, check=True, timeout=120)
    for language, text in EXAMPLE.findall(page.read_text("utf-8")):
        if language != "yaml" or text.startswith("# values.yaml"):        # test_helm_chart.py checks those
            continue
        inner = "monitor:\n  alerts:\n" if text.startswith("    ") else ""
        (tmp_path / "queues.yaml").write_text(inner + text)
        done = subprocess.run([CHARD, "topology", "show"], cwd=tmp_path, capture_output=True, text=True, check=False,
                              env={**clean_environment(), "SCORES_TOKEN": "x"}, timeout=60)
        secrets = re.compile(r"\.(password|token|cookie_secret|client_secret): ")
        assert not [line for line in done.stderr.splitlines() if not secrets.search(line)]


@pytest.mark.parametrize("page", sorted((ROOT / "docs").rglob("process*.md")), ids=lambda page: page.name)
def test_process_definitions_are_valid(page: Path, tmp_path: Path) -> None:
    blocks = [text for _, text in EXAMPLE.findall(page.read_text("utf-8"))
              if re.search(r"^process: ", text, re.M) and re.search(r"^steps:", text, re.M)]
    for number, text in enumerate(blocks):
        (tmp_path / f"{number}.yaml").write_text(text, "utf-8")
        done = subprocess.run([CHARD, "process", "publish", "--check", f"{number}.yaml"], cwd=tmp_path,
                              capture_output=True, text=True, check=False, env=clean_environment(), timeout=60)
        assert done.returncode == 0, text + done.stderr
    assert blocks or page.name != "processes.md"


def test_every_page_is_found_from_the_first() -> None:
    assert "(docs/README.md)" in (ROOT / "README.md").read_text("utf-8")
    index = ROOT / "docs/README.md"
    linked = {index.parent / path for path in re.findall(r"\]\(([^)#]+)", index.read_text("utf-8"))}
    assert not [page for page in MANUAL if page != index and page not in linked]


def test_pages_that_the_code_names_exist() -> None:
    """Messages and comments refer to pages, and nothing else notices when one moves."""
    folders = ("Sources", "python", "monitor", "deploy", "scripts")
    pattern = r"https?://\S+(*SKIP)(*FAIL)|\bdocs/[\w./-]+\.md(#[\w-]+)?"    # not the pages of other projects
    named = subprocess.check_output(["grep", "-rIoP", pattern, *folders], cwd=ROOT, text=True).splitlines()
    missing = []
    for line in named:
        path, _, anchor = line.rpartition(":")[2].partition("#")
        if not (ROOT / path).exists() or anchor and anchor not in anchors(ROOT / path):
            missing.append(line)
    assert not missing


def test_the_page_of_metrics_is_current() -> None:
    done = subprocess.run([ROOT / "scripts" / "metrics.py"], capture_output=True, encoding="utf-8", check=False)
    assert done.returncode == 0, done.stderr
    page = (ROOT / "docs/reference/metrics.md").read_text("utf-8")
    assert page == done.stdout, "run  scripts/metrics.py >docs/reference/metrics.md"


def test_the_chart_and_the_readme_show_measured_results() -> None:
    page = (ROOT / "docs" / "performance.md").read_text("utf-8")
    chart = re.findall(r">([\d,]+)</text>", (ROOT / "docs" / "performance.svg").read_text("utf-8"))
    readme = re.findall(r"(?<=\| )([\d,]+)(?: µs)? \|", (ROOT / "README.md").read_text("utf-8"))
    assert chart and readme
    assert not [number for number in chart + readme if f"| {number} |" not in page]


def test_every_setting_of_celery_has_an_answer() -> None:
    """Except those of unsupported result backends."""
    page = (ROOT / "docs/reference/celery-settings.md").read_text("utf-8")
    others = {"arangodb", "azureblockblob", "cache", "cassandra", "cosmosdbsql", "couchbase", "database",
              "elasticsearch", "gcs", "mongodb", "s3"}
    theirs = {name for name, _ in flatten(NAMESPACES) if name.split("_")[0] not in others}
    assert not theirs - set(re.findall(r"`(\w+)`", page))
    assert not {name for name in re.findall(r"^\| `(\w+)`", page, re.M) if name not in theirs}


def test_settings_that_pages_name_are_there() -> None:
    known = {name for file in (ROOT / "Sources").rglob("ConfigKeys*.swift")
             for name in re.findall(r'ConfigKey\(\s*"(\w+)"', file.read_text("utf-8"))}
    page = (ROOT / "docs/reference/celery-settings.md").read_text("utf-8")
    paths = re.findall(r"`((?:worker|queues|tasks|defaults|broker|result_backend|beat)\.[\w.]+)", page)
    named = {name for path in paths for name in path.split(".") if name not in ("Q", "T")}
    assert named and not named - known
