"""The compiler rejects each wrong workflow, with an error on its line."""

import re
import subprocess

import pytest
from test_docs_examples import BUILD, flags

pytestmark = [pytest.mark.chard, pytest.mark.skipif(not BUILD.exists(), reason="nothing was built here")]

DECLARATIONS = """\
import CeleryWorker
struct Fetch: CeleryTask { typealias Output = String; static let name = "fetch"; var url: String }
struct Clean: CeleryTask { static let name = "clean" }
struct Count: WorkflowStep { typealias Input = String; typealias Output = Int; static let name = "count"; var min: Int }
struct Sum: WorkflowStep { typealias Input = [Int]; typealias Output = Int; static let name = "sum" }
let fetch = Workflow(Fetch(url: "a"))
let count = Count(min: 1)
"""
RIGHT = "let _: Int = try await celery.send(fetch.then(all: [count]).then(Sum())).value()"
WRONG = [
    "_ = fetch.then(Sum())",
    "_ = fetch.then(count).then(count)",
    "_ = fetch.then(count).then(Sum())",
    "_ = fetch.then(Count())",
    '_ = fetch.then(Count(min: "one"))',
    "_ = fetch.then(all: [Sum()])",
    "_ = fetch.then(all: [count]).then(count)",
    "_ = fetch.then(Workflow(Sum()))",
    "_ = fetch.then(Clean()).then(count)",
    "_ = fetch.then(Fetch.s())",
    '_ = WorkflowGroup([Fetch(url: "a")]).then(Sum())',
    "try await celery.send(Workflow(count))",
    "try await celery.send(count)",
    "let _: String = try await celery.send(fetch.then(count)).value()",
    "let _: Int = try await celery.send(fetch.then(all: [count])).value()",
]


def test_wrong_workflows_do_not_compile(tmp_path):
    lines = [f"func example{n}(celery: Celery) async throws {{ {line} }}" for n, line in enumerate([RIGHT, *WRONG])]
    source = tmp_path / "workflows.swift"
    source.write_text("\n".join([*lines, DECLARATIONS]))
    compiler, known = flags("ChardCLI")
    command = [compiler, *known, "-parse-as-library", "-typecheck", "-diagnostic-style", "llvm", source]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stderr
    errors = re.findall(r"workflows\.swift:(\d+):\d+: error: (.*)", output)
    assert {int(line) for line, _ in errors} == set(range(2, len(lines) + 1)), output
    assert [text for _, text in errors if "failed to produce" in text or "reasonable time" in text] == []
