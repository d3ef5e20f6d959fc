"""Checkpoints and `once`: what the task asks the Swift process, and what it does with the reply."""

import asyncio
import enum
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import date, timedelta
from uuid import UUID

import chard_worker
import pytest
from celery.exceptions import Ignore, SoftTimeLimitExceeded
from chard_worker import ChardError, InDoubt, checkpoint, last_checkpoint, once, once_async
from chard_worker._protocol import channel
from chard_worker.state import State
from support.tasks import Child, ScriptedPool, define, deliver, drain

RUN, WAIT, DOUBT = ({"value": {"state": state}} for state in ("run", "wait", "doubt"))
OK = {"value": None}


def done(json):
    return {"value": {"state": "done", "json": json}}


def actions(calls):
    return [call["action"] for call in calls]


def without_ids(calls):
    return [{name: value for name, value in call.items() if name not in ("id", "attempt")} for call in calls]


def never():
    pytest.fail("the step ran")


@pytest.fixture(params=["once", "once_async"])
def step(request):
    def awaitable(function):
        async def run():
            return function()

        return function and run

    def run_async(name, work, in_doubt=None, **options):
        return asyncio.run(once_async(name, awaitable(work), in_doubt=awaitable(in_doubt), **options))

    return once if request.param == "once" else run_async


def test_outside_chard_each_feature_raises_and_runs_nothing():
    for call in lambda: checkpoint(1), last_checkpoint, lambda: once("a", never):
        with pytest.raises(ChardError, match="chard -A"):
            call()
    assert not hasattr(chard_worker, "missing") and "once" in dir(chard_worker)


def test_a_checkpoint_keeps_its_types_and_zero_is_not_missing(in_task):
    stored = '{"__type__": "date", "__value__": "2026-01-02"}'

    def body():
        checkpoint(date(2026, 1, 2))
        return [last_checkpoint("default") for _ in range(3)]

    _, result, calls = in_task(body, OK, {"value": stored}, {"value": "0"}, {"value": None})
    assert result == [date(2026, 1, 2), 0, "default"]
    assert without_ids(calls)[0] == {"name": "checkpoint", "json": stored}
    assert len({call["id"] for call in calls}) == 4


def test_a_new_step_runs_and_its_result_is_recorded_for_30_days(in_task, step):
    _, result, calls = in_task(lambda: step("pay", lambda: (1, 2)), RUN, done("[1, 2]"))
    assert result == [1, 2] and calls[0]["attempt"] == calls[1]["attempt"]
    begin = {"step": "pay", "had_no_effect": False, "lifetime": timedelta(days=30).total_seconds(), "scope": "client"}
    assert without_ids(calls) == [
        {"name": "once", "action": "begin", **begin},
        {"name": "once", "action": "finish", "json": "[1, 2]"},
    ]


def test_a_recorded_step_does_not_run(in_task, step):
    assert in_task(lambda: step("pay", never, in_doubt=never), WAIT, done('"receipt"'))[1] == "receipt"


def test_names_and_lifetimes_are_converted_without_loss(in_task, step):
    names = [7, UUID(int=1), enum.IntEnum("N", "ONE").ONE, enum.Enum("S", {"A": "a"}, type=str).A]
    _, _, calls = in_task(lambda: [step(name, never, lifetime=60) for name in names], *[done("1")] * 4)
    assert [call["step"] for call in calls] == ["7", str(UUID(int=1)), "1", "a"]
    assert calls[0]["lifetime"] == 60


def test_a_wrong_argument_is_rejected_before_the_step_begins(in_task):
    async def coroutine(): ...

    def generator():
        yield

    wrong = {
        "name": [None, True, 1.5, b"a", ("a", 1), "", "\ud800"],
        "work": ["receipt", coroutine, coroutine(), generator],
        "in_doubt": [True, coroutine],
        "lifetime": ["60", None, True, 0, -1, float("nan"), timedelta(0)],
        "doubt_on": [TimeoutError(), "TimeoutError", (int,)],
        "scope": ["all", None],
    }

    def body():
        for parameter, values in wrong.items():
            for value in values:
                with pytest.raises((TypeError, ValueError)):
                    once(**{"name": "pay", "work": never, parameter: value})
        return "rejected"

    assert in_task(body)[1:] == ("rejected", [])


def test_a_step_in_doubt_is_checked_before_it_runs_again(in_task, step):
    replies = DOUBT, WAIT, DOUBT, RUN, done("7")
    _, result, calls = in_task(lambda: step("pay", lambda: 7, in_doubt=lambda: None), *replies)
    assert result == 7 and [call.get("had_no_effect") for call in calls] == [False, True, False, True, None]


def test_a_step_in_doubt_without_a_check_raises(in_task, step):
    error = in_task(lambda: step("pay", never), DOUBT, OK)[1]
    assert isinstance(error, InDoubt) and "chard once resolve" in str(error)


@pytest.mark.parametrize(
    ("error", "action"),
    [(KeyError(), "leave"), (SoftTimeLimitExceeded(), "doubt"), (ConnectionResetError("secret"), "doubt")],
    ids=["raises", "time limit", "declared"],
)
def test_only_a_step_that_has_certainly_failed_may_run_again(in_task, step, error, action):
    def work():
        raise error

    end, _, calls = in_task(lambda: step("pay", work, doubt_on=(TimeoutError, ConnectionError)), RUN, OK)
    assert end.text.startswith(type(error).__name__) and actions(calls) == ["begin", action]
    assert "secret" not in str(calls)


def test_a_step_whose_result_is_not_json_is_done(in_task, step):
    def body():
        with pytest.raises(TypeError, match="will not run again"):
            step("pay", object)
        with pytest.raises(ChardError, match="is done"):
            step("pay", never, in_doubt=never)
        return "raised"

    _, result, calls = in_task(body, RUN, done(""), done(""))
    assert result == "raised" and actions(calls) == ["begin", "finish", "begin"] and calls[1]["json"] == ""


def test_a_coroutine_that_once_cannot_run_leaves_no_doubt(in_task):
    async def pay():
        never()

    end, _, calls = in_task(lambda: once("pay", lambda: pay(), doubt_on=Exception), RUN, OK)
    assert "once_async" in end.text and actions(calls) == ["begin", "leave"]


def test_once_async_records_a_plain_function(in_task):
    _, result, calls = in_task(lambda: asyncio.run(once_async("pay", lambda: 7)), RUN, done("7"))
    assert result == 7 and calls[1]["json"] == "7"


def test_once_async_does_not_need_the_default_executor(in_task):
    async def main():
        loop = asyncio.get_running_loop()
        finished = threading.Event()
        loop.set_default_executor(ThreadPoolExecutor(1))
        blocker = loop.run_in_executor(None, finished.wait, 30)
        result = await once_async("pay", lambda: 7)
        finished.set()
        return [result, await blocker]

    assert in_task(lambda: asyncio.run(main()), WAIT, RUN, done("7"))[1] == [7, True]


def test_a_cancellation_before_the_work_leaves_no_doubt(in_task):
    asked = threading.Event()
    cancelled = threading.Event()
    answer = ScriptedPool.call

    def slow_call(*arguments):
        asked.set()
        cancelled.wait(30)
        return answer(*arguments)

    async def main():
        task = asyncio.create_task(once_async("pay", never))
        await asyncio.to_thread(asked.wait, 30)
        task.cancel()
        cancelled.set()
        await asyncio.wait([task])
        return task.cancelled()

    ScriptedPool.call = slow_call
    _, is_cancelled, calls = in_task(lambda: asyncio.run(main()), RUN, OK)
    assert is_cancelled is True and actions(calls) == ["begin", "leave"]


def test_a_step_does_not_wait_for_itself(in_task):
    end, _, calls = in_task(lambda: once("pay", lambda: once("pay", never)), RUN, OK)
    assert "wait for itself" in end.text and actions(calls) == ["begin", "leave"]


def test_once_does_not_block_the_loop_that_runs_its_step(in_task):
    async def main():
        started = asyncio.Event()
        owner = asyncio.create_task(once_async("pay", lambda: started.set() or asyncio.sleep(0, 7)))
        await started.wait()
        with pytest.raises(ChardError, match="use once_async"):
            once("pay", never)
        return await owner

    assert in_task(lambda: asyncio.run(main()), RUN, WAIT, OK, done("7"))[1] == 7


def test_a_session_write_names_its_step_also_from_a_thread(app, in_task):
    def body():
        session = State(app).session("s")
        with ThreadPoolExecutor(1) as threads:
            once("pay", lambda: threads.submit(session.write, 1, step=5).result())
            session.delete()
            return str(threads.submit(checkpoint, 1).exception())

    _, advice, calls = in_task(body, RUN, {"value": 1}, done("1"), {"value": 1})
    writes = [(call["operation"], call["step"], call["within"]) for call in calls if call["name"] == "state"]
    assert writes == [("write", "5", "work pay"), ("delete", "", "")] and "copy_context" in advice


@pytest.mark.parametrize("how", ["ignores", "replaces", "is no step"])
def test_a_step_of_a_durable_process_that_raises_ignore_reports_a_failure(app, how):
    @define(app, bind=True)
    def task(self):
        if how == "replaces":
            self.replace(app.signature("other"))
        raise Ignore

    errback = "cleanup" if how == "is no step" else "chard.process.failed"
    child = Child(app)
    delivery = deliver(task.s(), link_error=app.signature(errback, ["order-7", 1]))
    child.run(delivery)
    sent = [one.headers["task"] for one in drain(app)]
    expected = {"ignores": ([errback], "FAILURE"), "replaces": (["other"], "PENDING"), "is no step": ([], "PENDING")}
    assert (sent, app.AsyncResult(delivery.id).state) == expected[how]


def test_a_superseded_run_stops_even_if_the_task_catches_exceptions(in_task):
    def body():
        try:
            checkpoint(1)
        except Exception:
            pass

    end, result, _ = in_task(body, {"error": "superseded"})
    assert (end.kind, result) == (channel.EXITED, None)
