"""A redelivery that chooses another write than the first delivery neither repeats nor loses one."""

import contextlib

import pytest
from chard_worker.state import NotFound, StateError, current_session
from chard_worker.testing import Chard, Crash


class Point:
    """Ends the first delivery when it has passed this many points."""

    left = 0

    def __call__(self):
        self.left -= 1
        if self.left == 0:
            raise Crash


point = Point()


def adding(item):
    return lambda items: [*items, item]


def create_or_update(session_id):
    cart = current_session()
    if cart.read() is None:
        cart.create(["tea"])
    else:
        cart.update(adding("tea"))
    point()
    cart.update(adding("milk"))
    point()


def create_and_return(session_id):
    if current_session().read() is None:
        current_session().create(["tea", "milk"])
        point()
        return
    current_session().update(lambda items: [*items, "tea", "milk"])


def update_and_return(session_id):
    cart = current_session()
    if stored := cart.read():
        cart.write([*stored.value, "tea", "milk"], if_version=stored.version)
        return
    cart.create(["tea", "milk"])
    point()


def update_or_write_in_a_loop(session_id):
    cart = current_session()
    for item in "tea", "milk":
        try:
            cart.update(adding(item))
        except NotFound:
            cart.write([item])
        point()


async def create_or_update_async(session_id):
    cart = current_session()
    if await cart.read_async():
        await cart.update_async(lambda items: [*items, "tea", "milk"])
    else:
        await cart.create_async(["tea", "milk"])
    point()


def update_or_delete(session_id):
    cart = current_session()
    cart.write(["tea", "milk", "jam"])
    point()
    if len(cart.read().value) > 2:
        cart.update(lambda items: items[:-1])
    else:
        cart.delete()
    point()


def create_and_update(session_id):
    cart = current_session()
    if cart.read() is None:
        cart.create([])
    point()
    for item in "tea", "milk":
        if item:
            cart.update(adding(item))
        point()


def ensure(cart):
    if cart.read() is None:
        cart.create(["tea"])


def add(cart, item):
    cart.update(adding(item))


def create_and_update_in_functions(session_id):
    ensure(current_session())
    point()
    add(current_session(), "milk")
    point()


async def create_in_a_function_and_update_async(session_id):
    ensure(current_session())
    point()
    await current_session().update_async(adding("milk"))


def the_same_branches_again(session_id):
    cart = current_session()
    if session_id:
        cart.update(adding("tea"), default=[])
    else:
        cart.write([])
    point()
    cart.write([*cart.read().value, "milk"])
    point()


def a_write_that_is_known_to_be_applied(session_id):
    cart = current_session()
    if not cart.is_applied():
        add(cart, "tea") if cart.read() else cart.write(["tea"])
    point()
    if session_id:
        add(cart, "milk")
    else:
        print("no session")


def two_conditions(session_id):
    cart = current_session()
    stored = cart.read()
    if stored is None:
        cart.create(["tea"])
    if stored is not None:
        cart.update(adding("tea"))
    point()


def a_choice_between_functions(session_id):
    cart = current_session()
    if cart.read() is None:
        ensure(cart)
    else:
        add(cart, "tea")
    point()


def crash_and_redeliver(app, function, points):
    """The last redelivery's result, and the session. The task is also redelivered after it has ended."""
    point.left = points
    with Chard() as chard:
        with contextlib.suppress(Crash):
            app.task(function).apply(("s",))
        point.left = 0
        result = [chard.redeliver() for _ in range(2)][-1]
        return result, chard.session("s").read().value


@pytest.mark.parametrize(
    "function",
    [
        create_or_update,
        create_and_return,
        update_and_return,
        update_or_write_in_a_loop,
        create_or_update_async,
        update_or_delete,
        create_and_update,
        create_and_update_in_functions,
        create_in_a_function_and_update_async,
        the_same_branches_again,
        a_write_that_is_known_to_be_applied,
    ],
)
def test_each_write_is_made_once_wherever_the_first_delivery_ends(app, function):
    for points in range(4):
        result, value = crash_and_redeliver(app, function, points)
        assert (result.state, value) == ("SUCCESS", ["tea", "milk"]), (points, result.traceback)


@pytest.mark.parametrize("function", [two_conditions, a_choice_between_functions])
def test_a_write_that_the_source_does_not_explain_is_an_error(app, function):
    result, value = crash_and_redeliver(app, function, 1)
    assert value == ["tea"] and isinstance(result.result, StateError)
    assert "this update of the session s repeats the create" in str(result.result)
