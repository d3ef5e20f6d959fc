"""Which parameter each argument of a message reaches, behind decorators and a task class's `__call__`."""

import contextlib
import functools
import inspect

import pytest
from celery import Task
from chard_worker._common import parameters
from chard_worker.state.routing import find_id


def passing(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        print(function.__name__, args)
        return function(*args, **kwargs)

    return run


def supplying(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        return function("connection", *args, **kwargs)

    return run


def consuming(function):
    @functools.wraps(function)
    def run(token, *args, **kwargs):
        return function(*args, **kwargs)

    return run


def defaulting(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        kwargs.setdefault("c", 9)
        return function(*args, **kwargs)

    return run


def rebinding(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        args = ("connection", *args)
        return function(*args, **kwargs)

    return run


def indirect(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        return functools.partial(function, "connection")(*args, **kwargs)

    return run


def varying(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        return function(*args, **kwargs) if len(args) == 3 else function("connection", *args, **kwargs)

    return run


def explicit(function):
    @functools.wraps(function)
    def run(b, a):
        return function(a, b)

    return run


def without_source(function):
    scope = {}
    exec("def wrap(f):\n def run(*args, **kwargs): return f(*args, **kwargs)\n return run", scope)
    return functools.wraps(function)(scope["wrap"](function))


def cleaning(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        print(args[1:], kwargs)
        args = [str(one) for one in args]
        return function(*args, **kwargs)

    return run


def delegating(function):
    """As backoff and `retry` do."""

    @functools.wraps(function)
    def run(*args, **kwargs):
        return functools.partial(function, *args, **kwargs)()

    return run


def injecting(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        return function(*args, c=9, **kwargs)

    return run


def dropping(function):
    @functools.wraps(function)
    def run(*args, **kwargs):
        token, *rest = args
        return function(*rest, **kwargs)

    return run


class Passing:
    def __init__(self, function):
        self.function = function
        functools.update_wrapper(self, function)

    def __call__(self, *args, **kwargs):
        return self.function(*args, **kwargs)


class Connecting(Passing):
    def __call__(self, *args, **kwargs):
        return self.function("connection", *args, **kwargs)


class Wrapt(Passing):
    """Has the attribute by which wrapt's wrappers know the decorator's function."""

    @staticmethod
    def _self_wrapper(wrapped, instance, args, kwargs):
        return wrapped("connection", *args, **kwargs)


def signed(function):
    function.__signature__ = inspect.signature(function)
    return function


@contextlib.contextmanager
def transaction():
    yield


class InContext(Task):
    def __call__(self, *args, **kwargs):
        with transaction():
            return self.run(*args, **kwargs)


class Inheriting(InContext):
    def __call__(self, *args, **kwargs):
        return InContext.__call__(self, *args, **kwargs) if args else super().__call__(*args, **kwargs)


class Supplying(Task):
    def __call__(self, *args, **kwargs):
        return super().__call__("connection", *args, **kwargs)


def described(task):
    """The positional parameters, as in a signature."""
    found = parameters.positional(parameters.of_task(task))
    return " ".join(one.name if one.default is ... else str(one) for one in found)


@pytest.mark.parametrize(
    "decorators, expected",
    [
        ([], "a b c=3"),
        ([passing], "a b c=3"),
        ([transaction()], "a b c=3"),
        ([supplying], "b c=3"),
        ([supplying, passing, supplying], "c=3"),
        ([signed, supplying], "b c=3"),
        ([consuming], "token a b c=3"),
        ([defaulting], "a b c"),
        ([explicit], "b a"),
        ([rebinding], ""),
        ([rebinding, passing], ""),
        ([indirect], ""),
        ([varying], ""),
        ([dropping], ""),
        ([without_source], "a b c=3"),
        ([functools.lru_cache, passing], "a b c=3"),
        ([cleaning], "a b c=3"),
        ([delegating], "a b c=3"),
        ([supplying, delegating], "b c=3"),
        ([injecting], "a b c"),
        ([Passing], "a b c=3"),
        ([Connecting], "b c=3"),
        ([Wrapt], "b c=3"),
    ],
)
@pytest.mark.parametrize("options", [{}, {"autoretry_for": [OSError]}])
def test_a_wrapper_is_trusted_unless_it_is_seen_to_move_arguments(app, decorators, expected, options):
    def body(a, b, c=3): ...

    task = app.task(name="job", **options)(functools.reduce(lambda inner, wrap: wrap(inner), decorators, body))
    assert described(task) == expected


def test_a_trusted_wrapper_may_supply_an_argument_or_take_its_own(app):
    @app.task(name="job")
    @delegating
    def body(order, database): ...

    inspect.Signature(parameters.of_task(body)).bind(7, trace=True)
    assert find_id("order", body, [7], {}, {}) == "7"


def test_the_task_itself_is_no_argument(app):
    @app.task(name="job", bind=True)
    @supplying
    def body(database, self, order): ...

    assert described(body) == "order"


@pytest.mark.parametrize("base, expected", [(InContext, "a b=2"), (Inheriting, "a b=2"), (Supplying, "")])
def test_a_task_class_may_move_the_arguments_too(app, base, expected):
    @app.task(name="job", base=base)
    def body(a, b=2): ...

    assert described(body) == expected


def test_a_session_is_not_read_from_the_wrong_argument(app):
    def body(database, session_id, text): ...

    known = app.task(name="a")(supplying(body))
    unknown = app.task(name="b")(rebinding(body))
    assert [find_id("session_id", task, ["s", "hello"], {}, {}) for task in (known, unknown)] == ["s", None]
