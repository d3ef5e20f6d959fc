"""The translation of a Celery app's settings.

`Tests/Interop/python_apps/test_python_settings.py` runs the tests that use `check` again, with Chard as the parser.
"""

import json
import re
import socket
import ssl
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from pathlib import Path
from threading import current_thread, main_thread
from traceback import extract_stack
from types import SimpleNamespace
from typing import Any

import pytest
from celery import Celery, Task, signals
from celery.app.defaults import DEFAULTS
from celery.backends.base import KeyValueStoreBackend
from celery.backends.redis import RedisBackend
from celery.schedules import crontab, schedule, solar
from chard_worker._settings import Translation, Unsupported, consumed_queues, coverage, translate
from kombu import Exchange, Queue, binding
from kombu.common import Broadcast

Check = Callable[..., Translation]
REDIS = "redis://localhost:6379/0"


class OwnRedis(RedisBackend):
    def __init__(self, **_: object) -> None:
        raise AssertionError("a backend's constructor may connect")


class Database(KeyValueStoreBackend):
    def __init__(self, **_: object) -> None:
        raise AssertionError("a backend's constructor may connect")

    def cleanup(self) -> None: ...


def body(*args: object, **kwargs: object) -> None: ...


def make(tasks: dict[str, dict[str, Any]] | None = None, **settings: object) -> Celery:
    app = Celery("shop", set_as_current=False)
    app.conf.update(settings)
    for name, options in (tasks or {}).items():
        app.task(name=name, shared=False, **options)(body)
    app.finalize()
    return app


def periodic(when: object = 60, **entry: object) -> dict[str, object]:
    return {"one": {"task": "job", "schedule": when, **entry}}


def routes(found: Translation) -> dict[str, list[str]]:
    return {name: queue["routes"] for name, queue in found.settings["queues"].items() if "routes" in queue}


def mentions(notes: list[str], *words: str) -> bool:
    return any(all(word in note for word in words) for note in notes)


@pytest.fixture(autouse=True)
def isolated(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """No connections, and no receivers that other tests left in Celery's global signals."""
    attempts: list[object] = []
    real = socket.socket.connect

    def connect(self: socket.socket, address: Any) -> None:
        # Results that other tests left behind connect to Redis when they are finalized.
        if current_thread() is not main_thread() or any(frame.name == "__del__" for frame in extract_stack()):
            return real(self, address)
        return attempts.append(address)

    monkeypatch.setattr(socket.socket, "connect", connect)
    for signal in (signals.before_task_publish, signals.after_task_publish, signals.beat_init):
        monkeypatch.setattr(signal, "receivers", [])
        monkeypatch.setattr(signal, "sender_receivers_cache", {})
    yield
    assert not attempts


@pytest.fixture
def parse() -> Callable[[str], object]:
    return json.loads


@pytest.fixture
def check(parse: Callable[[str], object]) -> Check:
    """Translates an app, and checks that the result can be parsed and shows no password."""

    def run(app: Celery, for_file: bool = False) -> Translation:
        found = translate(app, for_file=for_file)
        settings = found.settings if for_file else found.settings | {"tasks": found.tasks}
        parse(json.dumps(settings, indent=1, allow_nan=False))
        assert not [note for note in found.notes + found.beat_notes if "\n" in note or "s3cret" in note]
        assert not for_file or "s3cret" not in json.dumps(settings)
        return found

    return run


# --- Reading the app ---


def test_celerys_defaults_are_explicit(check: Check) -> None:
    found = check(make())
    assert found.settings == {
        "broker": {"url": "amqp://localhost//", "heartbeat": 120, "connect_timeout": 4},
        "worker": {"prefetch_multiplier": 4, "grace_period": "30d", "accept_content": ["json"]},
        "defaults": {"queue": "celery", "delivery": "at_most_once", "reject_on_worker_lost": False},
        "queues": {"celery": {}},
    }
    assert found.tasks["celery.map"] == {}
    assert (found.notes, found.beat_notes, found.shares_backend) == ([], [], False)
    assert found.content_types == ["application/json"]
    assert check(make(), for_file=True).notes == []


@pytest.mark.parametrize(
    ("namespace", "names"),
    [
        ("CELERY", ("CELERY_BROKER_URL", "CELERY_TASK_ACKS_LATE", "CELERY_WORKER_LOST_WAIT", "CELERY_BEAT_SCHEDULE")),
        (None, ("BROKER_URL", "CELERY_ACKS_LATE", "CELERYD_WORKER_LOST_WAIT", "CELERYBEAT_SCHEDULE")),
    ],
)
def test_django_and_old_names(check: Check, namespace: str | None, names: tuple[str, ...]) -> None:
    given = dict(zip(names, ("amqp://rabbit/shop", True, 3, periodic()), strict=True))
    app = Celery(set_as_current=False)
    app.config_from_object(SimpleNamespace(**given, TIME_ZONE="Asia/Tokyo"), namespace=namespace)
    found = check(app)
    assert found.settings["broker"]["url"] == "amqp://rabbit/shop"
    assert found.settings["defaults"]["delivery"] == "at_least_once"
    assert found.settings["beat"]["timezone"] == "Asia/Tokyo"
    assert len(found.notes) == 1 and mentions(found.notes, "worker_lost_wait")


def test_the_environment_wins(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CELERY_BROKER_URL", "amqp://there/v")
    monkeypatch.setenv("CELERY_RESULT_BACKEND", "redis://there/2")
    found = translate(make(broker_url="amqp://here", result_backend="rpc://")).settings
    assert (found["broker"]["url"], found["result_backend"]["url"]) == ("amqp://there/v", "redis://there:6379/2")


def test_every_setting_of_celery_is_classified() -> None:
    assert not [name for name in DEFAULTS if coverage.handling_of(name) is None]
    listed = [name for _, names in coverage.TABLE for name in names.split()]
    assert len(listed) == len(set(listed))


def test_a_changed_setting_without_effect_is_noted() -> None:
    for name in DEFAULTS:
        if isinstance(coverage.handling_of(name), coverage.NoEffect):
            assert mentions(translate(make(**{name: "other"})).notes, name, "no effect"), name
    assert translate(make(broker_connection_retry_on_startup=True, broker_connection_max_retries=None)).notes == []


def test_exclusive_queues_are_not_noted_where_the_app_must_ask_for_them(monkeypatch: pytest.MonkeyPatch) -> None:
    names = ("control_queue_exclusive", "event_queue_exclusive")
    for name in names:
        monkeypatch.setitem(DEFAULTS, name, False)
    assert translate(make(**dict.fromkeys(names, True))).notes == []


def test_a_setting_of_a_newer_celery_is_noted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(DEFAULTS, "worker_novelty", False)
    assert translate(make()).notes == []
    assert mentions(translate(make(worker_novelty=True)).notes, "worker_novelty")


def test_what_python_honours_is_noted_only_for_a_file() -> None:
    app = make(task_store_errors_even_if_ignored=True, accept_content=["json", "pickle"], task_default_priority=3)
    assert translate(app).notes == []
    assert len(translate(app, for_file=True).notes) == 3


# --- Broker ---


@pytest.mark.parametrize(
    ("settings", "url"),
    [
        ({"broker_url": "pyamqp://a:s3cret%2F%40@r:5673/v%2Fx"}, "amqp://a:s3cret%2F%40@r:5673/v%2Fx"),
        ({"broker_url": "librabbitmq://[::1]"}, "amqp://[::1]//"),
        ({"broker_url": "amqp://w", "broker_read_url": "amqp://r"}, "amqp://r//"),
        ({"broker_url": "amqp://r", "broker_use_ssl": True}, "amqps://r//"),
        ({"broker_url": "amqp://r", "broker_transport_options": {"ssl": True}}, "amqps://r//"),
        (
            {"broker_host": "r", "broker_port": 1, "broker_user": "a", "broker_password": "p;#", "broker_vhost": "/v"},
            "amqp://a:p%3B%23@r:1/%2Fv",
        ),
    ],
)
def test_broker_urls(check: Check, settings: dict[str, Any], url: str) -> None:
    assert check(make(**settings)).settings["broker"]["url"] == url


@pytest.mark.parametrize("urls", ["amqp://a?heartbeat=7;amqp://b", ["amqp://a?heartbeat=7", "amqp://b"]])
def test_failover(check: Check, urls: object) -> None:
    broker = check(make(broker_url=urls, broker_failover_strategy="shuffle")).settings["broker"]
    assert (broker["urls"], broker["failover"], broker["heartbeat"]) == (["amqp://a//", "amqp://b//"], "shuffle", 7)


def test_tls_is_verified_unless_the_app_opts_out(check: Check) -> None:
    def tls(options: object) -> object:
        return check(make(broker_url="amqp://r", broker_use_ssl=options)).settings["broker"].get("tls")

    assert tls(True) is None
    assert tls({"ssl_version": ssl.PROTOCOL_TLSv1_2}) is None
    assert tls({"cert_reqs": ssl.CERT_REQUIRED, "ca_certs": __file__}) == {"ca": __file__}
    assert tls({"context": {"cafile": __file__}}) == {"ca": __file__}
    assert tls({"context": {"check_hostname": False}}) == {"verify_hostname": False}
    assert tls({"server_hostname": None}) is None
    assert tls({"server_hostname": None, "tls_minimum_version": ssl.TLSVersion.TLSv1_3}) == {"min_version": "1.3"}
    assert tls({"cert_reqs": ssl.CERT_NONE}) == {"verify": False}
    assert tls({"context": {"cafile": __file__, "check_hostname": True}}) == {"ca": __file__}
    assert tls({"certfile": Path(__file__), "cert_reqs": ssl.CERT_OPTIONAL, "server_hostname": "r"}) == {
        "certificate": __file__,
        "key": __file__,
    }


@pytest.mark.parametrize(
    ("settings", "word"),
    [
        ({"broker_url": "amqp://r;redis://:s3cret@r/0"}, "Redis"),
        ({"broker_url": "sqs://key:s3cret@"}, "sqs"),
        ({"broker_url": "amqp://r;sqla+postgresql://a:s3cret@r/db"}, "RabbitMQ"),
        ({"broker_transport": "memory"}, "memory"),
        ({"broker_url": "amqp://a:s3cret/x@r"}, "percent-encode"),
        ({"broker_url": "a:s3cret/x@r"}, "percent-encode"),
        ({"broker_use_ssl": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)}, "SSLContext"),
        ({"broker_use_ssl": {"ciphers": "HIGH"}}, "ciphers"),
        ({"broker_use_ssl": {"tls_maximum_version": ssl.TLSVersion.TLSv1_2}}, "tls_maximum_version"),
        ({"broker_login_method": "GSSAPI"}, "broker_login_method"),
        ({"broker_use_ssl": {"server_hostname": "other"}}, "server_hostname"),
        ({"broker_use_ssl": {"ca_certs": "/no/such.pem"}}, "/no/such.pem"),
        ({"broker_login_method": "EXTERNAL"}, "broker_login_method"),
        ({"broker_url": "amqp://r?login_method=EXTERNAL"}, "broker_login_method"),
        ({"broker_password": lambda: "s3cret"}, "password"),
        ({"accept_content": ["auth"]}, "signed"),
        ({"event_exchange": "amq.topic"}, "event_exchange"),
    ],
)
def test_what_must_not_run(check: Check, settings: dict[str, Any], word: str) -> None:
    with pytest.raises(Unsupported, match=word) as caught:
        translate(make(**settings))
    assert "s3cret" not in str(caught.value) and "\n" not in str(caught.value)
    assert mentions(check(make(**settings), for_file=True).notes, word)


def test_a_file_has_no_passwords(check: Check) -> None:
    app = make(broker_url="amqp://a:s3cret@r", broker_use_ssl=True, result_backend=REDIS, redis_password="s3cret")
    notes = check(app, for_file=True).notes
    assert mentions(notes, "set CELERY_BROKER_URL", "amqps://")
    assert mentions(notes, "set CELERY_RESULT_BACKEND", "redis://:PASSWORD@localhost:6379/0")


# --- Results ---


@pytest.mark.parametrize(
    ("settings", "url"),
    [
        (
            {"result_backend": "redis", "redis_host": "r", "redis_db": 2, "redis_username": "a", "redis_password": "@"},
            "redis://a:%40@r:6379/2",
        ),
        (
            {"result_backend": "redis+socket:///run/r.sock?virtual_host=3", "redis_password": "p"},
            "redis+socket:///run/r.sock?virtual_host=3&password=p",
        ),
        (
            {
                "result_backend": "rediss://r/1",
                "redis_backend_use_ssl": {"ssl_cert_reqs": ssl.CERT_NONE, "ssl_ca_certs": "/a b.pem"},
            },
            "rediss://r:6379/1?ssl_cert_reqs=none&ssl_ca_certs=%2Fa%20b.pem",
        ),
        (
            {
                "result_backend": "sentinel://:p@a:26379/1;sentinel://b:26380",
                "result_backend_transport_options": {"master_name": "m", "sentinel_kwargs": {"password": "q"}},
            },
            "sentinel://:p@a:26379;sentinel://b:26380/1?master_name=m&sentinel_password=q",
        ),
    ],
)
def test_redis_urls(check: Check, settings: dict[str, Any], url: str) -> None:
    found = check(make(**settings))
    assert (found.settings["result_backend"]["url"], found.shares_backend, found.notes) == (url, True, [])


@pytest.mark.parametrize("prefix", ["shop:", "shop_"])
def test_chard_writes_results_only_under_the_apps_own_keys(check: Check, prefix: str) -> None:
    app = make(result_backend=REDIS, result_backend_transport_options={"global_keyprefix": prefix})
    found = check(app)
    assert found.settings["result_backend"]["key_prefix"] == prefix
    assert found.shares_backend == (app.backend.get_key_for_task("id") == f"{prefix}celery-task-meta-id".encode())


def test_a_shared_backend(check: Check) -> None:
    options = {"global_keyprefix": "shop", "result_chord_ordered": False}
    app = make(result_backend=REDIS, result_backend_transport_options=options, result_expires=0, result_extended=True)
    assert check(app).settings["result_backend"] == {
        "url": REDIS,
        "expires": "none",
        "key_prefix": "shop",
        "extended": True,
        "chord_ordered": False,
        "timeout": 120,
    }


@pytest.mark.parametrize(
    "settings",
    [
        {"result_serializer": "pickle"},
        {"result_compression": "gzip"},
        {"result_failure_expires": 5},
        {"result_expires": timedelta(days=5000)},
        {"result_backend": f"{__name__}:OwnRedis+{REDIS}"},
    ],
)
def test_chard_keeps_out_of_a_backend_that_it_cannot_share(check: Check, settings: dict[str, Any]) -> None:
    app = make(**{"result_backend": REDIS, "result_backend_transport_options": {"global_keyprefix": "a:"}} | settings)
    found = check(app)
    section = found.settings["result_backend"]
    assert (section["url"], section["key_prefix"]) == (REDIS, "a:chard-own:")
    assert not found.shares_backend and not found.notes
    assert mentions(check(app, for_file=True).notes, "results of Swift tasks")


@pytest.mark.parametrize(
    "settings",
    [
        {"result_backend": "sentinel://:s3cret@a"},
        {"result_backend": "redis://:s3cret/x@r"},
        {"result_backend": "rediss://r", "redis_backend_use_ssl": {"ssl_cert_reqs": 2, "ssl_password": "s3cret"}},
        {"result_backend": "nothing://:s3cret@r"},
    ],
)
def test_a_backend_that_chard_cannot_reach(check: Check, settings: dict[str, Any]) -> None:
    found = check(make(**settings))
    assert "result_backend" not in found.settings and not found.shares_backend and len(found.notes) == 1


def test_other_backends(check: Check) -> None:
    found = check(make(result_backend="rpc://", result_persistent=True))
    assert (found.settings["result_backend"], found.shares_backend) == ({"url": "rpc://", "persistent": True}, False)
    for backend in ("cache+memory://", f"{__name__}:Database"):
        found = check(make(result_backend=backend))
        assert "result_backend" not in found.settings and not found.shares_backend and not found.notes


# --- Worker and tasks ---


def test_worker_settings(check: Check) -> None:
    app = make(
        accept_content=["pickle", "application/x-msgpack"],
        worker_concurrency=3,
        worker_prefetch_multiplier="1",
        worker_max_tasks_per_child=100,
        worker_max_memory_per_child=200_000,
        worker_send_task_events=True,
        worker_enable_remote_control=False,
        task_track_started=True,
    )
    expected = {
        "prefetch_multiplier": 1,
        "grace_period": "30d",
        "accept_content": ["json", "msgpack"],
        "max_tasks_per_child": 100,
        "max_memory_per_child": 200_000,
        "remote_control": False,
        "task_events": True,
    }
    found = check(app)
    assert found.settings["worker"] == expected
    assert found.content_types == ["application/x-msgpack", "application/x-python-serialize"]
    assert check(app, for_file=True).settings["worker"] == expected | {"concurrency": 3, "track_started": True}


def test_values_out_of_range(check: Check) -> None:
    given = {"broker_heartbeat": 9999, "worker_prefetch_multiplier": 10**6, "task_time_limit": 10**8}
    found = check(make(**given))
    assert all(mentions(found.notes, name) for name in given)
    assert "time_limit" not in found.settings["defaults"]


def test_tasks_hold_only_their_differences(check: Check) -> None:
    tasks = {
        "plain": {},
        "early": {"acks_late": False, "reject_on_worker_lost": True},
        "short": {"time_limit": 30},
        "long": {"time_limit": 900, "soft_time_limit": 0.5},
        "annotated": {},
    }
    app = make(
        tasks,
        task_acks_late=True,
        task_soft_time_limit=50,
        task_time_limit=60,
        task_annotations={"annotated": {"time_limit": 70, "ignore_result": True}},
    )
    found = check(app)
    assert (found.settings["defaults"]["soft_time_limit"], found.settings["defaults"]["time_limit"]) == (50, 60)
    expected = {
        "early": {"delivery": "at_most_once", "reject_on_worker_lost": True},
        "short": {"soft_time_limit": "none", "time_limit": 30},
        "long": {"soft_time_limit": 0.5, "time_limit": 900},
        "annotated": {"time_limit": 70, "ignore_result": True},
    }
    assert {name: found.tasks[name] for name in tasks} == expected | {"plain": {}}
    assert check(app, for_file=True).settings["tasks"] == expected


def test_a_soft_limit_that_is_not_shorter(check: Check) -> None:
    found = check(make({"job": {"time_limit": 90}}, task_soft_time_limit=60, task_time_limit=60))
    assert "soft_time_limit" not in found.settings["defaults"]
    assert found.tasks["job"] == {"soft_time_limit": 60, "time_limit": 90}


def test_rate_limits(check: Check) -> None:
    given = {"default": None, "float": 0.5, "bare": "3", "tiny": 1e-7, "zero": "0/m", "wrong": "1/d"}
    tasks = {name: {"rate_limit": rate} for name, rate in given.items()}
    found = check(make(tasks, task_default_rate_limit="10/m"))
    assert [found.tasks[name].get("rate_limit") for name in given] == ["10/m", "0.5/s", "3/s", "1e-07/s", None, None]
    assert mentions(found.notes, "wrong", "rate_limit")
    assert translate(make(tasks, worker_disable_rate_limits=True)).tasks["float"] == {}


def test_chard_options(check: Check) -> None:
    options = {"concurrency": {"limit": 2, "key": ("a", "b")}, "debounce": timedelta(minutes=1), "async": 5}
    tasks = {"job": {"chard": options}, "long": {"chard": {"leased": True}}}
    found = check(make(tasks, result_backend=REDIS))
    assert found.tasks["job"] == {"concurrency": {"limit": 2, "key": ["a", "b"]}, "debounce": 60}
    assert found.tasks["long"] == {"leased": True, "delivery": "at_least_once"}
    early = make({"long": {"chard": {"leased": True}, "acks_late": False}}, task_acks_late=True)
    assert check(early).tasks["long"]["delivery"] == "at_least_once"
    for wrong in (["unique"], {"unique": object()}):
        with pytest.raises(Unsupported, match="task job"):
            translate(make({"job": {"chard": wrong}}))


# --- Queues and routes ---


def test_routed_queues_are_declared_as_the_client_does(check: Check) -> None:
    app = make(task_queue_max_priority=10, task_routes={"mail.*": {"queue": "mail"}})
    assert check(app).settings["queues"] == {
        "celery": {"max_priority": 10},
        "mail": {"max_priority": 10, "routes": ["mail.*"]},
    }
    assert list(app.amqp.queues) == consumed_queues(app) == ["celery"]
    assert mentions(check(app, for_file=True).notes, "consumes", "mail")


def test_routed_quorum_queues(check: Check) -> None:
    app = make(
        task_routes={"job": "jobs"},
        task_create_missing_queue_type="quorum",
        task_create_missing_queue_exchange_type="topic",
    )
    # Before 5.6, Celery does not know these settings, and its clients declare a classic queue.
    own = {"type": "quorum", "exchange_type": "topic"} if "task_create_missing_queue_type" in DEFAULTS else {}
    assert check(app).settings["queues"]["jobs"] == own | {"routes": ["job"]}


def test_queue_arguments(check: Check) -> None:
    def queue(name: str, **options: object) -> Queue:
        return Queue(name, Exchange(name), name, **options)

    queues = [
        queue("a", message_ttl=1.5, max_length=9, queue_arguments={"x-expires": 6e4, "x-odd": {"a": 1}, "x-f": 0.5}),
        queue("a.dead"),
        queue("q", max_priority=5, queue_arguments={"x-queue-type": "quorum"}, consumer_arguments={"x-priority": 1}),
        queue("amq.mine"),
    ]
    found = check(make(task_queues=queues, task_default_queue="a"))
    assert found.settings["queues"] == {
        "a": {"arguments": {"x-expires": 60000, "x-message-ttl": 1500, "x-max-length": 9}, "dead_letter": False},
        "a.dead": {},
        "q": {"type": "quorum"},
    }
    for word in ("x-odd", "x-f", "a.dead", "x-max-priority", "consumer_arguments", "amq.mine"):
        assert mentions(found.notes, word)


def test_bindings(check: Check) -> None:
    media = Exchange("media", "topic", durable=False, arguments={"alternate-exchange": "rest"})
    queues = [
        Queue("celery", Exchange("celery", "topic"), "task.#"),
        Queue("bare"),
        Queue("foreign", no_declare=True),
        Queue("video", media, "video.*", durable=False, auto_delete=True),
        Queue("shared", Exchange("shared", "fanout")),
        Queue("many", [binding(Exchange("h", "headers"), arguments={"x-match": "any"}), binding(Exchange("d"), "k")]),
    ]
    found = check(make(task_queues=queues, task_default_exchange="tasks")).settings["queues"]
    default = {"exchange": "tasks", "type": "direct", "routing_key": "celery"}
    assert found["celery"] == {"routing_key": "task.#", "exchange_type": "topic"}
    assert found["bare"] == {"bindings": [default]}
    assert found["foreign"] == {"bindings": []}
    assert found["video"] == {
        "durable": False,
        "auto_delete": True,
        "routing_key": "video.*",
        "bindings": [
            {
                "exchange": "media",
                "type": "topic",
                "routing_key": "video.*",
                "durable": False,
                "exchange_arguments": {"alternate-exchange": "rest"},
            }
        ],
    }
    assert [one["type"] for one in found["shared"]["bindings"]] == ["fanout"]
    assert found["many"]["bindings"] == [
        {"exchange": "d", "type": "direct", "routing_key": "k"},
        {"exchange": "h", "type": "headers", "routing_key": "", "arguments": {"x-match": "any"}},
        default,
    ]


def test_broadcasts(check: Check) -> None:
    app = make(
        task_queues=[Queue("celery"), Broadcast("everyone")],
        task_routes={"flush": {"queue": "everyone", "exchange": "everyone"}},
    )
    assert check(app).settings["queues"]["everyone"] == {"exchange_type": "fanout", "routes": ["flush"]}
    assert consumed_queues(app) == ["celery", "everyone"]


def test_routes_that_chard_would_reject(check: Check) -> None:
    app = make(
        {"img.small": {}, "b.mail.x": {}},
        task_routes=[
            {"a.b.*": "narrow", "a.*": "wide", "a.c.*": "never", "b.*": "wide"},
            {"a.*": "twice", "b.mail.x": "late", "one": "first", re.compile(r"img\.\w+"): "images"},
            [("one", "second"), ("x,y", "comma")],
        ],
    )
    found = check(app)
    assert routes(found) == {
        "narrow": ["a.b.*"],
        "wide": ["b.mail.x", "a.*", "b.*"],
        "images": ["img.small"],
        "first": ["one"],
    }
    assert not found.notes
    assert mentions(check(app, for_file=True).notes, "regular expression")


def test_queues_are_ordered_so_that_no_pattern_is_hidden(check: Check) -> None:
    found = check(make(task_routes={"z.*": "wide", "a.b.*": "narrow", "a.*": "wide"}))
    assert list(routes(found).items()) == [("narrow", ["a.b.*"]), ("wide", ["z.*", "a.*"])]
    # No order of the queues suits these, so the known task is routed by name.
    found = check(make({"b.a.x": {}}, task_routes={"a.b.*": "p", "a.*": "q", "b.a.*": "q", "b.*": "p"}))
    assert routes(found) == {"p": ["a.b.*", "b.*"], "q": ["b.a.x", "a.*"]}


def test_routers_and_exchanges(check: Check) -> None:
    def router(name: str, args: tuple[str, ...], *_: object, **__: object) -> object:
        if name == "by_argument":
            return {"queue": args[0]}
        return {"exchange": "media", "exchange_type": "topic", "routing_key": "video.hd"} if name == "film" else None

    app = make(
        {"by_argument": {}, "film": {}},
        task_queues=[Queue("celery"), Queue("video", Exchange("media", "topic"), "video.#")],
        task_routes=[router],
        beat_schedule={"one": {"task": "by_argument", "schedule": 5, "args": ["eu"]}},
    )
    found = translate(app)
    assert routes(found) == {"video": ["film"]} and not found.notes and not found.beat_notes
    assert found.settings["beat"]["entries"]["one"]["options"] == {"queue": "eu"}
    assert mentions(check(app, for_file=True).notes, "by_argument")


def test_a_route_to_a_queue_that_may_not_be_created(check: Check) -> None:
    app = make({"job": {}}, task_create_missing_queues=False, task_routes={"job": "missing", "a.*": "missing"})
    assert check(app).settings["queues"] == {"celery": {}}


# --- Beat ---


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        (periodic(crontab(minute=[0, 10], hour={4, 2})), {"schedule": {"crontab": {"minute": "0,10", "hour": "2,4"}}}),
        (periodic(crontab(minute=range(0, 60, 20))), {"schedule": {"crontab": {"minute": "0,20,40"}}}),
        (periodic(crontab(day_of_week="Monday,fri")), {"schedule": {"crontab": {"day_of_week": "1,5"}}}),
        (periodic(crontab(hour="mon")), {"schedule": {"crontab": {"hour": "1"}}}),
        (periodic(crontab(hour="*/3,8-17")), {"schedule": {"crontab": {"hour": "*/3,8-17"}}}),
        (periodic(crontab(), relative=True), {"schedule": {"crontab": "* * * * *"}}),
        (periodic(timedelta(hours=1), relative=True), {"schedule": {"every": 3600}, "relative": True}),
        (periodic(schedule(0.5, relative=True)), {"schedule": {"every": 0.5}, "relative": True}),
    ],
)
def test_schedules(check: Check, entry: dict[str, Any], expected: dict[str, Any]) -> None:
    found = check(make({"job": {}}, beat_schedule=entry))
    assert found.settings["beat"]["entries"]["one"] == {"task": "job"} | expected
    assert not found.beat_notes


def test_solar(check: Check) -> None:
    when = solar.__new__(solar)  # The constructor needs the package ephem.
    vars(when).update(event="sunset", lat=52.5, lon=13.4, nowfun=None)
    entry = check(make(beat_schedule=periodic(when))).settings["beat"]["entries"]["one"]
    assert entry["schedule"] == {"solar": {"event": "sunset", "latitude": 52.5, "longitude": 13.4}}


def test_options_of_the_entry_the_task_and_the_route(check: Check) -> None:
    app = make(
        {"job": {"expires": 30, "time_limit": 5}},
        task_routes={"job": {"queue": "jobs", "priority": 3}},
        beat_schedule=periodic(options={"countdown": 2, "headers": {"a": 1}, "retry": False}),
    )
    found = check(app)
    options = found.settings["beat"]["entries"]["one"]["options"]
    assert options == {"priority": 3, "expires": 30, "countdown": 2, "headers": {"a": 1}} and not found.beat_notes


def test_entries_that_are_added_by_code(check: Check) -> None:
    app = Celery(set_as_current=False)
    app.add_periodic_task(1, app.signature("early"), name="early")
    for name in ("on_after_configure", "on_after_finalize"):
        getattr(app, name).connect(
            lambda sender, name=name, **_: sender.add_periodic_task(2, sender.signature("job", (1,)), name=name),
            weak=False,
        )
    app.finalize()
    assert check(app).settings["beat"]["entries"].keys() == {"early", "on_after_configure", "on_after_finalize"}


def test_backend_cleanup(check: Check) -> None:
    entries = check(make(result_backend=f"{__name__}:Database")).settings["beat"]["entries"]
    assert entries["celery.backend_cleanup"]["schedule"] == {"crontab": {"minute": "0", "hour": "4"}}
    assert "beat" not in translate(make(result_backend=f"{__name__}:Database", result_expires=None)).settings
    assert "beat" not in translate(make(result_backend=REDIS)).settings


class Singleton(Task):
    def apply_async(self, *args: object, **options: object) -> None: ...


@pytest.mark.parametrize(
    ("settings", "word"),
    [
        ({"beat_schedule": periodic(options={"link": "other"})}, "link"),
        ({"beat_schedule": periodic(options={"expires": datetime(2030, 1, 1)})}, "expires"),
        ({"beat_schedule": periodic(options={"exchange": "x", "routing_key": "y"})}, "queue"),
        ({"beat_schedule": periodic(args=[datetime(2030, 1, 1)])}, "JSON"),
        ({"beat_schedule": periodic(description="text")}, "description"),
        ({"beat_schedule": periodic(0.01)}, "interval"),
        ({"beat_schedule": periodic(crontab(nowfun=datetime.now))}, "nowfun"),
        ({"beat_schedule": periodic(type("Custom", (schedule,), {})(5))}, "Custom"),
        ({"beat_schedule": periodic(), "task_serializer": "msgpack"}, "task_serializer"),
        ({"beat_schedule": periodic(), "enable_utc": False}, "time zone"),
        ({"beat_schedule": periodic(), "tasks": {"job": {"base": Singleton}}}, "apply_async"),
        ({"beat_scheduler": "django_celery_beat.schedulers:DatabaseScheduler"}, "beat_scheduler"),
    ],
)
def test_what_only_celerys_beat_can_do(check: Check, settings: dict[str, Any], word: str) -> None:
    found = check(make(**settings))
    assert mentions(found.beat_notes, word) and not found.notes
    assert mentions(translate(make(**settings), for_file=True).notes, word)


def test_receivers_of_publishing() -> None:
    signals.before_task_publish.connect(lambda **_: None, weak=False)
    assert translate(make()).beat_notes == []
    assert mentions(translate(make(beat_schedule=periodic())).beat_notes, "before_task_publish")
