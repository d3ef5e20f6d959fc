"""One URL for everything that Celery takes from the backend's URL and the redis_* settings."""

import os
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlencode

from celery import Celery

from .._patches.tls import UNVERIFIED
from .report import Unsupported
from .urls import authority
from .values import number, present

_FILES = ("ssl_ca_certs", "ssl_certfile", "ssl_keyfile")


@dataclass
class Address:
    """A Redis URL for Chard, with the app's socket timeout in seconds."""

    url: str
    #: The same with PASSWORD in place of each password.
    masked: str
    timeout: float | None

    @property
    def has_password(self) -> bool:
        return self.url != self.masked


def build(app: Celery, kind: type, url: str | None) -> Address:
    """Returns the address of the app's Redis result backend.

    Raises `Unsupported` if Chard cannot connect as the app does.
    """
    # Imported late, because this module imports redis-py.
    from celery.backends.redis import RedisBackend, SentinelBackend

    if app.conf.get("redis_backend_credential_provider") or "credential_provider=" in (url or ""):
        raise Unsupported("it cannot call a credential provider")
    if url and url.partition("://")[0] not in ("redis", "rediss", "socket", "sentinel"):
        raise Unsupported("it does not know the URL's scheme")

    try:
        # The stock classes connect on first use. A subclass might connect at once.
        params = (SentinelBackend if issubclass(kind, SentinelBackend) else RedisBackend)(app=app, url=url).connparams
    except Exception as error:
        # The message may quote a part of the password.
        raise Unsupported(f"Celery rejects the backend's settings ({type(error).__name__})") from None
    options = app.conf.result_backend_transport_options or {}
    return address(params, options, is_secure="SSL" in getattr(params.get("connection_class"), "__name__", ""))


def address(params: Mapping[str, Any], options: Mapping[str, Any], *, is_secure: bool) -> Address:
    """Builds an address from the parameters of redis-py's connection and the transport options."""
    return Address(
        url=_url(params, options, is_secure, mask=None),
        masked=_url(params, options, is_secure, mask="PASSWORD"),
        timeout=number(params.get("socket_timeout")),
    )


def _url(params: Mapping[str, Any], options: Mapping[str, Any], is_secure: bool, mask: str | None) -> str:
    """Builds the URL of a server, a Unix socket or a set of sentinels. `mask` replaces each password."""
    user = params.get("username")
    password = params.get("password") and (mask or params["password"])
    database = params.get("db") or 0
    query = _tls(params) if is_secure else {}
    if "hosts" in params:
        query |= _sentinels(options, query if is_secure else None, mask)
        first, *others = [(host["host"], host["port"]) for host in params["hosts"]]
        servers = [authority(*first, user, password), *(authority(*other) for other in others)]
        base = ";".join(f"sentinel://{server}" for server in servers) + f"/{database}"
    elif "path" in params:
        base = f"redis+socket:///{quote(params['path'].lstrip('/'))}"
        query |= present(virtual_host=database, username=user, password=password or None)
    else:
        address_text = authority(params["host"], params["port"], user, password)
        base = f"{'rediss' if is_secure else 'redis'}://{address_text}/{database}"
    return f"{base}?{urlencode(query, quote_via=quote)}" if query else base


def _tls(params: Mapping[str, Any]) -> dict[str, Any]:
    """Converts redis-py's `ssl_` arguments to query parameters."""
    given = {key: value for key, value in params.items() if key.startswith("ssl_") and value is not None}
    oldest = given.pop("ssl_min_version", None)
    verifies = given.pop("ssl_cert_reqs", ssl.CERT_REQUIRED) not in UNVERIFIED
    query: dict[str, Any] = {"ssl_cert_reqs": "required" if verifies else "none"}
    if not given.pop("ssl_check_hostname", True) and verifies:
        query["ssl_check_hostname"] = "false"
    if oldest in (ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.MAXIMUM_SUPPORTED):
        query["ssl_min_version"] = int(ssl.TLSVersion.TLSv1_3)

    query |= {key: os.fspath(given.pop(key)) for key in _FILES if key in given}
    if data := given.pop("ssl_ca_data", None):
        query["ssl_ca_data"] = _pem(data)
    if "ssl_certfile" not in query:
        query.pop("ssl_keyfile", None)
    if given:
        raise Unsupported(f"it cannot honour {', '.join(sorted(given))}")
    return query


def _pem(data: str | bytes) -> str:
    """Converts `ssl_ca_data` to PEM.

    Python's `ssl` takes a string as PEM, and bytes as a series of DER certificates.
    """
    if isinstance(data, str):
        return data
    text = ""
    rest = bytes(data)
    while rest:
        if not rest.startswith(b"\x30\x82"):
            raise Unsupported("ssl_ca_data is neither a PEM string nor DER bytes")
        end = 4 + int.from_bytes(rest[2:4], "big")
        text = text + ssl.DER_cert_to_PEM_cert(rest[:end])
        rest = rest[end:]
    return text


def _sentinels(options: Mapping[str, Any], tls: Mapping[str, Any] | None, mask: str | None) -> dict[str, Any]:
    """Returns the query parameters that describe the master and the sentinels."""
    if not options.get("master_name"):
        raise Unsupported("result_backend_transport_options has no master_name")
    own = options.get("sentinel_kwargs") or {}
    # Chard can speak TLS to the sentinels only with the certificates that it uses for Redis.
    if own.get("ssl") and _tls(own) != tls:
        raise Unsupported("the sentinels and Redis have different TLS settings")
    return present(
        master_name=options["master_name"],
        sentinel_username=own.get("username"),
        sentinel_password=(mask or own["password"]) if own.get("password") else None,
        ssl="true" if tls else None,
        sentinel_ssl="false" if tls and not own.get("ssl") else None,
    )
