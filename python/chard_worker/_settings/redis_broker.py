"""The URLs of a Redis broker. Follows `kombu/connection.py` and `_connparams` in `kombu/transport/redis.py`."""

import ssl
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any

from celery import Celery
from kombu.exceptions import VersionMismatch
from kombu.utils.url import parse_url, url_to_parts

from .._common import redis_transport
from .._patches import tls
from . import django_cache, redis_options, redis_url
from .report import Report, Unsupported
from .values import present

_PARTS = {"transport", "hostname", "port", "userid", "password", "virtual_host", "ssl"}
#: kombu accepts these in a URL, and its Redis transport does not use them.
_WITHOUT_EFFECT = {"connect_timeout", "heartbeat", "insist", "login_method"}
_NO_PROVIDER = "Chard cannot call a credential provider for the broker's password; put the password in broker_url"


def translate(app: Celery, urls: list[str], report: Report) -> dict[str, Any]:
    """The keys of the `broker` section that depend on the transport."""
    transport = redis_transport.name_for(urls[0], app.conf.broker_transport)
    section = redis_options.translate(app, transport == "sentinel", report)
    try:
        addresses = _addresses(app, urls, report)
    except Unsupported as error:
        report.refuse(str(error))
        return section

    django_cache.check([address.url for address in addresses], report)
    if report.for_file and any(address.has_password for address in addresses):
        masked = ";".join(address.masked for address in addresses)
        report.note(f"broker.url has a password and is not written down; set CELERY_BROKER_URL to {masked}")
        return section
    if len(addresses) == 1:
        return {"url": addresses[0].url} | section
    return {"urls": [address.url for address in addresses]} | section


def _check_library() -> None:
    """Raises `Unsupported` if redis-py is missing, or if kombu rejects its version.

    kombu checks redis-py's version only when it connects, which would first happen when a task sends or retries.
    """
    if redis_transport.lacks_library():
        raise Unsupported(redis_transport.MISSING_LIBRARY)
    from kombu.transport.redis import Channel

    try:
        Channel._get_client(SimpleNamespace(global_keyprefix=""))
    except VersionMismatch as error:
        raise Unsupported(
            f"the app cannot send or retry tasks, because kombu rejects its redis-py ({error}); "
            "upgrade redis-py, or install an older Celery"
        ) from None


def _addresses(app: Celery, urls: list[str], report: Report) -> list[redis_url.Address]:
    """Returns an address for each Redis server in `broker_url`, or one address for all sentinels."""
    _check_library()
    conf = app.conf
    transports = [redis_transport.name_for(url, conf.broker_transport) for url in urls]
    is_sentinel = transports[0] == "sentinel"
    named = [transport for url, transport in zip(urls, transports, strict=True) if "://" in url]
    if any(not transport or (transport == "sentinel") != is_sentinel for transport in named):
        raise Unsupported("broker_url lists brokers of different kinds; list only Redis servers, or only sentinels")

    # The settings fill in the first URL. After a failover, kombu keeps the port, the database and the TLS options.
    defaults = present(
        userid=conf.broker_user,
        password=conf.broker_password,
        virtual_host=conf.broker_vhost,
        port=conf.broker_port,
        ssl=conf.broker_use_ssl,
    )
    servers: list[dict[str, Any]] = []
    for url, transport in zip(urls, transports, strict=True):
        server = defaults | _parts(url, report)
        servers.append(_parameters(server, transport, report))
        kept = ("port", "virtual_host", "ssl") if "://" in url else tuple(server)
        defaults = {name: server[name] for name in kept if name in server}

    options = conf.broker_transport_options or {}
    if is_sentinel:
        _prepare_sentinels(urls, servers, options, report)
        servers = [servers[0] | {"hosts": servers}]
        options = {**options, "sentinel_kwargs": tls.sentinel_options(options.get("sentinel_kwargs"))}
    if len({server["db"] for server in servers}) > 1:
        raise Unsupported("the URLs in broker_url name different databases; use the same number in all of them")

    try:
        return [redis_url.address(server, options, is_secure="ssl" in server) for server in servers]
    except Unsupported as error:
        raise Unsupported(
            f"Chard cannot connect to the broker as the app does: {error}; change broker_use_ssl or sentinel_kwargs"
        ) from None


def _prepare_sentinels(
    urls: list[str], servers: list[dict[str, Any]], options: Mapping[str, Any], report: Report
) -> None:
    """Checks the transport options for Sentinel, and gives each sentinel the port of its own URL."""
    if not options.get("master_name"):
        raise Unsupported("Sentinel needs the master's name; set master_name in broker_transport_options")
    if (options.get("sentinel_kwargs") or {}).get("credential_provider"):
        raise Unsupported("Chard cannot call the credential_provider in sentinel_kwargs; set a password there")
    if len({server["db"] for server in servers}) > 1:
        report.note(f"the sentinels' URLs name different databases; like Celery, Chard uses {servers[0]['db']}")

    if len(urls) > 1:
        for url, server in zip(urls, servers, strict=True):
            server["port"] = url_to_parts(url).port or 26379


def _parts(url: str, report: Report) -> dict[str, Any]:
    """Parses one URL into kombu's connection parameters."""
    scheme, separator, _ = url.partition("://")
    if not separator:
        return {"hostname": url}
    if "+" in scheme and scheme != "redis+socket":
        raise Unsupported(
            "Celery's Redis transport does not know this broker_url's scheme; use redis://, rediss://, "
            "redis+socket:// or sentinel://"
        )

    try:
        parts = url_to_parts(url)
        server = {} if "+" in scheme else parse_url(url)
    except (ValueError, KeyError, TypeError):
        # The parser's own message may quote a part of the password.
        raise Unsupported(
            "broker_url is not a valid URL; check its parameters, and percent-encode special characters in its password"
        ) from None

    if "credential_provider" in parts.query:
        raise Unsupported(_NO_PROVIDER)
    if "+" in scheme:
        if others := sorted(parts.query.keys() - {"virtual_host"}):
            report.note(f"broker_url: Chard ignores {', '.join(others)}; only virtual_host selects the database")
        login = {"userid": parts.username, "password": parts.password}
        return login | present(path=f"/{parts.path or ''}", virtual_host=parts.query.get("virtual_host"))
    if unknown := sorted(server.keys() - _PARTS - _WITHOUT_EFFECT):
        # After an unencoded `?` in a password, a name would be a part of that password.
        names = "some parameters" if "@" in url.partition("?")[2] else ", ".join(unknown)
        raise Unsupported(f"Celery does not accept {names} in broker_url; use broker_transport_options")
    return present(**{name: value for name, value in server.items() if name in _PARTS})


def _parameters(server: Mapping[str, Any], transport: str | None, report: Report) -> dict[str, Any]:
    """redis-py's parameters for one URL. `ssl` is present if the connection uses TLS."""
    if callable(server.get("password")):
        raise Unsupported("Chard cannot call Python for the broker's password; put the password in broker_url")
    database = str(server.get("virtual_host") or "").removeprefix("/") or "0"
    if not (database.isascii() and database.isdecimal()):
        raise Unsupported("the broker's database is not a number; end broker_url with one, as in redis://host:6379/0")
    parameters = {"username": server.get("userid"), "password": server.get("password"), "db": int(database)}
    secure = _tls(server.get("ssl"), transport, report)
    if "path" in server:
        if secure:
            raise Unsupported("broker_use_ssl does not apply to a Unix socket; remove it")
        return parameters | {"path": server["path"]}
    port = server.get("port") or (26379 if transport == "sentinel" else 6379)
    return parameters | {"host": server.get("hostname") or "localhost", "port": port} | secure


def _tls(given: object, transport: str | None, report: Report) -> dict[str, Any]:
    """Returns redis-py's TLS parameters for `broker_use_ssl`, or an empty dict for a plain connection."""
    if given and not isinstance(given, Mapping):
        if given is not True or transport == "rediss":
            raise Unsupported(
                "Celery uses TLS with Redis only if broker_use_ssl is a dict; set it to "
                "{'ssl_cert_reqs': ssl.CERT_REQUIRED}"
            )
        report.note("broker_use_ssl=True has no effect on Redis, as in Celery; use rediss:// for TLS")
        return {}
    if not given and transport != "rediss":
        return {}

    options = tls.redis_broker_options(given if given and isinstance(given, Mapping) else {})
    if others := sorted(name for name in options if not name.startswith("ssl_")):
        raise Unsupported(
            f"Chard cannot honour {', '.join(others)} in broker_use_ssl; on Redis, use ssl_cert_reqs, ssl_ca_certs, "
            "ssl_ca_data, ssl_certfile and ssl_keyfile"
        )

    # To redis-py, None turns these checks off.
    for name, off in (("ssl_cert_reqs", ssl.CERT_NONE), ("ssl_check_hostname", False)):
        if options.get(name, off) is None:
            options[name] = off
    return options | {"ssl": True}
