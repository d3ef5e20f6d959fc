"""`chard_worker.testing`. `test_steps_contract.py` in `Tests/Interop` compares its rules with both workers."""

import asyncio
import contextlib
import re
import subprocess
import sys
import threading
import unittest

import pytest
from celery import Celery, Task, _state
from celery.app import trace
from chard_worker import ChardError, checkpoint, checkpoint_async, last_checkpoint, once, once_async, outbox
from chard_worker.state import State, StateError, current_session
from chard_worker.testing import Chard, ChardMixin, Step, Worker
from support import ROOT
from support.tasks import define


@pytest.fixture
def chard():
    with Chard() as chard:
        yield chard


def test_apply_eager_mode_a_direct_call_and_a_plain_function_share_the_steps(app, chard):
    task = define(app)(lambda value: once("a", lambda: value))
    app.conf.task_always_eager = True
    assert [task.apply([1]).get(), task.delay(2).get(), task(3), task.run(4)] == [1] * 4
    task.apply([5], headers={"tenant_id": 7})
    assert chard.steps == [Step("a", "done", 1), Step("a", "done", 5, "7")]
    assert chard.steps == [chard.step("a"), chard.step("a", tenant=7)]
    with pytest.raises(LookupError, match="the steps are"):
        chard.step("b")


def test_each_eager_task_has_its_own_checkpoint_and_a_called_one_has_its_callers(app, chard):
    inner = define(app, "inner")(lambda: last_checkpoint("none"))
    outer = define(app, "outer")(lambda: checkpoint(1) or [inner.apply().result, inner()])
    assert outer.apply().get() == ["none", 1]


def test_an_async_task_runs_however_it_is_called(app, chard):
    @app.task(bind=True, autoretry_for=[KeyError])
    async def greet(self, session_id):
        await checkpoint_async(await once_async(session_id, lambda: asyncio.sleep(0, session_id)))
        if self.request.is_eager and not self.request.retries:
            raise KeyError
        return [last_checkpoint(), current_session().id]

    async def async_test():
        return [greet.apply(["b"]).get(), *await asyncio.gather(greet("c"), greet("d"))]

    assert greet.apply(["a"]).get() == ["a", "a"]
    assert asyncio.run(async_test()) == [["b", "b"], ["c", "c"], ["d", "d"]]
    with chard.crash(after_step="e"):
        asyncio.run(greet("e"))
    assert chard.step("e").state == "in doubt"


def test_a_crashed_task_stores_nothing_more_even_if_it_catches_everything(app, chard):
    @app.task
    def task(session_id, items):
        items.append("changed")
        for action in lambda: once("a", lambda: 1, in_doubt=lambda: 2), lambda: checkpoint(1), current_session().delete:
            with contextlib.suppress(BaseException):
                action()
        return items

    chard.session("s").create("kept")
    with chard.crash(before_step="a"):
        task("s", [])
        pytest.fail("the caller went on")
    assert (chard.steps, chard.checkpoints, chard.session("s").read().value) == ([Step("a", "in doubt")], [], "kept")
    assert chard.redeliver().get() == ["changed"]
    assert (chard.step("a").result, chard.checkpoints, chard.session("s").read()) == (2, [1], None)


def test_a_function_without_its_task_can_crash_and_run_again(chard):
    with chard.crash(after_checkpoint=2):
        for number in range(5):
            checkpoint(number)
    assert last_checkpoint() == 1


def test_a_crash_that_cannot_happen_fails_the_test(chard):
    with pytest.raises(AssertionError, match="no task reached after_step='typo'.*'a'"), chard.crash(after_step="typo"):
        once("a", lambda: 1)
    for wrong in {}, {"before_step": "a", "after_step": "a"}, {"after_checkpoint": 0}, {"after_checkpoint": "1"}:
        with pytest.raises((TypeError, ValueError)), chard.crash(**wrong):
            pass
    with pytest.raises(LookupError, match="no task"):
        chard.redeliver()


def test_all_state_and_a_redis_backend_need_no_server(chard):
    app = Celery(backend="redis://redis.invalid")
    app.conf.chard_session_ttl = 60
    result = define(app, bind=True)(lambda self: self.update_state(state="HALF")).apply(throw=True)
    assert app.AsyncResult(result.id).state == "HALF"
    state = State(app)
    state.session("s").create(1)
    state.metric("shop", "orders").increment(3)
    state.weights("model").store(b"weights")
    assert 0 < state.session("s").time_to_live().total_seconds() <= 60 and chard.agent("s").read() is None
    assert (state.metric("shop", "orders").read().total, state.weights("model").info().size) == (3, 7)
    assert state.weights("model").load().value == b"weights" and state.weights("model").delete()
    with pytest.raises(StateError, match="real Redis"):
        state.watch("session")


def test_the_outbox_checks_and_records_messages_also_in_eager_mode(app, chard, monkeypatch):
    task = define(app)(lambda *_, **__: pytest.fail("the task ran"))
    app.conf.task_always_eager = True
    monkeypatch.setattr("chard_worker.testing.outbox._follow_django", lambda _: lambda: False)
    result = outbox.enqueue(task.s(1, b=2), queue="mail")
    with pytest.raises(ValueError, match="priority"):
        outbox.enqueue(task.s(), priority=999)
    [message] = chard.outbox
    assert (message.name, message.args, message.kwargs, message.queue) == ("job", [1], {"b": 2}, "mail")
    assert message.headers["id"] == result.id and app.conf.task_always_eager


def test_nothing_remains_after_a_test(app):
    @app.task
    async def task():
        return await once_async("a", lambda: 1)

    def snapshot():
        owners = Task, Celery, State, trace, outbox, _state, task._get_current_object()
        return [dict(vars(one)) for one in owners], type(_state._task_stack), type(task.request_stack)

    class Case(ChardMixin):
        def runTest(self):
            assert self.chard.steps == [] and task.apply().get() == 1

    assert Case().run(unittest.TestResult()).wasSuccessful()
    before = snapshot()
    assert Case().run(unittest.TestResult()).wasSuccessful()
    assert snapshot() == before and "run" not in before[0][-1]
    with pytest.raises(ChardError, match="fixture `chard`"):
        once("a", lambda: 1)
    for thread in set(threading.enumerate()) - {threading.current_thread()}:
        thread.join(30)
        assert not thread.is_alive()


def test_the_plugin_imports_nothing_of_celery():
    own = ["chard_worker._moved", "chard_worker", "chard_worker.testing"]
    source = "import sys, chard_worker.testing; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", source], cwd=ROOT / "python", capture_output=True, text=True)
    assert re.findall(r"\b(?:celery|chard)\S*", done.stdout) == own, done.stderr


def test_all_tests_share_a_loop_but_not_its_tasks(app):
    @app.task
    async def task():
        return asyncio.get_running_loop(), asyncio.create_task(asyncio.sleep(600))

    outcomes = []
    for _ in range(2):
        with Chard():
            outcomes += [task.apply().get(), task.apply().get()]
    assert len({loop for loop, _ in outcomes}) == 1 and all(left.cancelled() for _, left in outcomes)


def test_a_real_worker_does_not_start_while_results_are_in_memory(chard):
    with pytest.raises(RuntimeError, match="only one of the two"), Worker("proj"):
        pass


STUBS = [
    'sys.modules["celery"] = mock.MagicMock()',
    'mock.patch("celery.Celery").start()',
    'mock.patch("celery.app.base.Celery").start()',
]


@pytest.mark.parametrize("stub", STUBS)
def test_the_plugin_accepts_a_suite_that_mocks_celery(stub, tmp_path):
    assert_passes(f"import sys\nfrom unittest import mock\n{stub}\ndef test_a(): pass\n", tmp_path)


@pytest.mark.parametrize("start", ["import pytest", "import chard_worker, pytest"])
def test_pytest_does_not_compile_the_package_again(start, tmp_path):
    source = """
from importlib.machinery import SourceFileLoader
from chard_worker._settings import routes
from chard_worker.testing import environment

def test_a():
    import chard_worker.settings.routes as by_old_path
    assert isinstance(environment.__loader__, SourceFileLoader) and by_old_path is routes
"""
    assert_passes(source, tmp_path, ("-c", f"{start}; raise SystemExit(pytest.main())"))


def assert_passes(source, tmp_path, program=("-m", "pytest")):
    (tmp_path / "test_a.py").write_text(source)
    (tmp_path / "conftest.py").write_text('pytest_plugins = ["chard_worker.testing"]\n')
    command = [sys.executable, *program, "-q", "-W", "error", "-p", "chard_worker.testing.plugin"]
    environment = {"PYTHONPATH": str(ROOT / "python"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
