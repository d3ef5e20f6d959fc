"""Steps and checkpoints under `celery worker`: the cases that `test_steps_contract.py` in `Tests/Interop` lacks."""

import subprocess
import sys
import textwrap
from unittest.mock import Mock
from uuid import uuid4

import pytest
from celery import signals
from celery.app import trace
from chard_worker import ChardError, checkpoint, last_checkpoint, once
from chard_worker._storage import attempt, connection, store
from redis.exceptions import ConnectionError
from support import ROOT
from support.tasks import define

ID = str(uuid4())
CHECKPOINT = f"chard-checkpoint-{{celery-task-meta-{ID}}}"


@pytest.fixture
def run(redis_app, redis):
    """Runs a function as a task, as Celery's worker would, and returns the tracer's outcome."""
    connection.connect = lambda _: redis

    def run(function, **request):
        task = define(redis_app, str(uuid4()), ignore_result=True)(lambda: function())
        signals.worker_init.send(Mock(app=redis_app, pool_cls="solo"))
        return trace.build_tracer(task.name, task, app=redis_app)(ID, (), {}, {"id": ID, **request})

    return run


def test_a_run_that_a_later_start_has_replaced_ends_without_a_state(run, redis):
    def first():
        checkpoint(1)
        redis.hset(CHECKPOINT, "fence", 2)
        once("a", lambda: checkpoint(2))

    assert run(first).info.state == "IGNORED"
    assert redis.hmget(CHECKPOINT, "data", "fence") == [b"1", b"2"] and redis.hget("chard-once-a", "reason")


@pytest.mark.parametrize(("stored", "is_repeat", "fence"), [(0, False, 1), (1, True, 2), (5, True, 5), (5, False, 5)])
def test_a_start_is_never_fenced_off_by_an_earlier_one(run, redis, stored, is_repeat, fence):
    redis.hset(CHECKPOINT, "fence", stored)
    request = {"delivery_info": {"redelivered": is_repeat}}
    assert run(lambda: last_checkpoint() or int(redis.hget(CHECKPOINT, "fence")), **request).retval == fence


def test_a_step_that_has_taken_effect_outlasts_an_outage(run, redis_server, clock):
    def work():
        redis_server.connected = False
        return 7

    attempt.time = clock
    clock.on_sleep = lambda: setattr(redis_server, "connected", True)
    assert run(lambda: once("a", work)).retval == 7
    redis_server.connected = False
    clock.on_sleep = lambda: None
    assert isinstance(run(lambda: once("b", pytest.fail)).info.retval, ChardError)


def test_a_step_runs_if_the_reply_to_its_start_is_lost(run, redis, clock):
    attempt.time = clock
    evaluate = redis.eval

    def lose_the_reply(*arguments):
        redis.eval = evaluate
        evaluate(*arguments)
        raise ConnectionError

    redis.eval = lose_the_reply
    assert run(lambda: once("a", lambda: 7)).retval == 7 and len(clock.sleeps) == 1


def test_an_app_without_redis_is_told_the_setting(app):
    with pytest.raises(ChardError, match="app.conf.chard_result_backend = "):
        store.of_app(app)
    for wrong in "redis://a", {"uri": "redis://a"}, {"url": 1}:
        app.conf.chard_result_backend = wrong
        with pytest.raises(ChardError, match="must be a dict"):
            store.of_app(app)
    app.conf.chard_result_backend = {"url": "redis+cluster://a", "key_prefix": "shop"}
    assert store.of_app(app).step_keys("a", {}) == ["shop_chard-once-a"]
    assert [len(store.of_app(app).step_keys(name, {"tenant_id": 1})) for name in ("a", "a}b")] == [2, 1]


def test_nothing_needs_linux():
    source = """
        import importlib, os, pkgutil, select, signal, socket, sys
        import celery.app.trace, celery.backends.cache, celery.bin.celery
        for name in "fcntl grp pwd resource termios".split():
            sys.modules[name] = None
        for module, names in {
            os: "fork getuid memfd_create sched_getaffinity O_CLOEXEC O_NONBLOCK",
            select: "epoll poll",
            signal: "SIGALRM SIGHUP SIGKILL SIGQUIT SIGRTMIN SIGUSR1 SIGUSR2",
            socket: "AF_UNIX",
        }.items():
            for name in names.split():
                delattr(module, name)
        import chard_worker.features, chard_worker._runtime, chard_worker._storage, chard_worker.testing
        for package in chard_worker._runtime, chard_worker._storage, chard_worker.testing:
            for module in pkgutil.iter_modules(package.__path__):
                importlib.import_module(f"{package.__name__}.{module.name}")
        assert not {"chard_worker._protocol", "chard_worker._child"} & set(sys.modules)
    """
    command = [sys.executable, "-c", textwrap.dedent(source)]
    done = subprocess.run(command, cwd=ROOT / "python", capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
