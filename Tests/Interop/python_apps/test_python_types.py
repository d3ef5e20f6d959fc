"""Typed options, typed results and the async clients, with a real worker and a real Redis."""

import os
import subprocess
import sys
import sysconfig

import pytest
from support.python_apps import WAIT
from support.services import ROOT

pytestmark = pytest.mark.chard


def python(proj, source, interpreter=sys.executable, *paths):
    environment = {**proj.environment, "PYTHONPATH": os.pathsep.join([str(ROOT / "python"), *paths])}
    command = [interpreter, "-c", source]
    return subprocess.run(command, cwd=proj.folder, env=environment, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("options", ["acks_late=True, debounce=0", "unique={'key': 'ordr'}"])
def test_a_test_and_the_worker_report_the_same_mistakes(redis_proj, options):
    proj = redis_proj.write(f"from chard_worker import Options\n@app.task(chard=Options({options}))\ndef t(order): ...")
    checked = python(proj, "import proj, chard_worker.options as options; options.check_app(proj.app)")
    message = checked.stderr.partition("InvalidOptions: ")[2]
    done = proj.run("worker", "-c", "1")
    assert message and done.returncode == 1 and f"error: {message}" in done.stderr, done.stderr


def test_an_async_task_keeps_its_types_and_its_loop_runs_while_redis_is_stalled(redis_proj, redis_broker):
    proj = redis_proj.write("""
        from dataclasses import dataclass
        from chard_worker import checkpoint_async, last_checkpoint_async, once_async
        from chard_worker.state import current_session

        @dataclass
        class Page:
            span: tuple[int, int]

        @app.task(name="typed")
        async def typed(session_id):
            session = current_session(as_type=Page)
            note("ready")
            gate()
            calls = asyncio.gather(checkpoint_async(Page((1, 2))), session.write_async(Page((3, 4))))
            for _ in range(10):
                await asyncio.sleep(0.01)
            note("responsive", calls.done())
            await calls
            steps = [await once_async("s", work, as_type=Page) for work in (lambda: Page((5, 6)), lambda: 1 / 0)]
            return repr([await last_checkpoint_async(Page((0, 0))), (await session.read_async()).value, *steps])
    """)
    proj.start("-P", "solo")
    result = proj.send("typed", "s")
    proj.noted("ready")
    redis_broker.freeze()
    try:
        proj.open()
        assert proj.noted("responsive") == [[False]]
    finally:
        redis_broker.thaw()
    assert result.get(WAIT) == "[Page(span=(1, 2)), Page(span=(3, 4)), Page(span=(5, 6)), Page(span=(5, 6))]"


def test_a_producers_loop_runs_while_the_broker_is_stalled(redis_proj, redis_broker):
    proj = redis_proj.write("""
        from chard_worker.processes import Processes
        from chard_worker.state import State

        async def main():
            state, processes = State(app), Processes(app)
            calls = [asyncio.create_task(call) for call in (
                state.session("s").read_async(), state.watch_async("session"), state.metric("a", "b").read_async(),
                processes.start_async("order"), processes.handle("order-7").result_async(),
            )]
            for _ in range(10):
                await asyncio.sleep(0.01)
            for call in calls:
                call.cancel()
            await asyncio.wait(calls)
            print(all(call.cancelled() for call in calls))
    """)
    redis_broker.freeze()
    try:
        done = python(proj, "import asyncio, proj; asyncio.run(proj.main())")
    finally:
        redis_broker.thaw()
    assert (done.stdout, done.stderr) == ("True\n", "")


def test_a_pydantic_model_is_restored(redis_proj):
    """Pydantic comes with Chroma, and Celery from the virtualenv of the tests."""
    source = """if True:
        import datetime, pydantic, pytest, typing
        from chard_worker._runtime import stored

        class Receipt(pydantic.BaseModel, strict=True):
            day: datetime.date = pydantic.Field(alias="Day")
            lines: dict[int, tuple[int, int]]

        value = [Receipt(Day=datetime.date(2026, 1, 2), lines={1: (2, 3)})]
        restore = stored.restorer(list[Receipt], "it")
        assert restore(stored.kombu_json.loads(stored.dumps(value))) == value

        class Aliased(pydantic.BaseModel):
            out: int = pydantic.Field(default=0, serialization_alias="Out")
            into: int = pydantic.Field(validation_alias="In")
            hidden: int = pydantic.Field(default=0, exclude=True)

        class Login(pydantic.BaseModel):
            tokens: list[pydantic.SecretStr | None]

        class Page(pydantic.BaseModel, typing.Generic[T := typing.TypeVar("T")]):
            items: list[T]

        def check(one, kind=None):
            stored.check(one, stored.dumps(one), stored.restorer(kind or type(one), "it"), "it")

        check(value[0])
        check(Page(items=[1]), Page[int])
        check(Aliased(out=4, In=5))
        pytest.raises(stored.Changed, check, Aliased(In=5, hidden=6)).match("hidden")
        pytest.raises(TypeError, stored.restorer, list[Login], "it").match("masks its SecretStr")
        pytest.raises(TypeError, stored.dumps, Login(tokens=["secret"])).match("would mask")
        restore([{"Day": "secret"}])
    """
    done = python(redis_proj.write(), source, ROOT / ".run/stores-venv/bin/python", sysconfig.get_path("purelib"))
    assert done.stderr.endswith("item 0: Day: date_parsing\n"), done.stderr


@pytest.mark.parametrize("pool", ["prefork", "solo"])
def test_an_async_task_runs_inline_and_as_an_errback(redis_proj, pool):
    proj = redis_proj.write("""
        @app.task(name="double")
        async def double(number):
            return 2 * number

        @app.task(name="errback")
        async def errback(request, exc, traceback):
            note("failed", request.args[0], await double(1))

        @app.task(name="fail")
        async def fail(how):
            os._exit(1) if how == "crash" else 1 / 0

        @app.task(name="inline")
        def inline():
            return [double.apply([1]).result, double.map([2]).apply().result]
    """)
    proj.start("-P", pool, "-c", "1")
    assert proj.call("inline") == [2, [4]]
    assert proj.send("celery.starmap", {"task": "double"}, [[3]]).get(WAIT) == [6]
    # An errback runs before its task has ended, so a crash that followed it could take that task along.
    ways = ["crash", "raise"] if pool == "prefork" else ["raise"]
    for count, how in enumerate(ways, 1):
        proj.send("fail", how, link_error={"task": "errback", "args": [], "kwargs": {}, "options": {}})
        assert proj.noted("failed", count)[-1] == [how, 2]
