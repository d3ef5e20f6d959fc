"""Where steps and checkpoints are stored: in Chard's store, under the same keys as in `ChardStores` in Swift."""

import binascii
import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from celery import Celery
from kombu.utils import json as kombu_json

from .._common import redis_transport
from .._common.errors import ChardError
from .._patches import environment
from .._patches.owner import CLIENT, TENANT, former
from .._settings import backend, broker
from .._settings.report import Report
from .connection import Connection
from .settings import BACKEND_SETTING, CLUSTER_SCHEMES, Settings, backend_prefix, in_environment

_KEYS = {"url", "key_prefix"}


class Store:
    """Builds the keys of steps and checkpoints, and runs scripts on them."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._prefix = connection.namespace.result_prefix
        #: The sorted set from which `chard once list` finds the steps in doubt.
        self.unfinished_key = f"{self._prefix}chard-once.unfinished"

    def step_keys(self, name: str, owner: Mapping[str, Any]) -> list[str]:
        """The step's key, and for a step with an owner the keys that older releases have used."""
        shared = f"{self._prefix}chard-once-{name}"

        def key(of: Mapping[str, Any]) -> str:
            texts = [owner_text(of.get(TENANT)), owner_text(of.get(CLIENT))]
            digest = hashlib.sha256(json.dumps(texts).encode()).hexdigest()[:32]
            return f"{self._prefix}chard-once.{digest}.{_tagged(shared)}" if any(texts) else shared

        own = key(owner)
        is_cluster = self.connection.settings.url.partition("://")[0] in CLUSTER_SCHEMES
        if own == shared or (is_cluster and _slot(own) != _slot(shared)):
            return [own]
        former_owner = former(owner)
        return [own, shared] if former_owner is None else [own, shared, key(former_owner)]

    def owner_key(self, task_id: str) -> str:
        return f"{self._prefix}chard-once.owner.{task_id}"

    def checkpoint_key(self, task_id: str) -> str:
        result = f"{self._prefix}celery-task-meta-{task_id}"
        return self.connection.locate(f"chard-checkpoint-{_tagged(result)}")

    def evaluate(self, script: str, keys: Sequence[str], *arguments: Any) -> Any:
        with self.connection.use(keys[0]) as redis:
            return redis.eval(script, len(keys), *keys, *arguments)


def of_app(app: Celery) -> Store:
    """The Redis that `chard -A` would use for this app."""
    if "_chard_store" not in vars(app):
        own = app.conf.get(BACKEND_SETTING) or {}
        if not isinstance(own, dict) or not all(isinstance(value, str) for value in own.values()) or own.keys() - _KEYS:
            raise ChardError(f'{BACKEND_SETTING} must be a dict with the strings "url", "key_prefix" or both')
        url = (backend.translate(app, Report(False)).section | own).get("url")
        if url and not url.startswith("rpc"):
            settings = Settings(url, backend_prefix(app), environment_prefix=environment.key_prefix(app))
        else:
            settings = _in_broker(app)
        vars(app).setdefault("_chard_store", Store(Connection(settings)))
    store: Store = app._chard_store
    return store


def _in_broker(app: Celery) -> Settings:
    """The store of an app without a Redis result backend. `WorkerConfiguration+Store.swift` is the counterpart."""
    section = broker.translate(app, Report(False)) if redis_transport.is_broker_of(app) else {}
    if "url" not in section:
        raise ChardError(
            "checkpoints and once need Redis as the result backend or as the only broker; set "
            f'app.conf.{BACKEND_SETTING} = {{"url": "redis://…"}} to the Redis that Chard\'s workers use'
        )
    prefix = in_environment(app, section.get("redis", {}).get("key_prefix", ""))
    return Settings(section["url"], prefix + backend.OWN_PREFIX, environment_prefix=prefix)


def owner_text(header: object) -> str | None:
    """Returns a tenant or client header as a string, which is the same for 7 and "7"."""
    if header is None or (isinstance(header, str) and header):
        return header
    return str(header if isinstance(header, UUID) else kombu_json.dumps(header))


def _tag(key: str) -> str:
    """The part of a key that selects its slot in a cluster, if it has one."""
    tag, closed, _ = key.partition("{")[2].partition("}")
    return tag if closed else ""


def _tagged(key: str) -> str:
    """Returns a hash tag that selects the cluster slot of `key`."""
    return key if _tag(key) else f"{{{key}}}"


def _slot(key: str) -> int:
    return binascii.crc_hqx((_tag(key) or key).encode(), 0) % 16_384
