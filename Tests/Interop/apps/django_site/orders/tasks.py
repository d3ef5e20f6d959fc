import asyncio
import os
import signal
from collections import defaultdict

import sentry_sdk
import structlog
from celery import shared_task
from django.db import transaction
from django.db.models import F
from opentelemetry import trace

from .models import Order

logger = structlog.get_logger(__name__)
_barriers = defaultdict(lambda: asyncio.Barrier(3))


@shared_task
def add(x, y):
    return x + y


@shared_task
def total(numbers):
    return sum(numbers)


@shared_task
@transaction.atomic
def discount(pk):
    Order.objects.filter(pk=pk).update(amount=F("amount") - 10)
    logger.info("discounted", order=pk)
    return Order.objects.get(pk=pk).amount


@shared_task(bind=True, autoretry_for=(ConnectionError,), default_retry_delay=0)
def charge(self):
    if not self.request.retries:
        raise ConnectionError("the provider is unavailable")
    return self.request.retries


@shared_task
def decline(customer):
    sentry_sdk.set_tag(f"customer.{customer}", "yes")
    structlog.contextvars.bind_contextvars(**{f"customer.{customer}": "yes"})
    raise ValueError(f"the card of {customer} was declined")


@shared_task
def record_failure(request, error, traceback):
    Order.objects.create(customer=f"{request.id}: {type(error).__name__}", amount=0)


@shared_task
def crash():
    os.kill(os.getpid(), signal.SIGKILL)


@shared_task
def report(count):
    for number in range(count):
        sentry_sdk.capture_message(f"report {number}")


@shared_task(bind=True)
async def place_async(self, customer, batch=None):
    """The three tasks of a batch are inside their bodies at the same time."""
    sentry_sdk.set_tag(f"customer.{customer}", "yes")
    with trace.get_tracer(__name__).start_as_current_span(f"place for {customer}"):
        order = await Order.objects.acreate(customer=customer, amount=5)
        if batch:
            await _barriers[batch].wait()
        logger.info("placed", customer=customer)
    if customer == "eve":
        raise ValueError("eve may not order")
    return self.request.id, [one.customer async for one in Order.objects.filter(pk=order.pk).aiterator()]
