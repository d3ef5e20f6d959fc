"""The `tls` blocks of queues.yaml apply to the app's connections that use TLS."""

import json
import os
import ssl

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
