"""The names that the manual's examples use without defining them: the reader's own code, and other libraries."""

import json as json
import time as time
import uuid as uuid
from contextlib import nullcontext
from dataclasses import dataclass
from types import SimpleNamespace
from typing import TYPE_CHECKING
from typing import Any as Any
from unittest import mock

from celery import Celery as Celery
from celery import chord as chord
from celery.schedules import crontab as crontab
from chard_worker.outbox import enqueue as enqueue
from chard_worker.processes import Processes

if TYPE_CHECKING:
    import celery

    Task = celery.Task[Any, Any]
else:
    from celery import Task as Task

app = Celery("shop", broker="memory://", backend="redis://redis.invalid/0")
processes = Processes(app)
requests: Any = mock.Mock()


@dataclass
class Receipt:
    amount: int


class Bank:
    def charge(self, order: int) -> Receipt:
        return Receipt(5)

    def find_receipt(self, order: int) -> Receipt | None:
        return None


def write_page(page: int) -> None: ...


@app.task
def any_task(*args: object) -> None: ...


class _HTTPClient:
    async def get(self, url: str) -> SimpleNamespace:
        return SimpleNamespace(status_code=200)


INSTALLED_APPS: list[str] = []
bank = Bank()
send_receipt = charge = ship = prepare = archive = summarize = any_task
order = SimpleNamespace(id=7, save=lambda: None)
httpx = SimpleNamespace(TransportError=OSError, AsyncClient=lambda: nullcontext(_HTTPClient()))
transaction = engine = channel = pika = mock.MagicMock()
Session = mock.MagicMock(**{"return_value.__enter__.return_value.execute": lambda *_: None})
