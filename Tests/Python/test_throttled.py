"""The exception `Throttled`, and the options that tasks share."""

import asyncio
import contextlib
import pickle
import time
from datetime import timedelta
from email.utils import formatdate

import pytest
from celery import Celery, Task
from celery.app.task import Context
from celery.exceptions import Ignore
from chard_worker import Throttled
from chard_worker._patches import waits
from chard_worker.options import InvalidOptions, check_app


def test_a_delay_has_the_forms_of_retry_after():
    delays = 30, "30", " 1.5 ", timedelta(minutes=1), -5, "Wed, 21 Oct 2015 07:28:00 GMT"
    assert [Throttled(one).seconds for one in delays] == [30, 30, 1.5, 60, 0, 0]
    in_a_day = formatdate(time.time() + 86_400, usegmt=True)
    assert 86_000 < Throttled(in_a_day).seconds <= 86_400
    assert repr(pickle.loads(pickle.dumps(Throttled(2)))) == "Throttled(2.0)"


@pytest.mark.parametrize("delay", [None, True, "", "soon", float("nan"), [1], 1_800_000_000, float("inf")])
def test_any_other_delay_is_an_error(delay):
    with pytest.raises(ValueError, match="Throttled (needs seconds|waits for at most)"):
        Throttled(delay)


@pytest.mark.parametrize(("header", "shown"), [(2, 1), (9, 0), (-1, 3), ("2", 3), (None, 3)])
def test_waits_are_hidden_from_the_task_but_not_from_its_checkpoints(header, shown):
    request = Context({"retries": 3, waits.HEADER: header})
    waits.hide(request)
    assert (request.retries, waits.attempt(request)) == (shown, 3)


def test_an_eager_call_runs_again_at_once_and_then_fails():
    app = Celery("shop", broker="amqp://broker.invalid")

    @app.task(bind=True, shared=False, max_retries=2)
    def call(self, times):
        if self.request.retries < times:
            raise Throttled(3600)
        return times

    assert call.apply((2,)).get() == 2
    with pytest.raises(Throttled):
        call.apply((3,)).get()


BUSY = (TimeoutError, Throttled)


def logs(task, call):
    try:
        call()
    except BaseException:
        pass


def retries(task, call):
    try:
        call()
    except Exception as error:
        raise task.retry(exc=error, args=("other",)) from error


def replaces(task, call):
    try:
        call()
    except Exception:
        return task.replace(task.s("other"))


def converts(task, call):
    try:
        call()
    except Exception as error:
        raise KeyError from error


def ignores(task, call):
    try:
        call()
    except Exception:
        raise Ignore from None


def passes_it_to_a_general_handler(task, call):
    with contextlib.suppress(Exception):
        try:
            call()
        except Throttled:
            raise


def names_it_elsewhere(task, call):
    with contextlib.suppress(Throttled):
        pass
    with contextlib.suppress(Exception):
        call()


def names_it(task, call):
    try:
        call()
    except Throttled:
        pass


def names_a_tuple(task, call):
    try:
        call()
    except BUSY:
        pass


def suppresses_it(task, call):
    with contextlib.suppress(Throttled):
        call()


def only_creates_it(task, call):
    Throttled(1)


class Server:
    """It throttles the first request."""

    def __init__(self):
        self.runs = []

    def __call__(self):
        if len(self.runs) == 1:
            raise Throttled(3600)


def runs_with(handler, **options):
    app = Celery("shop", broker="amqp://broker.invalid")
    server = Server()

    @app.task(bind=True, shared=False, **options)
    def call(self, name):
        server.runs.append(name)
        handler(self, server)

    assert call.apply(("own",)).state == "SUCCESS"
    return server.runs


@pytest.mark.parametrize("options", [{}, {"autoretry_for": (Exception,), "retry_kwargs": {"args": ("other",)}}])
@pytest.mark.parametrize(
    "handler", [logs, retries, replaces, converts, ignores, passes_it_to_a_general_handler, names_it_elsewhere]
)
def test_it_takes_effect_after_a_general_handler(handler, options):
    assert runs_with(handler, **options) == ["own", "own"]


@pytest.mark.parametrize("handler", [names_it, names_a_tuple, suppresses_it, only_creates_it])
def test_it_has_no_effect_if_it_is_handled_by_name_or_never_raised(handler):
    assert runs_with(handler) == ["own"]


def test_it_takes_effect_after_a_handler_in_a_base_class():
    class Logging(Task):
        def __call__(self, *args):
            with contextlib.suppress(Exception):
                self.run(*args)

    assert runs_with(lambda task, call: call(), base=Logging) == ["own", "own"]


def test_it_takes_effect_after_gather_has_returned_it():
    app = Celery("shop", broker="amqp://broker.invalid")
    server = Server()

    async def request():
        server()

    @app.task(shared=False)
    async def call():
        server.runs.append("own")
        await asyncio.gather(request(), return_exceptions=True)

    assert call.apply().state == "SUCCESS" and len(server.runs) == 2


def test_tasks_must_agree_on_a_shared_rule():
    def task(): ...

    app = Celery("shop", broker="amqp://broker.invalid")
    for name, rate in ("a", ["5/m", "1/1s"]), ("b", ["1/s", "5/60s"]), ("c", "2/s"):
        app.task(name=name, shared=False, chard={"throttle": {"name": "crm", "rate": rate}})(task)
    with pytest.raises(InvalidOptions) as error:
        check_app(app)
    assert str(error.value).startswith(
        'the tasks a and c share the throttle "crm", but one has [1/s, 5/m] with 0 keys and the other [2/s] with 0 keys'
    )
