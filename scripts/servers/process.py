"""Processes that outlive the script that started them: known by pid and birth, so that a reused pid is never signalled."""
import contextlib
import os
import pathlib
import pwd
import signal
import subprocess
import sys
import time


class Failure(Exception):
    """What went wrong and how to mend it, in one line for a person."""


def say(text):
    print(text, file=sys.stderr, flush=True)


def wait_for(condition, seconds, what):
    """Polls until `condition()` is true; quick at first, because most things are."""
    deadline, pause = time.monotonic() + seconds, 0.01
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"timed out after {seconds} s waiting until {what}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.2)


def fields(folder):
    """What the kernel tells of a process or thread, from its state on; nothing when it is gone."""
    try:
        return (folder / "stat").read_text().rpartition(")")[2].split()
    except OSError:
        return []


def birth(pid):
    """The kernel's start time of a live process, or None. A zombie is dead when its other threads have ended
    too: until then, its ports are in use."""
    found = fields(pathlib.Path(f"/proc/{pid}"))
    return found[19] if found and (found[0] not in "ZX" or int(found[17]) > 1) else None


def send_signal(pid, number):
    """After SIGSTOP it returns when all threads stand still: on a busy machine some go on for a while."""
    os.kill(pid, number)
    if number == signal.SIGSTOP:
        threads = pathlib.Path(f"/proc/{pid}/task")
        wait_for(lambda: all(found[0] in "TZX" for found in map(fields, threads.glob("*")) if found), 30,
                 f"process {pid} has stopped")


class Process:
    """A process that outlives this script, remembered in a file."""

    def __init__(self, file):
        self.file = file

    @property
    def pid(self):
        try:
            pid, born = self.file.read_text().split()
        except (OSError, ValueError):
            return None
        return int(pid) if birth(pid) == born else None

    def remember(self, pid):
        born = birth(pid)
        if born:
            self.file.write_text(f"{pid} {born}\n")

    def signal(self, number):
        pid = self.pid
        if pid:
            with contextlib.suppress(ProcessLookupError):
                send_signal(pid, number)
        return pid

    def end(self, seconds):
        """TERM (and CONT, should it be frozen), then KILL when that did not help."""
        if self.signal(signal.SIGTERM):
            self.signal(signal.SIGCONT)
            try:
                wait_for(lambda: not self.pid, seconds, "it stops")
            except Failure:
                say(f"{self.file.stem} did not stop within {seconds} s, killing it")
                self.kill()
        self.file.unlink(missing_ok=True)

    def kill(self):
        if self.signal(signal.SIGKILL):
            wait_for(lambda: not self.pid, 15, f"{self.file.stem} is gone")
        self.file.unlink(missing_ok=True)


class Account:
    """Who a server runs as: the package's user when we are root and that user can reach the folder, else ourselves."""

    def __init__(self, name, folder):
        self.drop = {}
        if os.geteuid() != 0:
            return
        try:
            user = pwd.getpwnam(name)
        except KeyError:
            return
        drop = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
        if subprocess.run(["/usr/bin/test", "-x", folder], **drop).returncode == 0:
            self.drop = drop

    def give(self, *paths):
        for path in paths if self.drop else ():
            os.chown(path, self.drop["user"], self.drop["group"])

    def folder(self, path, mode=0o755):
        path.mkdir(parents=True, exist_ok=True)
        path.chmod(mode)
        self.give(path)
        return path

    def place(self, command, options):
        """The command and Popen's options by which it runs as this account."""
        return [str(word) for word in command], options | self.drop

    def run(self, command, **options):
        command, options = self.place(command, options)
        if "input" not in options:
            options["stdin"] = subprocess.DEVNULL
        return subprocess.run(command, **options)

    def spawn(self, command, log, **options):
        command, options = self.place(command, options)
        with open(log, "ab") as output:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True,
                                    **options)


def last_lines(path, count=15):
    try:
        lines = path.read_text(errors="replace").splitlines()
    except OSError:
        return ""
    return "".join(f"\n    {line}" for line in lines[-count:])


def read(path):
    try:
        return path.read_text().strip()
    except OSError:
        return ""
