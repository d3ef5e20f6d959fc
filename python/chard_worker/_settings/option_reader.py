"""Reads the values of the task option `chard` as `SettingsReader` does in Swift, and with the same messages."""

import json
import math
import re
from collections.abc import Mapping, Sequence
from typing import Any

from .values import DAY

_NUMBER = re.compile(r"[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?")
_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": DAY, "": 1}
_FLAGS = dict.fromkeys(("true", "yes", "on", "1"), True) | dict.fromkeys(("false", "no", "off", "0"), False)


class Reader:
    """Reads and validates the values of one map of options.

    One map. A method returns None if the value is missing or wrong, and adds each mistake to `problems`.
    """

    def __init__(self, values: Mapping[str, Any], path: str, known: Sequence[str], problems: list[str]) -> None:
        self._values = values
        self._path = path
        self._problems = problems
        for key in values:
            if key not in known:
                hint = f'did you mean "{near}"?' if (near := nearest(key, known)) else f"known: {', '.join(known)}"
                self.problem(key, f"unknown key; {hint}")

    @property
    def is_empty(self) -> bool:
        return not self._values

    def problem(self, key: str, message: str) -> None:
        self._problems.append(f"{self._path}.{key}: {message}")

    def section(self, key: str, *known: str) -> "Reader | None":
        value = self._values.get(key)
        return Reader(value, f"{self._path}.{key}", known, self._problems) if isinstance(value, dict) else None

    def requires(self, key: str, advice: str) -> bool:
        """Returns whether the key is set, and reports it as missing unless the map is empty and so sets no rule."""
        if self._values and self._values.get(key) is None:
            self.problem(key, f"is missing; {advice}")
        return self._values.get(key) is not None

    def text(self, key: str) -> str | None:
        value = self._values.get(key)
        if isinstance(value, dict | list):
            self.problem(key, f"must be a single value, not a {'map' if isinstance(value, dict) else 'list'}")
            return None
        return None if value is None else text_of(value)

    def values(self, key: str) -> list[str]:
        items = self._values.get(key)
        if not isinstance(items, list):
            return [] if (text := self.text(key)) is None else [text]
        texts = [text_of(item) for item in items if not (item is None or isinstance(item, dict | list))]
        if len(texts) < len(items):
            self.problem(key, "every item must be a single value")
        return texts

    def numbers(self, key: str, low: float, high: float) -> None:
        """Checks a map from arbitrary names to numbers in a range."""
        items = self._values.get(key)
        if items is not None and not isinstance(items, dict):
            self.problem(key, "must be a map of settings")
            return
        section = Reader(items or {}, f"{self._path}.{key}", list(items or ()), self._problems)
        for name in items or ():
            if (text := section.text(name)) is not None and not low <= (plain_number(text.strip()) or -1) <= high:
                section.problem(name, f"must be a number from {low} to {high}, not {quoted(text)}")

    def flag(self, key: str) -> bool | None:
        if (text := self.text(key)) is None:
            return None
        if (flag := _FLAGS.get(text.strip().lower())) is None:
            self.problem(key, f"must be true or false, not {quoted(text)}")
        return flag

    def integer(self, key: str, low: int, high: int) -> int | None:
        if (text := self.text(key)) is None:
            return None
        if re.fullmatch(r"[+-]?[0-9]{1,19}", text.strip()) and low <= int(text) <= high:
            return int(text)
        self.problem(key, f"must be a whole number from {low} to {high}, not {quoted(text)}")
        return None

    def choice(self, key: str, *choices: str) -> str | None:
        if (text := self.text(key)) is None:
            return None
        if (choice := _fold(text.strip())) in choices:
            return choice
        listed = f"one of {', '.join(choices)}" if len(choices) > 2 else " or ".join(choices)
        hint = f'; did you mean "{near}"?' if (near := nearest(text, choices)) else ""
        self.problem(key, f"must be {listed}, not {quoted(text)}{hint}")
        return None

    def duration(self, key: str, low: float, high: float, or_none: bool = False) -> float | None:
        """Reads a duration, in seconds."""
        if (text := self.text(key)) is None or (or_none and is_none(text)):
            return None
        if (seconds := seconds_of(text.strip())) is None:
            expected = "a duration: seconds, or a number with ms, s, m, h or d such as 30s"
        elif low <= seconds <= high:
            return seconds
        else:
            expected = f"from {unit_text(low)} to {unit_text(high)}"
        self.problem(key, f"must be {expected}{', or none' if or_none else ''}, not {quoted(text)}")
        return None


def seconds_of(text: str) -> float | None:
    """Parses a duration such as "30s", rounded to milliseconds. Returns None if it is invalid."""
    unit = next(suffix for suffix in _UNITS if text.endswith(suffix))
    count = plain_number(text.removesuffix(unit))
    if count is None or abs(count * _UNITS[unit]) >= 1e12:
        return None
    return math.floor(count * _UNITS[unit] * 1000 + 0.5) / 1000


def text_of(value: object) -> str:
    # An enum prints differently in each version of Python.
    return str.__str__(value) if isinstance(value, str) else json.dumps(value)


def is_none(text: str) -> bool:
    return text.strip().lower() in ("none", "null", "~")


def quoted(text: str) -> str:
    return f'"{text[:60]}…"' if len(text) > 60 else f'"{text}"'


def plain_number(text: str) -> float | None:
    return float(text) if _NUMBER.fullmatch(text) and math.isfinite(float(text)) else None


def unit_text(seconds: float) -> str:
    """Formats seconds in the largest unit that gives a whole number."""
    milliseconds = round(seconds * 1000)
    unit = next(suffix for suffix in ("d", "h", "m", "s", "ms") if milliseconds % round(_UNITS[suffix] * 1000) == 0)
    return f"{milliseconds // round(_UNITS[unit] * 1000)}{unit}"


def nearest(wrong: str, candidates: Sequence[str]) -> str | None:
    """The closest known name, if at most a third of its letters differ."""
    distances = {name: _edit_distance(_fold(wrong), _fold(name)) for name in candidates if len(wrong) <= 100}
    near = [
        name for name, distance in distances.items() if distance <= max(1, len(name) // 3) and distance < len(wrong)
    ]
    return min(near, key=distances.__getitem__, default=None)


def _fold(text: str) -> str:
    return text.lower().replace("-", "_")


def _edit_distance(a: str, b: str) -> int:
    """The edit distance, in which a swap of two neighbours counts once."""
    rows = [list(range(len(b) + 1))]
    for i in range(1, len(a) + 1):
        row = [i]
        for j in range(1, len(b) + 1):
            row.append(min(rows[-1][j] + 1, row[-1] + 1, rows[-1][j - 1] + (a[i - 1] != b[j - 1])))
            if i > 1 and j > 1 and a[i - 1] == b[j - 2] and a[i - 2] == b[j - 1]:
                row[j] = min(row[j], rows[-2][j - 2] + 1)
        rows.append(row)
    return rows[-1][-1]
