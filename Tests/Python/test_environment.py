"""An environment's virtual host and keys, as the table in docs/operate/environments.md gives them."""

from celery import Celery
from chard_worker._patches import environment


def test_the_virtual_host_also_after_a_failover(monkeypatch):
    monkeypatch.setenv("CHARD_ENVIRONMENT", "staging")
    environment.install()
    hosts = {"": "staging", "/": "staging", "shop": "shop.staging", "staging": "staging"}
    for configured, expected in (hosts | {"shop.staging": "shop.staging", "prestaging": "prestaging.staging"}).items():
        connection = Celery(broker=[f"amqp://{host}/{configured}" for host in "ab"]).connection_for_write()
        assert connection.virtual_host == expected
        connection.maybe_switch_next()
        assert connection.transport_options["virtual_host"] == expected
    assert Celery(broker="redis://r/3").connection_for_write().virtual_host == "3"


def test_a_redis_broker_has_the_prefix_once(monkeypatch):
    monkeypatch.setenv("CHARD_ENVIRONMENT", "staging")
    environment.install()
    for url in "redis://r", "redis+socket:///r.sock", "sentinel://a;sentinel://b":
        for configured, expected in ("", "staging:"), ("shop:", "staging:shop:"), ("staging:a", "staging:a"):
            app = Celery(broker=url, broker_transport_options={"global_keyprefix": configured})
            assert app.connection_for_write().clone().transport_options["global_keyprefix"] == expected
            assert app.conf.broker_transport_options == {"global_keyprefix": configured}


def test_each_kind_of_key_has_the_prefix_once(redis_app):
    redis_app.conf.chard_environment = "staging"
    environment.install()
    backend = redis_app.backend
    assert backend.get_key_for_task("a") == b"staging:celery-task-meta-a"
    assert backend.get_key_for_group("a").startswith(b"staging:") and backend.get_key_for_chord("a").startswith(
        b"staging:"
    )
    redis_app.conf.result_backend_transport_options = {"global_keyprefix": "staging:app:"}
    assert type(backend)(app=redis_app).get_key_for_task("a").startswith(b"staging:app:")


def test_the_variable_outranks_the_app(app, monkeypatch):
    app.conf.chard_environment = "staging"
    for value, expected in ("test", "test"), (" ", "staging"), ("none", None):
        monkeypatch.setenv("CHARD_ENVIRONMENT", value)
        assert environment.name_of(app) == expected
