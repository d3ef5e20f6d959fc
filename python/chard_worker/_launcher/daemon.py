"""A script that starts a program in the background: `daemon.py UMASK LOGFILE PROGRAM ...`.

It replaces the `chard` that was given `--detach`, so the daemon has the original user, directory and environment.
"""

import os
import signal
import sys


def main(umask: str, logfile: str, *command: str) -> None:
    if umask:
        os.umask(int(umask))
    # Celery's variable for debugging a daemon in the foreground.
    if not os.environ.get("C_FAKEFORK"):
        _leave_terminal(logfile)
    os.environ.pop("CELERY_WORKER_DETACH", None)
    os.environ.pop("CELERY_BEAT_DETACH", None)
    os.environ["_CHARD_DETACHED"] = "fake" if os.environ.get("C_FAKEFORK") else "real"
    # Python ignores these signals, and an ignored signal stays ignored after exec.
    for number in (signal.SIGPIPE, signal.SIGXFSZ, signal.SIGCHLD):
        signal.signal(number, signal.SIG_DFL)
    os.execv(command[0], command)


def _leave_terminal(logfile: str) -> None:
    """Forks twice to leave the session, and redirects the standard streams."""
    null = os.open(os.devnull, os.O_RDWR)
    # Otherwise nothing would show why a start has failed.
    errors = os.open(logfile, os.O_WRONLY | os.O_APPEND) if logfile else null
    if child := os.fork():
        # systemd looks for the daemon as soon as this process has ended.
        sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    os.setsid()
    if os.fork():
        os._exit(0)
    for source, target in (null, 0), (null, 1), (errors, 2):
        os.dup2(source, target)
    # A lock or a pipe of the calling script must not stay open.
    os.closerange(3, max(map(int, os.listdir("/proc/self/fd"))) + 1)


if __name__ == "__main__":
    main(*sys.argv[1:])
