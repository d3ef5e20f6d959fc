"""Steps, checkpoints and session writes follow the same rules in memory, under Celery and under Chard.

In `celery-chard` and `chard-celery`, the two workers take turns, so each continues what the other has stored.
"""

import base64
import contextlib
import itertools
import json
import os
import sys
from uuid import uuid4

import pytest
from celery import Celery
from conftest import CHARD, clean_environment
from support.private_redis import PrivateRedis
from support.python_apps import PYTHON, PythonApp
from support.services import ROOT
from support.waiting import eventually

APPS = ROOT / "Tests/Interop/apps/contract"
sys.path += [str(ROOT / "python"), str(APPS)]
import steps_app  # noqa: E402
from chard_worker.testing import Chard  # noqa: E402

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]
PREFIX = "staging:shop_"


class Runner:
    """`run` returns the task's result, the name of its exception, or "crashed"."""

    def __init__(self, folder):
        self.folder = folder
        self.name = str(uuid4())
        self.ids = []

    def notes(self, kind, ids=None):
        files = [self.folder / f"{id}.notes" for id in ids or dict.fromkeys(self.ids)]
        lines = [line for file in files if file.exists() for line in file.read_text().split("\n")[:-1]]
        return [value for one, value in map(json.loads, lines) if one == kind]

    @property
    def effects(self):
        return self.notes("effect")

    def run(self, task, *args, headers=None, task_id=None, crash=None, **kwargs):
        self.ids.append(task_id or str(uuid4()))
        self.last = task, args, kwargs, headers
        return self.deliver(crash)


class InMemory(Runner):
    def __init__(self, folder, chard):
        super().__init__(folder)
        self.chard = chard

    def deliver(self, crash):
        task, args, kwargs, headers = self.last
        place = {crash: self.name if "step" in crash else 2} if crash else None
        with self.chard.crash(**place) if place else contextlib.nullcontext():
            getattr(steps_app, task).apply(args, kwargs, task_id=self.ids[-1], headers=headers)
        return "crashed" if crash else self.notes("end", self.ids[-1:])[-1]

    def redeliver(self):
        self.chard.redeliver()
        return self.notes("end", self.ids[-1:])[-1]


class OnWorkers(Runner):
    def __init__(self, site, queues):
        super().__init__(site.folder)
        self.site = site
        self.queues = itertools.cycle(queues)

    def send(self, **more):
        task, args, kwargs, headers = self.last
        self.queue = next(self.queues)
        if self.queue == "chard" and (held := self.folder / f"{self.ids[-1]}.held").exists():
            held.unlink()
            self.site.open(self.ids[-1])
            return
        options = {"task_id": self.ids[-1], "queue": self.queue, "headers": {**(headers or {}), **more}}
        self.site.client.send_task(f"steps_app.{task}", args, kwargs, ignore_result=True, **options)

    def deliver(self, crash=None, **headers):
        ends = len(self.notes("end", self.ids[-1:]))
        if crash:
            (self.folder / f"{self.ids[-1]}.{crash}").touch()
        self.send(**headers)
        [outcome] = eventually(lambda: self.notes("end", self.ids[-1:])[ends:], what="the task's end")
        if crash and "step" in crash and self.queue == "celery":
            # Saves the 15 s after which a dead process's step is in doubt.
            self.site.redis.hset(f"{PREFIX}chard-once-{self.name}", "until", 1)
        if self.last[0] == "export" and isinstance(outcome, list):
            key = f"{PREFIX}chard-checkpoint-{{{PREFIX}celery-task-meta-{self.ids[-1]}}}"
            eventually(lambda: not self.site.redis.exists(key), what="the deletion of the checkpoint")
        return outcome

    def redeliver(self):
        try:
            return self.deliver(**{"x-chard-again": True, "x-chard-redelivered": True})
        finally:
            self.site.open(self.ids[-1])


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("contract")
    (folder / "keys").write_bytes(base64.b64encode(os.urandom(32)))
    with contextlib.ExitStack() as ends:
        server = PrivateRedis(folder / "redis")
        ends.callback(server.kill)
        variables = {"CONTRACT_URL": server.url, "PYTHONPATH": f"{ROOT / 'python'}:{APPS}"}
        site = PythonApp(folder, server.url, server.url, CHARD, clean_environment() | variables)
        ends.callback(site.close)
        site.redis = server.client
        site.client = Celery(broker=server.url, set_as_current=False)
        site.client.conf.broker_transport_options = {"global_keyprefix": "staging:"}
        words = "-A", "steps_app", "worker", "--without-gossip", "-c", "2"
        site.start("-Q", "celery", command=[PYTHON, "-m", "celery", *words], wait=False)
        site.start("-Q", "chard", command=[CHARD, *words], wait=False, REQUEUE="1")
        for worker in site.workers:
            worker.wait_ready()
        yield site


@pytest.fixture(params=["memory", "celery", "chard", "celery-chard", "chard-celery"])
def on(request, tmp_path, monkeypatch):
    if request.param != "memory":
        yield OnWorkers(request.getfixturevalue("site"), request.param.split("-"))
        return
    monkeypatch.setattr(steps_app, "folder", tmp_path)
    with Chard() as chard:
        yield InMemory(tmp_path, chard)


def test_a_step_runs_once_and_everyone_gets_its_first_result(on):
    assert [on.run("pay", on.name, {"receipt": f"é{number}"}) for number in range(3)] == [{"receipt": "é0"}] * 3
    assert on.effects == [{"receipt": "é0"}]


def test_a_step_that_has_raised_runs_again_unless_it_is_in_doubt(on):
    assert on.run("pay", on.name, 1, error="KeyError") == "KeyError"
    assert on.run("pay", on.name, 2, error="TimeoutError") == "TimeoutError"
    assert on.run("pay", on.name, 3) == "InDoubt"
    assert (on.run("pay", on.name, 4, found=None), on.effects) == (4, [4])


def test_a_step_whose_result_is_not_json_is_done(on):
    assert [on.run("pay", on.name, value) for value in ("not JSON", 1)] == ["TypeError", "ChardError"]


def test_a_step_is_forgotten_after_its_lifetime(on):
    assert on.run("pay", on.name, 1, lifetime=0.001) == 1
    eventually(lambda: on.run("pay", on.name, 2) == 2, what="the step's expiry")


def test_a_name_belongs_to_the_tenant_and_the_client(on):
    def pay(value, scope="client", name=on.name, **headers):
        return on.run("pay", name, value, scope=scope, headers=headers)

    assert [pay(1, tenant_id=7), pay(2, tenant_id="7"), pay(3, tenant_id=8), pay(4)] == [1, 1, 3, 4]
    both = {"tenant_id": 7, "chard_client": "web"}
    assert [pay(5, **both), pay(6, **both), pay(7, "tenant", **both), pay(8, "global", **both)] == [5, 5, 1, 4]
    for value, tenant in enumerate(['é "/\\\x7f\n😀', "", True, 1.5, [1, "a"]]):
        name = f"{on.name}{{é}}" if value % 2 else f"{on.name}{{}}"
        assert [pay(value, name=name, tenant_id=tenant), pay(-1, name=name, tenant_id=tenant)] == [value, value]


def test_a_task_and_the_task_that_it_sends_share_a_step(on):
    child = str(uuid4())
    assert on.run("pay_and_send", on.name, child, headers={"tenant_id": 7, "chard_client": "web"}) == "parent"
    assert eventually(lambda: on.notes("end", [child]), what="the end of the sent task") == ["parent"]


def test_create_or_else_update_is_applied_once(on):
    assert on.run("add_to_cart", on.name, crash="after_step") == "crashed"
    assert on.redeliver() == ["tea"]


def test_a_retry_keeps_its_steps_and_its_checkpoint(on):
    assert (on.run("pay_and_retry", on.name, headers={"tenant_id": 7}), on.effects) == ([0, "retried"], [0])


def test_steps_in_async_tasks_and_in_threads(on):
    assert (on.run("pay_async", on.name, 1), on.effects) == ([1, 1, True], [1])
    assert on.run("pay_in_thread", on.name, 2) == ["ChardError", 1]


def test_a_crash_before_the_effect_leaves_the_step_in_doubt(on):
    assert on.run("pay", on.name, 1, crash="before_step") == "crashed"
    assert (on.redeliver(), on.effects) == ("InDoubt", [])
    assert (on.run("pay", on.name, 2, found=None), on.effects) == (2, [2])


def test_a_crash_after_the_effect_repeats_neither_the_step_nor_a_write(on):
    assert on.run("pay_into_session", on.name, on.name, crash="after_step") == "crashed"
    assert (on.redeliver(), on.effects) == (["before", "inside", "after"], [1])


@pytest.mark.parametrize(("crash", "start"), [("before_checkpoint", 1), ("after_checkpoint", 2)])
def test_a_task_resumes_after_a_crash_and_writes_each_page_once(on, crash, start):
    assert on.run("export", on.name, padding=5000 * (start - 1), crash=crash) == "crashed"
    assert on.redeliver() == [start, [0, 1, 2]]


def test_a_checkpoint_outlives_a_failure_and_is_deleted_at_a_success(on):
    id = f"export-{on.name}"
    assert on.run("export", on.name, fail_at=2, task_id=id) == "KeyError"
    assert [on.run("export", on.name, task_id=id)[0] for _ in range(2)] == [2, 0]


@pytest.mark.parametrize("queue", ["celery", "chard"])
def test_a_checkpoint_waits_for_a_broken_connection_and_a_full_redis(site, queue):
    on = OnWorkers(site, [queue])
    redis = site.redis
    on.deliver = lambda _: on.send()
    on.run("save_progress", on.name)
    eventually(lambda: on.effects, what="the task's start")
    if on.queue == "celery":
        # Celery's worker exits if a full Redis rejects its early acknowledgement.
        id = on.ids[-1]
        eventually(lambda: not any(id in one for one in redis.hvals("staging:unacked")), what="the acknowledgement")
    # Redis holds the write back, so that its connection can be cut before the reply.
    redis.client_pause(60_000, all=False)
    try:
        site.open(on.name)

        def writers():
            return [one for one in redis.client_list() if "b" in one["flags"] and one["cmd"].startswith("eval")
                    and "broker" not in one["name"] and int(one["argv-mem"]) > 0]

        for one in eventually(writers, what="the write"):
            redis.client_kill_filter(_id=one["id"])
        redis.config_resetstat()
        redis.config_set("maxmemory", 1)
        redis.client_unpause()
        eventually(lambda: redis.info("commandstats").get("cmdstat_hset", {}).get("rejected_calls", 0) >= 2
                   or on.notes("end"), what="rejected writes")
    finally:
        redis.config_set("maxmemory", 0)
        redis.client_unpause()
    assert eventually(lambda: on.notes("end"), what="the task's end") == ["half"]


@pytest.mark.parametrize("queues", [("celery", "chard"), ("chard", "celery")], ids="-".join)
def test_a_worker_waits_for_the_step_that_the_other_is_running(site, queues):
    on = OnWorkers(site, queues)
    key = PREFIX + "chard-once-{}"
    on.deliver = lambda _: on.send()
    on.run("pay_slowly", on.name)
    eventually(lambda: on.effects, what="the step's start")
    until = site.redis.hget(key.format(on.name), "until")
    on.run("pay", on.name, "second")
    if queues[0] == "celery":
        eventually(lambda: site.redis.hget(key.format(on.name), "until") > until, what="the step's renewal")
    site.open(on.name)
    eventually(lambda: on.notes("end") == ["slow", "slow"], what="both results")
    assert on.effects == ["slow"] and site.redis.hget(key.format(on.name), "answer").startswith("chard:1:")


def test_an_operator_resolves_a_step_that_celery_has_left_in_doubt(site):
    on = OnWorkers(site, ["celery"])
    headers = {"tenant_id": 7}
    assert on.run("pay", on.name, 1, error="TimeoutError", headers=headers) == "TimeoutError"
    assert json.loads(site.redis.get(f"{PREFIX}chard-once.owner.{on.ids[0]}")) == headers
    (site.folder / "proj.py").write_text("from steps_app import app")
    done = site.run("once", "resolve", on.name, "--done", '"by hand"')
    assert done.returncode == 0, done.stderr
    assert on.run("pay", on.name, 2, headers=headers) == "by hand"
