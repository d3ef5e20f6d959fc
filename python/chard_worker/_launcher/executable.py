"""The wheel's `chard` command, which replaces itself with the executable. Keep its imports few: it must start fast."""

import os
import signal
import sys

_NO_EXECUTABLE = """\
error: this installation of chard-worker has no chard executable, which runs only on Linux.
Your app can import chard_worker, send tasks and run its tests here. To run a worker, do one of these:

  Use Celery's worker. docs/start/running.md lists the features that do nothing there.
      celery -A {app} worker{pool}

  Use Docker. docs/operate/docker.md has a Dockerfile for your app.
      docker build -t app . && docker run --rm app chard -A {app} worker

  On Linux with glibc, install the wheel that has "manylinux" in its name."""
_NEEDS_LINUX = """\
error: `chard {command}` needs the chard executable, which runs only on Linux and is not in this installation.
On Linux with glibc, install the wheel that has "manylinux" in its name. Elsewhere, run the command in Docker.
docs/operate/docker.md has a Dockerfile for your app.

    docker build -t app . && docker run --rm app chard {command} ..."""


def main() -> None:
    """Replaces this process with the bundled executable, or with the system's."""
    executable = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "bin", "chard")
    if not os.path.exists(executable):
        executable = _system_executable() or sys.exit(_advice(sys.argv[1:]))
    if not os.environ.get("CHARD_PYTHON"):
        os.environ["CHARD_PYTHON"] = sys.executable
    if "pydevd" in sys.modules:
        from .debugger import run_under_debugger

        sys.exit(run_under_debugger([executable, *sys.argv[1:]]))

    # Python ignores these signals at startup, and an ignored signal stays ignored after exec.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        os.execv(executable, [executable, *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"error: cannot run {executable}: {error.strerror}")


def _system_executable() -> str | None:
    """The executable of the Debian package or the image, which this command hides in an active virtualenv."""
    for folder in os.get_exec_path() if sys.platform == "linux" else ():
        path = os.path.join(folder, "chard")
        try:
            with open(path, "rb") as file:
                if os.path.isabs(path) and os.access(path, os.X_OK) and file.read(4) == b"\x7fELF":
                    return path
        except OSError:
            continue
    return None


def _advice(words: list[str]) -> str:
    """Returns the error message for an installation that has no executable."""
    from .command_line import CommandLine

    command = CommandLine.parse([word.replace("--app", "-A") for word in words]).command
    if command[:1].isalpha() and command != "worker":
        return _NEEDS_LINUX.format(command=command)
    # Celery's prefork pool does not work on Windows.
    return _NO_EXECUTABLE.format(app=_app(words), pool=" --pool threads" if sys.platform == "win32" else "")


def _app(words: list[str]) -> str:
    return next((value for option, value in zip(words, words[1:], strict=False) if option in ("-A", "--app")), "proj")
