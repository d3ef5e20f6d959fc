"""Encrypts an app's task messages, results and events, in the format that Chard's programs read.

    app.config_from_object(...)
    encryption.setup(app, "/etc/chard/encryption.keys")

It works in clients, under `celery worker` and under `chard -A`.
"""

import os
from collections.abc import Iterable

from celery import Celery
from celery.exceptions import ImproperlyConfigured

from .. import _patches as patches
from .._patches import chord_parts
from . import keys, messages, results
from .keys import DecryptionError
from .results import SERIALIZER

__all__ = ["SERIALIZER", "DecryptionError", "setup"]

_VARIABLE = "CHARD_ENCRYPTION_KEY_FILE"


def setup(app: Celery, key_file: str | os.PathLike[str] | None = None, *, write: bool = True) -> None:
    """Turns on encryption for the app's messages, results and events.

    Call it after the app is configured. The keys apply to the whole process.

    `key_file` defaults to CHARD_ENCRYPTION_KEY_FILE. With `write=False`, encrypted data is read, but nothing is
    encrypted. Raises `ImproperlyConfigured` if the keys cannot be read, or the app's results cannot be encrypted.
    """
    conf = app.conf
    if not (path := key_file or os.environ.get(_VARIABLE)):
        raise ImproperlyConfigured(f"encryption needs a key file; pass key_file, or set {_VARIABLE}")

    backend = str(app.backend_cls or conf.result_backend or "")
    if conf.result_serializer not in ("json", SERIALIZER):
        raise ImproperlyConfigured(f"encrypted results are JSON; remove result_serializer={conf.result_serializer!r}")
    if backend.startswith(("db+", "database")):
        raise ImproperlyConfigured("Celery's database backend cannot encrypt results; use Redis or rpc://")

    patches.verify(patches.ENCRYPTION)
    keys.load(os.path.abspath(path), write=write)

    conf.chard_encryption = {"key_file": os.path.abspath(path), "write": write}
    messages.install(app)
    results.install()
    chord_parts.install()
    accepted = conf.accept_content if conf.result_accept_content is None else conf.result_accept_content
    conf.result_accept_content = [*_names(accepted), SERIALIZER]
    # An app that accepts only signed messages must not accept an encrypted one without a signature.
    if _names(conf.accept_content) != ["auth"]:
        conf.accept_content = [*_names(conf.accept_content), SERIALIZER]

    # A result that is a message names its serializer, which a client without keys does not know yet.
    if write or not backend.startswith("rpc"):
        conf.result_serializer = SERIALIZER
    # A backend that exists already has the former serializer.
    app._backend_cache = None
    vars(app._local).pop("backend", None)
    if write:
        _hide_results_in_log()


def _names(setting: Iterable[str] | None) -> list[str]:
    return [setting] if isinstance(setting, str) else list(setting or ())


def _hide_results_in_log() -> None:
    from celery.app import trace

    trace.LOG_SUCCESS = trace.LOG_SUCCESS.replace("%(return_value)s", "...")
