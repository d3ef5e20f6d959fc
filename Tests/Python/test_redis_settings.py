"""The translation of an app whose broker is Redis. `test_python_settings.py` repeats it with Chard as the parser."""

import math
import ssl
import sys
from types import SimpleNamespace

import kombu
import pytest
import redis
from chard_worker._common import redis_transport
from chard_worker._settings import Unsupported, consumed_queues, redis_options, translate
from kombu import Exchange, Queue
from kombu.common import Broadcast
from kombu.transport.redis import SentinelChannel
from test_settings import check, isolated, make, mentions, parse  # noqa: F401

# ruff: noqa: F811

SENTINELS = "sentinel://:p@a/1;sentinel://:p@b:26380/1"
VERIFIED = "ssl_cert_reqs=required"


def on_redis(options=None, **settings):
    return make(**{"broker_url": "redis://r", "broker_transport_options": options or {}, **settings})


def test_redis_defaults_need_no_notes(check):
    found = check(on_redis(task_default_queue_type="quorum", task_queue_max_priority=9))
    assert found.settings["broker"] == {"url": "redis://r:6379/0", "connect_timeout": 4}
    assert found.settings["queues"] == {"celery": {}}
    assert found.notes == []


@pytest.mark.parametrize(
    ("settings", "url"),
    [
        ({"broker_url": "redis://u:s3cret%40@[::1]:1/2?heartbeat=3"}, "redis://u:s3cret%40@[::1]:1/2"),
        (
            {"broker_url": "r", "broker_transport": "redis", "broker_port": 1, "broker_vhost": "/3"},
            "redis://r:1/3",
        ),
        ({"broker_user": "u", "broker_password": "p;"}, "redis://u:p%3B@r:6379/0"),
        ({"broker_url": "redis+socket://:p@/run/r.sock?virtual_host=2"}, "redis+socket:///run/r.sock?virtual_host=2&password=p"),
        ({"broker_url": "rediss://r"}, f"rediss://r:6379/0?{VERIFIED}"),
        ({"broker_url": "rediss://r?ssl_cert_reqs=none"}, "rediss://r:6379/0?ssl_cert_reqs=none"),
        ({"broker_use_ssl": {"ssl_check_hostname": False}}, f"rediss://r:6379/0?{VERIFIED}&ssl_check_hostname=false"),
        ({"broker_use_ssl": {"ssl_cert_reqs": None}}, "rediss://r:6379/0?ssl_cert_reqs=none"),
        ({"broker_use_ssl": {"ssl_ca_data": "a+\n"}}, f"rediss://r:6379/0?{VERIFIED}&ssl_ca_data=a%2B%0A"),
        ({"broker_use_ssl": {"ssl_ca_certs": "/ca"}}, f"rediss://r:6379/0?{VERIFIED}&ssl_ca_certs=%2Fca"),
        (
            {"broker_url": "rediss://r?ssl_cert_reqs=required", "broker_use_ssl": {"ssl_ca_certs": "/unused"}},
            f"rediss://r:6379/0?{VERIFIED}",
        ),
    ],
)
def test_redis_urls(check, settings, url):
    assert check(on_redis(**settings)).settings["broker"]["url"] == url


@pytest.mark.parametrize("backend", ["django.core.cache.backends.redis.RedisCache", "django_redis.cache.RedisCache"])
@pytest.mark.parametrize(
    ("broker", "cache", "is_shared"),
    [
        ("redis://localhost", {"LOCATION": "redis://:s3cret@127.0.0.1:6379"}, True),
        ("redis://r/1", {"LOCATION": ["redis://r?db=1", "redis://replica/1"]}, True),
        ("redis://r/1", {"LOCATION": "redis://r", "OPTIONS": {"db": "1"}}, True),
        ("redis+socket:///r.sock?virtual_host=2", {"LOCATION": "unix:///r.sock?db=2"}, True),
        (SENTINELS, {"LOCATION": "redis://m/1"}, True),
        ("redis://r/1", {"LOCATION": "redis://r/2,redis://r:6380/1,redis://other/1"}, False),
        ("redis://r", {"LOCATION": "redis://r:port"}, False),
        ("redis://r", {"LOCATION": "redis://r", "BACKEND": "django.core.cache.backends.dummy.DummyCache"}, False),
    ],
)
def test_a_django_cache_in_the_brokers_database_is_reported(check, monkeypatch, backend, broker, cache, is_shared):
    app = on_redis({"master_name": "m"} if broker == SENTINELS else {}, broker_url=broker)
    settings = SimpleNamespace(configured=True, CACHES={"pages": {"BACKEND": backend, **cache}})
    monkeypatch.setitem(sys.modules, "django.conf", SimpleNamespace(settings=settings))
    assert mentions(check(app).notes, "'pages'", "cache.clear()") == is_shared


def test_redis_failover_keeps_the_database_as_kombu_does(check):
    app = on_redis(broker_url=["redis://:p@a/2", "redis://b"])
    assert check(app).settings["broker"]["urls"] == ["redis://:p@a:6379/2", "redis://b:6379/2"]
    connection = app.connection_for_read()
    connection.maybe_switch_next()
    assert (connection.hostname, connection.virtual_host, connection.password) == ("b", "2", None)


def test_redis_sentinels(check):
    options = {"master_name": "m", "sentinel_kwargs": {"password": "q"}}
    broker = check(on_redis(options, broker_url=SENTINELS, broker_use_ssl={"ssl_cert_reqs": "none"})).settings["broker"]
    assert broker["url"] == (
        "sentinel://:p@a:26379;sentinel://b:26380/1?ssl_cert_reqs=none&master_name=m&sentinel_password=q&ssl=true"
        "&sentinel_ssl=false"
    )
    assert broker.get("redis") == (None if kombu.VERSION[:2] >= (5, 4) else {"fanout_prefix": "/{{db}}."})


def test_redis_transport_options(check):
    options = {
        "global_keyprefix": "{shop} ",
        "sep": ":",
        "priority_steps": range(3),
        "unacked_key": "u",
        "unacked_index_key": "i",
        "visibility_timeout": 90.5,
        "fanout_prefix": False,
        "fanout_patterns": False,
        "socket_timeout": 2,
        "socket_connect_timeout": 9,
    }
    found = check(on_redis(options))
    assert found.notes == [] and found.settings["broker"]["connect_timeout"] == 9
    assert found.settings["broker"]["redis"] == {
        "key_prefix": "{shop} ",
        "separator": ":",
        "priority_steps": [0, 1, 2],
        "unacked_key": "u",
        "unacked_index_key": "i",
        "visibility_timeout": 90.5,
        "fanout_prefix": "none",
        "fanout_patterns": False,
        "timeout": 2,
    }


@pytest.mark.parametrize(("given", "used"), [(math.inf, 315_360_000), (10**12, 315_360_000), ("60", 60), (0, 1)])
def test_redis_visibility_timeouts(given, used):
    found = translate(on_redis({"visibility_timeout": given}))
    assert found.settings["broker"]["redis"] == {"visibility_timeout": used}
    assert bool(found.notes) == (given == 0)


def test_every_redis_option_of_kombu_is_known():
    assert set(SentinelChannel.from_transport_options) <= redis_options._TRANSLATED | redis_options._ONLY_PYTHON


@pytest.mark.parametrize(
    "options",
    [
        {"socket_timeout": 120},
        {"min_other_sentinels": 1},
        {"ack_emulation": False},
        {"deadletter_queue": "lost"},
        {"sentinel_fanout_compat": True},
        {"queue_order_strategy": "shop:Cycle"},
        {"confirm_publish": True},
    ],
)
def test_redis_options_that_chard_does_not_apply_are_noted(options):
    found = translate(on_redis(options))
    assert mentions(found.notes, *options) and "redis" not in found.settings["broker"]


@pytest.mark.parametrize(("given", "used"), [(0.5, 0.5), (30, 1)])
def test_a_polling_interval_delays_no_task_by_more_than_a_second(given, used):
    assert translate(on_redis({"polling_interval": given})).settings["broker"]["redis"] == {"polling_interval": used}


@pytest.mark.parametrize(
    ("settings", "word"),
    [
        ({"broker_url": "redis://:s3cret@r;amqp://b"}, "different kinds"),
        ({"broker_url": "redis://a/1;redis://b/2"}, "different databases"),
        ({"broker_url": "redis+cluster://:s3cret@r"}, "scheme"),
        ({"broker_url": "redis://:s3cret/x@r"}, "percent-encode"),
        ({"broker_url": "redis://:1?s3cret=x@r"}, "parameters"),
        ({"broker_url": "redis://r/shop"}, "database"),
        ({"broker_url": "redis://r?db=1"}, "db"),
        ({"broker_url": "redis://r?credential_provider=shop.Provider"}, "credential provider"),
        ({"broker_url": SENTINELS}, "master_name"),
        ({"broker_url": "rediss://r", "broker_use_ssl": True}, "dict"),
        ({"broker_use_ssl": {"cert_reqs": ssl.CERT_NONE}}, "cert_reqs"),
        ({"broker_use_ssl": {"ssl_ciphers": "HIGH"}}, "ssl_ciphers"),
        ({"options": {"body_encoding": "utf-8"}}, "body_encoding"),
        ({"options": {"priority_steps": [9, 0]}}, "priority_steps"),
        ({"options": {"global_keyprefix": "none"}}, "global_keyprefix"),
    ],
)
def test_redis_settings_that_must_not_run(check, settings, word):
    with pytest.raises(Unsupported, match=word) as caught:
        translate(on_redis(**settings))
    assert "s3cret" not in str(caught.value)
    assert mentions(check(on_redis(**settings), for_file=True).notes, word)


def test_redis_needs_its_library(monkeypatch):
    monkeypatch.setattr(redis_transport, "lacks_library", lambda: True)
    with pytest.raises(Unsupported, match=r"celery\[redis\]"):
        translate(on_redis())


def test_redis_needs_a_library_that_kombu_accepts(monkeypatch):
    monkeypatch.setattr(redis, "VERSION", (2, 10, 6))
    with pytest.raises(Unsupported, match="requires redis-py versions .* upgrade redis-py"):
        translate(on_redis())


def test_redis_passwords_stay_out_of_a_file(check):
    found = check(on_redis({"sep": ":"}, broker_url="redis://:s3cret@r"), for_file=True)
    assert mentions(found.notes, "CELERY_BROKER_URL", "redis://:PASSWORD@r:6379/0")
    assert found.settings["broker"]["redis"] == {"separator": ":"}


@pytest.mark.parametrize(("strategy", "order"), [("priority", "cab"), ("sorted", "abc"), ("round_robin", "")])
def test_redis_queue_order(check, strategy, order):
    app = on_redis({"queue_order_strategy": strategy}, task_queues=list(map(Queue, "bac")), task_default_queue="a")
    app.amqp.queues.select(list("cab"))
    ranks = {name: one["priority"] for name, one in check(app).settings["queues"].items() if "priority" in one}
    assert "".join(sorted(ranks, key=ranks.get, reverse=True)) == order
    assert len(set(ranks.values())) == len(ranks) and all(rank > 5 for rank in ranks.values())


def test_redis_queues(check):
    queues = [
        Queue("celery", durable=False, max_priority=5, queue_arguments={"x-queue-type": "quorum", "x-odd": 1.5}),
        Queue("plain", Exchange("news", "fanout")),
        Queue("same", Exchange("same", "fanout"), routing_key="k"),
        Broadcast("all"),
    ]
    app = on_redis(task_queues=queues, task_routes={"job": {"queue": "plain"}})
    found = check(app)
    assert found.notes == [] and consumed_queues(app) == ["celery", "news", "same", "all"]
    assert found.settings["queues"] == {
        "celery": {},
        "news": {"exchange_type": "fanout", "routing_key": "celery", "routes": ["job"]},
        "same": {"exchange_type": "fanout", "routing_key": "k"},
        "all": {"exchange_type": "fanout", "routing_key": "celery"},
    }
