"""Runs the manual's Python examples, and the tasks and functions that they define, on servers in memory."""

import asyncio
import inspect
import re
import sys
from types import ModuleType, SimpleNamespace
from unittest import mock

import pytest
from celery import Task, signals
from chard_worker._storage import connection
from chard_worker.options import check_app
from chard_worker.testing import Chard
from support import CELERY, ROOT
from support.keys import identity
from support.manual import examples

#: These connect to a broker of their own, or need another library.
OTHER_PAGES = {"sending.md", "tutorial.md", "webhooks.md"} | ({"signing.md"} if CELERY < (5, 5) else set())
#: An example that begins with a file's name is part of a project, which the tests of its feature run.
EXAMPLES = [one for one in examples() if one.page not in OTHER_PAGES and not re.match(r"# \S+\.py\n", one.text)]
ARGUMENTS = {int: 2, str: "a"}
#: What the worker replies to a request for a process, and to its built-in tasks.
PROCESS = {"id": "order-7", "name": "order", "version": "2.0.0", "status": "completed", "input": {}}
STEPS = {"approve": {"status": "running"}}
MESSAGE = {"role": "assistant", "content": "Hello"}
REPLIES = {
    "chard.process.request": PROCESS | {"steps": STEPS},
    "chard.process.start": {},
    "chard.session.create": {"version": 1},
    "chard.session.write": {"version": 2},
    "ai.inference.chat": {"message": MESSAGE},
    "ai.inference.generate": {"text": "Hello", "finish_reason": "stop"},
}


@pytest.fixture
def servers(redis_app, redis, tmp_path, monkeypatch):
    def reply(sender, headers, **_):
        if sender in REPLIES:
            redis_app.backend.store_result(headers["id"], REPLIES[sender], "SUCCESS")

    signals.after_task_publish.connect(reply, weak=False)
    connection.connect = lambda _: redis
    sys.modules["sqlalchemy"] = SimpleNamespace(text=str)
    monkeypatch.syspath_prepend(ROOT / "Tests/Python/typed")
    monkeypatch.chdir(tmp_path)


def call(function):
    """With an argument of each parameter's type, if the example uses only simple ones."""
    is_task = isinstance(function, Task)
    parameters = inspect.signature(function.run if is_task else function).parameters
    if not all(one.annotation in ARGUMENTS for one in parameters.values()):
        assert not is_task
        return
    arguments = {name: ARGUMENTS[one.annotation] for name, one in parameters.items()}
    if is_task:
        with Chard():
            function.apply(kwargs=arguments, throw=True).get()
    elif inspect.iscoroutine(result := function(**arguments)):
        asyncio.run(result)


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda one: f"{one.page}:{one.line}")
def test_an_example_runs(example, servers, key_file, tmp_path):
    if example.page == "signing.md":
        (tmp_path / "signing/trusted").mkdir(parents=True)
        for name, content in zip(("web.key", "trusted/web.pem"), identity("web"), strict=True):
            (tmp_path / "signing" / name).write_bytes(content)
    if "enqueue(" in example.text:
        database = SimpleNamespace(vendor="postgresql", cursor=mock.MagicMock())
        sys.modules["django.db"] = SimpleNamespace(DEFAULT_DB_ALIAS="default", connections={"default": database})
    source = example.source.replace("/etc/chard/encryption.keys", str(key_file))
    module = sys.modules["example"] = ModuleType("example")
    exec(compile(source, example.page, "exec"), vars(module))
    if hasattr(module, "app"):
        check_app(module.app)
    for value in list(vars(module).values()):
        function = value.run if isinstance(value, Task) else value
        if inspect.isroutine(function) and function.__module__ == "example":
            call(value)
