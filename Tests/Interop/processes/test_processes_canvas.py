# ruff: noqa: F811
"""A durable process as a part of a chain or chord, and as a scheduled task."""
import uuid

import pytest
import yaml
from celery import chain, chord
from celery.canvas import Signature
from conftest import CHARD, clean_environment
from support.process import WorkerProcess
from support.process_site import QUEUE, Site, site, unique  # noqa: F401
from support.waiting import eventually

pytestmark = pytest.mark.chard


@pytest.fixture(scope="module", autouse=True)
def drivers(site: Site) -> list[WorkerProcess]:
    site.python()
    site.publish(
        wrap={"input": {"x": "any"}, "steps": {"a": {"task": "do", "args": [["{{input.x}}"]]}},
              "output": "{{a.result}}"},
        held={"steps": {"w": {"wait": {"signal": "go"}}}, "output": "{{w.result}}"},
        broken={"steps": {"a": {"task": "fail"}}},
    )
    return [site.driver()]


def start(site: Site, *args: object) -> Signature:
    return site.app.signature("chard.process.start", args, queue=QUEUE)


def run(site: Site, name: str) -> Signature:
    return site.app.signature("chard.process.run", kwargs={"process": name}, queue=QUEUE)


def note(site: Site, *words: object) -> Signature:
    return site.app.signature("do", words, immutable=True)


def test_chains_and_chords_continue_with_the_output(site: Site) -> None:
    assert chain(note(site, 1), run(site, "wrap"), run(site, "wrap"), site.app.signature("do"))().get(30) == [[1]]
    parts = [start(site, "wrap", {"x": number}) for number in range(3)]
    assert chord(parts, run(site, "wrap"), app=site.app)().get(30) == [[[0], [1], [2]]]


@pytest.mark.faults
def test_a_canvas_outlives_its_worker_and_continues_once(site: Site, drivers: list[WorkerProcess]) -> None:
    process = unique("held")
    last = str(uuid.uuid4())

    def send() -> None:
        link = note(site, process, "linked").set(task_id=last)
        start(site, "held").apply_async(task_id=process, link=link, root_id=process)

    send()
    eventually(lambda: site.status(process), what="the start")
    send()
    drivers[0].kill()
    site.chard("process", "signal", process, "go", "7")
    drivers[0] = site.driver()
    assert site.app.AsyncResult(process).get(30) == 7
    site.app.AsyncResult(last).get(30)
    send()
    other = start(site, "held").apply_async(task_id=process, link=note(site, process, "another"))
    eventually(lambda: "another" in site.ledger(process), what="the link of another canvas")
    assert site.ledger(process) == ["linked", "another"] and other.get(30) == 7


@pytest.mark.parametrize(("name", "error"), [("broken", "KeyError"), ("nope", "there is no process nope"),
                                             ("conflict", "different name")])
def test_a_failure_ends_the_canvas(site: Site, name: str, error: str) -> None:
    process = unique(name)
    if name == "conflict":
        site.request("start", process, name="held")
    first = start(site, name).set(task_id=process).on_error(note(site, process, "errback"))
    result = chain(first, note(site, process, "next"))()
    eventually(lambda: result.state == "FAILURE" and site.ledger(process), what="the failure and the errback")
    assert error in str(result.result) and site.ledger(process) == ["errback"]
    assert site.app.AsyncResult(process).state == ("PENDING" if name == "conflict" else "FAILURE")


def test_call_and_beat_need_no_queue(site: Site) -> None:
    assert '["x"]' in site.chard("call", "chard.process.start", "--args", '["wrap", {"x": "x"}]', "--wait", 30)
    config = site.folder / "beat.yaml"
    config.write_text(yaml.safe_dump({"queues": {"all": {"routes": ["*"]}}, "beat": {
        "key_prefix": unique("beat") + ":", "entries": {unique(overlap): {
            "task": "chard.process.start", "args": ["held"], "kwargs": {"project": overlap}, "schedule": "500ms",
            "overlap": overlap} for overlap in ("skip", "replace")}}}))
    command = [CHARD, "beat", "--config", str(config), "-b", site.broker, "--result-backend", site.backend]
    site.workers.all.append(WorkerProcess(command, site.folder / "beat.log", clean_environment()))

    def runs(overlap: str) -> list[tuple]:
        return site.sql("SELECT id::text, status FROM chard.processes WHERE project = %s ORDER BY started", overlap)

    eventually(lambda: [status for _, status in runs("replace")][:3] == ["cancelled"] * 3, what="replaced runs")
    [(process, status)] = runs("skip")
    assert status == "running"
    site.send("signal", process, "go")
    eventually(lambda: len(runs("skip")) == 2, what="the next run")
