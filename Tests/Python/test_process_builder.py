"""Mistakes that the builder of durable processes reports on import."""

import uuid

import pytest
from celery import Celery, chain
from chard_worker.processes import Process


@pytest.fixture
def shop():
    app = Celery("shop", set_as_current=False)

    @app.task(name="shop.charge", bind=True, queue="payments", shared=False)
    def charge(self, order_id, *, currency="EUR"): ...

    @app.task(name="shop.unlock", shared=False)
    def unlock(): ...

    return app, charge, unlock, Process("order", "1.0.0", input={"id": int})


MISTAKES = {
    "unexpected keyword argument 'curency'": lambda app, charge, _, p: p.task("a", charge.s(1, curency="USD")),
    "missing a required argument: 'order_id'": lambda app, charge, _, p: p.task("a", charge),
    "too many positional": lambda app, charge, _, p: p.task("a", charge.s(1, 2)),
    "undo gets the step's result": lambda app, charge, unlock, p: p.task("a", charge.s(1), undo=unlock),
    "no task shop.chrage": lambda app, _, __, p: p.task("a", app.signature("shop.chrage")),
    "needs a task or its signature": lambda app, _, __, p: p.task("a", "shop.charge"),
    "not a chain": lambda app, charge, _, p: p.task("a", chain(charge.s(1), charge.s())),
    "option countdown": lambda app, charge, _, p: p.task("a", charge.s(1).set(countdown=5)),
    "no option retry": lambda app, charge, _, p: p.task("a", charge.s(1), retry=3),
    "no option retries": lambda app, _, __, p: p.wait("a", 5, retries=3),
    "no input 'ID'": lambda app, _, __, p: p.input["ID"],
    "no input 'other'": lambda app, _, __, p: p.subprocess("a", p, {"other": 1}),
    "two steps named a": lambda app, _, __, p: [p.wait("a", 1), p.wait("a", 1)],
    "use when=": lambda app, _, __, p: 1 < p.input["id"] < 5,
    "got the constant True": lambda app, _, __, p: p.wait("a", 1, when=p.input["id"] is not None),
    "format it in a task": lambda app, _, __, p: f"{p.input['id']:05d}",
    'write ."receipt".': lambda app, _, __, p: p.wait("a", 1).result.receipt,
    "got the number 1": lambda app, _, __, p: p.input["id"] == 1 & p.input["id"],
    "use each=": lambda app, _, __, p: list(p.input["id"]),
    "use its .result": lambda app, charge, _, p: p.task("b", charge.s(p.wait("a", 1))),
    "cannot contain UUID": lambda app, charge, _, p: p.task("a", charge.s(uuid.uuid4())),
    "keys of a dict": lambda app, charge, _, p: p.task("a", charge.s({1: 2})),
    "cannot have the type": lambda *_: Process("p", "1.0.0", input={"when": bytes}),
}


@pytest.mark.parametrize("message", MISTAKES)
def test_a_mistake_fails_at_its_line(shop, message):
    with pytest.raises((TypeError, ValueError, LookupError, AttributeError), match=message):
        MISTAKES[message](*shop)


def test_a_string_that_is_a_condition_keeps_the_types_of_its_values(shop):
    *_, process = shop
    process.wait("a", 1, when=f"{process.input['id']} > 5", catch={(KeyError, OSError): "b"})
    text = process.yaml()
    assert '"when": "{{ input.id }} > 5", "catch": {"builtins.KeyError": "b", "builtins.OSError": "b"}' in text


def test_a_step_keeps_the_queue_of_its_task_unless_the_signature_has_one(shop):
    app, charge, unlock, process = shop
    process.task("a", charge.s(1), undo=unlock.si())
    process.task("b", charge.s(1).set(queue="urgent", priority=0))
    process.task("c", app.signature("billing.invoice"), external=True)
    assert process.yaml().splitlines()[4:] == [
        '  "a": {"task": "shop.charge", "args": [1], "queue": "payments", "undo": {"task": "shop.unlock", "args": []}}',
        '  "b": {"task": "shop.charge", "args": [1], "queue": "urgent", "priority": 0}',
        '  "c": {"task": "billing.invoice"}',
    ]
