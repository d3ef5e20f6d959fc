"""`--detach`: checks what a daemon could no longer report, and builds the command that starts it."""

import os
import re
import shutil
import sys
from pathlib import Path

import click
from celery.exceptions import SecurityError
from celery.platforms import EX_CANTCREAT, Pidfile, maybe_drop_privileges
from celery.utils.nodenames import node_format

from .._settings import Unsupported
from .client_options import given_options

_PROGRAM = os.environ.pop("_CHARD_PROGRAM", "chard")
#: Set by daemon.py.
_STATE = os.environ.pop("_CHARD_DETACHED", None)


def is_detached() -> bool:
    return _STATE is not None


def discard_errors() -> None:
    """Redirects a daemon's standard error to /dev/null.

    Call it after the start. Python's standard error would not follow a rotation of the log file.
    """
    if _STATE == "real":
        with open(os.devnull, "w") as null:
            os.dup2(null.fileno(), 2)


def plan(arguments: list[str]) -> tuple[list[str], list[str]]:
    """The command that replaces this `chard`, and notes for the user. Call it inside Celery's `worker` or `beat`."""
    context = click.get_current_context()
    options = context.params
    node = options["hostname"] if context.command.name == "worker" else "celery"
    logfile, pidfile = (_path(options[name], node) for name in ("logfile", "pidfile"))
    python = options["executable"] or sys.executable
    if not (python_path := shutil.which(python)):
        raise click.UsageError(f"--executable must name a Python interpreter, but {python} is not an executable file")

    umask = _umask(options["umask"])
    command = [_PROGRAM, *_without_detach(arguments, context, os.path.abspath(python_path))]
    if umask is not None:
        os.umask(umask)

    _switch_user(options["uid"], options["gid"])
    if pidfile and Pidfile(pidfile).is_locked() and not Pidfile(pidfile).remove_if_stale():
        # Celery finds this only after it has exited with 0, so scripts may start a running daemon again.
        status = EX_CANTCREAT if os.environ.get("C_FAKEFORK") else 0
        note = f"not started: the pid file {pidfile} belongs to the running process {Pidfile(pidfile).read_pid()}"
        return [sys.executable, "-c", f"raise SystemExit({status})"], [note]

    _check_files(logfile, pidfile)
    script = str(Path(__file__).with_name("daemon.py"))
    return [sys.executable, "-S", script, "" if umask is None else str(umask), logfile, *command], []


def _path(template: str | None, node: str) -> str:
    return os.path.abspath(node_format(template, node)) if template else ""


def _umask(value: str | int | None) -> int | None:
    if not isinstance(value, str):
        return value
    # As in Celery, only a leading zero means octal.
    if not re.fullmatch(r"0[0-7]*|[1-9][0-9]*", value):
        raise click.UsageError(f"--umask must be a number such as 022, not {value!r}")
    return int(value, 8 if value.startswith("0") else 10) & 0o777


def _without_detach(arguments: list[str], context: click.Context, python: str) -> list[str]:
    """Returns the arguments without `-D` and `--detach`, and with the interpreter as `--python`."""
    end = arguments.index("--") if "--" in arguments else len(arguments)
    # Short flags may be combined, as in -ED.
    words = [re.sub(r"^(-[BE]*)D(?=.)|^(-[BE]+)D$", r"\1\2", word) for word in arguments[:end]]
    words = [word for word in words if word not in ("-D", "--detach")]
    if "detach" in given_options(context.command, words):
        raise click.UsageError("-D cannot be combined with these letters; pass it as a separate word")
    return [*words, f"--python={python}", *arguments[end:]]


def _switch_user(uid: str | None, gid: str | None) -> None:
    """Switches to `--uid` and `--gid`.

    Only for the checks, and so that the user owns the log file. The daemon changes its user itself.
    """
    if not uid and not gid:
        return
    try:
        maybe_drop_privileges(uid=uid, gid=gid)
    except (KeyError, OSError, SecurityError) as error:
        raise Unsupported(f"cannot switch to the user of --uid and --gid: {error}") from None


def _check_files(logfile: str, pidfile: str) -> None:
    try:
        if logfile:
            open(logfile, "a").close()
    except OSError as error:
        raise Unsupported(f"cannot write the log file {logfile}: {error.strerror}") from None
    if pidfile and not os.access(os.path.dirname(pidfile), os.W_OK):
        raise Unsupported(f"cannot write the pid file {pidfile}: its directory is missing or not writable")
