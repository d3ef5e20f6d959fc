"""Celery's options and variables for the commands that Chard has too, other than `worker` and `beat`."""

import re
from typing import Any

import click
from celery.bin.celery import celery as celery_command
from celery.worker.control import Panel

from .command_line import CommandLine

_REMOTE_OPTIONS = {"timeout", "destination", "json", "list"}
#: The options that Chard's command has with the same meaning. With any other, Celery's command runs.
_SHARED_OPTIONS = {
    "call": {"args", "kwargs", "eta", "countdown", "expires", "serializer", "queue"},
    "control": _REMOTE_OPTIONS,
    "events": {"dump"},
    "inspect": _REMOTE_OPTIONS,
    "purge": {"force", "queues", "exclude_queues"},
    "result": {"traceback"},
    "status": _REMOTE_OPTIONS,
}


def given_options(command: click.Command, words: list[str]) -> dict[str, Any]:
    """The unconverted values of the command's options among the words. Other words are skipped."""
    context = click.Context(command, resilient_parsing=True, ignore_unknown_options=True)
    values, _, order = command.make_parser(context).parse_args(list(words))
    return {
        option.name: values.get(option.name) for option in order if isinstance(option, click.Option) and option.name
    }


def add_variables(line: CommandLine) -> None:
    """Turns variables such as CELERY_INSPECT_TIMEOUT into options, unless the command line has those."""
    if line.command not in _SHARED_OPTIONS:
        return
    command = celery_command.commands[line.command]
    context = click.Context(command, auto_envvar_prefix=f"CELERY_{line.command.upper()}")
    given = given_options(command, line.rest)
    for option in command.params:
        if not isinstance(option, click.Option) or option.name in given:
            continue
        if not (value := option.resolve_envvar_value(context)):
            continue
        name = max(option.opts, key=len)
        if not option.is_flag:
            line.rest.insert(0, f"{name}={value}")
        elif _is_true(value, f"{context.auto_envvar_prefix}_{option.name}".upper()):
            line.rest.insert(0, name)


def _is_true(value: str, variable: str) -> bool:
    try:
        return bool(click.BOOL.convert(value, None, None))
    except click.BadParameter:
        raise click.UsageError(f"{variable} must be true or false") from None


def is_for_celery(line: CommandLine) -> bool:
    """Whether Celery's command accepts the line, and Chard's does not. If neither does, Chard names what it lacks."""
    if line.command not in _SHARED_OPTIONS:
        return False
    command = celery_command.commands[line.command]
    # Celery's `events` declares -d twice.
    words = ["--dump" if (line.command, word) == ("events", "-d") else word for word in line.rest]
    try:
        values, _, _ = command.make_parser(click.Context(command)).parse_args(list(words))
    except click.UsageError:
        return False

    given = given_options(command, words)
    # Chard's `result -t` is a flag, which Celery would read as the start of `-t NAME`.
    if line.command == "result" and (not isinstance(values.get("task_id"), str) or given.get("task", "")[:1] == "-"):
        return False
    if line.command in ("control", "inspect") and values.get("command", values.get("action")) in _app_commands(
        line.command
    ):
        return True
    if line.command == "call" and _needs_python(given):
        return True
    return bool(given.keys() - _SHARED_OPTIONS[line.command])


def _needs_python(call: dict[str, Any]) -> bool:
    """Returns whether `call` has a date as its expiry, or a serializer that only Python has."""
    is_date = re.match(r"\d{4}-", call.get("expires", ""))
    return bool(is_date) or call.get("serializer", "json") not in ("json", "msgpack", "yaml")


def listing(kind: str) -> list[str]:
    """A line for each `control` or `inspect` command of the app."""
    calls = {f"{name} {meta.signature or ''}".strip(): meta.help or "" for name, meta in _app_commands(kind).items()}
    return [f"{call:22}  {text}".strip() for call, text in sorted(calls.items())]


def _app_commands(kind: str) -> dict[str, Any]:
    """Returns the metadata of the `control` or `inspect` commands that the app has registered."""
    return {
        name: meta
        for name, meta in Panel.meta.items()
        if meta.type == kind and Panel.data[name].__module__ != Panel.__module__
    }
