"""Flow control: `concurrency`, `unique`, `debounce` and pauses."""
import json
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest
from celery import Celery
from celery.exceptions import TaskRevokedError
from celery.result import AsyncResult
from conftest import Command, Workers
from redis import Redis
from support import catalogue
from support.broker import Bare
from support.process import WorkerProcess
from support.services import Services
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard
WAIT = 60
NewApp = Callable[[str], Celery]


def config(folder: Path, queue: str, **tasks: dict[str, object]) -> Path:
    """`tasks`: with `__` for the dot of their names."""
    queues = {queue: catalogue.queue(["*"], concurrency=20)}
    rules = {name.replace("__", "."): rule for name, rule in tasks.items()}
    return catalogue.write(folder / "flow.yaml", queues, tasks=rules)


def visits(file: Path) -> list[list[str]]:
    return [line.split() for line in file.read_text().splitlines()] if file.exists() else []


def ended(file: Path) -> int:
    return sum(line[0] == "end" for line in visits(file))


def most_at_once(file: Path) -> Counter[str]:
    """The peak number of concurrent visits of an agent."""
    now = Counter[str]()
    most = Counter[str]()
    for kind, agent, *_ in visits(file):
        now[agent] += 1 if kind == "begin" else -1
        most[agent] = max(most[agent], now[agent])
    return most


def begun_one_by_one(file: Path, first: int, let_in: int) -> int:
    """How many visits began alone, after the given number of lines.

    Before them, only a limited number that were already admitted may have overlapped.
    """
    lines = [line[0] for line in visits(file)]
    running = 0
    alone = 0
    beside = 0
    for index, kind in enumerate(lines):
        running += 1 if kind == "begin" else -1
        if index < first or kind != "begin":
            continue
        assert running == 1 or not alone, f"{running} at once after one had begun alone"
        alone += running == 1
        beside += running > 1
    assert beside <= let_in, f"{beside} began beside others"
    return alone


def visit(app: Celery, file: Path, agent: str, numbers: Sequence[int], seconds: float) -> None:
    for number in numbers:
        what = {"agent_id": agent, "number": number, "path": str(file), "seconds": seconds}
        app.send_task("agents.visit", kwargs=what)


@pytest.fixture
def place(vhost: str) -> str:
    """The test's part of the keys in Redis. Pauses and rules apply to a whole vhost, so each test has its own."""
    return f"chard-flow-{vhost.rpartition('/')[2]}:"


@pytest.fixture
def worker(vhost: str, worker: Workers) -> Callable[..., WorkerProcess]:
    return partial(worker, broker=vhost)


@pytest.fixture
def make_app(vhost: str, make_app: NewApp) -> NewApp:
    return partial(make_app, broker=vhost)


@pytest.fixture
def chard(vhost: str, chard: Command) -> Callable[..., tuple[str, str]]:
    return partial(chard, broker=vhost)


@pytest.fixture
def bare(vhost: str) -> Iterator[Bare]:
    client = Bare(vhost)
    yield client
    client.close()


# --- concurrency ------------------------------------------------------------------------------------------------------

def test_a_limit_holds_over_workers_and_is_fair_between_keys(
        worker: Workers, queue: str, make_app: NewApp, bare: Bare, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, agents__visit={"concurrency": {"limit": 2, "key": "agent_id"}})
    app = make_app(queue)
    file = tmp_path / "visits"
    bare.declare(queue)
    visit(app, file, "big", range(60), 0.1)
    visit(app, file, "small", range(4), 0.1)
    worker(config=rules)
    worker(config=rules)
    eventually(lambda: sum(line[:2] == ["end", "small"] for line in visits(file)) == 4, WAIT, what="the small one's")
    ends = [line[1] for line in visits(file) if line[0] == "end"]
    assert len(ends) - ends[::-1].index("small") < 50, "it did not wait for the big one's backlog"
    eventually(lambda: ended(file) == 64, WAIT, what="all of them")
    assert most_at_once(file) == {"big": 2, "small": 2}
    order = [int(line[2]) for line in visits(file) if line[:2] == ["begin", "big"]]
    assert sorted(order) == list(range(60)) and max(abs(place - number) for place, number in enumerate(order)) < 25


def test_those_who_wait_keep_their_order_among_other_messages(
        worker: Workers, queue: str, make_app: NewApp, bare: Bare, tmp_path: Path) -> None:
    limit = {"agents.visit": {"concurrency": 1}}
    one_only = {queue: catalogue.queue(["*"], concurrency=1, prefetch=1)}
    holder = worker(config=catalogue.write(tmp_path / "holder.yaml", one_only, tasks=limit))
    app = make_app(queue)
    file = tmp_path / "visits"
    holding = app.send_task("agents.visit", ("a", 0, str(file), 3600))
    eventually(lambda: visits(file), WAIT, what="the one that holds the slot")
    # Each of these takes a different path, and none may block later tasks from the holding queue.
    app.send_task("examples.sleep", (3600,))
    app.send_task("examples.sleep", (0,), countdown=3600)
    app.send_task("nobody.knows.it")
    app.send_task("examples.add", (1, 2))
    app.send_task("examples.echo", (1,))
    app.send_task("examples.echo", (1,))
    visit(app, file, "a", range(1, 51), 0)
    rules = config(tmp_path, queue, **limit, examples__echo={"unique": True},
                   examples__add={"debounce": {"wait": "1h"}})
    room = f"chard.waiting.{queue}.0"
    other = worker(config=rules)
    eventually(lambda: bare.ready(room) == 50, WAIT, what="all in their room")
    app.control.revoke(holding.id, terminate=True)
    eventually(lambda: sum(line[0] == "begin" for line in visits(file)) == 51, WAIT, what="all of them")
    assert [int(line[2]) for line in visits(file) if line[0] == "begin"] == list(range(51))
    for process in (holder, other):                             # a warm shutdown would wait for the one that sleeps
        process.kill()


def test_slots_of_a_dead_worker_come_back(worker: Workers, queue: str, make_app: NewApp, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, examples__sleep={"concurrency": 1}, examples__add={"concurrency": 1})
    first = worker(config=rules)
    app = make_app(queue)
    sleeping = app.send_task("examples.sleep", (3600,))
    first.wait_for_log("examples.sleep")
    waiting = [app.send_task("examples.sleep", (0.01,)) for _ in range(5)]
    assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3, "another kind of task does not wait"
    first.kill()
    # The sleeping task is redelivered, and does not wait for its own slot.
    second = worker(config=rules)
    second.wait_for_log(sleeping.id)
    app.control.revoke(sleeping.id, terminate=True)
    assert [one.get(timeout=WAIT) for one in waiting] == [0.01] * 5


def test_who_waits_for_too_long_is_told(worker: Workers, queue: str, make_app: NewApp, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, examples__sleep={"concurrency": 1})
    first = worker(config=rules)
    app = make_app(queue)
    # Counted from before the other task, so that it has passed when the slot is free.
    expires = datetime.now(UTC) + timedelta(seconds=2)
    running = app.send_task("examples.sleep", (3,))
    first.wait_for_log(running.id)
    late = app.send_task("examples.sleep", (0.1,), expires=expires)
    assert running.get(timeout=WAIT) == 3
    with pytest.raises(TaskRevokedError, match="expired"):
        late.get(timeout=WAIT)


def test_a_limit_is_changed_while_tasks_wait(
        worker: Workers, queue: str, make_app: NewApp, chard: Command, tmp_path: Path) -> None:
    rules = config(tmp_path, queue)
    process = worker(config=rules)
    app = make_app(queue)
    file = tmp_path / "visits"
    words = ("--config", rules)
    chard("flow", "set", "agents.*", "concurrency: 1", *words)
    process.wait_for_log("rules set for: agents.*")
    assert "agents.*" in chard("flow", *words)[0]
    visit(app, file, "a", range(200), 0.3)
    eventually(lambda: ended(file) >= 2, WAIT, what="the first")
    assert most_at_once(file) == {"a": 1}
    assert json.loads(chard("flow", "--json", *words)[0])["waiting"][0]["task"] == "agents.visit"
    chard("flow", "set", "agents.*", "concurrency: 6", *words)
    eventually(lambda: most_at_once(file)["a"] == 6, WAIT, what="six at once")
    chard("flow", "set", "agents.*", "concurrency: 1", *words)
    process.wait_for_log("rules set for: agents.*", count=3)
    changed = len(visits(file))
    eventually(lambda: begun_one_by_one(file, changed, let_in=6) > 2, WAIT, what="some that begin alone")
    assert most_at_once(file) == {"a": 6}
    chard("flow", "reset", "agents.*", *words)
    eventually(lambda: ended(file) == 200, WAIT, what="all of them")
    assert "no run-time rules are set" in chard("flow", "reset", "agents.*", *words, status=1)[1]
    assert "concurency" in chard("flow", "set", "agents.*", "concurency: 1", *words, status=1)[1]


def test_a_redis_that_forgets_who_runs_and_who_waits(
        worker: Workers, queue: str, make_app: NewApp, redis: Redis, place: str, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, agents__visit={"concurrency": {"limit": 2, "key": "agent_id"}})
    worker(config=rules)
    worker(config=rules)
    app = make_app(queue)
    file = tmp_path / "visits"
    visit(app, file, "a", range(20), 0.5)
    eventually(lambda: ended(file) >= 4, WAIT, what="some of them")
    redis.delete(*redis.keys(f"*{place}*"))
    eventually(lambda: ended(file) >= 20, WAIT, what="all of them")
    assert most_at_once(file)["a"] <= 3, "who waited begins again one by one"


# --- pauses -----------------------------------------------------------------------------------------------------------

def test_a_kind_of_task_and_a_customer_are_paused(
        worker: Workers, queue: str, make_app: NewApp, chard: Command, tmp_path: Path) -> None:
    rules = config(tmp_path, queue)
    first = worker(config=rules)
    app = make_app(queue)
    file = tmp_path / "visits"
    words = ("--config", rules)
    kind = chard("pause", "--task", "examples.app*", "--reason", "the disk is full", *words)[0].strip()
    customer = chard("pause", "--where", "agent_id=7", *words)[0].strip()
    assert "the disk is full" in chard("resume", *words)[0]
    first.wait_for_log("paused: tasks examples.app*, with agent_id=*** (ID ")
    for number in range(300):
        app.send_task("examples.append", (str(tmp_path / "lines"), str(number)), ignore_result=True)
    visit(app, file, "7", range(3), 0)
    visit(app, file, "8", range(3), 0)
    eventually(lambda: ended(file) == 3, WAIT, what="the other customer's")
    assert {line[1] for line in visits(file)} == {"8"}
    first.stop()
    second = worker(config=rules)                               # it was down when they were paused
    assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    stays(lambda: ended(file) == 3 and not (tmp_path / "lines").exists(), 1.5, what="the pause")
    chard("resume", customer, *words)
    eventually(lambda: ended(file) == 6, WAIT, what="the customer's")
    assert not (tmp_path / "lines").exists()
    second.kill()
    worker(config=rules)
    chard("resume", kind, *words)

    def lines() -> list[str]:
        return (tmp_path / "lines").read_text().split() if (tmp_path / "lines").exists() else []
    eventually(lambda: len(lines()) >= 300, WAIT, what="what waited")
    assert Counter(lines()) == {str(number): 1 for number in range(300)}
    assert "is not paused" in chard("resume", kind, *words, status=1)[1]


def test_a_queue_is_paused_for_a_while(
        worker: Workers, queue: str, make_app: NewApp, chard: Command, tmp_path: Path) -> None:
    rules = config(tmp_path, queue)
    first = worker(config=rules)
    app = make_app(queue)
    words = ("--config", rules)
    chard("pause", "--queue", queue, "--for", "8s", *words)
    first.wait_for_log(f"queue {queue} is paused")
    later = worker(config=rules)                                # a new worker sees it too
    sent = app.send_task("examples.add", (1, 2))
    stays(lambda: not sent.ready(), 1.5, what="the pause")
    assert sent.get(timeout=WAIT) == 3
    later.wait_for_log(f"queue {queue} is resumed")
    first.wait_for_log(f"queue {queue} is resumed")
    later.stop()
    assert app.send_task("examples.add", (2, 2)).get(timeout=WAIT) == 4, "also the one from which it was taken"
    chard("pause", "--queue", queue, *words)
    first.wait_for_log(f"queue {queue} is paused", count=2)
    sent = app.send_task("examples.add", (1, 2))
    stays(lambda: not sent.ready(), 1, what="the pause")
    chard("resume", queue, *words)
    assert sent.get(timeout=WAIT) == 3


# --- equal tasks ------------------------------------------------------------------------------------------------------

def test_equal_tasks_run_once_and_all_get_the_result(
        worker: Workers, queue: str, make_app: NewApp, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, agents__visit={"unique": {"key": ["agent_id"]}})
    worker(config=rules)
    worker(config=rules)
    app = make_app(queue)
    file = tmp_path / "visits"

    def send(agent: str, number: int) -> AsyncResult:
        return app.send_task("agents.visit", (agent, number, str(file), 0.5))       # by position
    sent = [send("a", number) for number in range(10)] + [send("b", 77)]
    results = [one.get(timeout=WAIT) for one in sent]
    assert len(set(results[:10])) == 1 and results[10] == 77
    assert ended(file) == 2
    assert send("a", 99).get(timeout=WAIT) == 99, "it has ended, and so the next one counts"


def test_equal_tasks_whose_first_fails_or_is_killed(
        worker: Workers, queue: str, make_app: NewApp, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, agents__visit={"unique": True}, examples__fail={"unique": True})
    first = worker(config=rules)
    app = make_app(queue)
    file = tmp_path / "visits"
    failing = [app.send_task("examples.fail", ("no",)) for _ in range(4)]
    for one in failing:
        with pytest.raises(Exception, match="no"):
            one.get(timeout=WAIT)
    sent = [app.send_task("agents.visit", ("a", 1, str(file), 3)) for _ in range(4)]
    eventually(lambda: visits(file), WAIT, what="the first")
    first.kill()
    worker(config=rules)
    assert [one.get(timeout=WAIT) for one in sent] == [1] * 4
    assert ended(file) == 1


def test_the_last_of_a_burst_runs(worker: Workers, queue: str, make_app: NewApp, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, agents__visit={"debounce": {"key": "agent_id", "wait": "700ms"}},
                   examples__echo={"debounce": {"wait": "2s", "at_most": "2s"}})
    app = make_app(queue)
    file = tmp_path / "visits"
    # Before the worker starts, because a burst may have gaps on a busy machine.
    # A worker handles several at once, and the last one must still win.
    sent = [app.send_task("agents.visit", ("a", number, str(file), 0)) for number in range(60)]
    other = app.send_task("agents.visit", ("b", 5, str(file), 0))
    worker(config=rules)
    assert [one.get(timeout=WAIT) for one in sent] == [59] * 60 and other.get(timeout=WAIT) == 5
    assert ended(file) == 2
    begin = time.monotonic()
    endless = []

    def has_run() -> bool:
        """The burst goes on until `at_most` has let a task run, and one more task begins the next burst."""
        is_ready = bool(endless) and endless[0].ready()
        endless.append(app.send_task("examples.echo", (len(endless),)))
        return is_ready

    eventually(has_run, WAIT, every=0.1, what="a run during the burst")
    answers = [one.get(timeout=WAIT) for one in endless]
    assert 2 <= len(set(answers)) <= (time.monotonic() - begin) / 2 + 1 and answers[-1] == len(endless) - 1


def test_who_sends_an_equal_task_gets_the_id_of_the_one_that_counts(
        worker: Workers, queue: str, chard: Command, redis: Redis, place: str, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, agents__visit={"unique": {"key": "agent_id", "while": "waiting"}})
    file = tmp_path / "visits"

    def call(agent: str, number: int) -> str:
        kwargs = json.dumps({"agent_id": agent, "number": number, "path": str(file), "seconds": 2})
        return chard("call", "agents.visit", "--kwargs", kwargs, "--config", rules)[0].strip()
    first = call("a", 1)
    assert call("a", 2) == first and call("b", 3) != first
    worker(config=rules)
    eventually(lambda: len(visits(file)) == 2, WAIT, what="both")
    assert call("a", 4) != first, "it runs already, and may not know what is new"
    eventually(lambda: ended(file) == 3, WAIT, what="all of them")
    eventually(lambda: not redis.zcard(f"{place}claims"), WAIT, what="no claim")


def test_a_redis_that_is_away_lets_nobody_pass(
        worker: Workers, queue: str, make_app: NewApp, services: Services, tmp_path: Path) -> None:
    rules = config(tmp_path, queue, agents__visit={"concurrency": {"limit": 2, "key": "agent_id"}})
    worker(config=rules)
    worker(config=rules)
    app = make_app(queue)
    file = tmp_path / "visits"
    visit(app, file, "a", range(30), 0.2)
    eventually(lambda: ended(file) >= 4, WAIT, what="some of them")
    services("stop", "redis")
    time.sleep(2)
    services("start", "redis")
    eventually(lambda: len({line[2] for line in visits(file) if line[0] == "end"}) == 30, WAIT, what="all of them")
    assert most_at_once(file)["a"] <= 4, "who ran meanwhile is known again within seconds"
