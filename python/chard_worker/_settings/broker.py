"""The `broker` section: URLs, login and connection settings."""

from typing import Any
from urllib.parse import quote

from celery import Celery
from kombu.utils.url import parse_url

from .._common import redis_transport
from .._patches import tls
from . import broker_tls, redis_broker
from .report import Report, Unsupported
from .urls import authority
from .values import bounded, changed, present, whole

_TRANSPORTS = {"amqp", "amqps", "pyamqp", "librabbitmq"}
#: What py-amqp takes from broker_transport_options in place of the URL's parts.
_OVERRIDES = ("userid", "password", "virtual_host", "login_method", "ssl", "heartbeat", "connect_timeout")
_TUNING = ("channel_max", "client_properties", "frame_max", "read_timeout", "socket_settings", "write_timeout")


def translate(app: Celery, report: Report) -> dict[str, Any]:
    """Returns the `broker` section for RabbitMQ or Redis."""
    conf = app.conf
    is_redis = redis_transport.is_broker_of(app)
    section = redis_broker.translate(app, _split(conf.broker_read_url), report) if is_redis else _rabbitmq(app, report)
    section |= present(
        failover=_failover(conf.broker_failover_strategy, report),
        send_sent_event=bool(conf.task_send_sent_event) or None,
        control_exchange=_exchange(app, "control_exchange", "celery", report),
        event_exchange=_exchange(app, "event_exchange", "celeryev", report),
    )
    if writes_elsewhere(app):
        report.note(
            "broker_write_url is used only by Python code: Chard sends events and its own tasks to the read URL"
        )
    if not is_redis:
        for name in _TUNING:
            if name in (conf.broker_transport_options or {}):
                report.note(f"broker_transport_options: {name} applies only to Python's connections, not to Chard's")
    return section


def _rabbitmq(app: Celery, report: Report) -> dict[str, Any]:
    """Returns the keys of the `broker` section that are specific to RabbitMQ."""
    conf = app.conf
    try:
        servers = [_server(app, url) for url in _split(conf.broker_read_url)]
        section = _connection(servers, report)
    except Unsupported as error:
        report.refuse(str(error))
        servers = [{}]
        section = {}

    heartbeat = servers[0].get("heartbeat", conf.broker_heartbeat)
    timeout = servers[0].get("connect_timeout", conf.broker_connection_timeout)
    return section | present(
        heartbeat=whole("broker_heartbeat", heartbeat or 0, 0, 3600, report),
        connect_timeout=bounded("broker_connection_timeout", timeout or 600, 0.1, 600, report),
    )


def writes_elsewhere(app: Celery) -> bool:
    return _split(app.conf.broker_read_url) != _split(app.conf.broker_write_url)


def _split(urls: object) -> list[str]:
    parts = urls if isinstance(urls, list | tuple) else [urls or ""]
    return [url.strip() for part in parts for url in str(part).split(";") if url.strip()] or ["localhost"]


def _server(app: Celery, url: str) -> dict[str, Any]:
    """The parameters that kombu would connect with. `kombu.Connection` is avoided: it imports the transport."""
    conf = app.conf
    scheme = url.partition("://")[0].lower() if "://" in url else None
    _check_transport(scheme)
    _check_transport(conf.broker_transport)

    try:
        parts = parse_url(url) if scheme else parse_url(f"amqp://{url}")
    except (ValueError, KeyError, TypeError):
        # The parser's own message may quote a part of the password.
        raise Unsupported("broker_url is not a valid URL; percent-encode special characters in its password") from None

    options = conf.broker_transport_options or {}
    for name in ("authentication", "host"):
        if options.get(name):
            raise Unsupported(f"Chard cannot use broker_transport_options[{name!r}]; put host and login in broker_url")

    server = present(
        userid=conf.broker_user,
        password=conf.broker_password,
        virtual_host=conf.broker_vhost,
        port=conf.broker_port,
        login_method=conf.broker_login_method,
        ssl=conf.broker_use_ssl,
    )
    server |= present(**parts) | {name: options[name] for name in _OVERRIDES if name in options}
    server["hostname"] = server.get("hostname") or "localhost"
    server["ssl"] = server.get("ssl") or "amqps" in (scheme, conf.broker_transport)
    if server["ssl"]:
        server["ssl"] = tls.broker_options(server["ssl"])

    server["login_method"] = str(tls.login_method(server.get("login_method")) or "PLAIN").upper()
    if server["login_method"] not in ("PLAIN", "AMQPLAIN", "EXTERNAL"):
        raise Unsupported("Chard cannot use this broker_login_method; set it to PLAIN or EXTERNAL")
    if callable(server.get("password")) or server.get("credential_provider"):
        raise Unsupported("Chard cannot call Python for the broker's password; put the password in broker_url")
    return server


def _check_transport(transport: object) -> None:
    """Raises `Unsupported` if a URL's scheme or `broker_transport` names anything but RabbitMQ."""
    if redis_transport.name_for("", transport):
        raise Unsupported("the app's broker settings name both RabbitMQ and Redis; use brokers of one kind")
    if transport and transport not in _TRANSPORTS:
        is_plain = isinstance(transport, str) and transport.replace("+", "").isalnum()
        name = transport if is_plain else "a custom transport"
        raise Unsupported(
            f"the app's broker uses {name}, but Chard works only with RabbitMQ and Redis; set broker_url to an "
            "amqp:// or redis:// URL"
        )


def _connection(servers: list[dict[str, Any]], report: Report) -> dict[str, Any]:
    """Returns the URLs, the login method and the TLS settings for the servers."""
    secured = [broker_tls.translate(server["ssl"], server["hostname"], report) for server in servers if server["ssl"]]
    if any(settings != secured[0] for settings in secured):
        raise Unsupported("the broker's URLs have different TLS settings; give them all the same in broker_use_ssl")

    section: dict[str, Any] = {}
    if external := [server["login_method"] == "EXTERNAL" for server in servers].count(True):
        if not external == len(servers) == len(secured) or "certificate" not in secured[0]:
            raise Unsupported("broker_login_method EXTERNAL needs TLS with a certfile for all of the broker's URLs")
        section["login_method"] = "external"
    if report.for_file and any(server.get("password") not in (None, "", "guest") for server in servers):
        scheme = " to an amqps:// URL" if secured else ""
        report.note(f"broker.url has a password and is not written down; set CELERY_BROKER_URL{scheme}")
    elif len(servers) == 1:
        section["url"] = _url(servers[0])
    else:
        section["urls"] = [_url(server) for server in servers]
    if secured and secured[0]:
        section["tls"] = secured[0]
    return section


def _url(server: dict[str, Any]) -> str:
    address = authority(server["hostname"], server.get("port"), server.get("userid"), server.get("password"))
    virtual_host = server.get("virtual_host") or "/"
    path = "/" if virtual_host == "/" else quote(virtual_host, safe="")
    return f"{'amqps' if server['ssl'] else 'amqp'}://{address}/{path}"


def _failover(strategy: object, report: Report) -> str | None:
    if strategy == "shuffle":
        return "shuffle"
    if strategy not in (None, "round-robin"):
        report.note("broker_failover_strategy is ignored: Chard tries the URLs in turn or shuffles them")
    return None


def _exchange(app: Celery, setting: str, usual: str, report: Report) -> str | None:
    name = changed(app, setting, usual)
    if name is None:
        return None
    if isinstance(name, str) and 1 <= len(name.encode()) <= 100 and not name.startswith("amq."):
        return name
    report.refuse(f"Chard cannot use this {setting}; choose a name of 1 to 100 bytes that does not begin with amq.")
    return None
