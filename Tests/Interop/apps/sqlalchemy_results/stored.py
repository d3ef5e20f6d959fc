"""An app whose results are in a database, through Celery's SQLAlchemy backend."""

import os
from decimal import Decimal

from celery import Celery

database = os.environ["DATABASE_URL"].replace("postgres:", "db+postgresql+psycopg:")
app = Celery("stored", broker=os.environ["BROKER_URL"], backend=database)
app.conf.update(result_extended=True, result_chord_retry_interval=0.1)


@app.task
def add(x, y):
    return x + y


@app.task
def total(numbers):
    return sum(numbers)


@app.task
def price():
    return Decimal("9.99")


@app.task(bind=True)
def progress(self):
    self.update_state(state="PROGRESS", meta={"done": 1})
    stored = self.AsyncResult(self.request.id)
    return [stored.state, stored.info]


@app.task
def divide(x, y):
    return x / y
