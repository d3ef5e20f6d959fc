"""Converts typed values to JSON."""

import contextlib
import dataclasses
import json
from datetime import timedelta
from enum import Enum
from typing import Any

from kombu.utils import json as kombu_json

from .stored_types import PARSERS, is_model, name_of, reads_its_aliases

#: What Pydantic writes in the place of a secret.
_MASK = "**********"


def dumps(value: object) -> str:
    """Encodes a value with Celery's JSON, converting it with `to_plain` if that fails."""
    try:
        return str(kombu_json.dumps(value))
    except TypeError:
        return str(kombu_json.dumps(to_plain(value)))


def to_plain(value: Any) -> Any:
    """Converts sets, enums, timedeltas, dataclasses and Pydantic models to JSON's types.

    Other values stay as they are: those that Celery's JSON can encode, such as the app's registered types, and those
    that nothing can encode.
    """
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, dict):
        return {_plain_key(key): to_plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [to_plain(item) for item in value]

    if _kombu_can_encode(value):
        return value

    if isinstance(value, set | frozenset):
        return [to_plain(item) for item in value]
    if isinstance(value, Enum):
        return to_plain(value.value)
    if isinstance(value, timedelta):
        return value.total_seconds()
    if is_model(type(value)):
        return _plain_model(value)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: to_plain(getattr(value, field.name)) for field in dataclasses.fields(value)}
    return value


def _kombu_can_encode(value: object) -> bool:
    """Asks the encoder itself, because it accepts objects with `__json__` as well as the registered types."""
    with contextlib.suppress(TypeError):
        kombu_json.JSONEncoder().default(value)
        return True
    return False


def _plain_model(model: Any) -> Any:
    text = model.model_dump_json(by_alias=reads_its_aliases(model.__class__), round_trip=True)
    # Searching the text is cheap, but an ordinary string may also contain the mask.
    if _MASK in text and _has_secret(model.model_dump()):
        raise TypeError(f"Pydantic would mask a secret in {name_of(type(model))}")
    return json.loads(text)


def _has_secret(value: object) -> bool:
    if isinstance(value, dict):
        return _has_secret([*value, *value.values()])
    if isinstance(value, list | tuple | set | frozenset):
        return any(map(_has_secret, value))
    return hasattr(value, "get_secret_value")


def _plain_key(key: object) -> object:
    key = key.value if isinstance(key, Enum) else key
    return str(key) if isinstance(key, tuple(PARSERS)) else key
