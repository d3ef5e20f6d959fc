"""Sends tasks with fixed ids, and prints their results as JSON."""

import json

from celery import chord
from stored import add, app, divide, price, progress, total

# Creates the tables, before two processes try it at the same time.
app.backend.get_state("none")
work = {
    "price": price.s(),
    "progress": progress.s(),
    "divide": divide.s(1, 0),
    "chain": add.s(1, 2).set(task_id="link") | add.s(3),
    "chord": chord([add.s(n, n).set(task_id=f"part-{n}") for n in range(3)], total.s()),
}
results = [signature.apply_async(task_id=name) for name, signature in work.items()]
print(json.dumps({one.id: repr(one.get(timeout=60, interval=0.05, propagate=False)) for one in results}))
