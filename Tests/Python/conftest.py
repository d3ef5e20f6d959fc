"""Each test runs in its own process (`support/isolation.py`), so no fixture needs to undo a change."""

import functools
import importlib
import os

# It patches Celery when it is imported, and a test must see the same Celery whichever files are collected.
import chard_worker.outbox  # noqa: F401
import fakeredis
import pytest
from celery import Celery, __version__
from celery.backends.redis import RedisBackend
from celery.result import AsyncResult
from celery.utils import imports
from support.clock import Clock
from support.frames import Peer
from support.keys import OLD_KEY, write_keys
from support.tasks import Child, define, deliver

for name in list(os.environ):
    if name.startswith(("CELERY_", "CHARD_", "DJANGO_", "KUBERNETES_")):
        del os.environ[name]

# What every test would otherwise load again.
imports.entry_points = functools.cache(imports.entry_points)
for name in "celery.result_backends", "celery.beat_schedulers":
    imports.entry_points(group=name)
for name in (
    "celery.app.events celery.backends.cache celery.backends.rpc celery.fixups.django kombu.transport.memory "
    "kombu.transport.pyamqp cryptography.hazmat.primitives.ciphers.aead lupa.lua51"
).split():
    importlib.import_module(name)


def pytest_report_header():
    return f"Celery {__version__}"


def make_app(backend):
    app = Celery("shop", broker="memory://", backend=backend)
    app.set_default()
    return app


@pytest.fixture
def app():
    return make_app("cache+memory://")


@pytest.fixture
def redis_server():
    """Runs commands and Lua scripts in this process. Set `connected` to false for an outage."""
    return fakeredis.FakeServer()


@pytest.fixture
def redis(redis_server):
    return fakeredis.FakeRedis(server=redis_server)


@pytest.fixture
def redis_app(redis):
    # It would unsubscribe during a garbage collection, in the middle of a command that holds the server's lock.
    del AsyncResult.__del__
    RedisBackend._create_client = lambda *_, **__: redis
    return make_app("redis://redis.invalid/0")


@pytest.fixture
def peer():
    return Peer()


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def key_file(tmp_path):
    return write_keys(tmp_path / "keys", OLD_KEY)


@pytest.fixture
def in_task(app):
    """Calls a function as the body of a task, whose calls to the Swift process get these replies."""

    def run(function, *replies):
        signature = define(app)(lambda: function()).s()
        child = Child(app, *replies)
        delivery = deliver(signature)
        end = child.run(delivery)
        return end, app.AsyncResult(delivery.id).result, child.pool.calls

    return run
