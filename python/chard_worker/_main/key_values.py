"""Converts a task's arguments to JSON values that are equal only if the arguments are, for the keys of flow control."""

import hashlib
import json
import pickle
from base64 import b64encode
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

#: How deep an argument may be for the worker's parser: its 128 levels, without the body and the list of arguments.
_MAX_DEPTH = 126
#: Pickle and YAML can refer to one object many times, so that a small body stands for a huge tree. This many items or
#: characters of such repeats are written out for each argument.
_MAX_REPEATS = 100_000
#: Python shares short strings by itself, so they do not count as repeats.
_SHORT_STRING = 100
#: Python refuses to print an integer of more than 4,300 digits.
_MAX_INTEGER_BITS = 14_280


def convert(argument: Any, body: bytes) -> Any:
    """Returns an argument as JSON values. A part that has no JSON form, or is too deep, becomes a digest.

    If even that fails, the argument equals only the arguments of messages with the same `body`.
    """
    try:
        return _Converter().convert(argument, depth=1)
    except Exception:
        return _digest("body", body)


class _Converter:
    def __init__(self) -> None:
        self._seen: set[int] = set()
        self._repeats = 0
        self._digests: dict[int, str] = {}

    def convert(self, value: Any, depth: int) -> Any:
        if digest := self._digests.get(id(value)):
            return digest
        is_container = _is_container(value)
        if is_container or (isinstance(value, (str, bytes)) and len(value) > _SHORT_STRING):
            if (is_container and depth > _MAX_DEPTH) or self._is_repeated_too_often(value):
                digest = _digest("tree", json.dumps(_flatten(value)).encode())
                self._digests[id(value)] = digest
                return digest
        if not is_container:
            return _leaf(value)
        if isinstance(value, dict):
            return {key: self.convert(item, depth + 1) for key, item in value.items()}
        return [self.convert(item, depth + 1) for item in value]

    def _is_repeated_too_often(self, value: Any) -> bool:
        if id(value) not in self._seen:
            self._seen.add(id(value))
            return False
        self._repeats += len(value)
        return self._repeats > _MAX_REPEATS


def _flatten(root: Any) -> list[Any]:
    """Lists the nodes of a tree without recursion. A container that occurs again is replaced by its position."""
    nodes: list[Any] = []
    positions: dict[int, int] = {}
    stack = [root]
    while stack:
        value = stack.pop()
        if not _is_container(value):
            nodes.append(_leaf(value))
        elif id(value) in positions:
            nodes.append(["again", positions[id(value)]])
        else:
            positions[id(value)] = len(nodes)
            keys = sorted(value) if isinstance(value, dict) else None
            nodes.append([len(value), keys])
            stack.extend(value if keys is None else [value[key] for key in keys])
    return nodes


def _is_container(value: Any) -> bool:
    """Whether the value is a list or an object in JSON."""
    if isinstance(value, dict):
        return all(isinstance(key, str) and key != "__type__" for key in value)
    return isinstance(value, (list, tuple))


def _leaf(value: Any) -> Any:
    if isinstance(value, int) and value.bit_length() > _MAX_INTEGER_BITS:
        return _digest("int", hex(value).encode())
    if value is None or isinstance(value, (bool, int, float, str)):
        return value
    if isinstance(value, (set, frozenset)):
        # Use a digest, because a list could equal another argument.
        items = sorted(json.dumps(_Converter().convert(item, depth=1)) for item in value)
        return _digest("set", json.dumps(items).encode())

    # The worker gets these as in a JSON message, and compares them by their meaning.
    if isinstance(value, UUID):
        return {"__type__": "uuid", "__value__": {"hex": value.hex}}
    if isinstance(value, Decimal):
        return {"__type__": "decimal", "__value__": str(value)}
    if isinstance(value, bytes):
        return {"__type__": "base64", "__value__": b64encode(value).decode()}

    # A subclass may have more digits than the worker reads.
    if type(value) in (datetime, date, time):
        return {"__type__": type(value).__name__, "__value__": value.isoformat()}
    if isinstance(value, (date, time)):
        return value.isoformat()
    # Pickle the value, because different objects may have the same `repr`.
    return _digest(type(value).__qualname__, pickle.dumps(value))


def _digest(kind: str, data: bytes) -> str:
    return f"{kind}:{hashlib.sha256(data).hexdigest()[:32]}"
