# ruff: noqa: F811
"""What only a browser can show about the monitor's pages: scripts, live updates, layout, keyboard and accessibility.

Each class has one monitor (`site`), and lists the pages whose accessibility it checks (`pages`).
"""
import json
import re
import time
import uuid
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import partial
from urllib.parse import quote
from zoneinfo import ZoneInfo

import pytest
import redis
from conftest import CHARD
from support import autoscaler_history, catalogue, consul, sites
from support.dead_letters import dead_letter
from support.event_sender import EventSender, received
from support.looking import QUEUE
from support.page_fixtures import LOOKS, MARKS, _browser, browser, flaws, moves, submit  # noqa: F401
from support.reader import Reader
from support.sites import DEAD, IDLE
from support.store_sections import sections  # noqa: F401

pytestmark = MARKS

LIVE = "document.querySelector('.live')?.dataset.state === 'live'"
CHART = "window.Chart?.getChart(document.querySelector('canvas[data-chart]')) !== undefined"


@pytest.fixture(scope="class")
def house(request, services, tmp_path_factory):
    more = [request.getfixturevalue(name) for name in getattr(request.cls, "site_fixtures", [])]
    with request.cls.site(services, tmp_path_factory.mktemp("site"), *more) as made:
        yield made


def assert_accessible(browser, url, pages, enter=None, name="", looks=LOOKS, **values):
    """On a desk and on a phone, in light and dark. `values` replace the placeholders in the paths."""
    paths = {name + page: page.format(**values) for page in pages}
    found = {look: lines for look in looks if (lines := flaws(browser, url, paths, look, enter))}
    assert not found, json.dumps(found, indent=1)


def assert_nothing_moves(browser, url, changes, updates=1):
    moved = moves(browser, url, changes, updates)
    assert not moved, f"{url}: {moved}; its findings meanwhile: {browser.evaluate('[...window.findings]')}"


def send_five(house):
    return [house.send("add", n, n) for n in range(5)]


class TestTaskPages:
    site = sites.with_tasks
    pages = [
        "/", "/?range=15m", "/workers", "/workers?q=nobody", "/workers/{node}", "/workers/{node}?tab=pool",
        "/workers/{node}?tab=queues", "/workers/{node}?tab=tasks", "/workers/{node}?tab=limits",
        "/workers/{node}?tab=configuration", "/workers/{node}?tab=system", "/limits", "/failures", "/tasks",
        "/tasks?cols=name&cols=state&cols=args&cols=exception&cols=retries", "/tasks?name=no.such.*",
        "/tasks?q=x%3D1", "/send",
        "/tasks/{succeeded}", "/tasks/{failed}", "/tasks/{retried}", "/tasks/{waiting}", "/tasks/{running}",
        "/workflows", "/workflows/{root}", "/task-names", "/task-names/examples.fail"]

    @pytest.mark.parametrize("look", LOOKS)
    def test_they_are_accessible(self, house, browser, look):
        assert_accessible(browser, house.url, self.pages, looks=[look], node=quote(house.node), **house.tasks)

    def test_a_phone_shows_the_first_task_and_has_a_menu(self, house, browser):
        browser.look(**LOOKS["phone"])
        browser.open(house.url + "/tasks")
        assert browser.evaluate("document.querySelector('table.data tbody tr').getBoundingClientRect().bottom") < 600
        browser.click(".drawer-button")
        browser.click(".menu a:text-is('Workers')")
        browser.wait_text("h1", "Workers")

    def test_they_work_without_scripts(self, house, browser):
        browser.look(scripts=False)
        for page in self.pages:
            browser.open(house.url + page.format(node=quote(house.node), **house.tasks))
            assert browser.text("h1"), page
        browser.open(house.url + "/")
        assert "succeeded" in browser.text("figure.chart table"), "a chart's values as a table"
        task_id = house.seen(house.send("fail", "again"), "FAILURE")
        browser.open(f"{house.url}/tasks/{task_id}")
        browser.click("#retry > summary")
        said = submit(browser, "#retry button", "was retried as")
        assert house.result(said.rstrip(".").split()[-1]).get(timeout=20, propagate=False).args == ("again",)

    def test_the_keyboard_is_enough(self, house, browser):
        browser.open(house.url + "/tasks")
        browser.press("Tab")
        assert browser.evaluate("document.activeElement.className") == "skip"
        browser.press("Enter")
        assert browser.evaluate("document.activeElement.id") == "main"
        browser.press("/")
        assert browser.evaluate("document.activeElement.name") == "q"
        browser.fill("main input[name=q]", "disk")
        browser.press("Enter")
        browser.wait_url("**q=disk**")
        browser.wait_text("tbody", "examples.fail")
        browser.wait_for(LIVE)
        self.open_first_row(browser, "/tasks/")

        # A page without a search field of its own uses the one in the side bar.
        browser.press("/")
        assert browser.evaluate("document.activeElement.matches('.find input')")
        browser.evaluate("document.activeElement.blur()")
        browser.press("Shift+?")
        browser.wait_text("dialog", "next and previous row")
        assert "g w" in " ".join(browser.text("dialog").split())
        browser.press("Escape")
        for key, path in (("w", "/workers"), ("q", "/queues")):
            browser.press("g")
            browser.press(key)
            browser.wait_url(f"**{path}")

        browser.wait_text("tbody", QUEUE)
        self.open_first_row(browser, "/queues/")
        browser.evaluate("document.querySelector('#purge > summary').focus()")
        browser.press("Enter")
        browser.press("Tab")
        assert browser.evaluate("document.activeElement.name") == "confirm"
        browser.press("Escape")
        assert browser.evaluate("document.activeElement.tagName") == "SUMMARY"
        assert not browser.evaluate("document.querySelector('#purge').open")

    @staticmethod
    def open_first_row(browser, folder):
        browser.press("j")
        path = browser.evaluate("document.activeElement.getAttribute('href')")
        assert path.startswith(folder)
        browser.press("Enter")
        browser.wait_url(f"**{path}")

    def test_theme_row_height_and_columns_are_remembered(self, house, browser):
        def background():
            return browser.evaluate("getComputedStyle(document.body).backgroundColor")

        def height():
            return browser.evaluate("document.querySelector('table.data tbody tr').offsetHeight")

        browser.open(house.url + "/tasks")
        light = background()
        low = height()
        browser.click("[data-theme-toggle]")
        assert background() == light
        browser.click("[data-theme-toggle]")
        browser.click("[data-rows-toggle]")
        dark = background()
        high = height()
        assert dark != light
        assert high > low + 5 and "high" in browser.text("[data-rows-toggle]")
        browser.open(house.url + "/tasks")
        assert background() == dark and "dark" in browser.text("[data-theme-toggle]")
        assert height() == high
        browser.click("[data-rows-toggle]")
        assert height() == low

        browser.click("#columns > summary")
        for name in ("id", "runtime", "worker", "queue", "received"):
            browser.click(f"#columns input[value={name}]")
        browser.click("#columns button")
        browser.wait_url("**cols=**")
        browser.click(".menu a:text-is('Queues')")
        browser.wait_url("**/queues")
        assert background() == dark
        browser.click(".menu a:text-is('Tasks')")
        browser.wait_url("**/tasks?**")
        heads = "[...document.querySelectorAll('table.data thead th')].map(one => one.innerText.trim()).filter(Boolean)"
        assert browser.evaluate(heads) == ["Task", "State", "Arguments"]

    def test_times_are_shown_and_searched_in_the_readers_zone(self, house, browser):
        task_id = house.seen(house.send("add", 3, 4), "SUCCESS")
        zone = "Australia/Adelaide"
        browser.look(zone=zone)
        browser.open(f"{house.url}/tasks/{task_id}")
        browser.wait_text("[data-clock-toggle]", zone)
        times = browser.evaluate(
            "[...document.querySelectorAll('.timeline time')].map(one => [one.dateTime, one.textContent])")
        for iso, text in times:
            local = datetime.fromisoformat(iso).astimezone(ZoneInfo(zone))
            assert text.endswith(f"{local:%H:%M:%S}.{local.microsecond // 1000:03}")

        browser.open(f"{house.url}/tasks")
        browser.click("#more-fields > summary")
        # A browser leaves out seconds that are 0.
        now = datetime.now(ZoneInfo(zone)).replace(second=30)
        hour = timedelta(hours=1)
        browser.fill("input[name=from]", f"{now - hour:%Y-%m-%dT%H:%M:%S}")
        browser.fill("input[name=to]", f"{now + hour:%Y-%m-%dT%H:%M:%S}")
        browser.click("button:text-is('Apply filters')")
        browser.wait_url("**from=**")
        browser.wait_text("td", task_id[:8])
        assert browser.evaluate("document.querySelector('input[name=from]').value") == f"{now - hour:%Y-%m-%dT%H:%M:%S}"

        browser.open(f"{house.url}/tasks/{task_id}")
        browser.click("[data-clock-toggle]")
        browser.wait_text("[data-clock-toggle]", "UTC")
        assert browser.evaluate("document.querySelector('.timeline time').textContent") in times[0][0].replace("T", " ")

    def test_live_updates_arrive_and_move_nothing(self, house, browser):
        # A new problem may move the page, and the broker reports this one a few seconds late.
        house.monitor.eventually("/", lambda answer: "but no consumer" in answer.text)
        for path in ("/", "/workers", f"/workers/{house.node}", f"/tasks/{house.tasks['running']}"):
            assert_nothing_moves(browser, house.url + path, lambda: send_five(house), updates=2)

        with EventSender(house.broker) as sender:
            event = received(str(uuid.uuid4()), name="examples.sleep")
            sender.send([event, {**event, "type": "task-started"}])
            browser.open(f"{house.url}/tasks/{house.seen(event['uuid'], 'STARTED')}")
            browser.wait_text("h1", "running")
            sender.send({**event, "type": "task-succeeded", "timestamp": time.time(), "result": "4", "runtime": 1})
        browser.wait_text("h1", "succeeded")
        browser.wait_text(".timeline", "succeeded")

    def test_live_updates_keep_what_the_user_is_doing(self, house, browser):
        house.all_seen([house.send("add", n, n) for n in range(60)], "SUCCESS")
        last = house.seen(house.send("add", 0, 0), "SUCCESS")
        browser.open(f"{house.url}/tasks?name=examples.add")
        browser.wait_text("tbody", last[:8])
        browser.click("a:text-is('Older')")
        browser.wait_text(".pager", "page 2")
        before = browser.rows("table.data")
        browser.wait_for(LIVE)
        new = house.seen(house.send("add", 1, 0), "SUCCESS")
        assert browser.rows("table.data") == before
        browser.click("a:text-is('Newer')")
        browser.wait_text("tbody", new[:8])

        # An action that opens focuses its first field, unless the user is already typing in another.
        assert browser.evaluate("""async () => {
            const details = document.querySelector("#all-matching");
            const toggled = () => new Promise(
                (done) => details.addEventListener("toggle", () => setTimeout(done), { once: true }));
            const names = [];
            for (const action of [null, "tasks-revoke"]) {
                const opened = toggled();
                details.open = true;
                if (action) details.querySelector(`form[action$="${action}"] input[name=confirm]`).focus();
                await opened;
                names.push(document.activeElement.form.action.split("/").at(-1));
                const closed = toggled();
                details.open = false;
                await closed;
            }
            return names;
        }""") == ["tasks-retry", "tasks-revoke"]

        browser.wait_for(LIVE)
        browser.click("tbody input[type=checkbox]")
        marked = browser.evaluate("document.querySelector('tbody input:checked').value")
        browser.click("#retry-marked > summary")
        browser.fill("input[name=q]", "half typed")
        browser.evaluate("document.addEventListener('chard:updated', () => window.isUpdated = true)")
        house.send("add", 3, 3)
        browser.wait_for("window.isUpdated")
        assert browser.evaluate("document.querySelector('tbody input:checked').value") == marked
        assert browser.evaluate("document.activeElement.value") == "half typed"
        assert browser.evaluate("document.querySelector('#retry-marked').open")
        browser.click("[data-pause]")
        assert "paused" in browser.text(".live output")
        browser.click("[data-pause]")
        browser.wait_for("document.querySelector('.live').dataset.state !== 'paused'")

        word = f"bulk{uuid.uuid4().hex[:8]}"
        house.all_seen([house.send("fail", f"{word} {n}") for n in range(3)], "FAILURE")
        browser.open(f"{house.url}/tasks?q={word}")
        browser.click("[data-all]")
        browser.click("#retry-marked > summary")
        browser.wait_text("#retry-marked", "3 × examples.fail")
        submit(browser, "#retry-marked button", "3 tasks were retried")


class TestQueuePages:
    site = sites.with_queues
    pages = ["/queues", "/queues?all=1", f"/queues/{QUEUE}", f"/queues/{IDLE}", f"/queues/{QUEUE}?range=15m", "/broker",
             "/schedules", "/schedules/tick"]

    def test_they_are_accessible_and_fit_a_small_screen(self, house, browser):
        assert_accessible(browser, house.url, self.pages)
        browser.look()
        for path in ("/queues", "/broker", "/schedules", "/workers", "/", f"/queues/{QUEUE}"):
            browser.open(house.url + path)
            cut = browser.evaluate(
                "[...document.querySelectorAll('.scroll')].map(one => one.scrollWidth - one.clientWidth)")
            assert not any(cut), f"{path}: {cut}"

    def test_charts_are_drawn_and_changing_numbers_move_nothing(self, house, browser):
        browser.open(house.url + "/?range=24h")
        browser.wait_for("Object.values(window.Chart?.instances ?? {}).length == 3")
        latency = "Chart.getChart(document.querySelectorAll('canvas')[1])"
        assert browser.evaluate(f"Date.now() / 1000 - {latency}.data.labels[0]") < 3600, "it fits a new monitor"
        assert browser.evaluate(f"{latency}.config.options.scales.y.ticks.callback(100)") == "1 min 40 s"

        # The worker's first report adds a row to the list of consumers.
        house.monitor.eventually(f"/queues/{QUEUE}", lambda answer: "the workers report the same" in answer.text)
        house.monitor.eventually("/schedules", lambda answer: "is the active beat" in answer.text)
        for path in ("/queues", "/schedules", f"/queues/{QUEUE}"):
            assert_nothing_moves(browser, house.url + path, lambda: send_five(house))
        browser.wait_for(CHART)

        for width in (1280, 1440, 1920):
            browser.look(width=width)
            browser.open(f"{house.url}/queues/{QUEUE}")
            short, long = browser.evaluate("""() => [
                'classic · 0 consumers · 0 ready',
                'quorum · 120 consumers · 1,250,000 ready · 7,680 unacknowledged · in 12,500/s · out 12,500/s'
                    + ' · oldest 59 min',
            ].map(text => {
                document.querySelector('.lead').lastChild.nodeValue = text;
                return ['.head .tools', '.by-state'].map(
                    part => document.querySelector(part).getBoundingClientRect().toJSON());
            })""")
            assert short == long, width


class TestDeadLettersAutoscalerFlowAndSessions:
    pages = ["/dead-letters", f"/dead-letters/{DEAD}", f"/dead-letters/{DEAD}/{{unknown}}",
             f"/dead-letters/{DEAD}/{{broken}}", f"/dead-letters/{DEAD}/{{rejected}}", "/autoscaler", "/flow",
             "/sessions?id=shown", "/doubts"]

    @staticmethod
    @contextmanager
    def site(services, folder):
        top = {"partitions": {"count": 2, "key_prefix": f"{uuid.uuid4().hex}:", "expires": 60}}
        with sites.plain(services, folder, settings={"broker_interval": "300ms"}, top=top) as house:
            sites.add_dead_letters(house)
            page = Reader()
            page.open(f"{house.url}/dead-letters/{DEAD}")
            house.letters = {name: page.find(f"a:has-text('{name}')")["href"].rpartition("/")[2]
                             for name in ("unknown", "broken", "rejected")}
            with EventSender(house.broker, house.monitor) as sender:
                autoscaler_history.report_an_hour(sender, house.monitor)
            yield house

    @staticmethod
    def leave_a_step_in_doubt(house):
        step = {"token": "t1", "until": 0, "name": "<b>charge</b>-7", "task": "shop.charge", "id": uuid.uuid4().hex,
                "tenant": 7, "client": "shop", "since": int(time.time() * 1000)}
        with redis.Redis.from_url(house.backend) as store:
            store.hset("chard-once-shown", mapping=step)
            store.zadd("chard-once.unfinished", {"t1 chard-once-shown": 2 * step["since"]})
        assert "charge&lt;/b&gt;-7" in house.monitor.get("/doubts").text

    @staticmethod
    def cache_a_session(house):
        house.workers(config=house.monitor.config, program=[CHARD, "worker"])
        data = {"user": "<b>Ada</b>", "account": {"password": "hunter2"}, "cart": ["tea", "milk"]}

        def is_cached():
            # A busy worker may skip its cache, so the write is repeated.
            house.chard("call", "chard.session.write", "--session", "shown", "--args", json.dumps([data]),
                        "--kwargs", '{"session_id": "shown"}', "--wait=60")
            return 'data-label="Cached sessions">1<' in house.monitor.get("/sessions").text

        house.eventually(is_cached, "a cached session")

    @staticmethod
    @contextmanager
    def held_tasks(house):
        """Some tasks are paused, and some wait for a slot."""
        house.monitor.act("flow-set", task="examples.sleep", definition="concurrency: {limit: 1, key: seconds}")
        pause = house.chard("pause", "--task", "examples.echo", "--reason", "<b>the provider</b> is down")
        house.processes[house.node].wait_for_log("paused: tasks examples.echo; runtime rules set for: examples.sleep")
        held = [house.send("sleep", 300) for _ in range(4)] + [house.send("echo", 1) for _ in range(2)]
        try:
            house.monitor.eventually("/flow", lambda answer: "seconds=300" in answer.text)
            yield
        finally:
            house.app.control.revoke(held, terminate=True)
            house.chard("resume", pause)
            house.monitor.act("flow-reset", task="examples.sleep")

    def test_they_are_accessible(self, house, browser):
        with self.held_tasks(house):
            self.cache_a_session(house)
            self.leave_a_step_in_doubt(house)
            with EventSender(house.broker) as sender:
                sender.send(autoscaler_history.last())
            assert_accessible(browser, house.url, self.pages, **house.letters)

    def test_updates_move_nothing_and_invalid_json_is_not_sent(self, house, browser):
        with EventSender(house.broker) as sender:
            sender.send(autoscaler_history.last())
            house.monitor.eventually("/autoscaler", lambda answer: "The leader is" in answer.text)
            changed = autoscaler_history.last()
            changed["services"][0].update(replicas=4, running=3)
            assert_nothing_moves(browser, f"{house.url}/autoscaler", lambda: sender.send(changed))
        browser.wait_for("document.querySelector('.figure dd').innerText === '5'")
        browser.wait_for(CHART)

        house.bare.declare("buried")
        house.bare.declare("buried.dead")
        for n in range(2):
            dead_letter(house.bare, "buried", n)
        house.monitor.eventually("/dead-letters", lambda answer: "gone.task" in answer.text)
        for path in ("/dead-letters", "/dead-letters/buried.dead"):
            assert_nothing_moves(browser, house.url + path, lambda: dead_letter(house.bare, "buried", 9))

        browser.click("td.name a.mono")
        browser.wait_url("**/buried.dead/*")
        browser.wait_for(LIVE)
        browser.click("#edit-form > summary")
        browser.fill("textarea[name=body]", "[[20, 22], {}")
        browser.click("#edit button")
        problem = browser.evaluate("document.querySelector('textarea[name=body]').validationMessage")
        assert problem.startswith("Invalid JSON")
        browser.fill("textarea[name=body]", "[[20, 22], {}, null]")
        submit(browser, "#edit button", "requeued to buried")


class TestAlertPages:
    site = sites.with_alerts
    pages = ["/alerts", "/audit", "/audit?failed=1", "/audit?who=nobody"]

    def test_they_are_accessible_to_each_role_and_updates_move_nothing(self, house, browser):
        sites.fire_alerts(house, IDLE, sites.QUIET)
        house.monitor.act("queue-purge", "/audit", 404, queue="no-such", confirm="no-such")
        assert_accessible(browser, house.url, ["/login"])
        for who in ("eve", "oscar"):
            assert_accessible(browser, house.url, self.pages, partial(sites.log_in, browser, house.url, who), who)

        browser.look()
        sites.log_in(browser, house.url, "oscar")
        assert_nothing_moves(browser, f"{house.url}/audit",
                             lambda: house.monitor.act("alert-silence", rule="redis-lag", minutes="10"))
        assert_nothing_moves(browser, f"{house.url}/alerts", lambda: house.bare.publish(IDLE, b"{}"))
        browser.click("#rules > summary")
        browser.wait_text("tr[data-key='no-consumer']", "firing")
        browser.click("button:text-is('Log out')")
        browser.wait_text("h1", "Log in")


class TestProcessPages:
    site = sites.with_processes
    pages = ["/processes", "/approvals", "/processes/{order}?step=reserve", "/processes/{stuck}", "/process-versions"]

    def test_they_are_accessible_and_approvals_work_on_a_phone(self, house, new_monitor, browser):
        order = sites.start_order(house)
        stuck = "order 7/<b>ä?#%41"
        sites.publish(house, {**sites.ORDER, "version": "1.1.0", "output": "{{reserve.result}}"})
        sites.start_double_success(house, stuck)
        stuck = quote(stuck, safe="")
        house.monitor.eventually(f"/processes/{stuck}", lambda answer: "Keep both" in answer.text)
        assert_accessible(browser, house.url, self.pages, order=order, stuck=stuck)
        url = new_monitor(sites.OTHER_APPROVERS, broker=house.broker, backend=house.backend, top=house.top).url
        assert_accessible(browser, url, ["/approvals", "/processes/{order}"],
                          lambda: sites.log_in(browser, url, "oscar"), "approvers", order=order)

        browser.look(width=375, height=667)
        for path in (f"/processes/{order}", "/approvals"):
            browser.open(house.url + path)
            button = "document.querySelector('button[value=approve]')"
            assert 0 < browser.evaluate(f"{button}.getBoundingClientRect().bottom") <= 667, path

        # A card that is in use stays when its approval is cancelled, but its buttons stop working.
        cancelled = house.chard("process", "start", "order", '{"amount": 1}')
        card = f".approval:has([value='{cancelled}'])"
        browser.fill(f"{card} textarea", "not yet")
        house.chard("process", "cancel", cancelled)
        browser.wait_text(f"{card} [data-if-gone]:not([hidden])", "no longer pending")
        assert browser.evaluate("document.querySelectorAll('.approval button:disabled').length") == 2
        submit(browser, f".approval:has([value='{order}']) button[value=approve]", "Your approval was recorded")


@pytest.mark.skipif(consul.program() is None, reason="no consul: scripts/install found no mirror")
class TestServicesPage:
    site = sites.with_consul
    pages = ["/services"]

    def test_it_is_accessible_and_updates_move_nothing(self, house, browser):
        # A new worker has 15 seconds to register, and a new finding would move the page.
        page = sites.settled_services(house)
        page.until(lambda: f"{house.node} is running but not registered" in page.text(), "the last finding", 60)
        assert_accessible(browser, house.url, self.pages)
        browser.look()
        assert_nothing_moves(browser, f"{house.url}/services",
                             lambda: house.agent.client.register("postgres", "10.0.0.5", 5433), updates=2)
        browser.wait_text("table.data", "10.0.0.5:5433")


class TestShardsPage:
    site = sites.with_stores
    site_fixtures = ["sections"]
    pages = ["/shards"]

    def test_it_is_accessible(self, house, browser):
        assert_accessible(browser, house.url, self.pages)


class TestEmptyPages:
    site = sites.empty
    pages = ["/", "/queues", "/workers", "/tasks", "/workflows", "/processes", "/dead-letters", "/schedules", "/flow",
             "/alerts", "/audit", "/sessions", "/shards", "/services", "/autoscaler", "/broker", "/dependencies",
             "/doubts"]

    def test_they_are_accessible(self, house, browser):
        assert_accessible(browser, house.url, self.pages, name="empty")


def test_every_page_has_an_accessibility_check(chard, tmp_path):
    config = catalogue.write(tmp_path / "queues.yaml", {QUEUE: {}})
    routes = re.findall(r"^GET /changes(\S*) ", chard("monitor", "routes", "--config", config)[0], re.MULTILINE)
    assert "/tasks/:id" in routes
    checked = [page.partition("?")[0] for name, group in globals().items() if name.startswith("Test")
               for page in group.pages]
    patterns = [re.sub(r":\w+", "[^/]+", route or "/") for route in routes]
    assert [pattern for pattern in patterns if not any(re.fullmatch(pattern, page) for page in checked)] == []
