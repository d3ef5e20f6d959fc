"""Where the state is, and how it is stored: the section `state` of queues.yaml, for Python."""

from dataclasses import dataclass, field

from celery import Celery
from celery.app.backends import by_url

from .._patches import environment
from .._settings import Unsupported, backend, redis_url
from .._settings.report import Report
from .._settings.values import reads_as_none
from .errors import StateError
from .values import milliseconds

#: The app's copy of the section `result_backend` of queues.yaml, which only Chard's programs read.
BACKEND_SETTING = "chard_result_backend"
CLUSTER_SCHEMES = ("redis+cluster", "rediscluster", "rediss+cluster")


@dataclass(frozen=True)
class Settings:
    """The Redis server, the key prefixes and the defaults of the state."""

    url: str = field(repr=False)
    #: The result backend's, including the environment's part.
    key_prefix: str
    #: In milliseconds, or 0 for no limit.
    session_ttl: int = 86_400_000
    compress_above: int = 1024
    environment_prefix: str = ""
    #: `state.key_prefix`, including the environment's part.
    own_prefix: str | None = None


def of_app(app: Celery, url: str | None) -> Settings:
    """Reads the state settings from the app. `url` overrides its Redis."""
    url = url or app.conf.get("chard_state_url") or _result_backend(app)
    own = app.conf.get("chard_state_key_prefix")
    return Settings(
        url,
        backend_prefix(app),
        session_ttl(app),
        environment_prefix=environment.key_prefix(app),
        own_prefix=None if own is None else in_environment(app, "" if reads_as_none(own) else own),
    )


def backend_prefix(app: Celery) -> str:
    """The `result_backend.key_prefix` that `chard -A` would use for this app."""
    own = app.conf.get(BACKEND_SETTING)
    section = backend.translate(app, Report(False)).section
    if not section and _is_cluster(app):
        section = {"key_prefix": (app.conf.result_backend_transport_options or {}).get("global_keyprefix") or ""}
    return in_environment(app, (section | (own if isinstance(own, dict) else {})).get("key_prefix", ""))


def in_environment(app: Celery, prefix: str) -> str:
    """Returns a key prefix with the part of the app's environment."""
    name = environment.name_of(app)
    return environment.redis_prefix(prefix, name) if name else prefix


def _is_cluster(app: Celery) -> bool:
    name = app.backend_cls or app.conf.result_backend
    return isinstance(name, str) and name.partition("://")[0] in CLUSTER_SCHEMES


def session_ttl(app: Celery) -> int:
    """Returns the default time to live of a session in milliseconds, or 0 for no limit."""
    ttl = app.conf.get("chard_session_ttl")
    return Settings.session_ttl if ttl is None else milliseconds(ttl)


def _result_backend(app: Celery) -> str:
    name = app.backend_cls or app.conf.result_backend
    if _is_cluster(app):
        return str(name)
    kind, location = by_url(name, app.loader)
    try:
        if not any(base.__module__ == "celery.backends.redis" for base in getattr(kind, "__mro__", ())):
            raise Unsupported("it is not Redis")
        return redis_url.build(app, kind, location).url
    except Unsupported as error:
        raise StateError(
            f"cannot keep state in the app's result backend: {error}. Set app.conf.chard_state_url to a Redis URL"
        ) from None
