"""The task option `chard`. `TaskOptionFixtureTests.swift` reads the same fixture."""

import json
import subprocess
import sys
from datetime import timedelta

import pytest
from celery import Celery
from chard_worker import Options
from chard_worker._settings import option_rules, translate
from chard_worker.options import Concurrency, Debounce, InvalidOptions, Unique, check_app
from chard_worker.testing import Chard
from support import ROOT

FIXTURE = json.loads((ROOT / "Tests/Client/ChardClientTests/Fixtures/shared/task_options.json").read_text("utf-8"))


def plain(order, customer): ...


def app_with(options, function=plain, **more):
    app = Celery("shop", broker="amqp://broker.invalid")
    app.task(name="t", shared=False, chard=options, **more)(function)
    return app


def problems(app):
    try:
        check_app(app)
    except InvalidOptions as error:
        return str(error).splitlines()
    return []


@pytest.mark.parametrize("section", FIXTURE)
def test_the_messages_are_those_of_the_worker(section):
    assert [row for row in FIXTURE[section] if problems(app_with(row["options"])) != row["problems"]] == []


def test_the_typed_form_has_every_key_and_means_the_same():
    assert set(Options.__annotations__) == {*option_rules.KEYS, "async"}
    typed = Options(
        concurrency=Concurrency(limit=2, key=("order", 1)),
        unique=Unique({"while": "period", "for": timedelta(hours=1)}),
        debounce=Debounce(wait=timedelta(milliseconds=500), at_most=timedelta(minutes=1)),
        time_limit=timedelta(minutes=2),
    )
    assert problems(app_with(typed)) == []
    assert translate(app_with(typed)).tasks["t"] == {
        "concurrency": {"limit": 2, "key": ["order", 1]},
        "unique": {"while": "period", "for": 3600},
        "debounce": {"wait": 0.5, "at_most": 60},
        "time_limit": 120,
    }


def test_the_option_is_checked_together_with_celerys():
    [problem] = problems(app_with({"time_limit": 5}, soft_time_limit=10))
    assert problem.endswith("must be longer than soft_time_limit, 10s")


def test_a_value_that_is_not_json_is_reported():
    for wrong in ["unique"], {"unique": object()}, {"debounce": float("nan")}:
        assert problems(app_with(wrong))[0].startswith("task t: the option chard")


def test_any_key_is_accepted_if_the_task_takes_other_arguments():
    def keywords(order, **others): ...

    def named(order, *, account): ...

    for function in keywords, named:
        assert problems(app_with({"unique": {"key": "account"}}, function)) == []


def test_a_task_does_not_run_in_memory_while_its_app_has_a_mistake():
    with Chard(), pytest.raises(InvalidOptions, match='did you mean "unique"'):
        app_with({"uniqe": True}).tasks["t"].apply((1, 2))


@pytest.mark.parametrize("fixture", ["chard", "chard_options", ""])
def test_pytest_checks_the_imported_apps_only_for_tests_with_a_fixture(tmp_path, fixture):
    (tmp_path / "test_shop.py").write_text(
        "from celery import Celery\n"
        "unfinished, app = Celery(autofinalize=False), Celery()\n"
        "app.on_after_finalize.connect(lambda **_: open('finalized', 'w').close(), weak=False)\n"
        "@app.task(name='t', shared=False, chard={'uniqe': True})\n"
        "def job(): ...\n"
        f"def test_the_app_can_still_be_configured({fixture}):\n"
        "    assert not app.finalized\n"
    )
    command = [sys.executable, "-m", "pytest", "-q", "-p", "chard_worker.testing"]
    environment = {"PYTHONPATH": str(ROOT / "python"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    if not fixture:
        assert done.returncode == 0 and not (tmp_path / "finalized").exists(), done.stdout
        return
    assert done.returncode == 1 and "1 passed, 1 error" in done.stdout, done.stdout
    assert '\nthe Celery app: tasks.t.uniqe: unknown key; did you mean "unique"?\n' in done.stdout
