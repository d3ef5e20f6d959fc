"""Makes the app's own TLS connections to the broker and the result backend verify the server's certificate and name.

They do unless the app has turned a check off explicitly. The `tls` blocks of queues.yaml override the app's
`broker_use_ssl` and `redis_backend_use_ssl`. `Sources/Worker/ChardPython/PythonTLS.swift` passes them in a variable.
The worker's own settings are translated from the same options.
"""

import functools
import json
import os
import ssl
from collections.abc import Mapping
from typing import Any

from celery import Celery
from kombu import Connection

from .._common import redis_transport

_VARIABLE = "CHARD_APP_TLS"
_settings: dict[str, Any] = {}
#: The values of `ssl_cert_reqs` that turn verification off.
UNVERIFIED = (None, ssl.CERT_NONE, "none", "CERT_NONE")


class _ForCurrentHost(dict[str, Any]):
    """py-amqp's options, whose `server_hostname` is the host of each attempt to connect."""


def install() -> None:
    """Reads the settings from the worker's variable, and patches the connections that they apply to.

    Call it before the app is imported, because an import may already send tasks.
    """
    _settings.update(json.loads(os.environ.pop(_VARIABLE, "{}")))
    _install_for_broker()
    _install_host_names()
    _install_backend_defaults()
    if "result_backend" in _settings:
        _install_for_redis()


def login_method(own: object) -> object:
    """Returns the login method of queues.yaml, or else the app's own."""
    return _settings["login_method"].upper() if "login_method" in _settings else own


def broker_options(own: object) -> object:
    """py-amqp's `ssl` argument for a connection that uses TLS."""
    if not isinstance(own, Mapping | bool | int | str):
        return own

    given = own if isinstance(own, Mapping) else {}
    # Parameters from a URL have the prefix.
    options = {key if key == "ssl_version" else key.removeprefix("ssl_"): value for key, value in given.items()}
    block = _settings.get("broker")
    checks_name = _apply_block(options, block) if block else _apply_defaults(options)
    if not checks_name:
        options.pop("server_hostname", None)
    elif not options.get("server_hostname"):
        return _ForCurrentHost(options, server_hostname=None)
    return options


def _apply_defaults(options: dict[str, Any]) -> bool:
    """Turns on the checks that py-amqp's options do not mention, and returns whether the name is to be checked."""
    context = options.get("context")
    if context and isinstance(context, Mapping):
        # A context always verifies the certificate, and takes its `server_hostname` from the other options.
        if context.get("check_hostname") is None:
            options["context"] = {**context, "check_hostname": True}
        return True

    if options.get("cert_reqs") is None:
        options["cert_reqs"] = ssl.CERT_REQUIRED
    return options.pop("check_hostname", True) is not False and options["cert_reqs"] != ssl.CERT_NONE


def _apply_block(options: dict[str, Any], block: Mapping[str, Any]) -> bool:
    """Overrides py-amqp's options with a `tls` block, and returns whether the name is to be checked."""
    # py-amqp cannot combine a `context` with a client certificate.
    context = options.pop("context", None)
    if isinstance(context, Mapping) and context.get("cafile"):
        options["ca_certs"] = context["cafile"]

    options.pop("check_hostname", None)
    options |= _files(block, "")
    options["cert_reqs"] = ssl.CERT_REQUIRED if block["verify"] else ssl.CERT_NONE
    if block["min_version"] == "1.3":
        options["tls_minimum_version"] = ssl.TLSVersion.TLSv1_3
    return bool(block["verify_hostname"])


def redis_broker_options(own: Mapping[str, Any]) -> dict[str, Any]:
    """redis-py's `ssl_` arguments for a connection to the broker that uses TLS."""
    options = _redis_defaults(own) | dict(own)
    # Older versions of kombu leave this parameter of a URL a string.
    if isinstance(text := options["ssl_check_hostname"], str):
        options["ssl_check_hostname"] = text.lower() != "false"
    return options | (_redis_options(_settings["broker"]) if "broker" in _settings else {})


def _redis_defaults(own: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the checks that apply unless `own` sets them. redis-py checks the name by itself only since version 6."""
    verifies = own.get("ssl_cert_reqs", ssl.CERT_REQUIRED) not in UNVERIFIED
    return {"ssl_cert_reqs": ssl.CERT_REQUIRED, "ssl_check_hostname": verifies}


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
    def connect_with_tls(app: Celery, url: Any, *args: Any, **kwargs: Any) -> Any:
        first_url = url[0] if url and isinstance(url, list | tuple) else url
        transport = redis_transport.name_for(str(first_url), kwargs.get("transport") or app.conf.broker_transport)
        if transport == "rediss" and not args and not kwargs.get("ssl") and not app.conf.broker_use_ssl:
            # Without options, kombu turns verification off.
            kwargs["ssl"] = redis_broker_options({})

        connection = connect(app, url, *args, **kwargs)
        if redis_transport.is_used_by(connection):
            return _secure_redis(connection)

        own = connection.transport_options.get("ssl", connection.ssl)
        if connection.transport_cls == "amqps" or (own and connection.transport_cls in (None, "amqp", "pyamqp")):
            # A transport option would outrank the attribute, and a failover starts again from the initial parameters.
            connection.transport_options.pop("ssl", None)
            connection.ssl = connection._initial_params["ssl"] = broker_options(own or True)
            method = login_method(connection.transport_options.pop("login_method", connection.login_method))
            connection.login_method = connection._initial_params["login_method"] = method
        return connection

    Celery._connection = connect_with_tls


def _install_host_names() -> None:
    """Patches kombu, so that each attempt to connect expects the name of its own host in the certificate.

    kombu would keep the first host's name after a failover, and would replace localhost with its address.
    """
    establish = Connection._establish_connection

    @functools.wraps(establish)
    def establish_with_name(connection: Any) -> Any:
        options = connection.ssl
        if not isinstance(options, _ForCurrentHost):
            return establish(connection)

        host = connection.hostname
        try:
            connection.ssl = {**options, "server_hostname": host or "localhost"}
            return establish(connection)
        finally:
            connection.ssl = options
            connection.hostname = host

    Connection._establish_connection = establish_with_name


def _secure_redis(connection: Any) -> Any:
    """Applies the broker's TLS settings to a kombu connection to Redis, and to its sentinels."""
    if connection.ssl and isinstance(connection.ssl, Mapping):
        # A failover starts again from the initial parameters.
        connection.ssl = connection._initial_params["ssl"] = redis_broker_options(connection.ssl)
    if own := connection.transport_options.get("sentinel_kwargs"):
        connection.transport_options["sentinel_kwargs"] = sentinel_options(own)
    return connection


def _install_backend_defaults() -> None:
    """Patches Celery, so that a Redis result backend that verifies the certificate also checks its name."""
    get_backend = Celery._get_backend

    @functools.wraps(get_backend)
    def get_verifying_backend(app: Celery) -> Any:
        backend = get_backend(app)
        for options in _tls_options_of(backend):
            options.update(_redis_defaults(options) | options)
        return backend

    Celery._get_backend = get_verifying_backend


def _tls_options_of(backend: Any) -> list[dict[str, Any]]:
    """Returns redis-py's arguments for those of a backend's servers and sentinels that use TLS."""
    parameters = getattr(backend, "connparams", None)
    if not isinstance(parameters, dict) or "SSL" not in getattr(parameters.get("connection_class"), "__name__", ""):
        return []
    sentinels = (backend.app.conf.result_backend_transport_options or {}).get("sentinel_kwargs") or {}
    return [parameters, sentinels] if sentinels.get("ssl") else [parameters]


def _install_for_redis() -> None:
    """Patches the Redis result backend, so that each connection that uses TLS gets the worker's settings."""
    from celery.backends.redis import RedisBackend

    options = _redis_options(_settings["result_backend"])
    initialize = RedisBackend.__init__

    @functools.wraps(initialize)
    def initialize_with_tls(backend: Any, *args: Any, **kwargs: Any) -> None:
        initialize(backend, *args, **kwargs)
        for own in _tls_options_of(backend):
            own.update(options)

    RedisBackend.__init__ = initialize_with_tls
