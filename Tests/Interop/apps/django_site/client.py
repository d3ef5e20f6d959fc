"""Sends the same work to whichever worker runs, and prints the results as JSON. Task ids are fixed, to compare by."""

import json
import os

import django
from celery import chain, chord
from mysite import celery_app, tracing

os.environ.pop("SINK_DSN")
django.setup()

from django.test import Client  # noqa: E402
from django.utils import timezone  # noqa: E402
from django_celery_beat.models import ClockedSchedule, PeriodicTask  # noqa: E402
from orders import tasks  # noqa: E402

tracing.start()
results = {}


def wait(result):
    value = result.get(timeout=60, interval=0.05, propagate=False)
    results[result.id] = [result.state, type(value).__name__ if isinstance(value, Exception) else value]


def run(signature, task_id, **options):
    wait(signature.apply_async(task_id=task_id, **options))


def add(task_id, *args):
    return tasks.add.s(*args).set(task_id=task_id)


Client().post("/orders", {"pk": 1000, "customer": "ada", "amount": 100})
wait(celery_app.AsyncResult("discount"))
run(tasks.charge.s(), "charge")
run(tasks.decline.s("bob"), "decline-bob", link_error=tasks.record_failure.s())
run(tasks.decline.s(customer="cy"), "decline-cy")
# As a header, because RabbitMQ may drop a message with the option `expires` before a worker sees it.
run(tasks.add.s(1, 1), "expired", headers={"expires": "2020-01-01T00:00:00+00:00"})
wait(celery_app.send_task("orders.tasks.missing", task_id="unknown"))
wait(chain(add("chain-1", 1, 2), add("chain-2", 3), add("chain-3", 4)).delay())
wait(chord([add(f"part-{n}", n, n) for n in range(3)], tasks.total.s().set(task_id="chord")).delay())

PeriodicTask.objects.create(
    name="once",
    task=tasks.add.name,
    args="[20, 22]",
    clocked=ClockedSchedule.objects.create(clocked_time=timezone.now()),
    one_off=True,
)
print(json.dumps(results))
