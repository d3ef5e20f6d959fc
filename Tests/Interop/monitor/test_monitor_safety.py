# ruff: noqa: F811
"""Held tasks are counted, no action runs a task twice, and no page, route, command or alert shows a secret."""
import html
import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urljoin, urlsplit

import pytest
import yaml
from celery import chord
from conftest import CHARD, Command, clean_environment
from support.dead_letters import dead_letter
from support.looking import House
from support.page_fixtures import place  # noqa: F401
from support.postgres import new_database
from support.process import WorkerProcess

pytestmark = pytest.mark.chard
QUEUE = "payments"
SECRET = "fern77planted"
USERS = {name: {"password": f"{name}-password", "role": role}
         for name, role in (("ann", "operator"), ("bob", "operator"), ("val", "viewer"))}
# Fails while the file `broken-ORDER` exists. Otherwise it adds a line to the file `ran-ORDER`.
CHARGE = """
import json, os, sys, time
kwargs = json.load(sys.stdin)["kwargs"]
print("charging", kwargs, file=sys.stderr)
while os.path.exists(f"{sys.argv[1]}/slow-{kwargs['order']}"): time.sleep(0.05)
if os.path.exists(f"{sys.argv[1]}/broken-{kwargs['order']}"): sys.exit(f"declined: {kwargs} {[*kwargs.values()]}")
open(f"{sys.argv[1]}/ran-{kwargs['order']}", "a").write("charged\\n")
print(json.dumps({"result": kwargs}))
"""


@pytest.fixture(scope="module")
def database(services):
    with new_database(services.store("postgres1")) as url:
        yield url


@pytest.fixture(scope="module")
def house(place, database, services, tmp_path_factory):
    folder = tmp_path_factory.mktemp("safety")
    rules = {"oldest-message": {"threshold": 1, "for": "100ms"}, "parked-tasks": {"threshold": 1, "for": "100ms"}}
    house = House(folder, place, services.backend, services.management,
                  {"access": {"users": USERS}, "alerts": {"enabled": True, "interval": "300ms", "rules": rules}},
                  top={"processes": {"url": database}}, basic=("ann", "ann-password"))
    house.folder = folder
    charge = {"command": [sys.executable, "-S", "-c", CHARGE, str(folder)]}
    limited = {**charge, "concurrency": {"limit": 1, "key": "api_key"}}
    tasks = {"pay.charge": charge, "pay.limited": limited, "pay.unique": {**charge, "unique": True}}
    house.payer = house.start(QUEUE, "-l", "notice", tasks=tasks)
    driver = WorkerProcess([CHARD, "worker", "--config", house.monitor.config, "-Q", "chard.process", "-b", place,
                            "--result-backend", services.backend], folder / "driver.log", clean_environment())
    driver.wait_for_log("ready", 30)
    chard = Command(place, services.backend, folder, services.management)
    house.command = lambda *words: chard(*words, "--config", house.monitor.config, status=None)
    house.chard = lambda *words, **more: chard(*words, "--config", house.monitor.config, **more)[0].strip()
    for process, task in (("pay", "pay.charge"), ("unknown", "pay.unknown")):
        step = {"task": task, "queue": QUEUE, "kwargs": {"order": "{{input.order}}", "password": "{{input.password}}"}}
        (folder / "process.yaml").write_text(yaml.safe_dump({
            "process": process, "version": "1.0.0", "on_failure": "wait", "steps": {"charge": step},
            "input": {"order": "string", "password": "string"}}))
        house.chard("process", "publish", folder / "process.yaml")
    # The first step returns the secret that the second one fails with.
    login = {"task": "pay.charge", "queue": QUEUE, "kwargs": {"order": "login", "token": "{{input.word}}"}}
    pay = {**login, "kwargs": {"order": "{{input.order}}", "api_key": "{{login.result.token}}"}}
    (folder / "process.yaml").write_text(yaml.safe_dump({
        "process": "login", "version": "1.0.0", "on_failure": "wait",
        "steps": {"login": login, "pay": {**pay, "after": ["login"]}},
        "input": {"order": "string", "word": "string"}}))
    house.chard("process", "publish", folder / "process.yaml")
    yield house
    driver.stop()
    house.close()


def charge(house, order, task="pay.charge", **kwargs):
    return house.app.send_task(task, kwargs={"order": order, **kwargs}, queue=QUEUE).id


def runs(house, order):
    file = house.folder / f"ran-{order}"
    return len(file.read_text().split()) if file.exists() else 0


def listed(house, query):
    return set(re.findall(r'<tr data-key="([^"]+)"', house.monitor.get(f"/tasks?{query}").text))


def failed(house, task_id):
    """The task's page can know it before the history does."""
    house.eventually(lambda: task_id in listed(house, "state=failed"), "the failure")
    return task_id


def start(house, name, order, status):
    body = {"name": name, "input": {"order": order, "password": SECRET}}
    process = house.monitor.post("/api/v1/processes", data=body).json["id"]
    reach(house, process, status)
    return process


def reach(house, process, status):
    house.eventually(lambda: house.monitor.json(f"/api/v1/processes/{process}")["status"] == status, status)


def attempts(house, process):
    return [one["id"] for one in house.monitor.json(f"/api/v1/processes/{process}")["steps"]["charge"]["attempts"]]


def letter_key(house, task_id):
    def find():
        page = house.monitor.get(f"/dead-letters/{QUEUE}.dead", None).text
        paths = set(re.findall(rf'href="(/dead-letters/{QUEUE}.dead/\w+)"', page))
        return next((path.rpartition("/")[2] for path in paths if task_id in house.monitor.get(path, None).text), None)
    return house.eventually(find, "the dead letter")


def test_held_tasks_are_counted_and_not_retried(house):
    (house.folder / "slow-limited").touch()
    pause = house.chard("pause", "--where", "order=held")
    house.processes[house.payer].wait_for_log("paused: with order=***")
    paused = {charge(house, "held") for _ in range(3)}
    # Their empty line stays listed for a while, so they use the key that the test of secrets expects.
    limited = {charge(house, "limited", "pay.limited", api_key=SECRET) for _ in range(3)}
    house.eventually(lambda: listed(house, "state=paused") == paused, "the paused tasks")
    house.eventually(lambda: len(listed(house, "state=waiting") & limited) == 2, "those that wait for a slot")
    for reason, count in (("paused", 3), ("slot", 2)):
        sample = f'chard_queue_held_tasks{{queue="{QUEUE}",reason="{reason}"}} {count}'
        house.monitor.eventually("/metrics", lambda answer, sample=sample: sample in answer.text, 30)
    # The monitor counts a new queue itself, and then takes RabbitMQ's statistics, which can be older.
    house.monitor.eventually(f"/queues/{QUEUE}", lambda answer: re.search(r"Paused</dt><dd><a [^>]*>3<", answer.text))
    assert "3 paused, 2 waiting for a slot" in house.chard("check", status=None)
    house.monitor.eventually("/api/v1/alerts", lambda answer: "3 paused tasks" in answer.text
                             and "waiting for a concurrency slot" in answer.text, 30)

    for action, fields in (("task-retry", {"id": min(paused)}), ("tasks-retry", {"id": [*paused, *limited]}),
                           ("tasks-retry", {"scope": "all", "confirm": "retry", "query": "name=pay.limited"})):
        assert "has not finished" in house.monitor.act(action, status=400, **fields)["error"]
    house.chard("resume", pause)
    (house.folder / "slow-limited").unlink()
    # The events also show that `chard check` has not stopped the monitor from listening.
    house.eventually(lambda: listed(house, "state=succeeded") >= paused | limited, "their successes")
    assert (runs(house, "held"), runs(house, "limited")) == (3, 3)
    assert "charging" in house.monitor.get(f"/tasks/{min(paused)}").text, "standard error, at any log level"


def test_a_double_click_and_a_dead_letter_retry_once(house):
    (house.folder / "broken-twice").touch()
    task_id = failed(house, charge(house, "twice"))
    (house.folder / "slow-twice").touch()
    (house.folder / "broken-twice").unlink()
    with ThreadPoolExecutor() as pool:
        said = list(pool.map(lambda _: house.monitor.act("task-retry", status=None, id=task_id), range(3)))
    [new] = {re.search(r"retried as ([\w-]+)", one["message"])[1] for one in said if "message" in one}
    bob = house.monitor.client(basic=("bob", "bob-password"))
    assert "under way" in bob.act("task-retry", status=400, id=task_id)["error"]
    dead_letter(house.bare, QUEUE, id=task_id)
    refused = house.monitor.act("dead-requeue", status=400, queue=f"{QUEUE}.dead", key=letter_key(house, task_id))
    assert "already retried" in refused["error"]
    (house.folder / "slow-twice").unlink()
    house.seen(new, "SUCCESS")
    assert runs(house, "twice") == 1


def test_a_step_is_retried_through_its_process(house):
    (house.folder / "broken-step").touch()
    process = start(house, "pay", "step", "stuck")
    [task_id] = attempts(house, process)
    failed(house, task_id)
    (house.folder / "broken-step").unlink()
    said = house.monitor.act("tasks-retry", scope="all", confirm="retry", query=f"state=FAILURE&root={process}")
    assert "1 through its process" in said["message"]
    reach(house, process, "completed")
    assert "already retried" in house.monitor.act("task-retry", status=400, id=task_id)["error"]
    assert runs(house, "step") == 1


def test_a_dead_step_is_retried_through_its_process(house):
    process = start(house, "unknown", "dead", "stuck")
    [task_id] = attempts(house, process)
    letter = {"queue": f"{QUEUE}.dead", "key": letter_key(house, task_id)}
    refused = house.monitor.act("dead-edit", status=400, headers="{}", body="[[], {}, {}]", **letter)
    assert "page of the process" in refused["error"]
    said = house.monitor.act("dead-requeue", **letter)["message"]
    assert "retried by the durable process" in said or "In progress" in said
    house.eventually(lambda: len(attempts(house, process)) == 2, "a second attempt")


def test_only_its_sender_gets_a_result_unredacted(house):
    body = {"kwargs": {"order": "own", "next_page_token": "page-2"}, "queue": QUEUE}
    assert house.monitor.post("/api/task/apply/pay.charge", data=body).json["result"]["next_page_token"] == "page-2"
    [task_id] = house.monitor.post("/api/v1/tasks", data={"tasks": [{"name": "pay.charge", **body}]}).json["ids"]
    for name, shown in (("ann", "page-2"), ("bob", "***"), ("val", "***")):
        answer = house.monitor.client(basic=(name, f"{name}-password")).json(f"/api/task/result/{task_id}", timeout=20)
        assert answer["result"]["next_page_token"] == shown
    entry = house.monitor.json("/api/v1/audit")["entries"][0]
    assert (entry["subject"], entry["details"]) == ("pay.charge", task_id)


def shown_by_commands(house, processes, dead):
    """The output of every command that lists tasks' values, as text and as JSON."""
    commands = [("flow", "list"), ("resume",), ("check",), ("once", "list"), ("beat", "list"), ("process", "list"),
                ("process", "approvals"), ("dead", "list", "-Q", QUEUE), ("dead", "show", dead, "-Q", QUEUE),
                *(("inspect", what, "-d", house.payer) for what in ("active", "reserved", "scheduled")),
                *(("process", "show", one, *more) for one in processes for more in ((), ("--events",)))]
    commands += [(*words, "--json") for words in commands]
    return {" ".join(words): "".join(house.command(*words)) for words in commands}


def test_nothing_shows_a_secret(house):
    events = WorkerProcess([CHARD, "events", "--json", "-b", house.broker], house.folder / "events.log",
                           clean_environment())
    events.wait_for_log("worker-heartbeat")
    for flag in ("broken-leak", "slow-parked"):
        (house.folder / flag).touch()
    ended = [charge(house, order, password=SECRET) for order in ("fine", "leak")]
    house.app.send_task("pay.charge", kwargs={"order": "later", "password": SECRET}, queue=QUEUE, countdown=3600)
    for _ in range(2):
        charge(house, "parked", "pay.limited", api_key=SECRET)
    charge(house, "parked", "pay.unique", api_key=f"{SECRET}3")
    dead = charge(house, "dead", "pay.unknown", password=SECRET)
    letter_key(house, dead)
    # The error of the first task is copied to the second, which never runs.
    failing = house.app.signature("pay.charge", kwargs={"order": "leak", "password": SECRET}, queue=QUEUE)
    never_runs = house.app.signature("pay.charge", kwargs={"order": "never"}, queue=QUEUE, immutable=True)
    copies = [(failing.clone() | never_runs.clone()).delay(), chord([failing.clone()], never_runs.clone()).delay()]
    house.eventually(lambda: all(one.failed() for one in copies), "the copied errors")
    ended += [one.id for one in copies]
    house.seen(ended[0], "SUCCESS")
    failed(house, ended[1])
    processes = [start(house, "pay", "fine", "completed"), start(house, "pay", "leak", "stuck")]
    body = {"name": "login", "input": {"order": "leak", "word": f"{SECRET}4"}}
    processes.append(house.monitor.post("/api/v1/processes", data=body).json["id"])
    reach(house, processes[-1], "stuck")
    said = house.monitor.act("tasks-pause", where=f"card_token={SECRET}", reason=f"password={SECRET} has leaked")
    house.chard("pause", "--where", f"api_key={SECRET}2")
    house.monitor.act("schedule-set", entry="nightly", definition=json.dumps(
        {"task": "pay.charge", "schedule": 86400, "kwargs": {"password": SECRET}}))
    house.monitor.eventually("/api/v1/flow", lambda answer: answer.json["lines"], 30)
    house.monitor.eventually("/audit", lambda answer: "api_key=" in answer.text, 30)
    house.monitor.eventually("/alerts", lambda answer: processes[1][:8] in answer.text, 30)
    events.wait_for_log("task-failed")
    events.kill()
    worker = house.processes[house.payer]
    worker.wait_for_log("api_key=*** (ID ")
    assert [line for line in worker.log().splitlines() if "paused" in line and SECRET in line] == []
    assert SECRET not in json.dumps(said) + house.monitor.log() + events.log()
    outputs = shown_by_commands(house, processes, dead)
    assert {command: output for command, output in outputs.items() if SECRET in output} == {}
    assert len(set(re.findall(r"api_key=(\*\*\*\w+)", outputs["flow list"]))) == 3, outputs["flow list"]
    for command in ("beat list", f"dead show {dead} -Q {QUEUE}", f"inspect active -d {house.payer}",
                    f"process show {processes[1]} --json"):
        assert "***" in outputs[command], outputs[command]

    viewer = house.monitor.client(basic=("val", "val-password"))
    for field in ("q", "log"):
        assert not listed(house, f"{field}={SECRET}"), "a search must not confirm a guess"
    described = viewer.json("/api/openapi.json")["paths"]
    todo = ["/", "/tasks?q=password", "/tasks?cols=args&cols=kwargs&cols=result&cols=exception", "/schedules/nightly",
            *(path for path, methods in described.items() if "get" in methods and not re.search("{|events", path)),
            *(f"/api/task/{kind}/{one}" for kind in ("info", "result") for one in ended),
            *(f"/tasks/{one}" for one in ended),
            *(f"/api/v1/processes/{one}" for one in processes)]
    seen = set(todo)
    leaks = []
    while todo:
        path = todo.pop(0)
        text = viewer.get(path, None).text
        leaks += [f"{path}: {found}" for found in re.findall(f".{{0,60}}{SECRET}", text)[:1]]
        for link in re.findall(r'<a [^>]*href="([^"#]+)"', text):
            parts = urlsplit(urljoin(path, html.unescape(link)))
            # Filters and sort orders show the same rows again.
            new = parts.path + (f"?{parts.query}" if re.fullmatch(r"(tab|step|group|state)=[^&]+", parts.query) else "")
            if not parts.netloc and new not in seen:
                seen.add(new)
                todo.append(new)
    (house.folder / "slow-parked").unlink()
    assert not leaks, "\n".join(leaks)
    for page in ("/failures", "/flow", "/audit", f"/tasks/{ended[1]}", f"/dead-letters/{QUEUE}.dead/",
                 f"/processes/{processes[1]}", "/workers/"):
        assert any(path.startswith(page) for path in seen), f"the walk did not reach {page}"
