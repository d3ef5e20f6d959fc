"""`chard schema`: the JSON Schema of queues.yaml accepts valid settings and rejects typical mistakes."""
import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from conftest import CHARD, clean_environment
from jsonschema import Draft7Validator
from support.services import ROOT
from test_docs import EXAMPLE, PAGES

pytestmark = pytest.mark.chard

VALID = [
    "x-shared: &shared {concurrency: 2}\nqueues: {a: *shared, b: {<<: *shared, prefetch: 4}, c: }",
    "defaults: {time_limit: none, soft_time_limit: 1.5, retry: {max_retries: none, backoff: [1, 2s]}}",
    "worker: {max_body_size: 64MiB, queues: celery, gossip: 'no', native_delayed_delivery: true}",
    "queues: {a: {bindings: [events, {exchange: logs, type: topic}], arguments: {x-message-ttl: 5}}}",
    "tasks: {a: {concurrency: 3, unique: true, debounce: 5s}, b: {concurrency: false, unique: none}}",
    "tasks: {a: {concurrency: {limit: 3, key: [customer]}, unique: {while: waiting}, debounce: {wait: 1}}}",
    "tasks: {a: {http: 'http://localhost/a', headers: {Authorization: 'Bearer ${TOKEN}'}}}",
    "beat: {entries: {a: {task: t, schedule: 30s}, b: {task: t, schedule: {crontab: {hour: [4, 16]}}}}}",
    "autoscale: {services: {a: {queues: [celery], cpu: none, queue_length: {up: 300}}}}",
    "tasks: {a: {rate_limit: 10/m}, b: {rate_limit: 0.5}, c: {rate_limit: none}, d: {rate_limit: 0}}",
    "worker: {autoscale: '16,2', accept_content: [json, application/x-msgpack], log_level: INFO}",
]
INVALID = [
    "tasks: {a: {rate_limit: 10/min}}",
    "worker: {accept_content: [pickle]}",
    "worker: {accept_content: []}",
    "worker: {autoscale: banana}",
    "defaults: {retry: {backoff: []}}",
    "brokers: {}",
    "broker: 5",
    "broker: {url: {host: a}}",
    "queues: [a, b]",
    "queues: {a: {concurency: 2}}",
    "queues: {a: {concurrency: many}}",
    "queues: {a: {concurrency: 0}}",
    "queues: {a: {delivery: exactly_once}}",
    "queues: {a: {time_limit: 5 minutes}}",
    "queues: {a: {dead_letter: maybe}}",
    "queues: {a: {retry: {backoff: [soon]}}}",
    "queues: {a: {bindings: [{exchange: a, routingkey: b}]}}",
    "worker: {max_body_size: large}",
    "tasks: {a: {concurrency: true}}",
    "tasks: {a: {unique: {during: waiting}}}",
    "beat: {entries: {a: {task: t, schedule: {crontab: {hours: 4}}}}}",
    "beat: {entries: {a: {task: t, schedule: 5, args: {x: 1}}}}",
    "monitor: {access: {users: {a: {password: b, role: admin}}}}",
    "processes: {keep: forever}",
]


def run(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([CHARD, *arguments], cwd=folder, capture_output=True, encoding="utf-8", check=False,
                          env={**clean_environment(), "TOKEN": "x"}, timeout=60)


@pytest.fixture(scope="module")
def schema() -> dict[str, Any]:
    done = run(ROOT, "schema")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def errors(schema: dict[str, Any], text: str) -> list[str]:
    return [f"{error.json_path}: {error.message}"
            for error in Draft7Validator(schema).iter_errors(yaml.safe_load(text))]


def settings(schema: dict[str, Any], path: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Every named key below a schema, with its path."""
    for name, inner in schema.get("properties", {}).items():
        yield f"{path}.{name}", inner
        yield from settings(inner, f"{path}.{name}")
    if isinstance(schema.get("additionalProperties"), dict):
        yield from settings(schema["additionalProperties"], f"{path}.*")


def test_it_is_a_json_schema(schema: dict[str, Any]) -> None:
    Draft7Validator.check_schema(schema)


def test_settings_is_the_default_kind(schema: dict[str, Any]) -> None:
    assert json.loads(run(ROOT, "schema", "settings").stdout) == schema
    done = run(ROOT, "schema", "queues")
    assert done.returncode == 64 and "use settings" in done.stderr


def test_every_setting_has_a_description_and_a_type(schema: dict[str, Any]) -> None:
    """A setting has no type if SettingsOverview.example does not make its reader reach it."""
    assert not [path for path, one in settings(schema) if not one["description"]]
    assert not [path for path, one in settings(schema) if "type" not in one and "enum" not in one]


def test_the_shipped_and_the_generated_file_are_valid(schema: dict[str, Any], tmp_path: Path) -> None:
    assert not errors(schema, (ROOT / "queues.yaml").read_text("utf-8"))
    assert not errors(schema, run(tmp_path, "init", "--output", "-").stdout)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_the_examples_of_the_manual_are_valid(schema: dict[str, Any], page: Path) -> None:
    for language, text in EXAMPLE.findall(page.read_text("utf-8")):
        if language == "yaml" and not text.startswith("# values.yaml"):   # test_helm_chart.py checks those
            outer = "monitor:\n  alerts:\n" if text.startswith("    ") else ""
            assert not errors(schema, outer + text)


@pytest.mark.parametrize("text", VALID + INVALID)
def test_the_schema_and_the_program_agree(schema: dict[str, Any], text: str, tmp_path: Path) -> None:
    (tmp_path / "queues.yaml").write_text(text, "utf-8")
    done = run(tmp_path, "topology", "show")
    assert (done.returncode == 0) == (text in VALID), done.stderr
    found = errors(schema, text)
    assert bool(found) == (text in INVALID), found


def test_the_schema_of_processes_fits_the_manual() -> None:
    validator = Draft7Validator(json.loads(run(ROOT, "schema", "process").stdout))
    blocks = re.findall(r"```yml\n(.*?)```", (ROOT / "docs/extras/processes.md").read_text(), re.DOTALL)
    assert len(blocks) >= 5
    for block in blocks:
        validator.validate(yaml.safe_load(block))
    assert not validator.is_valid({"process": "p", "version": "1.0.0", "steps": {"a": {"task": "t", "retrys": 2}}})
    for step, is_valid in [({"optional": "yes", "retries": "3"}, True), ({"optional": "maybe"}, False)]:
        definition = {"process": "p", "version": "1.0.0", "steps": {"a": {"task": "t", **step}}}
        assert validator.is_valid(definition) == is_valid
