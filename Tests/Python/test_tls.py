"""The app's connections that use TLS are verified by default, and follow the `tls` blocks of queues.yaml."""

import json
import os
import ssl

import amqp
import pytest
from celery import Celery
from chard_worker._patches import tls

BLOCK = {
    "ca": "/ca.pem",
    "certificate": None,
    "key": None,
    "verify": True,
    "verify_hostname": True,
    "min_version": "1.3",
}


def install(**sections):
    os.environ["CHARD_APP_TLS"] = json.dumps(sections)
    tls.install()


def test_the_block_outranks_the_apps_options_also_after_a_failover():
    install(broker=BLOCK, login_method="external")
    app = Celery(broker="amqp://a;amqp://b")
    app.conf.broker_use_ssl = {"cert_reqs": ssl.CERT_NONE, "ca_certs": "/own.pem", "certfile": "/client.pem"}
    connection = app.connection_for_write()
    expected = {"cert_reqs": ssl.CERT_REQUIRED, "ca_certs": "/ca.pem", "certfile": "/client.pem"}
    for _ in range(3):
        assert connection.ssl.items() >= expected.items() and connection.login_method == "EXTERNAL"
        assert connection.ssl["tls_minimum_version"] == ssl.TLSVersion.TLSv1_3 and "server_hostname" in connection.ssl
        connection.maybe_switch_next()


def test_only_connections_that_use_tls_are_changed():
    install(broker=BLOCK, result_backend=BLOCK)
    plain = Celery(broker="amqp://a", backend="redis://r")
    secure = Celery(backend="rediss://r?ssl_cert_reqs=none")
    assert not plain.connection_for_write().ssl and "ssl_ca_certs" not in plain.backend.connparams
    expected = {"ssl_cert_reqs": ssl.CERT_REQUIRED, "ssl_ca_certs": "/ca.pem", "ssl_check_hostname": True}
    assert secure.backend.connparams.items() >= expected.items()


def test_the_block_applies_to_a_redis_broker_that_uses_tls(caplog):
    install(broker=BLOCK)
    assert not Celery(broker="redis://a").connection_for_write().ssl
    expected = {"ssl_cert_reqs": ssl.CERT_REQUIRED, "ssl_ca_certs": "/ca.pem", "ssl_check_hostname": True}
    for app in Celery(broker="rediss://a;rediss://b"), Celery(broker="redis://a", broker_use_ssl={"ssl_cert_reqs": 0}):
        connection = app.connection_for_write()
        for _ in range(3):
            assert connection.ssl.items() >= expected.items()
            connection.maybe_switch_next()
    assert "insecure" not in caplog.text


def attempts_of(connection, count):
    """The `ssl` argument that py-amqp gets in each attempt to connect. No socket is opened."""
    attempts = []
    amqp.Connection.connect = lambda self: attempts.append(self.ssl)
    for _ in range(count):
        connection.clone()._establish_connection()
        connection._establish_connection()
        connection.maybe_switch_next()
    return attempts


@pytest.mark.parametrize(
    "settings",
    [
        {},
        {"broker_use_ssl": True},
        {"broker_use_ssl": {"ssl_version": ssl.PROTOCOL_TLSv1_2}},
        {"broker_use_ssl": {"cert_reqs": ssl.CERT_REQUIRED, "server_hostname": None}},
        {"broker_transport_options": {"ssl": True}},
    ],
)
def test_rabbitmq_is_verified_by_the_name_of_each_host(settings):
    install()
    app = Celery(broker="amqps://localhost;amqps://b.invalid", **settings)
    attempts = attempts_of(app.connection_for_write(), 3)
    assert [one["server_hostname"] for one in attempts[::2]] == ["localhost", "b.invalid", "localhost"]
    assert attempts[::2] == attempts[1::2]
    assert {one["cert_reqs"] for one in attempts} == {ssl.CERT_REQUIRED}


@pytest.mark.parametrize(
    ("url", "options"), [("amqps://a.invalid", {"cert_reqs": 0}), ("amqps://a.invalid?ssl_cert_reqs=none", None)]
)
def test_an_app_can_turn_verification_of_rabbitmq_off(url, options):
    install()
    connection = Celery(broker=url, broker_use_ssl=options).connection_for_write()
    assert attempts_of(connection, 1)[0] == {"cert_reqs": ssl.CERT_NONE}


@pytest.mark.parametrize(
    ("broker", "verifies", "checks_name"),
    [
        ("rediss://a", True, True),
        (["rediss://a", "rediss://b"], True, True),
        ("rediss://a?ssl_ca_certs=/ca.pem", True, True),
        ("rediss://a?ssl_check_hostname=false", True, False),
        ("rediss://a?ssl_cert_reqs=none", False, False),
    ],
)
def test_a_redis_broker_is_verified_unless_the_app_opts_out(broker, verifies, checks_name, caplog):
    install()
    options = Celery(broker=broker).connection_for_write().ssl
    assert options["ssl_cert_reqs"] == (ssl.CERT_REQUIRED if verifies else ssl.CERT_NONE)
    assert bool(options["ssl_check_hostname"]) == checks_name and "insecure" not in caplog.text


@pytest.mark.parametrize(
    ("query", "checks_name"), [("required", True), ("required&ssl_check_hostname=false", False), ("none", False)]
)
def test_the_name_of_the_result_backend_is_checked_with_any_redis_py(query, checks_name):
    install()
    backend = Celery(backend=f"rediss://r?ssl_cert_reqs={query}").backend
    assert backend.connparams["ssl_check_hostname"] is checks_name
