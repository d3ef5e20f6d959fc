"""Connects to the Redis that holds the state. URLs have the same forms as in queues.yaml."""

import contextlib
import functools
import ssl
from collections.abc import Iterator
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from .errors import StateError, Unavailable
from .namespace import Namespace
from .settings import CLUSTER_SCHEMES, Settings
from .values import FRAMES, wrong_data

_SOCKET_SCHEMES = ("redis+socket", "socket", "unix", "redis+unix")
_TIMEOUT = 10
_INVALID_NUMBER = "the Redis URL has an invalid port or database; use redis://host:6379/0"
_CERTIFICATES = ("ssl_ca_certs", "ssl_ca_data", "ssl_certfile", "ssl_keyfile")
#: The parameters about TLS, with their values if only some are valid.
_TLS_PARAMETERS = {
    **dict.fromkeys(("ssl", *_CERTIFICATES, "ssl_check_hostname"), ()),
    "ssl_cert_reqs": ("required", "optional", "none", "cert_required", "cert_optional", "cert_none"),
    "ssl_min_version": ("1.2", "1.3", "771", "772"),
}


class Connection:
    """The Redis client and the key layout of one app's state.

    Connects on first use, and can be shared by threads and forked children.
    """

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.namespace = Namespace(settings.key_prefix, settings.environment_prefix, settings.own_prefix)
        self._client: Any = None

    @functools.cached_property
    def database(self) -> int:
        return _database(self.settings.url)

    @property
    def origin(self) -> str:
        """The JSON fields that every announcement has. `ChangeReader.swift` describes them."""
        return f'"db": {self.database}, "app": "{self.namespace.mark}"'

    def key(self, kind: str, name: str) -> str:
        start, end = FRAMES[kind]
        return self.locate(f"{start}{name}{end}")

    def locate(self, name: str) -> str:
        """The key of a name such as `session:7:data`. It may be the key of an earlier format."""
        key = self.namespace.prefix + name
        if self.namespace.prefix == self.namespace.former_prefix:
            return key
        with self.use(key) as redis:
            return self.namespace.key(name, redis)

    def sibling(self, kind: str, key: str, name: str) -> str:
        """A key in the same cluster slot and the same ACL pattern."""
        start = self.namespace.prefix + FRAMES[kind][0]
        if not key.startswith(start):
            start = self.namespace.former_prefix + FRAMES[kind][0]
        return f"{start}{{{key}}}:{name}"

    @contextlib.contextmanager
    def use(self, key: str) -> Iterator[Any]:
        """Yields the client of redis-py, and translates its exceptions."""
        try:
            from redis import exceptions
        except ImportError:
            raise StateError("shared state needs redis-py; run `pip install redis`") from None
        try:
            if self._client is None:
                self._client = connect(self.settings.url)
            yield self._client
        except (exceptions.RedisError, exceptions.RedisClusterException) as error:
            if "WRONGTYPE" in str(error):
                raise wrong_data(key) from error
            is_failover = isinstance(error, exceptions.ReadOnlyError | exceptions.ClusterError)
            is_rejection = isinstance(error, exceptions.ResponseError | exceptions.AuthenticationError)
            error_class = StateError if is_rejection and not is_failover else Unavailable
            raise error_class(f"cannot access {key}: {error}") from error

    def close(self) -> None:
        if self._client is not None:
            self._client.close()
            self._client = None


def connect(url: str) -> Any:
    """Returns a redis-py client for a server, a Unix socket, a cluster or a Sentinel master."""
    import redis
    from redis.backoff import NoBackoff
    from redis.cluster import ClusterNode
    from redis.retry import Retry

    scheme, _, rest = url.partition("://")
    rest, _, query_text = rest.partition("?")
    query = dict(parse_qsl(query_text))
    authority, _, path = rest.replace(";sentinel://", ",").partition("/")
    try:
        servers = [urlsplit(f"//{host}") for host in authority.split(",")]
        default_port = 26379 if scheme == "sentinel" else 6379
        addresses = [(server.hostname or "localhost", server.port or default_port) for server in servers]
    except ValueError:
        # The original message may quote a part of the password.
        raise ValueError(_INVALID_NUMBER) from None

    database = _database(url)
    # A write that redis-py repeats by itself could be applied twice.
    timing = {"socket_timeout": _TIMEOUT, "socket_connect_timeout": _TIMEOUT, "retry": Retry(NoBackoff(), 0)}
    login = {
        "username": unquote(servers[0].username or "") or query.get("username"),
        "password": unquote(servers[0].password or "") or query.get("password"),
    }
    if scheme in _SOCKET_SCHEMES:
        return redis.Redis(unix_socket_path=f"/{unquote(path)}", db=database, **login, **timing)

    tls = _tls(scheme, query)
    options = {**login, **timing, **tls, "socket_keepalive": True}
    if scheme in ("redis", "rediss"):
        return redis.Redis(*addresses[0], db=database, **options)
    if scheme in CLUSTER_SCHEMES:
        return redis.RedisCluster(startup_nodes=[ClusterNode(*address) for address in addresses], **options)
    if scheme != "sentinel":
        raise ValueError(
            "the Redis URL must start with redis://, rediss://, redis+socket://, sentinel:// or redis+cluster://"
        )
    if not query.get("master_name"):
        raise ValueError("the sentinel URL has no master name; add ?master_name=NAME")

    sentinel_options = {
        "username": query.get("sentinel_username"),
        "password": query.get("sentinel_password"),
        **timing,
    }
    sentinel_options |= tls if _is_true(query.get("sentinel_ssl", "true")) else {}
    return redis.Sentinel(addresses, sentinel_kwargs=sentinel_options).master_for(
        query["master_name"], db=database, **options
    )


def _database(url: str) -> int:
    scheme, _, rest = url.partition("://")
    rest, _, query_text = rest.partition("?")
    query = dict(parse_qsl(query_text))
    path = "" if scheme in _SOCKET_SCHEMES else rest.replace(";sentinel://", ",").partition("/")[2]
    number = path.strip("/") or query.get("virtual_host") or query.get("db") or "0"
    if not number.isdecimal() or (int(number) and scheme in CLUSTER_SCHEMES):
        raise ValueError(_INVALID_NUMBER)
    return int(number)


def _tls(scheme: str, query: dict[str, str]) -> dict[str, Any]:
    """Validates the URL's TLS parameters, and returns them as redis-py's arguments."""
    for key, value in query.items():
        if key.lower().startswith(("ssl", "tls")) and key not in _TLS_PARAMETERS:
            raise ValueError(f"the Redis URL's parameter {key} is not supported; for TLS, start the URL with rediss")
        if (valid := _TLS_PARAMETERS.get(key)) and value.lower() not in valid:
            raise ValueError(f"{key} in the Redis URL must be one of {', '.join(valid)}")

    if not scheme.startswith("rediss") and not _is_true(query.get("ssl", "false")):
        if name := next((name for name in query if name.startswith("ssl_")), None):
            raise ValueError(f"{name} needs TLS; start the Redis URL with rediss, or add ssl=true to sentinel://")
        return {}

    verifies = query.get("ssl_cert_reqs", "required").lower() not in ("none", "cert_none")
    return {
        "ssl": True,
        "ssl_cert_reqs": "required" if verifies else "none",
        "ssl_check_hostname": verifies and _is_true(query.get("ssl_check_hostname", "true")),
        **{name: query[name] for name in _CERTIFICATES if query.get(name)},
        **({"ssl_min_version": ssl.TLSVersion.TLSv1_3} if query.get("ssl_min_version") in ("1.3", "772") else {}),
    }


def _is_true(text: str) -> bool:
    return text.upper() not in ("0", "F", "FALSE", "N", "NO")
