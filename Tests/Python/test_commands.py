"""Loading an app through Celery's command line: the manifest, the worker's options, and what is rejected."""

import os
import sys

import pytest
from support.loading import Loaded


@pytest.fixture
def describe(tmp_path):
    def run(arguments, source=""):
        loaded = Loaded(tmp_path, arguments, source)
        loaded.finish()
        return loaded.manifest

    return run


def test_a_workers_manifest(describe):
    source = """
        app.conf.update(worker_concurrency=3, task_acks_late=True)
        signals.task_received.connect(lambda **_: None, weak=False)

        @app.task(name="fetch", bind=True, autoretry_for=[OSError], chard={"unique": True})
        async def fetch(self, url: str, *rest, limit=float("inf")): ...
    """
    manifest = describe("worker", source)
    add = manifest["tasks"]["add"]
    fetch = manifest["tasks"]["fetch"]
    assert (add["parameters"], add["defaults"], add["async"], add["variadic"]) == (["x", "y"], {"y": 2}, False, False)
    assert (fetch["parameters"], fetch["defaults"], fetch["async"], fetch["variadic"]) == (["url"], {}, True, True)
    assert fetch["signature"] == {
        "keyword_only": ["limit"],
        "other_arguments": False,
        "optional": ["limit"],
        "types": {"url": "str"},
        "throws": [],
    }
    assert fetch["options"] == {"unique": True} and manifest["settings"]["defaults"]["delivery"] == "at_least_once"
    assert (manifest["signals"], manifest["async_concurrency"], manifest["notes"]) == (["task_received"], 100, [])
    # The app's settings are not options, so that queues.yaml outranks them.
    assert manifest["arguments"] == ["worker"] and manifest["settings"]["worker"]["concurrency"] == 3


def test_celerys_options_become_chards(describe):
    options = "-c 8 -Q a,b -X b -n w@h -E -l INFO --time-limit 9 --without-gossip --config my.yaml --umask 7"
    manifest = describe(f"worker {options} --async-concurrency=5 -b amqp://other.invalid")
    assert set(manifest["arguments"]) == {
        *"worker --concurrency=8 --queues=a,b --exclude-queues=b --hostname=w@h --task-events --loglevel=info".split(),
        *"--time-limit=9.0 --without-gossip --config my.yaml".split(),
    }
    assert manifest["async_concurrency"] == 5 and manifest["settings"]["broker"]["url"] == "amqp://other.invalid//"
    assert manifest["notes"] == ["--umask has no effect without --detach, as in Celery"]


@pytest.mark.parametrize(
    ("options", "expected"),
    [("-P solo -c 8 --autoscale 4,2", "--concurrency=1"), ("--autoscale 4,2", "--autoscale=4,2")],
)
def test_concurrency(describe, options, expected):
    assert describe(f"worker {options}")["arguments"] == ["worker", expected]


@pytest.mark.parametrize(
    ("arguments", "source", "kind", "word"),
    [
        ("worker --novel", "", "usage_error", "--novel"),
        ("worker --async-concurrency 0", "", "error", "--async-concurrency"),
        ("worker", "app.conf.worker_pool = 'celery.concurrency.base:BasePool'", "error", "BasePool is not supported"),
        ("worker", "add.Strategy = 'os:getcwd'", "error", "add has a custom Strategy"),
        ("worker", "app.conf.worker_pool = 'gevent'", "error", "start the worker with -P gevent"),
        ("check", "app.conf.broker_url = 'sqs://'", "error", "only with RabbitMQ"),
    ],
)
def test_what_is_rejected(describe, arguments, source, kind, word):
    assert word in describe(arguments, source)[kind]


@pytest.mark.parametrize("command", ["worker", "beat", "check"])
def test_a_redis_broker_without_its_library_is_explained(describe, command):
    for name in [name for name in sys.modules if "redis" in name and not name.startswith("chard_worker")]:
        del sys.modules[name]
    sys.modules["redis"] = None
    source = "app.conf.broker_url = app.conf.result_backend = 'redis://redis.invalid'"
    assert "pip install 'celery[redis]'" in describe(command, source)["error"]


@pytest.mark.parametrize(
    ("arguments", "source", "limits"),
    [
        ("-P threads", "add.time_limit = 5", ["time_limit of add"]),
        ("-P solo --soft-time-limit 5", "", ["soft_time_limit of all tasks"]),
        ("-P threads", "", []),
        ("--time-limit 5", "", []),
    ],
)
def test_limits_that_celery_ignores_are_named_at_startup(describe, arguments, source, limits):
    notes = describe(f"worker {arguments}", source)["notes"]
    assert [note.partition(",")[0] for note in notes if "enforces" in note] == [
        f"Chard enforces the {limit}" for limit in limits
    ]


ASYNC_RECEIVERS = """
from celery import signals
async def audit(**_): ...
class Cache:
    async def warm(self, **_): ...
cache = Cache()
signals.task_prerun.connect(audit, weak=False)
signals.worker_ready.connect(cache.warm)
signals.task_postrun.connect(lambda **_: None, weak=False)
"""


def test_async_receivers_are_named_at_startup(describe):
    first, second = (note for note in describe("worker", ASYNC_RECEIVERS)["notes"] if "never runs" in note)
    assert "audit of task_prerun" in first and "Cache.warm of worker_ready" in second


def test_sys_exit_during_the_import_keeps_its_status(tmp_path):
    loaded = Loaded(tmp_path, "check", "raise SystemExit(7)")
    assert (loaded.manifest, loaded.finish()) == ({"exits": True}, 7)


def test_a_url_comes_from_a_variable_or_its_file_but_not_both(describe, tmp_path):
    (tmp_path / "secret").write_text("amqp://file.invalid/v\n")
    os.environ["CELERY_BROKER_URL_FILE"] = str(tmp_path / "secret")
    assert describe("check")["settings"]["broker"]["url"] == "amqp://file.invalid/v"
    os.environ["CELERY_BROKER_URL"] = "amqp://variable.invalid"
    assert "not both" in describe("check")["error"]


def test_beat_is_chards_only_with_redis(describe):
    assert describe("beat")["runs_celery_beat"]
    manifest = describe("beat run --max-interval 5", "app.conf.result_backend = 'redis://redis.invalid'")
    assert manifest["arguments"] == ["beat", "--max-interval=5"] and "runs_celery_beat" not in manifest


@pytest.mark.parametrize("command", ["beat", "worker -B"])
def test_other_settings_do_not_choose_chards_beat(describe, tmp_path, monkeypatch, command):
    (tmp_path / "queues.yaml").write_text("tasks: {add: {concurrency: 1}}")
    assert describe(f"{command} --log-format json")["runs_celery_beat"]
    monkeypatch.setenv("_CHARD_OWN_BEAT", "1")
    assert "runs_celery_beat" not in describe(command)


def test_only_the_beats_of_one_app_share_a_lock(describe):
    lock = describe("beat")["schedule_id"]
    assert describe("worker -B", "app.conf.broker_url = 'amqp://alias.invalid/shop'")["schedule_id"] == lock
    for change in "main = 'other'", "conf.broker_url = 'amqp://rabbit.invalid/other'", "conf.task_default_queue = 'q'":
        assert describe("beat", f"app.{change}")["schedule_id"] != lock


@pytest.mark.parametrize("command", ["beat", "worker -B"])
@pytest.mark.parametrize("backend", [None, "redis://redis.invalid"])
def test_only_chards_beat_reports_an_unused_schedule_file(describe, command, backend):
    source = f"app.conf.update(beat_schedule_filename='runs', beat_sync_every=1, result_backend={backend!r})"
    notes = [note for note in describe(command, source)["notes"] if "schedule" in note or "beat_sync_every" in note]
    assert [note.partition(":")[0] for note in notes] == ["the schedule file (--schedule) is not used"] * bool(backend)
