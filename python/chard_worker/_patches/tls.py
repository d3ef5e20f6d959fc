"""Applies the `tls` blocks of queues.yaml to the app's own connections to the broker and the result backend.

`Sources/Worker/ChardPython/PythonTLS.swift` passes them in a variable. They override the app's `broker_use_ssl` and
`redis_backend_use_ssl`, and apply only to connections that already use TLS.
"""

import functools
import json
import os
import ssl
from collections.abc import Mapping
from typing import Any

from celery import Celery

from .._common import redis_transport

_VARIABLE = "CHARD_APP_TLS"
_settings: dict[str, Any] = {}


def install() -> None:
    """Reads the settings from the worker's variable, and patches the connections that they apply to.

    Call it before the app is imported, because an import may already send tasks.
    """
    _settings.update(json.loads(os.environ.pop(_VARIABLE, "{}")))
    if "broker" in _settings or "login_method" in _settings:
        _install_for_broker()
    if "result_backend" in _settings:
        _install_for_redis()


def applies_to(app: Celery) -> bool:
    """Whether the app depends on this module to connect to its broker."""
    return "broker" in _settings and not app.conf.broker_use_ssl and _has_tls_scheme_only(app.conf.broker_write_url)


def _has_tls_scheme_only(url: object) -> bool:
    return str(url).startswith("amqps") or (str(url).startswith("rediss") and "ssl_" not in str(url))


def login_method(own: object) -> object:
    """Returns the login method of queues.yaml, or else the app's own."""
    return _settings["login_method"].upper() if "login_method" in _settings else own


def broker_options(own: object, host: str) -> object:
    """py-amqp's `ssl` argument for a connection that uses TLS."""
    block = _settings.get("broker")
    if block is None or not isinstance(own, Mapping | bool | int | str):
        return own

    options = dict(own) if isinstance(own, Mapping) else {}
    # py-amqp cannot combine a `context` with a client certificate.
    context = options.pop("context", None)
    if isinstance(context, Mapping) and context.get("cafile"):
        options["ca_certs"] = context["cafile"]

    options |= _files(block, "")
    options["cert_reqs"] = ssl.CERT_REQUIRED if block["verify"] else ssl.CERT_NONE
    if block["verify_hostname"]:
        # None means the URL's host, but kombu has replaced localhost with its address by then.
        options.setdefault("server_hostname", host if host == "localhost" else None)
    else:
        options.pop("server_hostname", None)
    if block["min_version"] == "1.3":
        options["tls_minimum_version"] = ssl.TLSVersion.TLSv1_3
    return options


def redis_broker_options(own: Mapping[str, Any]) -> dict[str, Any]:
    """redis-py's `ssl_` arguments for a connection to the broker that uses TLS."""
    return {**own, **(_redis_options(_settings["broker"]) if "broker" in _settings else {})}


def sentinel_options(own: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """The broker's `sentinel_kwargs`."""
    return redis_broker_options(own) if own and own.get("ssl") else own


def _redis_options(block: Mapping[str, Any]) -> dict[str, Any]:
    options = _files(block, "ssl_") | {
        "ssl_cert_reqs": ssl.CERT_REQUIRED if block["verify"] else ssl.CERT_NONE,
        "ssl_check_hostname": block["verify_hostname"],
    }
    if block["min_version"] == "1.3":
        options["ssl_min_version"] = ssl.TLSVersion.TLSv1_3
    return options


def _files(block: Mapping[str, Any], prefix: str) -> dict[str, Any]:
    names = {"ca": "ca_certs", "certificate": "certfile", "key": "keyfile"}
    return {prefix + name: block[key] for key, name in names.items() if block[key]}


def _install_for_broker() -> None:
    """Patches Celery, so that each broker connection that uses TLS gets the worker's settings."""
    connect = Celery._connection

    @functools.wraps(connect)
    def connect_with_tls(app: Celery, *args: Any, **kwargs: Any) -> Any:
        if len(args) == 1 and str(args[0]).startswith("rediss") and applies_to(app):
            # kombu would otherwise warn that the certificate is not verified.
            kwargs["ssl"] = kwargs.get("ssl") or redis_broker_options({})

        connection = connect(app, *args, **kwargs)
        if redis_transport.is_used_by(connection):
            return _secure_redis(connection)

        own = connection.transport_options.get("ssl", connection.ssl)
        if connection.transport_cls == "amqps" or (own and connection.transport_cls in (None, "amqp", "pyamqp")):
            changes = {
                "ssl": broker_options(own or True, connection.hostname),
                "login_method": login_method(connection.login_method),
            }
            for name, value in changes.items():
                setattr(connection, name, value)
                # A failover starts again from the initial parameters, and a transport option outranks both.
                connection._initial_params[name] = value
                if name in connection.transport_options:
                    connection.transport_options[name] = value
        return connection

    Celery._connection = connect_with_tls


def _secure_redis(connection: Any) -> Any:
    """Applies the broker's TLS settings to a kombu connection to Redis, and to its sentinels."""
    if connection.ssl and isinstance(connection.ssl, Mapping):
        # A failover starts again from the initial parameters.
        connection.ssl = connection._initial_params["ssl"] = redis_broker_options(connection.ssl)
    if own := connection.transport_options.get("sentinel_kwargs"):
        connection.transport_options["sentinel_kwargs"] = sentinel_options(own)
    return connection


def _install_for_redis() -> None:
    """Patches the Redis result backend, so that each connection that uses TLS gets the worker's settings."""
    from celery.backends.redis import RedisBackend

    options = _redis_options(_settings["result_backend"])
    initialize = RedisBackend.__init__

    @functools.wraps(initialize)
    def initialize_with_tls(backend: Any, *args: Any, **kwargs: Any) -> None:
        initialize(backend, *args, **kwargs)
        if "SSL" in getattr(backend.connparams.get("connection_class"), "__name__", ""):
            backend.connparams |= options
            sentinels = (backend.app.conf.result_backend_transport_options or {}).get("sentinel_kwargs") or {}
            if sentinels.get("ssl"):
                sentinels.update(options)

    RedisBackend.__init__ = initialize_with_tls
