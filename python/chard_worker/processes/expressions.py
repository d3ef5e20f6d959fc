"""Values that are known only when a durable process runs, in the language of docs/extras/process-expressions.md."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from typing import TYPE_CHECKING, NoReturn

_KEY = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
#: In the text of a formatted value, so that `repr` of that text shows.
_MARK = "\x01"
#: A value in an f-string. Two braces occur in an expression only inside its strings.
_FORMATTED = re.compile(r'\{\{ ((?:"[^"]*"|[^"{}]|\{(?!\{)|\}(?!\}))*?) \| (str|repr) \}\}')


def _operator(sign: str, is_reflected: bool = False) -> Callable[[Value, object], Value]:
    """Returns the method of `Value` for a binary operator."""

    def apply(value: Value, other: object) -> Value:
        if sign in ("and", "or") and isinstance(other, int) and not isinstance(other, bool):
            raise TypeError(
                f"& and | combine conditions, but got the number {other}; put each comparison in parentheses, as in "
                "(a == 1) & (b == 2), and calculate with bits in a task"
            )
        left, right = (other, value) if is_reflected else (value, other)
        return Value(f"{_operand(left)} {sign} {_operand(right)}", is_term=False)

    return apply


class Value:
    """An input or a step's result. Index, compare and calculate with it, or put it in an f-string.

    Combine conditions with `&`, `|` and `~`.
    """

    def __init__(self, expression: str, is_term: bool = True) -> None:
        self._expression = expression
        self._is_term = is_term

    def __getitem__(self, key: str | int | Value) -> Value:
        if (isinstance(key, str) and _KEY.fullmatch(key)) or (type(key) is int and key >= 0):
            return Value(f"{_operand(self)}.{key}")
        return Value(f"{_operand(self)}[{_operand(key)}]")

    def filter(self, name: str, *args: object, **kwargs: object) -> Value:
        """Applies a filter, as in `lines.filter("sum", attribute="price")`."""
        arguments = [*map(_operand, args), *(f"{key}={_operand(value)}" for key, value in kwargs.items())]
        return Value(f"{_operand(self)} | {name}" + (f"({', '.join(arguments)})" if arguments else ""), is_term=False)

    def __eq__(self, other: object) -> Value:  # type: ignore[override]
        return _operator("==")(self, other)

    def __ne__(self, other: object) -> Value:  # type: ignore[override]
        return _operator("!=")(self, other)

    __lt__ = _operator("<")
    __le__ = _operator("<=")
    __gt__ = _operator(">")
    __ge__ = _operator(">=")
    __and__ = _operator("and")
    __rand__ = _operator("and", is_reflected=True)
    __or__ = _operator("or")
    __ror__ = _operator("or", is_reflected=True)
    __add__ = _operator("+")
    __radd__ = _operator("+", is_reflected=True)
    __sub__ = _operator("-")
    __rsub__ = _operator("-", is_reflected=True)
    __mul__ = _operator("*")
    __rmul__ = _operator("*", is_reflected=True)
    __truediv__ = _operator("/")
    __rtruediv__ = _operator("/", is_reflected=True)
    __floordiv__ = _operator("//")
    __rfloordiv__ = _operator("//", is_reflected=True)
    __mod__ = _operator("%")
    __rmod__ = _operator("%", is_reflected=True)

    def __invert__(self) -> Value:
        return Value(f"not {_operand(self)}", is_term=False)

    def __bool__(self) -> NoReturn:
        raise TypeError(f"{template(self)} is known only at run time; use when=, and &, | or ~ for and, or and not")

    def __iter__(self) -> NoReturn:
        raise TypeError(f"{template(self)} is known only at run time; use each= to run a step for each item")

    def __format__(self, specification: str) -> str:
        if specification:
            raise TypeError(f"{template(self)} is known only at run time; format it in a task, or use .filter()")
        return str(self)

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(f'a value of a process has no attribute {name}; for a key, write ["{name}"]')

    def __str__(self) -> str:
        return template(self.filter("str")) + _MARK

    def __repr__(self) -> str:
        return template(self.filter("repr")) + _MARK


def template(value: Value) -> str:
    """Returns the value as a `{{…}}` template."""
    # A space keeps a sign or a brace from joining the delimiters.
    space = "" if value._is_term else " "
    return "{{" + space + value._expression + space + "}}"


def unmarked(text: str) -> str:
    """Removes the marks that formatting has put after values. Raises `TypeError` if such a value was quoted."""
    if re.search(r"\| (str|repr) \}\}\\+x01", text):
        raise TypeError(
            "an f-string with a value of the process is a placeholder, so it cannot be quoted by !r, or inside a "
            "formatted list or dict; use the value itself there, or build the text in a task"
        )
    # `json.dumps` escapes it.
    return re.sub(rf"(\| (?:str|repr) \}}\}})(?:{_MARK}|\\+u0001)", r"\1", text)


def as_source(text: str) -> str:
    """Converts a string that is itself an expression, such as `when=f"{amount} > 5"`. Values keep their types."""
    return _FORMATTED.sub(r"{{ \1 }}", unmarked(text))


def _operand(value: object) -> str:
    """Returns the source of a value, in parentheses if it needs them as an operand."""
    if isinstance(value, Value):
        return value._expression if value._is_term else f"({value._expression})"
    if isinstance(value, Decimal) and value.is_finite():
        return f"('{value:f}' | decimal)"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_operand, value))}]"
    if isinstance(value, Mapping):
        return f"({{{', '.join(f'{_operand(key)}: {_operand(item)}' for key, item in value.items())}}})"
    if isinstance(value, str):
        return _string(value)
    if value is None or isinstance(value, int) or (isinstance(value, float) and math.isfinite(value)):
        return json.dumps(value)
    raise TypeError(f"an expression cannot contain {value!r}; use strings, numbers, lists and dicts")


def _string(text: str) -> str:
    """Returns the source of a string. Values that an f-string has put into it are concatenated with `~`."""
    parts = []
    start = 0
    text = unmarked(text)
    for match in _FORMATTED.finditer(text):
        parts += [_literal(text[start : match.start()]), f"{match[1]} | {match[2]}"]
        start = match.end()
    return f"({' ~ '.join([*parts, _literal(text[start:])])})" if parts else _literal(text)


def _literal(text: str) -> str:
    # JSON's \b and \f are not in the language.
    return '"' + re.sub(r'["\\\x00-\x1f]', lambda match: f"\\u{ord(match[0]):04x}", text) + '"'


def of_decimal(number: Decimal) -> Value:
    return Value(_operand(number))
