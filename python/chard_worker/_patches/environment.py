"""Keeps a Celery app inside its environment: its own virtual host, and its own prefix for Redis keys.

The rules are those of `Sources/Core/ChardConfig/DeploymentEnvironment.swift`. They are applied to each
connection and backend, not to the app's settings, because an app may replace those at any time.
"""

import functools
import os
import re
from typing import Any

from celery import Celery
from celery.backends.base import BaseKeyValueStoreBackend

_VARIABLE = "CHARD_ENVIRONMENT"
_AMQP = (None, "amqp", "amqps", "pyamqp", "librabbitmq")
_REDIS = re.compile(r"rediss?|sentinel|kombu\.transport\.redis[:.]\w+")


def variable(name: str) -> str | None:
    """An environment variable as Chard's programs read it: from the file that `NAME_FILE` names, and without quotes."""
    path = os.environ.get(f"{name}_FILE", "").strip()
    text = (_content(path) if path else os.environ.get(name, "")).strip()
    return (text[1:-1] if re.fullmatch(r""" "[^"]*" | '[^']*' """, text, re.VERBOSE) else text) or None


@functools.cache
def _content(path: str) -> str:
    """Reads a file only once, because the process may lose its permission when it changes its user."""
    with open(path, encoding="utf-8-sig") as file:
        return file.read()


def name_of(app: Celery) -> str | None:
    """The environment from CHARD_ENVIRONMENT, or else from the app's setting `chard_environment`."""
    name = str(variable(_VARIABLE) or app.conf.get("chard_environment") or "none")
    return None if name.lower() in ("none", "null", "~") else name


def key_prefix(app: Celery) -> str:
    """The start of the environment's Redis keys: `staging:`, or an empty string."""
    name = name_of(app)
    return f"{name}:" if name else ""


def virtual_host(configured: str | None, name: str) -> str:
    """Returns the virtual host for the environment `name`. Applying it twice changes nothing."""
    if not configured or configured == "/":
        return name
    return configured if configured == name or configured.endswith(f".{name}") else f"{configured}.{name}"


def redis_prefix(configured: str, name: str) -> str:
    """Returns the key prefix for the environment `name`. Applying it twice changes nothing."""
    return configured if configured.startswith(f"{name}:") else f"{name}:{configured}"


def install() -> None:
    """Applies the environment to every app in this process. Call it before the app is imported."""
    connect = Celery._connection
    initialize = BaseKeyValueStoreBackend.__init__

    @functools.wraps(connect)
    def connect_in_environment(app: Celery, *args: Any, **kwargs: Any) -> Any:
        connection = connect(app, *args, **kwargs)
        if (name := name_of(app)) and _is_amqp(connection):
            # The transport option outranks the URL, so it also holds after a failover to another URL.
            options = connection.transport_options
            host = virtual_host(options.get("virtual_host") or connection.virtual_host, name)
            options["virtual_host"] = connection.virtual_host = host
        elif name and _REDIS.fullmatch(str(connection.transport_cls)):
            options = connection.transport_options
            options["global_keyprefix"] = redis_prefix(options.get("global_keyprefix") or "", name)
        return connection

    @functools.wraps(initialize)
    def initialize_in_environment(backend: Any, *args: Any, **kwargs: Any) -> None:
        initialize(backend, *args, **kwargs)
        prefix = key_prefix(backend.app)
        for attribute in ("task_keyprefix", "group_keyprefix", "chord_keyprefix"):
            own = getattr(backend, attribute)
            start = prefix.encode() if isinstance(own, bytes) else prefix
            if not own.startswith(start):
                setattr(backend, attribute, start + own)

    Celery._connection = connect_in_environment
    BaseKeyValueStoreBackend.__init__ = initialize_in_environment


def _is_amqp(connection: Any) -> bool:
    """A virtual host means something else to other transports, such as the database number of Redis."""
    return connection.transport_cls in _AMQP
