"""Plays incidents with a Python app. The Overview must name the culprit within a minute, one click from the cause.

CHARD_TEST_SHOTS names a folder for pictures of each headline.
"""

import re
from collections.abc import Callable

import pytest
from support.incidents import CELERY, SOURCE, Overview, start
from support.page_fixtures import LOOKS, SHOTS, shoot
from support.python_apps import PythonApp
from support.waiting import stays

pytestmark = pytest.mark.chard

Check = Callable[..., None]


@pytest.fixture
def proj(redis_proj: PythonApp) -> PythonApp:
    return redis_proj.write(SOURCE, task_ignore_result=True, worker_send_task_events=True)


@pytest.fixture
def check(request: pytest.FixtureRequest, tell: Callable[[str], None]) -> Check:
    def run(overview: Overview, headline: str, cause: str, each: Callable[[], object] = lambda: None) -> None:
        seconds = overview.wait(headline, each)
        tell(f"after {seconds:.0f} s: {overview.text('.verdict')}")
        assert cause in overview.text("main", overview.link())
        assert "add workers" not in overview.text(".verdict").lower()
        for look in LOOKS if SHOTS else ():
            browser = request.getfixturevalue("chromium")
            browser.look(**LOOKS[look])
            browser.open(overview.url)
            shoot(browser, f"{request.node.name}-{look}")

    return run


def watch(proj: PythonApp, workers: int = 1) -> Overview:
    overview = Overview(proj)
    overview.wait(f"No problems.*{workers} workers? online", selector=".verdict")
    return overview


def send(proj: PythonApp, name: str, *args: object, count: int = 1) -> None:
    for _ in range(count):
        proj.send(name, *args, ignore_result=True)


@pytest.mark.parametrize("program", ["chard", "celery"])
def test_a_bad_deploy_on_one_of_three_workers(proj: PythonApp, check: Check, program: str) -> None:
    command = [*CELERY, "worker"] if program == "celery" else None
    for _ in range(2):
        proj.start("-c", "1", command=command, CHARD_APP_VERSION="1.4")
    overview = watch(proj, 2)
    bad = proj.start("-c", "1", command=command, CHARD_APP_VERSION="1.5", BROKEN="1")
    version = "" if command else " (version 1.5)"
    headline = re.escape(f"{bad.name}{version} fails shop.charge with KeyError")
    check(overview, headline, "KeyError", lambda: send(proj, "shop.charge", count=3))
    assert overview.text(".changes").count("Deployed version") == (0 if command else 1)


def test_a_retry_storm(proj: PythonApp, check: Check) -> None:
    proj.start("-c", "2")
    overview = watch(proj)
    send(proj, "seeds.order", count=2)
    check(overview, "Task seeds.order keeps retrying after ConnectionError", "the supplier refuses")


@pytest.mark.parametrize(("earlier_runs", "verb"), [(25, "is stuck"), (0, "may be stuck")])
def test_a_hung_socket(proj: PythonApp, check: Check, earlier_runs: int, verb: str) -> None:
    worker = proj.start("-c", "2")
    overview = watch(proj)
    send(proj, "crm.sync", count=earlier_runs)
    send(proj, "crm.sync", True, count=2)
    try:
        headline = rf"Task crm.sync {verb} on {worker.name} at \S*proj.py:\d+ in sync"
        check(overview, headline, "near.recv(1)", lambda: send(proj, "add", 1, 1))
    finally:
        worker.kill()


def test_a_leak_among_ten_innocent_tasks(proj: PythonApp, check: Check) -> None:
    proj.start("-c", "2")
    overview = watch(proj)

    def traffic() -> None:
        for number in range(10):
            send(proj, f"innocent.{number}", 5000 * (number + 1))
        send(proj, "images.resize")

    check(overview, r"Task images.resize leaks about [45](\.\d+)? MiB per run", "images.resize", traffic)
    assert "innocent" not in overview.text(".verdict")


def test_children_killed_for_memory(proj: PythonApp, check: Check) -> None:
    proj.start("-c", "1")
    overview = watch(proj)

    def traffic() -> None:
        send(proj, "images.resize", 20)
        send(proj, "mail.send")

    check(overview, "killed.* for memory: task images.resize leaks", "images.resize", traffic)
    assert "ran mail.send" in overview.text(".verdict")


def test_a_healthy_celery_fleet_stays_green_until_a_second_beat_starts(redis_proj: PythonApp) -> None:
    schedule = {"watering": {"task": "water", "schedule": 2.0}, "nightly": {"task": "pid", "schedule": 86400.0}}
    proj = redis_proj.write(SOURCE, beat_schedule=schedule)
    for _ in range(2):
        proj.start("-c", "1", "-E", command=[*CELERY, "worker"])
    start(proj, "celery-beat", *CELERY, "beat")
    overview = watch(proj, 2)
    turns = iter(range(1000))

    def is_green() -> bool:
        turn = next(turns)
        send(proj, "shop.charge", count=4)
        if turn % 5 == 4:
            send(proj, "shop.charge", True)
            send(proj, "export.poll")
        assert overview.text(".verdict h1") == "No problems"
        return True

    stays(is_green, 75, 1)
    beat = start(proj, "chard-beat", proj.chard, "-A", "proj", "beat")
    overview.wait("Two beats send watering")
    beat.wait_for_log("water runs twice as often as this beat sends it", 90)


def test_a_queue_stalls_while_another_moves(proj: PythonApp, check: Check) -> None:
    proj.start("-c", "1")
    stalled = proj.start("-c", "1", "-Q", "mail", "--prefetch-multiplier", "1", command=[*CELERY, "worker"])
    overview = watch(proj, 2)
    proj.client.control.rate_limit("add", "1/h", destination=[stalled.name], reply=True)
    for _ in range(10):
        proj.send("add", 1, 1, queue="mail", ignore_result=True)
    check(overview, "Queue mail is stalled", stalled.name, lambda: send(proj, "shop.charge"))


def test_a_restarted_monitor_knows_the_failures_and_marks_a_rollout_that_it_missed(proj: PythonApp) -> None:
    old = proj.start("-c", "1", CHARD_APP_VERSION="1.4")
    overview = watch(proj)
    send(proj, "shop.charge", True, count=3)
    overview.wait("Task shop.charge keeps failing")
    overview.process.stop(30)
    old.stop(30)
    for _ in range(2):
        proj.start("-c", "1", CHARD_APP_VERSION="1.5")
    overview = Overview(proj)
    overview.wait("Task shop.charge keeps failing")
    overview.wait("Deployed version 1.5 of proj", selector=".changes")
    assert overview.text(".changes").count("Deployed version") == 1
