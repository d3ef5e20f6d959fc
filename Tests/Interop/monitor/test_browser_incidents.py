# ruff: noqa: F811
"""On-call tasks in a browser: in the monitor, within a few clicks of the Overview, and in Flower."""
import json
import re
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

import pytest
from support import outages, sites
from support.browser import Browser
from support.event_sender import EventSender, received
from support.flower_fixtures import _node, flower, new_node, node, place  # noqa: F401
from support.looking import QUEUE, WAIT, House
from support.management import Management
from support.page_fixtures import MARKS, _browser, browser  # noqa: F401
from support.waiting import eventually

pytestmark = MARKS[1]

FINDINGS = "[...document.querySelectorAll('.verdict > .findings > li')].map(one => one.innerText)"
TOAST = "#toast-container .toast"
LOST = "stopped sending heartbeats"


@pytest.fixture(scope="class")
def house(request, services, tmp_path_factory):
    with request.cls.site(services, tmp_path_factory.mktemp("site")) as made:
        yield made


class Hand:
    """Counts clicks. Typing is free, but focusing a field counts unless the page has focused it."""

    def __init__(self, browser: Browser) -> None:
        self.browser = browser
        self.clicks = 0

    def click(self, selector: str) -> None:
        self.clicks += 1
        self.browser.click(selector)

    def type(self, selector: str, text: str) -> None:
        if not self.browser.evaluate(f"document.activeElement?.matches({json.dumps(selector)}) ?? false"):
            self.click(selector)
        self.browser.fill(selector, text)


@contextmanager
def job(house: House, browser: Browser, goal: int) -> Iterator[Hand]:
    """A journey from the start page, with a limit on its clicks."""
    browser.open(house.url)
    hand = Hand(browser)
    yield hand
    assert hand.clicks <= goal, f"{hand.clicks} clicks, {goal} are enough"


def wait_for_line(browser: Browser, selector: str, is_wanted: Callable[[str], bool]) -> None:
    script = f"[...document.querySelectorAll({json.dumps(selector)})].map(one => one.innerText)"
    try:
        browser.until(lambda: any(map(is_wanted, browser.evaluate(script))), f"a line in {selector}", 2 * WAIT)
    except AssertionError as error:
        raise AssertionError(f"{selector} shows {browser.evaluate(script)}") from error


def failed(task_id: str, at: float, exception: str) -> list[dict[str, object]]:
    task = {**received(task_id, name="examples.fail", args="('old',)", queue=QUEUE), "timestamp": at}
    return [task, {**task, "type": "task-failed", "exception": exception, "timestamp": at + 1,
                   "traceback": 'Traceback:\n  File "/app/shop.py", line 7, in pay\n'}]


def heartbeat(worker: str, version: str, pid: int) -> dict[str, object]:
    return {"type": "worker-heartbeat", "hostname": worker, "timestamp": time.time(), "pid": pid, "clock": 1,
            "freq": 3600, "utcoffset": 0, "active": 0, "processed": 1, "loadavg": [0, 0, 0], "sw_ident": "shop",
            "sw_ver": version, "sw_sys": "Linux"}


@pytest.mark.chard
class TestClicks:
    site = sites.plain

    def test_a_task_is_found_by_its_id_or_by_the_time_it_failed(self, house, browser):
        # By the whole ID and by a prefix. A task that waits for its ETA says so.
        task_id = house.seen(house.send("add", 1, 2, countdown=3600), "RECEIVED")
        for text in (task_id, task_id[:13]):
            with job(house, browser, 1) as hand:
                hand.type(".find input", text)
                browser.press("Enter")
                browser.wait_url(f"**/tasks/{task_id}")
                browser.wait_text("section:has(h2:text-is('Where is it?'))", "for its ETA")
                browser.wait_text("section:has(h2:text-is('Where is it?'))", "in 59 min")

        # A click on the chart leads to the failures of that time.
        # The chart starts at the oldest data.
        oldest = str(uuid.uuid4())
        with EventSender(house.broker) as sender:
            sender.send(failed(oldest, time.time() - 3500, "KeyError('oldest')"))
        house.all_seen([oldest], "FAILURE")
        with job(house, browser, 2) as hand:
            middle = ("(() => { const chart = Chart.getChart(document.querySelector('.chart canvas')); "
                      "return chart.data.labels[Math.round(chart.scales.x.getValueForPixel(chart.width / 2))]; })()")
            browser.wait_for("Object.values(window.Chart?.instances ?? {}).length > 0")
            at = browser.evaluate(middle)
            assert time.time() - at > 1200
            data = "Chart.getChart(document.querySelector('.chart canvas')).data"
            # The chart moves on with the clock: by the time of the click a later interval may be in its middle.
            ids = {begin: str(uuid.uuid4())
                   for begin in browser.evaluate(f"{data}.labels.filter(begin => begin >= {at}).slice(0, 3)")}
            with EventSender(house.broker) as sender:
                for begin, task_id in ids.items():
                    sender.send(failed(task_id, begin + 5, "KeyError('iban')"))
            house.all_seen(list(ids.values()), "FAILURE")
            browser.wait_for(
                f"{list(ids)}.every(begin => {data}.datasets[1].data[{data}.labels.indexOf(begin)] > 0)")
            browser.evaluate(f"addEventListener('click', () => sessionStorage.clicked = {middle}, {{once: true}})")
            hand.click(".chart canvas")
            browser.wait_url("**state=FAILURE&from=**")
            browser.wait_text("tbody", "KeyError('iban')")
            clicked = browser.evaluate("Number(sessionStorage.clicked)")
            assert browser.evaluate("Number(new URLSearchParams(location.search).get('from'))") == clicked
            hand.click(f"tbody a[href$='{ids[clicked]}']")
            browser.wait_text("pre[aria-label=Traceback]", "/app/shop.py")

    def test_failures_are_retried(self, house, browser):
        word = f"boom{uuid.uuid4().hex[:8]}"
        ids = [house.send("fail", word) for _ in range(50)]
        house.all_seen(ids, "FAILURE")
        house.monitor.act("task-retry", id=ids[-1])
        row = "tr[data-key='examples.fail ValueError']"
        with job(house, browser, 3) as hand:
            hand.click(".figure a[href$='state=FAILURE']")
            browser.wait_url("**state=FAILURE")
            again = browser.wait_text("tr:has([data-again])", "retried")
            assert "examples.fail" in again and word in browser.text("tbody")
            hand.click("#all-matching > summary")
            browser.wait_text("#all-matching", "× examples.fail")
            hand.type("#all-matching [name=confirm]", "retry")
            hand.click("#all-matching button.primary")
            said = browser.wait_text(".notice", "retried")
            # Other tests' failures may be only events, which cannot be retried.
            assert re.search(r"\d\d tasks were retried\..* 1 skipped: Already retried", said), said
        with job(house, browser, 2) as hand:
            browser.wait_text(row, "ValueError")
            hand.click(f"{row} summary")
            hand.click(f"{row} button.primary")
            browser.wait_text(".notice", "retried")

    def test_limits_are_set_and_a_slow_worker_is_named(self, house, browser):
        # A chart without data has no marks.
        house.seen(house.send("add", 1, 1), "SUCCESS")
        other = house.start(QUEUE)

        def limits(name: str) -> str:
            return " ".join(house.app.control.inspect([name], timeout=30).registered()[name])
        field = "tr[data-key='examples.nothing'] input[name=rate]"
        with job(house, browser, 3) as hand:
            hand.click(".menu a:text-is('Workers')")
            hand.click(f"[aria-label='Limits of {other}']")
            hand.type(field, "7/m")
            browser.press("Enter")
            browser.wait_text(".notice", "new rate limit set")
        assert "examples.nothing [rate_limit=7/m]" in limits(other) and "7/m" not in limits(house.node)
        with job(house, browser, 3) as hand:
            hand.click(".menu a:text-is('Workers')")
            hand.click("a:text-is('All limits')")
            browser.wait_text("tr[data-key='examples.nothing']", "on 1 of 2 workers")
            hand.type(field, "9/m")
            browser.press("Enter")
            browser.wait_text(".notice", "Applied on 2 workers")
        assert all("examples.nothing [rate_limit=9/m]" in limits(name) for name in (house.node, other))
        house.processes[other].stop()
        # A change before a failure appears on the start page, and as a mark on each of its charts.
        with job(house, browser, 0):
            browser.wait_text(".changes li", f"{other} stopped")
            browser.wait_text(".changes li", "examples.nothing to 9/m")
            marks = "Object.values(Chart.instances).map(one => one.options.plugins.marks.lines.length)"
            browser.wait_for("Object.values(window.Chart?.instances ?? {}).length > 0")
            assert all(browser.evaluate(marks))

        with EventSender(house.broker) as sender:
            for name, seconds in (("fast@one", 1.0), ("fast@two", 1.0), ("slow@three", 6.0)):
                now = time.time()
                sender.send({"type": "worker-heartbeat", "hostname": name, "timestamp": now, "pid": 1, "clock": 1,
                             "freq": 2, "utcoffset": 0, "active": 0, "processed": 12, "loadavg": [0, 0, 0],
                             "sw_ident": "x", "sw_ver": "1", "sw_sys": "y"})
                for _ in range(12):
                    task = {**received(str(uuid.uuid4()), name="shop.resize"), "hostname": name, "timestamp": now - 30}
                    sender.send([task, {**task, "type": "task-succeeded", "result": "1", "runtime": seconds,
                                        "timestamp": now}])
        with job(house, browser, 1) as hand:
            hand.click(".menu a:text-is('Workers')")
            browser.wait_text("tr[data-key='slow@three']", "6 × slower than others at shop.resize")


@pytest.mark.chard
class TestIncident:
    @staticmethod
    def site(services, folder):
        rules = {"no-consumer": {"for": 0}, "worker-lost": {"for": 0}, "error-rate": {"for": 0}}
        return sites.plain(services, folder,
                           settings={"broker_interval": "300ms", "alerts": {"interval": "300ms", "rules": rules}})

    def test_an_incident_is_a_few_lines(self, house, browser, services):
        """After each fault, the headline names the newest cause. At most four lines are below it."""
        # The broker closes all channels. Workers and monitor reconnect before anyone could react.
        vhost = house.broker.rsplit("/", 1)[1]
        services("eval", "[exit(P, kill) || P <- rabbit_channel:list_local(), "
                         f"(catch rabbit_channel:info(P, [vhost])) == [{{vhost, <<\"{vhost}\">>}}]].")
        house.eventually(lambda: house.result(house.send("add", 1, 1)).get(timeout=WAIT) == 2, "a worker that works")
        gone = [house.start(QUEUE) for _ in range(2)]
        browser.open(house.url)
        browser.wait_text(".verdict.good h1", "No problems")

        queues = [f"{name}-{uuid.uuid4().hex[:6]}" for name in ("crm", "mail", "shop")]
        for queue in queues:
            house.bare.declare(queue)
            for _ in range(2):
                house.bare.publish(queue, b"{}")
        waiting = browser.wait_text(".verdict.critical h1", "have 6 messages but no consumer")
        assert all(queue in waiting for queue in queues)
        # Alerts decide what is newest. A queue's alert may follow the page's line, and the alert of a worker whose
        # heartbeat was late once stays for half a minute.
        house.monitor.eventually(
            "/api/v1/alerts", lambda answer: {one["subject"] for one in answer.json["alerts"]} == set(queues),
            2 * WAIT, "an alert for each queue and no other")

        for name in gone:
            house.processes[name].kill()
        # Each is declared lost at a different time.
        wait_for_line(browser, ".verdict h1", lambda line: all(text in line for text in [*gone, LOST]))

        # A new version fails one kind of task.
        with EventSender(house.broker) as sender:
            sender.send(heartbeat("web@shop", "2.4.1", 1))
            sender.send(heartbeat("web@shop", "2.5.0", 2))
            for _ in range(5):
                task = received(str(uuid.uuid4()), name="shop.charge_card", hostname="web@shop")
                # A chart without data has no marks, and the first task's run time may be lost with the channels.
                sender.send([task, {**task, "type": "task-started"},
                             {**task, "type": "task-failed", "exception": "KeyError('iban')",
                              "timestamp": time.time()}])
        browser.wait_text(".verdict h1", "Task shop.charge_card keeps failing")
        browser.wait_text(".changes li", "web@shop restarted with shop 2.5.0 Linux, before shop 2.4.1 Linux")
        browser.wait_text("tr[data-key='shop.charge_card KeyError']", "KeyError('iban')")

        # On a busy machine, a late heartbeat or a slow server adds a line for a while.
        def is_in_order(lines):
            is_critical = 2 <= len(lines) <= 4 and all("critical" in line for line in lines[:2])
            return is_critical and LOST in lines[0] and "no consumer" in lines[1]

        try:
            browser.until(lambda: is_in_order(browser.evaluate(FINDINGS)), "the newest cause first", 2 * WAIT)
        except AssertionError as error:
            raise AssertionError(f"the lines are {browser.evaluate(FINDINGS)}") from error
        # Metrics and charts are still in the first 900 pixels.
        assert browser.evaluate("document.querySelector('.chart canvas').getBoundingClientRect().top") < 900

        # Recent events are marks on each chart.
        wait_for_line(browser, ".changes li",
                      lambda line: "stopped responding" in line and any(name in line for name in gone))
        marked = ("Object.values(window.Chart?.instances ?? {}).filter(one => one.options.plugins.marks.lines.length)"
                  ".map(one => one.canvas.ariaLabel.split(',')[0]).sort()")
        try:
            browser.until(lambda: browser.evaluate(marked) == ["Latency", "Queue depth", "Throughput"], "marks")
        except AssertionError as error:
            raise AssertionError(f"only these charts have marks: {browser.evaluate(marked)}") from error

        # An acknowledged problem is neither counted nor listed first.
        for queue in queues:
            house.monitor.act("alert-silence", "/alerts", rule="no-consumer", subject=queue, minutes="60")
        browser.wait_text("#silenced-findings summary", "3 silenced")
        assert not any("no consumer" in line for line in browser.evaluate(FINDINGS))
        browser.click("#silenced-findings summary")
        browser.wait_text("#silenced-findings li", "Silenced until")


@pytest.mark.chard
@pytest.mark.faults
class TestOutage:
    @staticmethod
    def site(services, folder):
        return closing(outages.System(services, Management(services.management), folder, whole=False))

    def test_the_overview_names_a_pause_and_ends_it(self, house, browser):
        outages.check(house, browser, "tasks paused", headline_seconds=30, page_seconds=5)


def row_of(browser: Browser, selector: str, text: str) -> list[str]:
    return browser.until(lambda: [row for row in browser.rows(selector) if text in row], f"a row with {text}", 20)[0]


class TestFlower:
    """Flower fills its tables and sends its commands with scripts."""

    @pytest.fixture
    def browser(self, _browser):
        _browser.look()
        _browser.problems()
        yield _browser
        # Chromium also logs a page that was left while it loaded, and the rejected commands that a test asks for.
        problems = [line for line in _browser.problems() if not re.search("ERR_ABORTED|with a status of 4", line)]
        assert not problems, "\n".join(problems)

    def test_its_tables_list_workers_and_tasks(self, flower, node, browser):
        flower.wait_state(flower.send("examples.add", 1, 2), "SUCCESS")
        flower.wait_state(flower.send("examples.fail", "no"), "FAILURE")
        assert browser.open(f"{flower.url}/workers") == "Workers · Flower"
        browser.wait_text("#workers-refresh-status", "Updated")
        # The number of active tasks comes from the last heartbeat, which may be older than their end.
        row = browser.until(lambda: (row := row_of(browser, "#workers-table", node.name))[2] == "0" and row,
                            "no active task", 20)
        name, status, _, processed, failed, succeeded, _ = row
        assert (name, status) == (node.name, "Online")
        assert int(processed) >= 2 and int(failed) >= 1 and int(succeeded) >= 1
        assert all(float(browser.text(f".load-average-value:nth-child({n})")) >= 0 for n in (1, 2, 3))
        assert browser.text("#workers-online") == "1" and int(browser.text("#workers-succeeded")) >= 1

        succeeded = flower.send("examples.echo", "<b>&")
        failed = flower.send("examples.fail", "<i>")
        flower.wait_state(succeeded, "SUCCESS")
        flower.wait_state(failed, "FAILURE")
        assert browser.open(f"{flower.url}/tasks") == "Tasks · Flower"
        row = row_of(browser, "#tasks-table", succeeded)
        assert row[0] == "examples.echo" and row[2] == "SUCCESS" and row[5] == node.name
        assert re.fullmatch(r"20\d\d-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}", row[3])
        assert re.fullmatch(r"\d+\.\d\d ms", row[4])
        browser.click('.task-state-filter[data-task-state="FAILURE"]')
        browser.until(lambda: {row[2] for row in browser.rows("#tasks-table")} == {"FAILURE"}, "only failures", 20)
        assert row_of(browser, "#tasks-table", failed)[0] == "examples.fail"
        browser.click('.task-state-filter[data-task-state=""]')
        row_of(browser, "#tasks-table", succeeded)
        assert browser.open(f"{flower.url}/broker") == "Broker · Flower"

    def test_its_buttons_control_tasks_and_workers(self, flower, node, new_node, browser):
        def tab(name):
            browser.open(f"{flower.url}/worker/{node.name}")
            browser.click(f"#worker-tab-{name}")
            browser.wait_text(f"#tab-{name}", "")
            return f"#tab-{name}"

        def details(task_id):
            browser.open(f"{flower.url}/task/{task_id}")
            return browser.pairs("#task-page .detail-row")

        task_id = flower.send("examples.sleep", 60)
        flower.wait_state(task_id, "STARTED")
        assert details(task_id)["Status"] == "STARTED"
        browser.click("#task-terminate")
        browser.wait_text(TOAST, f"Revoked '{task_id}'")
        flower.wait_state(task_id, "REVOKED")
        found = details(task_id)
        assert found["Status"] == "REVOKED" and "Revoked" in found

        pane = tab("limits")
        row_of(browser, f"{pane} table", "examples.add")
        browser.fill('[aria-label="Rate limit for examples.append"]', "7")
        browser.click('[id="task-rate-limit-examples.append"]')
        # It has no stub in Flower's app.
        browser.wait_text(TOAST, "Unknown task 'examples.append'")
        browser.fill('[aria-label="Timeout for examples.add"]', "30")
        browser.click('[id="task-timeout-soft-examples.add"]')
        browser.wait_text(TOAST, "time limits set successfully")
        browser.fill('[aria-label="Rate limit for examples.add"]', "1000")
        browser.click('[id="task-rate-limit-examples.add"]')
        browser.wait_text(TOAST, "new rate limit set successfully")

        tab("pool")
        for button, message in (("grow", f"Growing '{node.name}' worker's pool by 1"),
                                ("shrink", f"Shrinking '{node.name}' worker's pool by 1")):
            browser.click(f"#worker-pool-{button}")
            browser.wait_text(TOAST, message)
        browser.click("#worker-group")
        browser.click("#worker-refresh")
        browser.wait_text(TOAST, "Successfully refreshed")
        tab("queues")
        browser.fill("#add-consumer-name", "flower-more")
        browser.click("#worker-add-consumer")
        browser.wait_text(TOAST, "add consumer flower-more")
        eventually(lambda: len(flower.worker(node.name)["active_queues"]) == 2, 20, what="two queues")
        pane = tab("queues")
        row_of(browser, f"{pane} table", "flower-more")
        browser.click("#worker-cancel-consumer-flower-more")
        browser.wait_text(TOAST, "no longer consuming from flower-more")

        other = new_node("flower-pressed")
        browser.open(f"{flower.url}/worker/{other.name}")
        browser.click("#worker-group")
        browser.click("#worker-shutdown")
        browser.wait_text(TOAST, "Shutting down!")
        assert other.process.wait(20) == 0
        browser.open(f"{flower.url}/workers")
        browser.until(lambda: row_of(browser, "#workers-table", other.name)[1] == "Offline", "the worker offline", 20)
