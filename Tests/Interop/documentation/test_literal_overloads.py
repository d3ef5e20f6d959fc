"""Plain literals select the overloads of `CeleryValue`, so released programs send what they always have."""

import re
import subprocess

import pytest
from test_docs_examples import BUILD, flags

pytestmark = [pytest.mark.chard, pytest.mark.skipif(not BUILD.exists(), reason="nothing was built here")]

CALLS = """\
celery.send("a", kwargs: MAP)
celery.send("a", args: LIST)
celery.send("a", args: LIST, kwargs: MAP)
worker.run("a", kwargs: MAP)
worker.run("a", args: LIST, kwargs: MAP)
Signature("a", args: LIST, kwargs: MAP).stamped(MAP)
Signature("a", kwargs: MAP)
Add.s(MAP, LIST)
Add.map([MAP])
notes.search("a", where: MAP)
notes.search(vector: [1], where: MAP)
notes.delete(where: MAP)
context.tenant(1).rows(of: Int.self, containing: MAP)
Tenant.Document(id: "a", text: "b", metadata: MAP)
context.inference.generate("a", model: "m", options: MAP)
context.inference.chat([], model: "m", options: MAP)
"""
LITERALS = [('["b": 1, "a": 2]', "[1, 2]"), ('["a": "b"]', '["a"]'), ('["a": ["b": 1, "c": 0.5]]', "[[1, 2.5]]")]
PROGRAM = """\
import ChardAITesting
struct Add: CeleryTask { static let name = "add" }
func calls(celery: Celery, worker: TestWorker, context: TaskContext, notes: Tenant.Collection) async throws {
%s
}
"""


def test_literals_do_not_select_the_overloads_for_variables(tmp_path):
    calls = [call.replace("MAP", a).replace("LIST", b) for a, b in LITERALS for call in CALLS.splitlines()]
    source = tmp_path / "calls.swift"
    source.write_text(PROGRAM % "\n".join(f"_ = try await {call}" for call in calls))
    compiler, known = flags("ChardCLI")
    command = [compiler, *known, "-parse-as-library", "-suppress-warnings", "-dump-ast", source]
    tree = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    literals = re.findall(r'\((?:dictionary|array)_expr type="([^"]*)" location=\S+?:(\d+):', tree)
    assert len(literals) > len(calls)
    allowed = re.compile(r"CeleryMap|CeleryValue|\[CeleryValue\]|\[Float\]|\[Inference.Message\]|OrderedDictionary<.*")
    assert [(kind, calls[int(line) - 4]) for kind, line in literals if not allowed.fullmatch(kind)] == []
