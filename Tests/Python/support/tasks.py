"""Runs tasks as a child does, with messages that Celery has sent through kombu's memory transport."""

import copy
from dataclasses import dataclass
from types import SimpleNamespace

from celery import Task, signals
from celery.concurrency.prefork import TaskPool
from chard_worker._child.execution import Executor
from chard_worker._child.message import Message
from chard_worker._common.job import Job
from chard_worker._main import in_process
from chard_worker._patches import request_stacks
from chard_worker._protocol import channel
from kombu.utils import json

HOSTNAME = "celery@test"


@dataclass
class Delivery:
    headers: dict
    properties: dict
    body: bytes
    queue: str = "celery"
    redelivered: bool = False

    @property
    def id(self):
        return self.headers["id"]

    @property
    def fields(self):
        """`MessageJSON` in Swift."""
        return copy.deepcopy([self.headers, self.properties, "", self.queue, self.redelivered])

    @property
    def args(self):
        return json.loads(self.body)[0]

    def again(self):
        return Delivery(self.headers, self.properties, self.body, self.queue, redelivered=True)

    def message(self):
        return Message(self.fields, self.body)


def define(app, name="job", **options):
    """`app.task` for a lambda, whose name Celery cannot compile."""

    def register(function):
        function.__name__ = "body"
        return app.task(name=name, **options)(function)

    return register


def drain(app, queue="celery"):
    """Takes the messages that are in the queue."""
    found = []
    with app.connection_for_read() as connection:
        while message := connection.default_channel.basic_get(queue, no_ack=True):
            names = ("correlation_id", "reply_to", "priority")
            properties = {name: message.properties.get(name) for name in names}
            properties |= {"content_type": message.content_type, "content_encoding": message.content_encoding}
            body = message.body.encode() if isinstance(message.body, str) else message.body
            found.append(Delivery(message.headers, properties, body, queue))
    return found


def deliver(signature, **options):
    signature.apply_async(**options)
    [delivery] = drain(signature.app)
    return delivery


def worker_of(app, pool=TaskPool):
    return SimpleNamespace(app=app, hostname=HOSTNAME, pool_cls=pool, consumer=None)


def executor_of(app, **options):
    request_stacks.install(app)
    in_process.build_tracers(worker_of(app))
    return Executor(app, HOSTNAME, **options)


class ScriptedPool:
    """Records a task's calls to the Swift process, and answers them from a list."""

    def __init__(self, *replies):
        self.replies = list(replies)
        self.calls = []

    def enter(self, job): ...

    def leave(self, job): ...

    def post(self, job, fields):
        self.send(job, fields)

    def send(self, job, fields):
        self.calls.append(fields)

    def call(self, job, fields):
        self.calls.append(fields)
        return self.replies.pop(0)


class Child:
    """Create it after the app's tasks."""

    def __init__(self, app, *replies, **options):
        self.pool = ScriptedPool(*replies)
        self._executor = executor_of(app, **options)

    def run(self, delivery, flags=0):
        order = channel.Order(channel.RUN, 1, flags, json.dumps(delivery.fields).encode(), delivery.body)
        return self._executor.run(Job(order, self.pool))


def received(signal):
    """A list that gets the arguments of each sending of the signal."""
    sendings = []
    signal.connect(lambda **arguments: sendings.append(arguments), weak=False)
    return sendings


def recording_handlers():
    """A base class for tasks, and the list of its failure handlers and signals that have run, with `request.id`."""
    calls = []

    class Recording(Task):
        def on_failure(self, *_):
            calls.append(("on_failure", self.request.id))

        def after_return(self, *_):
            calls.append(("after_return", self.request.id))

    signals.task_failure.connect(lambda task_id, **_: calls.append(("task_failure", task_id)), weak=False)
    return Recording, calls
