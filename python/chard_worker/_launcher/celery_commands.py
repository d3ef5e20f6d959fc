"""Runs a command of Celery's own, such as `shell` or `multi`, with Chard's environment, TLS and signing settings."""

import os
import sys
from collections.abc import Callable
from typing import Any, NoReturn

import click
from celery.bin.celery import celery as celery_command

from .. import _patches as patches
from .. import signing
from .._patches import environment, tls
from .._patches.declared import MULTI
from .._settings import Unsupported
from . import multi, secret_files
from .command_line import CommandLine

_USAGE_ERROR = 64


def run(arguments: list[str]) -> NoReturn:
    """Runs Celery's command line in this process, and exits with its status."""
    program = os.environ.pop("_CHARD_PROGRAM", "chard")
    unknown = os.environ.pop("_CHARD_UNKNOWN_COMMAND", None)
    line = CommandLine.split(arguments)
    if line.command in ("call", "control", "events", "inspect", "purge", "result", "status"):
        line = CommandLine.parse(arguments)
    elif line.command not in celery_command.commands and not line.command.startswith("-"):
        print(f"error: {unknown}", file=sys.stderr)
        sys.exit(_USAGE_ERROR)

    try:
        if line.command == "multi":
            patches.verify(MULTI)
            multi.install(program, dict(os.environ))
        secret_files.read()
    except (Unsupported, patches.IncompatibleLibrary) as error:
        sys.exit(f"error: {error}")

    environment.install()
    tls.install()
    signing.follow_celery()
    celery_command.callback = _preparing_app(celery_command.callback, line.command)
    sys.argv[:] = ["celery", *line.globals, line.command, *line.rest]
    sys.exit(celery_command.main(sys.argv[1:], prog_name="chard", auto_envvar_prefix="CELERY"))


def _preparing_app(load: Callable[..., Any], command: str) -> Callable[..., None]:
    """Wraps the callback that loads the app, to set up signing and the app's control commands afterwards."""

    def load_and_prepare(**options: Any) -> None:
        load(**options)
        if command == "multi":
            return
        app = click.get_current_context().obj.app
        if command in ("control", "inspect"):
            # The app may register its commands beside its tasks, and Celery 5.3 has listed the names already.
            app.loader.import_default_modules()
            for parameter in celery_command.commands[command].params:
                if isinstance(parameter, click.Argument):
                    parameter.type = click.STRING
        signing.follow_variables(app)

    return load_and_prepare
