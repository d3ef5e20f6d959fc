"""Every command, option and variable in the installed Celery's tables is honoured, or named in an error or a note."""

import json
import os
import re
import sys
from itertools import product
from pathlib import Path

import click
import pytest
from celery.bin.celery import celery
from celery.worker.control import Panel, control_command
from chard_worker._launcher import client_options
from chard_worker._launcher.command_line import CommandLine
from support.loading import Loaded

ROOT = Path(__file__).resolve().parents[2]
#: It is generated from the executable's help.
REFERENCE = dict(
    re.findall(r"^### chard (\w+)\n(.*?)(?=^##)", (ROOT / "docs/reference/command-line.md").read_text(), re.M | re.S)
)
CLIENTS = sorted(celery.commands.keys() & REFERENCE.keys() - {"worker", "beat"})
APP = """
import click, json, os
app.conf.result_backend = "redis://redis.invalid"

@signals.celeryd_after_setup.connect
def record(instance, **_):
    shared = click.get_current_context().obj
    names = "statedb", "include", "schedule_filename", "scheduler", "optimization"
    facts = [f"{name}={getattr(instance, name)}" for name in names]
    facts += [f"{name}={getattr(shared, name)}" for name in ("quiet", "no_color")]
    facts += [f"{name}={value}" for name, value in os.environ.items() if not name.startswith("CELERY_WORKER")]
    with open("facts", "w") as file:
        json.dump(facts, file)
"""
#: For each option, a value (None for a flag) and the text that shows its effect in the manifest or the app's facts.
GLOBAL = {
    "broker": ("amqp://other.invalid", '"url": "amqp://other.invalid'),
    "result_backend": ("redis://other.invalid", '"url": "redis://other.invalid'),
    "loader": ("app", "CELERY_LOADER=app"),
    "config": ("extra", "CELERY_CONFIG_MODULE=extra"),
    "workdir": ("inner", '/inner"'),
    "no_color": (None, "no_color=True"),
    "quiet": (None, "quiet=True"),
    "skip_checks": (None, "CELERY_SKIP_CHECKS="),
}
DAEMON = {
    "loglevel": ("ERROR", "--loglevel="),
    "logfile": ("my.log", '/my.log"'),
    "pidfile": ("my.pid", '/my.pid"'),
    "uid": (str(os.getuid()), '"user": ['),
    "gid": (str(os.getgid()), '"user": ['),
    "umask": ("027", "--umask has no effect without --detach"),
    "executable": (sys.executable, "--executable has no effect without --detach"),
}
WORKER = DAEMON | {
    "hostname": ("w@h", "--hostname=w@h"),
    "statedb": ("state", "statedb=state"),
    "optimization": ("fair", "optimization=fair"),
    "prefetch_multiplier": ("7", "--prefetch-multiplier=7"),
    "disable_prefetch": (None, '"disable_prefetch": true'),
    "concurrency": ("5", "--concurrency=5"),
    "pool": ("threads", '(threads)"'),
    "task_events": (None, "--task-events"),
    "time_limit": ("9", "--time-limit=9"),
    "soft_time_limit": ("8", "--soft-time-limit=8"),
    "max_tasks_per_child": ("6", "--max-tasks-per-child=6"),
    "max_memory_per_child": ("4096", "--max-memory-per-child=4096"),
    "purge": (None, "--purge"),
    "queues": ("a,b", "--queues=a,b"),
    "exclude_queues": ("b", "--exclude-queues=b"),
    "include": ("extra", "'extra'"),
    "without_gossip": (None, "--without-gossip"),
    "without_mingle": (None, "--without-mingle"),
    "without_heartbeat": (None, "--without-heartbeat"),
    "heartbeat_interval": ("3", "--heartbeat-interval=3"),
    "autoscale": ("5,2", "--autoscale=5,2"),
    "beat": (None, "-B runs Celery's own beat"),
    "schedule_filename": ("runs", "schedule_filename=runs"),
    "scheduler": ("celery.beat:Scheduler", "scheduler=celery.beat:Scheduler"),
}
BEAT = DAEMON | {
    "schedule": ("runs", "(--schedule) is not used"),
    "max_interval": ("7", "--max-interval=7"),
    "remote_control": (None, "--enable-remote-control"),
    "hostname": ("b@h", "--hostname"),
}
#: These exclude the others. The executable reads `app` and `version`, and the rest have their own tests.
APART = {"": {"app", "version"}, "worker": {"detach", "pool_start_method"}, "beat": {"detach", "scheduler"}}


def options(command):
    table = celery.commands[command] if command else celery
    return [one for one in table.params if isinstance(one, click.Option)]


def variable(command, option):
    return "_".join(filter(None, ["CELERY", command, option.name])).upper()


def spelled(option, value):
    return max(option.opts, key=len) + ("" if option.is_flag else f"={value}")


def observe(folder, arguments):
    for place in folder, folder / "inner":
        place.mkdir(exist_ok=True)
        (place / "extra.py").touch()
        (place / "facts").write_text("")
    sys.path.insert(0, str(folder))
    loaded = Loaded(folder, arguments, APP)
    loaded.finish()
    return json.dumps(loaded.manifest) + (folder / "facts").read_text() + (folder / "inner/facts").read_text()


@pytest.mark.parametrize(
    ("command", "source"), [*product(APART, ["options", "variables", "nothing"]), ("", "short variables")]
)
def test_each_option_of_a_daemon_has_its_effect(tmp_path, command, source):
    table = {"": GLOBAL, "worker": WORKER, "beat": BEAT}[command]
    used = [one for one in options(command) if one.name not in APART[command]]
    assert [one.name for one in used if one.name not in table] == [], "decide what Chard does with these new options"
    words = [spelled(one, table[one.name][0]) for one in used] if source == "options" else []
    for one in used if "variables" in source else ():
        name = one.envvar if source == "short variables" and one.envvar else variable(command, one)
        os.environ[name] = table[one.name][0] or "True"
    for name in ("NO_COLOR", "BROKER_URL", "RESULT_BACKEND") if source == "nothing" else ():
        os.environ.pop(name, None)
    seen = observe(tmp_path, " ".join([command, *words] if command else [*words, "worker"]))
    effective = [one.name for one in used if table[one.name][1] in seen or f"{variable(command, one)} has no" in seen]
    assert effective == ([] if source == "nothing" else [one.name for one in used]), seen


@pytest.mark.parametrize("by_variable", [False, True])
def test_options_that_change_the_program(tmp_path, by_variable):
    cases = [("worker", "detach", "1", "daemon.py"), ("beat", "detach", "1", "daemon.py")]
    cases += [("beat", "scheduler", "my:Scheduler", "the scheduler is my:Scheduler")]
    cases += [("worker", "pool_start_method", "spawn", "--pool-start-method spawn is not supported")]
    for command, name, value, expected in cases:
        for option in (one for one in options(command) if one.name == name):
            os.environ[variable(command, option)] = value if by_variable else ""
            assert expected in observe(tmp_path, command if by_variable else f"{command} {spelled(option, value)}")
            del os.environ[variable(command, option)]


def test_the_executable_knows_celerys_commands_and_global_options():
    commands = (ROOT / "Sources/Apps/ChardCLI/CeleryCommands.swift").read_text()
    own = {name for name, one in celery.commands.items() if one.callback and "celery.bin" in one.callback.__module__}
    assert "multi" in own and {name for name in own - REFERENCE.keys() if f'"{name}"' not in commands} == set()
    words = (ROOT / "Sources/Worker/ChardPython/GlobalOptions.swift").read_text()
    for option in options(""):
        for name in option.opts if option.name != "version" else ():
            assert (f'"{name}"' in words) != option.is_flag, name
            assert CommandLine.parse([name, *([] if option.is_flag else ["x"]), "status"]).command == "status"


def resolved(text):
    line = CommandLine.parse(text.split())
    client_options.add_variables(line)
    return "celery" if client_options.is_for_celery(line) else " ".join(line.rest)


@pytest.mark.parametrize("command", CLIENTS)
def test_each_option_of_a_client_is_chards_or_runs_celerys_command(command):
    has_argument = len(options(command)) < len(celery.commands[command].params)
    start = f"{command} ping" if has_argument else command
    assert resolved(start) != "celery"
    for option in options(command):
        value = "yaml" if option.name == "serializer" else "1"
        for name in option.opts:
            # Chard's `events` accepts these, and dumps anyway.
            is_chards = re.search(rf"^\| `([^`]*, )?{name}\b", REFERENCE[command], re.M) or name in ("-d", "--dump")
            is_chards = is_chards and (command, name) != ("result", "-t")
            assert (resolved(f"{start} {name} {'' if option.is_flag else value}") != "celery") == bool(is_chards), name
        by_option = resolved(f"{start} {spelled(option, value)}")
        os.environ[variable(command, option)] = value
        assert sorted(resolved(start).split()) == sorted(by_option.split())
        del os.environ[variable(command, option)]


def test_chard_has_each_of_celerys_remote_commands():
    table = (ROOT / "Sources/Apps/ChardCLI/RemoteControl/RemoteCommand+All.swift").read_text()
    for name, meta in Panel.meta.items():
        assert not meta.visible or re.search(rf'\.{meta.type},\s+"{name}"', table), name


def test_an_option_outranks_its_variable():
    os.environ |= {"CELERY_INSPECT_DESTINATION": "a", "CELERY_INSPECT_JSON": "no", "CELERY_INSPECT_TIMEOUT": "3"}
    assert resolved("inspect ping -d b") == "--timeout=3 ping -d b"
    os.environ["CELERY_INSPECT_JSON"] = "perhaps"
    with pytest.raises(click.UsageError, match="CELERY_INSPECT_JSON"):
        resolved("inspect ping")


@pytest.mark.parametrize(
    ("text", "is_celerys"),
    [
        ("result id -t", False),
        ("result -t id", False),
        ("result id -t --wait", False),
        ("result -t add id", True),
        ("call add --expires 5m", False),
        ("call add --expires 2030-01-01T00:00", True),
        ("call add --serializer pickle", True),
        ("call add --exchange x --wait", False),
        ("events -d", False),
        ("events -c my.Camera -d", True),
        ("control flush 3 -d w@h", True),
        ("inspect flush", False),
        ("control drain", False),
    ],
)
def test_which_program_runs_a_line(text, is_celerys):
    control_command(name="flush", args=[("n", int)], signature="[N]")(lambda state, n: n)
    assert (resolved(text) == "celery") == is_celerys
    assert client_options.listing("control") == ["flush [N]"]
