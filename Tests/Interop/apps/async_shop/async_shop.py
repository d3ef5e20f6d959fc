"""An async app with real libraries. Its clients belong to the first event loop that uses them."""

import asyncio
import decimal
import functools
import os
import threading
from types import SimpleNamespace

import django
import httpx
import pydantic
import redis.asyncio
from asgiref.sync import sync_to_async
from celery import Celery, Task
from chard_worker import lifespan
from django.conf import settings
from django.db import connection, models
from psycopg.conninfo import conninfo_to_dict
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

REDIS = os.environ["SHOP_REDIS"]
POSTGRES = os.environ["SHOP_POSTGRES"]
app = Celery("async_shop", broker=REDIS, backend=REDIS)
app.conf.chard_async_connections = 3
decimal.getcontext().rounding = decimal.ROUND_HALF_UP

login = conninfo_to_dict(POSTGRES)
DATABASE = {"ENGINE": "django.db.backends.postgresql", "NAME": login.pop("dbname")}
settings.configure(DATABASES={"default": {**DATABASE, "OPTIONS": {**login, "application_name": "async_shop"}}})
django.setup()


class Schema(models.Model):
    nspname = models.TextField(primary_key=True)

    class Meta:
        app_label = "shop"
        db_table = "pg_namespace"
        managed = False


engine = create_async_engine("postgresql+psycopg://" + POSTGRES.partition("://")[2], pool_size=1, max_overflow=0)
cache = redis.asyncio.Redis.from_url(REDIS)


async def serve_http(reader, writer):
    while await reader.readline():
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
    writer.close()


@lifespan
async def clients():
    server = await asyncio.start_server(serve_http, "127.0.0.1")
    await cache.rpush("opened", os.getpid())
    async with httpx.AsyncClient(base_url=f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}") as http:
        yield SimpleNamespace(http=http, loop=asyncio.get_running_loop())
    server.close()
    await cache.rpush("closed", os.getpid())
    await engine.dispose()
    await cache.aclose()


async def use_clients():
    assert clients.value.loop is asyncio.get_running_loop()
    async with engine.connect() as database:
        number = await database.scalar(text("SELECT 1"))
    return [number, await cache.ping(), (await clients.value.http.get("/")).text]


def audited(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, **kwargs)

    return call


class InContext(Task):
    """As Flask's task class does."""

    is_inside = False

    def __call__(self, *args):
        self.is_inside = True
        try:
            return self.run(*args)
        finally:
            self.is_inside = False


class Order(pydantic.BaseModel):
    amount: int


@app.task(name="plain")
async def plain():
    return await use_clients()


@app.task(name="decorated", bind=True, autoretry_for=[KeyError], default_retry_delay=0)
@audited
async def decorated(self):
    if not self.request.retries:
        raise KeyError
    return await use_clients()


@app.task(name="hidden")
def hidden():
    return [use_clients()][0]


@app.task(name="own call", base=InContext, bind=True)
async def own_call(self):
    return self.is_inside and await use_clients()


@app.task(name="inline")
async def inline():
    assert await asyncio.to_thread(lambda: plain.apply().get(disable_sync_subtasks=False))
    return plain.apply().get(disable_sync_subtasks=False)


@app.task(name="ordinary")
def ordinary():
    assert plain.apply().get(disable_sync_subtasks=False) and Schema.objects.exists()
    return asyncio.run(asyncio.sleep(0, [1, True, "ok"]))


@app.task(name="model", pydantic=True)
async def model(order: Order) -> Order:
    return Order(amount=order.amount + (await use_clients())[0])


@app.task(name="cents")
async def cents():
    return str(decimal.Decimal("2.665").quantize(decimal.Decimal("0.01")))


@sync_to_async
def sql(statement):
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.description and cursor.fetchone()[0]


async def meet(name, count):
    """Returns when `count` tasks are here."""
    await cache.incr(name)
    while int(await cache.get(name)) < count:
        await asyncio.sleep(0.02)


@app.task(name="tenant")
async def tenant(name, together):
    await sql(f"SET search_path TO {name}")
    await meet("tenants", together)
    # Longer than a connection without settings may be idle.
    await asyncio.sleep(0.2)
    return await sql("SHOW search_path")


@app.task(name="reader")
@audited
async def reader(together):
    thread = await sync_to_async(threading.get_ident)()
    before = await Schema.objects.acount()
    await meet("readers", together)
    return before == await Schema.objects.acount() and thread == await sync_to_async(threading.get_ident)()


class Reported(Task):
    async def before_start(self, task_id, *_):
        await cache.rpush(task_id, "before_start")

    async def on_success(self, result, task_id, *_):
        await cache.rpush(self.request.id, f"on_success {(await use_clients())[2]}")

    async def on_failure(self, error, task_id, *_):
        await cache.rpush(task_id, f"on_failure {type(error).__name__}")

    async def after_return(self, state, result, task_id, *_):
        await cache.rpush(task_id, "after_return")


@app.task(name="divide", base=Reported)
async def divide(by):
    return 1 / by


@app.task(name="divide ordinarily", base=Reported)
def divide_ordinarily(by):
    return 1 / by
