"""Writes the definition of a durable process. `chard process publish` reads the result as it reads a YAML file."""

from __future__ import annotations

import inspect
import types
import typing
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Literal, TypedDict

from .._common.times import seconds
from . import builder_calls
from .definition_text import text
from .expressions import Value, as_source

if TYPE_CHECKING:
    from typing_extensions import Unpack

#: Seconds, a timedelta, or text such as "2h".
Duration = float | timedelta | str
Error = type[BaseException] | str
#: A file and a line.
Place = tuple[str, int]

#: Every definition of this program, by where it is made, its name and its version.
defined: dict[tuple[Place, str, str], Process] = {}

_TYPES: dict[object, str] = {int: "int", float: "number", Decimal: "number", str: "string", bool: "bool"}
_TYPES |= {list: "list", dict: "map", object: "any", Any: "any"}


class Step:
    """A step of a `Process`. Another step that uses its result waits for it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.result = Value(f"{name}.result")
        self.status = Value(f"{name}.status")
        self.error = Value(f"{name}.error")
        self.error_type = Value(f"{name}.error_type")

    def __repr__(self) -> str:
        return f"<step {self.name}; use its .result to pass it on>"


Repeat = TypedDict("Repeat", {"until": Value | str, "max": int, "every": Duration, "from": Step | str}, total=False)


class StepOptions(TypedDict, total=False):
    """The options that every kind of step accepts."""

    after: Step | str | Sequence[Step | str]
    when: Value | str
    optional: bool
    #: A handler is added later, so give its name.
    catch: Mapping[Any, Step | str]
    repeat: Repeat
    #: Puts the step in `finally`.
    final: bool


class CallOptions(StepOptions, total=False):
    """The options of a step that runs a task or a child process."""

    each: Value | str | Sequence[object]
    at_once: int
    retries: int
    backoff: Duration
    no_retry: Error | Sequence[Error]
    idempotent: bool
    within: Duration
    #: A task, which gets the step's result, or a signature.
    undo: object


class Inputs:
    """The inputs of a process. Index it by name to use an input in a step."""

    def __init__(self, names: Sequence[str]) -> None:
        self._names = names

    def __getitem__(self, name: str) -> Value:
        if name not in self._names:
            raise KeyError(f"the process has no input {name!r}; its inputs are {list(self._names)}")
        return Value("input")[name]


class Process:
    """The definition of a durable process. Its methods and options are the keys of docs/extras/processes.md.

    As in YAML, a string can contain templates such as "{{loop.round}}".
    """

    #: The current item of `each`, and its position.
    item = Value("item")
    index = Value("index")
    idempotency_key = Value("process.idempotency_key")

    def __init__(
        self,
        name: str,
        version: str,
        *,
        input: Mapping[str, object] | None = None,
        description: str | None = None,
        on_failure: Literal["undo", "wait"] | None = None,
        timeout: Duration | None = None,
    ) -> None:
        """`input` has a type for each name: `int`, `str | None`, or `{"type": int, "default": 5}`."""
        self.name = name
        self.version = version
        self.input = Inputs(list(input or {}))
        self._place = _caller()
        root = {
            "process": name,
            "version": version,
            "description": description,
            "input": {key: _input_type(kind) for key, kind in (input or {}).items()} or None,
            "on_failure": on_failure,
            "timeout": _duration(timeout),
        }
        self._lines: dict[str, list[tuple[str, Place]]] = {"steps": [], "finally": [], "output": []}
        self._root = [(f"{key}: {text(value)}", self._place) for key, value in _present(root).items()]
        self._steps: set[str] = set()
        defined[self._place, name, version] = self

    def task(self, name: str, call: object, *, external: bool = False, **options: Unpack[CallOptions]) -> Step:
        """Runs a task, given as its signature. With `external`, it need not be a task of this app."""
        return self._add(name, builder_calls.keys(call, is_external=external), options, CallOptions, external)

    def subprocess(
        self,
        name: str,
        process: Process | str,
        input: Mapping[str, object] | None = None,
        *,
        version: str | None = None,
        **options: Unpack[CallOptions],
    ) -> Step:
        """Runs another durable process as a step."""
        if isinstance(process, Process):
            for key in input or {}:
                process.input[key]  # Raises `KeyError` for an input that the process does not have.
            version = version or process.version
            process = process.name
        return self._add(name, _present({"process": process, "version": version, "input": input}), options, CallOptions)

    def approval(
        self, name: str, role: str | None = None, *, within: Duration | None = None, **options: Unpack[StepOptions]
    ) -> Step:
        """Waits until someone approves or rejects the step."""
        return self._add(name, {"approval": _present({"role": role, "within": _duration(within)})}, options)

    def wait(self, name: str, duration: Duration, **options: Unpack[StepOptions]) -> Step:
        """Waits for a duration."""
        return self._add(name, {"wait": _duration(duration)}, options)

    def wait_until(self, name: str, time: Value | datetime | str, **options: Unpack[StepOptions]) -> Step:
        """Waits until a point in time."""
        if isinstance(time, datetime):
            time = time.isoformat()
        elif isinstance(time, str):
            time = as_source(time)
        return self._add(name, {"wait": {"until": time}}, options)

    def signal(self, name: str, signal: str, *, within: Duration | None = None, **options: Unpack[StepOptions]) -> Step:
        """Waits for the signal with the name `signal`."""
        return self._add(name, {"wait": _present({"signal": signal, "within": _duration(within)})}, options)

    def first(self, name: str, steps: Sequence[Step | str], **options: Unpack[StepOptions]) -> Step:
        """Waits for the first of several steps."""
        return self._add(name, {"first": _names(steps)}, options)

    def fail(self, name: str, message: Value | str, **options: Unpack[StepOptions]) -> Step:
        """Adds a step that fails with this message."""
        return self._add(name, {"fail": message}, options)

    def output(self, value: object) -> None:
        """Sets the output of the process."""
        self._lines["output"] = [(f"output: {text(value)}", _caller())]

    def yaml(self) -> str:
        """Returns the definition as YAML."""
        return "".join(f"{line}\n" for line, _ in self._placed_lines())

    def _placed_lines(self) -> list[tuple[str, Place]]:
        """Returns each line of the YAML with the location of the Python code that made it."""
        lines = [*self._root, ("steps:" if self._lines["steps"] else "steps: {}", self._place), *self._lines["steps"]]
        if self._lines["finally"]:
            lines += [("finally:", self._place), *self._lines["finally"]]
        return lines + self._lines["output"]

    def _add(
        self,
        name: str,
        keys: dict[str, Any],
        options: Mapping[str, Any],
        option_type: Any = StepOptions,
        is_external: bool = False,
    ) -> Step:
        """Checks a step's options, and adds the step's line to the definition."""
        if name in self._steps:
            raise ValueError(f"{self.name} has two steps named {name}; rename one")
        for key, value in _present(options).items():
            if key not in option_type.__annotations__:
                raise TypeError(f"step {name} has no option {key}; use {', '.join(option_type.__annotations__)}")
            if key == "undo":
                keys[key] = builder_calls.keys(value, is_undo=True, is_external=is_external)
            elif key != "final":
                keys[key] = _option(key, value)
        self._lines["finally" if options.get("final") else "steps"].append((f"  {text(name)}: {text(keys)}", _caller()))
        self._steps.add(name)
        return Step(name)


def _option(key: str, value: Any) -> object:
    """Converts the value of a step's option to its form in YAML."""
    if key in ("backoff", "within", "every"):
        return _duration(value)
    if key in ("after", "no_retry"):
        return _names(value)
    if key in ("when", "until") and not isinstance(value, Value | str):
        # Python evaluates `is None` and `in` at once.
        raise TypeError(f"{key} got the constant {value!r}; to test for a missing value, write `== None` or `!= None`")
    if key in ("when", "until", "each") and isinstance(value, str):
        return as_source(value)
    if key == "catch":
        return {error: _name(handler) for errors, handler in value.items() for error in _names(errors)}
    if key == "repeat":
        return {name: _option(name, item) for name, item in value.items()}
    return _name(value) if key == "from" else value


def _name(value: object) -> object:
    if isinstance(value, type) and issubclass(value, BaseException):
        return f"{value.__module__}.{value.__qualname__}"
    return value.name if isinstance(value, Step) else value


def _names(value: object) -> list[object]:
    return [_name(item) for item in (value if isinstance(value, list | tuple) else [value])]


def _duration(value: Duration | None) -> object:
    if isinstance(value, bool) or not isinstance(value, int | float | timedelta):
        return value
    return f"{round(seconds(value) * 1000)}ms"


def _input_type(kind: object) -> object:
    if isinstance(kind, str):
        return kind
    if isinstance(kind, Mapping):
        return {key: _input_type(value) if key == "type" else value for key, value in kind.items()}
    origin = typing.get_origin(kind)
    parts = typing.get_args(kind)
    if origin in (typing.Union, types.UnionType) and len(parts) == 2 and type(None) in parts:
        [required] = [part for part in parts if part is not type(None)]
        return f"{_input_type(required)}?"
    if (origin or kind) not in _TYPES:
        raise TypeError(f"an input cannot have the type {kind!r}; use int, float, str, bool, list, dict or object")
    return _TYPES[origin or kind]


def _present(values: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value is not None}


def _caller() -> Place:
    """Returns the location of the nearest caller outside this module."""
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals is globals():
        frame = frame.f_back
    return (frame.f_code.co_filename, frame.f_lineno) if frame else ("", 0)
