"""Encodes a document, and rejects what a reader would reject or misread. `StoredJSON` does the same in Swift."""

import json
from typing import Any

from kombu.utils import json as kombu_json

from .._storage.values import MAX_DOCUMENT_BYTES

_MAX_DEPTH = 100
_ENVELOPE = {"__type__", "__value__"}
_SHARED_TYPES = ("datetime", "date", "time", "decimal", "uuid", "bytes", "base64")


def encode(value: Any, id: str) -> str:
    """Returns a document's JSON. Raises `ValueError` if it is too large, too deep, or not readable by all programs."""
    try:
        text: str = kombu_json.dumps(value)
        if len(text) > MAX_DOCUMENT_BYTES:
            raise ValueError(f"its {len(text)} bytes exceed the limit of {MAX_DOCUMENT_BYTES}")
        has_envelope = '"__type__"' in text
        if has_envelope or text.count("[") + text.count("{") > _MAX_DEPTH:
            _check_structure(value)
        if has_envelope:
            json.loads(text, object_hook=_check_envelope)
    except RecursionError:
        raise ValueError(f"cannot store {id}: it has more than {_MAX_DEPTH} levels of lists and maps") from None
    except ValueError as error:
        raise ValueError(f"cannot store {id}: {error}") from None
    return text


def _check_structure(value: Any) -> None:
    level = [value]
    for _ in range(_MAX_DEPTH + 1):
        containers = [item for item in level if isinstance(item, dict | list | tuple)]
        if not containers:
            return
        if any(isinstance(container, dict) and container.keys() == _ENVELOPE for container in containers):
            raise ValueError(
                "it has a map with only the keys __type__ and __value__, which Celery reserves; rename a key"
            )
        level = [
            item
            for container in containers
            for item in (container.values() if isinstance(container, dict) else container)
        ]
    raise RecursionError


def _check_envelope(members: dict[str, Any]) -> dict[str, Any]:
    if members.keys() == _ENVELOPE and members["__type__"] not in _SHARED_TYPES:
        raise ValueError("it has a type that only this app has registered with kombu; convert it to plain JSON")
    return members
