"""Lets Celery's Redis backend store states and count chords in the reserve of a server that has reached `maxmemory`.

`FullServer.swift` has the rule. An app's own commands on the backend's client are rejected as before.
"""

import functools
import sys
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from .._common.redis_scripts import IGNORE_MAXMEMORY

#: redis-py removes the code OOM from its message.
_REJECTION = "command not allowed when used memory"
#: The reply of a server before Redis 7, which does not know the flags of scripts.
_UNSUPPORTED = "Error compiling script"


@dataclass
class _Operation:
    """A call of one of the backend's methods."""

    backend: Any
    #: Once one of its writes has passed, the others do too. Celery fails a chord after an error in the middle.
    has_written: bool = False


_operation: ContextVar[_Operation | None] = ContextVar("chard_backend_operation", default=None)
_wrappers: set[Callable[..., Any]] = set()
#: The sources of the backend's scripts, by their digests.
_sources: dict[str, str] = {}


def install(backend: Any) -> None:
    """Call it after the other patches of the backend, because it must surround their commands too."""
    module = sys.modules.get("celery.backends.redis")
    if module is None or not isinstance(backend, module.RedisBackend):
        return
    for name in ("_set", "on_chord_part_return"):
        kind = next(base for base in type(backend).__mro__ if name in vars(base))
        if getattr(kind, name) not in _wrappers:
            setattr(kind, name, _as_operation(getattr(kind, name)))


def _as_operation(method: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(method)
    def run(backend: Any, *args: Any, **kwargs: Any) -> Any:
        if _operation.get() is not None:
            return method(backend, *args, **kwargs)
        if "register_script" not in vars(backend.client):
            _patch_client(backend.client)
        token = _operation.set(_Operation(backend))
        try:
            return method(backend, *args, **kwargs)
        finally:
            _operation.reset(token)

    _wrappers.add(run)
    return run


def _patch_client(client: Any) -> None:
    """Patches only this object. Its class belongs to the app too, and instrumentation may still patch that."""
    overrides = dict(vars(client))

    def original(name: str) -> Any:
        return overrides.get(name) or getattr(type(client), name).__get__(client)

    def execute_command(*words: Any, **options: Any) -> Any:
        try:
            return original("execute_command")(*words, **options)
        except Exception as error:
            return _repeat([words], error)[0]

    def pipeline(*args: Any, **kwargs: Any) -> Any:
        pipe = original("pipeline")(*args, **kwargs)
        # Only a transaction is rejected as a whole.
        if _operation.get() is not None and getattr(pipe, "transaction", None) is True:
            kind: Any = type(pipe)
            pipe.__class__ = _repeating_pipeline(kind)
        return pipe

    def register_script(source: str) -> Any:
        script = original("register_script")(source)
        _sources[script.sha] = source
        return script

    vars(client).update(execute_command=execute_command, pipeline=pipeline, register_script=register_script)


@functools.cache
def _repeating_pipeline(kind: Any) -> type:
    def execute(pipe: Any, *args: Any, **kwargs: Any) -> Any:
        commands = [words for words, _ in pipe.command_stack]
        try:
            return kind.execute(pipe, *args, **kwargs)
        except Exception as error:
            return _repeat(commands, error)

    return type(kind.__name__, (kind,), {"execute": execute})


def _repeat(commands: list[Sequence[Any]], error: Exception) -> list[Any]:
    """Returns the replies of commands that a full server has rejected, or raises their error."""
    operation = _operation.get()
    if operation is None or _REJECTION not in str(error):
        raise error

    functions: list[str] = []
    arguments: list[Any] = []
    for name, *words in commands:
        if name in ("EVAL", "EVALSHA"):
            source = words[0] if name == "EVAL" else _sources.get(words[0])
            if source is None:
                raise error
            functions.append(f"function(KEYS, ARGV)\n{source}\nend")
            arguments += [1 + len(words), "EVAL", len(functions), *words[1:]]
        else:
            arguments += [1 + len(words), name, *words]

    client = operation.backend.client
    script = IGNORE_MAXMEMORY.replace("SCRIPT_FUNCTIONS", ", ".join(functions))
    prefix = operation.backend.get_key_for_task("-")[: -len("celery-task-meta--")]
    key = prefix + b"chard-full"
    uses_reserve = int(not operation.has_written)
    try:
        reply = type(client).execute_command(client, "EVAL", script, 1, key, uses_reserve, key, *arguments)
    except Exception as second:
        if _UNSUPPORTED in str(second):
            raise error from None
        raise
    operation.has_written = True
    return [reply] if len(commands) == 1 else list(reply)
