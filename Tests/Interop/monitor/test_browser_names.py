# ruff: noqa: F811
"""The monitor shows every name of a large app (scripts/large_app.py) whole, so that no two can look alike."""

import json
import subprocess
import sys
import time
import uuid
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from conftest import CHARD, clean_environment
from large_app import QUEUES, STEPS, TASKS, UNCONSUMED, UNREGISTERED, WORKERS, worker_words
from support.event_sender import EventSender, received
from support.looking import MACHINE
from support.monitor import LISTENING, Client
from support.page_fixtures import LOOKS, MARKS, _browser, browser, shoot  # noqa: F401
from support.process import WorkerProcess
from support.services import ROOT
from support.waiting import eventually

pytestmark = MARKS

NAMES = [*TASKS, *UNREGISTERED, *QUEUES, *WORKERS]
CUT_NAMES = (Path(__file__).parent.parent / "support" / "cut_names.js").read_text()
#: Some names that a page must show, so that an empty page cannot pass.
EXPECTED = {
    "overview": UNCONSUMED,
    "queues": QUEUES,
    "task-names": TASKS,
    "workflow": STEPS,
    "workers": WORKERS,
    "dead-queue": UNREGISTERED,
    "schedules": TASKS[:5],
    "send": TASKS[:1],
}
LIVE = "document.querySelector('.live')?.dataset.state === 'live'"


@pytest.fixture(scope="module")
def house(services, tmp_path_factory):
    folder = tmp_path_factory.mktemp("large")
    with services.virtual_host("large") as broker, ExitStack() as stack:
        environment = clean_environment() | {
            "PYTHONPATH": str(ROOT / "scripts"),
            "C_FORCE_ROOT": "1",
            "CELERY_BROKER_URL": broker,
            "CELERY_RESULT_BACKEND": services.backend,
            "CHARD_MANAGEMENT_URL": services.management,
        }

        def start(name, *words):
            command = [CHARD, "--python", sys.executable, "-A", "large_app", *words]
            process = WorkerProcess(command, folder / f"{name}.log", environment)
            stack.callback(process.stop)
            return process

        settings = {
            "port": 0,
            "history": str(folder / "history.sqlite"),
            "broker_interval": "500ms",
            "page_timeout": "10s",
            "access": {"unauthenticated_api": True},
            "alerts": {"rules": MACHINE},
        }
        (folder / "monitor.yaml").write_text(json.dumps({"monitor": settings}))
        process = start("monitor", "monitor", "--config", str(folder / "monitor.yaml"))
        workers = [start(name, *worker_words(name)) for name in WORKERS]
        monitor = Client(process.wait_for_log(LISTENING, 60)[0][1])
        monitor.process = process
        eventually(lambda: monitor.get("/ready", None).json["checks"]["events"] == "ok", 60, what="events")
        for worker in workers:
            worker.wait_ready()

        send = [sys.executable, "-c", "import json, large_app; print(json.dumps(large_app.send_tasks()))"]
        pages = json.loads(subprocess.run(send, env=environment, stdout=subprocess.PIPE, check=True).stdout)
        for page, names in EXPECTED.items():
            eventually(partial(has_all, monitor, pages[page], names), 60, every=0.3, what=f"the names on {page}")
        yield SimpleNamespace(monitor=monitor, url=monitor.url, broker=broker, pages=pages)


def has_all(monitor, path, names):
    text = monitor.get(path, None).text
    return all(name in text for name in names)


@pytest.mark.parametrize("look", LOOKS)
def test_every_page_shows_whole_names(house, browser, look):
    browser.look(**LOOKS[look])
    faults = {}
    for page, path in house.pages.items():
        browser.open(house.url + path)
        assert browser.evaluate("performance.getEntriesByType('navigation')[0].responseStatus") == 200, page
        found = browser.evaluate(f"({CUT_NAMES})({json.dumps(NAMES)})")
        found["missing"] = sorted(set(EXPECTED.get(page, [])) - set(found.pop("shown")))
        if any(found.values()):
            faults[page] = {kind: values[:3] for kind, values in found.items() if values}
        shoot(browser, f"large-{page}-{look}")
    assert not faults, json.dumps(faults, indent=1)


@pytest.mark.parametrize("look", LOOKS)
def test_a_chart_shows_whole_names_in_its_legend_and_tooltip(house, browser, look):
    chart = ".chart:has(figcaption:has-text('Queue depth'))"
    deepest = UNCONSUMED[-1]
    browser.look(**LOOKS[look])
    browser.open(house.url + "/")
    browser.wait_text(f"{chart} .legend", deepest)
    browser.wait_for(f"{LIVE} && Object.keys(window.Chart?.instances ?? {{}}).length === 3")

    # The newest point is at the right edge, where a tooltip has the least room.
    depth = "Chart.getChart(document.querySelectorAll('canvas')[2])"
    browser.hover(f"{chart} canvas")
    point = f"""() => {{
        const chart = {depth}, {{ left, top }} = chart.canvas.getBoundingClientRect();
        const place = {{ clientX: left + chart.chartArea.right - 1, clientY: top + chart.chartArea.top + 5 }};
        chart.canvas.dispatchEvent(new MouseEvent("mousemove", place));
        const tip = document.querySelector(".chart-tip"), box = tip.getBoundingClientRect();
        return !tip.hidden && tip.innerText.includes("{deepest}") && tip.scrollWidth <= tip.clientWidth
            && box.left >= 0 && box.right <= innerWidth && box.top >= 0 && box.bottom <= innerHeight;
    }}"""
    browser.wait_for(point)

    # A click hides a series, and a live update does not bring it back.
    browser.click(f"{chart} .legend button:has-text('{deepest}')")
    browser.evaluate("document.addEventListener('chard:updated', () => window.isUpdated = true)")
    browser.wait_for("window.isUpdated")
    assert browser.text(".legend [aria-pressed=false]") == deepest
    hidden = f"{depth}.data.datasets.filter((_, n) => !{depth}.isDatasetVisible(n)).map(one => one.label)"
    assert browser.evaluate(hidden) == [deepest]


def test_a_tall_graph_opens_on_its_first_step(house, browser):
    browser.open(house.url + house.pages["workflow"])
    graph, node = browser.evaluate(
        "['.graph', '.graph .node'].map(one => document.querySelector(one).getBoundingClientRect().toJSON())")
    assert graph["top"] < node["top"] < node["bottom"] < graph["bottom"]
    names = browser.evaluate("[...document.querySelectorAll('.node text:not(.sub)')].map(one => one.textContent)")
    assert sorted(names) == sorted(STEPS)


def test_a_name_from_a_live_update_wraps_and_can_be_found_and_copied(house, browser):
    name = "archive.apps.<b>markup</b>.tasks.document_file_tasks.task_document_file_" + "x" * 60
    browser.look(**LOOKS["phone"])
    browser.open(house.url + "/tasks")
    browser.wait_for(LIVE)
    with EventSender(house.broker) as sender:
        event = received(str(uuid.uuid4()), name=name, hostname=next(iter(WORKERS)))
        sender.send(event)
        assert browser.wait_text("td.name a:has(wbr)", "markup") == name
        assert browser.evaluate(f"({CUT_NAMES})({json.dumps([name])})") == {"shown": [name], "cut": [], "tooWide": []}
        browser.evaluate("getSelection().collapse(document.querySelector('tbody'))")
        assert browser.evaluate(f"find({json.dumps(name)}) && String(getSelection())") == name

        sender.send({**event, "type": "task-started", "timestamp": time.time()})
        browser.wait_text("tr:has-text('markup')", "running")
    assert browser.evaluate("String(getSelection())") == name
