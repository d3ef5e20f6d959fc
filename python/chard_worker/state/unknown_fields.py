"""Keeps the stored fields that an update's type does not declare. `UnknownFields.swift` does the same.

They are found by comparing the stored JSON with that of the restored value before the change.
"""

import json
from collections import defaultdict
from typing import Any


def keep(stored: str, known: str, new: str) -> str:
    """Returns the JSON `new`, with the fields that `stored` has and `known` lacks.

    Returns `new` itself if there is nothing to keep.
    """
    changed = json.loads(new)
    merged = _merge(json.loads(stored), json.loads(known), changed)
    return new if merged == changed else json.dumps(merged)


def _merge(stored: Any, known: Any, new: Any) -> Any:
    """Adds to `new`, at any depth, the fields that `stored` has and `known` lacks."""
    if stored == known or not type(stored) is type(known) is type(new):
        return new
    if isinstance(new, dict) and "__type__" not in stored:
        merged = {
            key: _merge(stored[key], known[key], item) if key in stored and key in known else item
            for key, item in new.items()
        }
        return merged | {key: item for key, item in stored.items() if key not in known and key not in new}
    if isinstance(new, list) and len(stored) == len(known) and not _is_reordered(stored, known):
        return [
            item if origin is None else _merge(stored[origin], known[origin], item)
            for item, origin in zip(new, _origins(new, known), strict=True)
        ]
    return new


def _origins(new: list[Any], old: list[Any]) -> list[int | None]:
    """The former position of each item. That of a changed item is known only if no item has moved or was removed."""
    kept = {index for index, (item, other) in enumerate(zip(new, old, strict=False)) if item == other}
    unused: defaultdict[str, list[int]] = defaultdict(list)
    for index in sorted(set(range(len(old))) - kept, reverse=True):
        unused[_text(old[index])].append(index)

    origins: list[int | None] = []
    for index, item in enumerate(new):
        if index in kept:
            origins.append(index)
        elif equal := unused[_text(item)]:
            origins.append(equal.pop())
        else:
            origins.append(None)

    if len(new) < len(old) or any(origin not in (None, index) for index, origin in enumerate(origins)):
        return origins
    return [index if index < len(old) else None for index in range(len(new))]


def _is_reordered(stored: list[Any], known: list[Any]) -> bool:
    """Whether the type has changed the order of the items, as a set does."""

    def column(items: list[Any], key: str) -> list[str]:
        return [_text(item.get(key) if isinstance(item, dict) else None) for item in items]

    columns = ((column(stored, key), column(known, key)) for key in (known[0] if isinstance(known[0], dict) else ()))
    return any(before != after and sorted(before) == sorted(after) for before, after in columns)


def _text(value: Any) -> str:
    return json.dumps(value, sort_keys=True)
