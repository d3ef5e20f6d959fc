"""Checkpoints and `once`: what the task asks the Swift process, and what it does with the reply."""

import asyncio
from datetime import date, timedelta

import chard_worker
import pytest
from celery.exceptions import SoftTimeLimitExceeded
from chard_worker import ChardError, InDoubt, channel, checkpoint, last_checkpoint, once, once_async

WORK, CHECK, ECHO = {"do": "work"}, {"do": "in_doubt"}, {"error": "failed", "text": "the step failed"}


def without_ids(calls):
    return [{name: value for name, value in call.items() if name != "id"} for call in calls]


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

    _, result, calls = in_task(body, {}, {"value": stored}, {"value": "0"}, {"value": None})
    assert result == [date(2026, 1, 2), 0, "default"]
    assert without_ids(calls)[0] == {"name": "checkpoint", "json": stored}
    assert len({call["id"] for call in calls}) == 4


def test_a_new_step_runs_and_its_result_is_recorded_for_30_days(in_task, step):
    _, result, calls = in_task(lambda: step("pay", lambda: (1, 2)), WORK, {"value": "[1, 2]"})
    assert result == [1, 2] and calls[0]["id"] == calls[1]["id"]
    assert without_ids(calls) == [
        {"name": "once", "step": "pay", "in_doubt": False, "lifetime": timedelta(days=30).total_seconds()},
        {"name": "step", "json": "[1, 2]"},
    ]


def test_a_recorded_step_does_not_run(in_task, step):
    assert in_task(lambda: step("pay", never, in_doubt=never), {"value": '"receipt"'})[1] == "receipt"


def test_a_step_in_doubt_is_checked_before_it_runs_again(in_task, step):
    _, result, calls = in_task(lambda: step("pay", lambda: 7, in_doubt=lambda: None), CHECK, WORK, {"value": "7"})
    assert result == 7 and calls[0]["in_doubt"] and [call["json"] for call in calls[1:]] == ["null", "7"]


def test_a_step_in_doubt_without_a_check_raises(in_task):
    assert isinstance(in_task(lambda: once("pay", never), {"error": "in_doubt"})[1], InDoubt)


@pytest.mark.parametrize(
    ("outcome", "raised", "is_in_doubt"),
    [(KeyError(), "KeyError", False), (SoftTimeLimitExceeded(), "SoftTime", True), (object(), "TypeError", True)],
    ids=["raises", "time limit", "result is not JSON"],
)
def test_only_a_step_that_has_certainly_failed_may_run_again(in_task, step, outcome, raised, is_in_doubt):
    def work():
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    end, _, calls = in_task(lambda: step("pay", work), WORK, ECHO)
    assert end.text.startswith(raised) and "json" not in calls[1]
    assert calls[1].get("interrupted", False) is is_in_doubt


def test_a_superseded_run_stops_even_if_the_task_catches_exceptions(in_task):
    def body():
        try:
            checkpoint(1)
        except Exception:
            pass

    end, result, _ = in_task(body, {"error": "superseded"})
    assert (end.kind, result) == (channel.EXITED, None)
