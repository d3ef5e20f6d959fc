"""The layout of the help, shell completion, and the sentences with which commands confirm a change."""
import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from conftest import CHARD, Command, clean_environment
from support.python_apps import PythonApp

pytestmark = pytest.mark.chard


@pytest.fixture
def offline(tmp_path: Path) -> Command:
    return Command("", "", tmp_path)


def titles(text: str) -> list[str]:
    return re.findall(r"^([A-Z][A-Z -]+):", text, re.M)


def test_the_main_commands_come_first(offline: Command) -> None:
    out, _ = offline("--help")
    assert titles(out)[:3] == ["OVERVIEW", "USAGE", "SUBCOMMANDS"] and titles(out)[-1] == "EXAMPLES"
    assert re.findall(r"^  (\w+)  ", out, re.M)[:3] == ["worker", "beat", "monitor"]
    assert offline()[0] == offline("help")[0] == offline("-A", "absent", "-h")[0] == out


@pytest.mark.parametrize(("command", "options"), [
    ("worker", "--pool --include --async-concurrency --logfile --reload"),
    ("beat", "--loglevel --max-interval --scheduler --pidfile"), ("dead", "--task --each"), ("inspect", "--timeout"),
])
def test_a_command_lists_its_options(offline: Command, command: str, options: str) -> None:
    out, _ = offline(command, "--help")
    for option in (*options.split(), "--app", "--python"):
        assert re.search(rf"^  (-\w, )?{option}\b", out, re.M), option
    assert titles(out)[-2:] == ["COMMON OPTIONS", "EXAMPLES"] and len(set(titles(out))) == len(titles(out))
    assert out.count("<options>") == 1
    assert max(map(len, out.splitlines())) <= 80
    assert offline("-A", "absent", command, "--help")[0] == offline("help", command)[0] == out


@pytest.mark.parametrize("kind", ["inspect", "control"])
def test_the_help_does_not_wrap_the_list_of_remote_commands(offline: Command, kind: str) -> None:
    assert offline(kind, "--list")[0].partition("\n")[2] in offline(kind, "--help")[0]


@pytest.mark.parametrize("line", ["worker --include shop.tasks", "beat --pidfile beat.pid", "status --python python3"])
def test_an_option_for_an_app_is_rejected_without_one(offline: Command, line: str) -> None:
    assert f"{line.split()[1]} needs a Python app" in offline(*line.split(), status=64)[1]


def test_bash_completes_after_the_app(offline: Command) -> None:
    cases = {"-A shop wor": "worker", "-A shop worker --poo": "--pool", "worker -P gev": "gevent",
             "-A shop dead req": "requeue", "-A shop inspect active_": "active_queues", "control undr": "undrain"}
    script = offline("--generate-completion-script", "bash")[0]
    for line in cases:
        words = [str(CHARD), *line.split()]
        script += f"""
            COMP_WORDS=({shlex.join(words)}) COMP_CWORD={len(words) - 1} COMP_LINE="${{COMP_WORDS[*]}}" COMPREPLY=()
            COMP_POINT=${{#COMP_LINE}}
            _chard chard {shlex.join([words[-1], words[-2]])}
            echo "${{COMPREPLY[*]}}"
        """
    done = subprocess.run(["bash"], input=script, capture_output=True, text=True, env=clean_environment(), check=False)
    assert done.stdout.splitlines() == list(cases.values()), done.stderr


@pytest.mark.parametrize("steps", [
    [("pause -Q celery --for 1h", r"\w+\n", "Paused queue celery for 1h. To resume, run `chard resume "),
     ("resume celery", "", "Resumed queue celery.")],
    [("call shop.charge_card -a '[\"s3cret\"]' --countdown 5m", r"[\w-]{36}\n", "Sent the task shop.charge_card, ")],
    [("pause --where password=s3cret", r"\w+\n", "Paused tasks with password=")],
    [("flow set shop.export 'unique: true'", "", "Set the rules of shop.export."),
     ("flow reset shop.export", "", "Removed the run-time rules of shop.export.")],
    [("beat set sync '{task: shop.sync, args: [s3cret], schedule: 1h}'", "", "Saved the periodic task sync."),
     ("beat pause sync", "", "Paused the periodic task sync until"), ("beat resume sync", "", "Resumed the periodic"),
     ("beat trigger sync", r"[\w-]{36}\n", "Sent the periodic task sync."), ("beat delete sync", "", "Deleted the")],
    [("session create cart '\"s3cret\"'", r"\d+\n", "Created the session cart."),
     ("session write cart 2", r"\d+\n", "Stored version "), ("metric increment orders paid", "1\n", "Added 1 to")],
    [("encryption add-key --key-file keys", r"\w+\n", "Added the key ")],
], ids=lambda steps: " ".join(steps[0][0].split()[:2]))
def test_a_change_is_confirmed_on_standard_error(redis_chard: Command, steps: list[tuple[str, str, str]]) -> None:
    for line, output, confirmation in steps:
        out, err = redis_chard(*shlex.split(line))
        assert re.fullmatch(output, out) and err.startswith(confirmation) and "s3cret" not in err, (line, out, err)


def test_json_and_quiet_have_no_confirmation(redis_chard: Command, redis_proj: PythonApp) -> None:
    out, err = redis_chard("session", "write", "cart", "1", "--json")
    assert json.loads(out)["id"] == "cart" and err == ""
    redis_proj.write("")
    done = redis_proj.run("--quiet", "call", "shop.charge_card")
    assert (done.returncode, len(done.stdout.split()), done.stderr) == (0, 1, "")


def test_a_suggested_command_names_the_app(redis_proj: PythonApp) -> None:
    redis_proj.write("")
    paused = redis_proj.run("pause", "--task", "shop.export")
    assert f"run `chard -A proj resume {paused.stdout.strip()}`" in paused.stderr
    assert "`chard -A proj resume` lists the pauses" in redis_proj.run("resume", "absent").stderr
    moved = redis_proj.run("-b", redis_proj.broker, "resume", "absent").stderr
    assert "Pass the same -b." in moved and redis_proj.broker not in moved


def test_the_apps_result_backend_is_named_when_it_is_the_problem(redis_proj: PythonApp) -> None:
    redis_proj.write("")
    assert "set its result_backend" in redis_proj.run("--result-backend", "disabled", "call", "add", "--wait").stderr
    done = redis_proj.run("--result-backend", "absent://", "check")
    assert done.returncode == 1 and "result_backend cannot be imported" in done.stderr


def test_a_call_takes_an_eta(redis_chard: Command) -> None:
    call = "call", "shop.export", "--eta"
    assert "to run at 2099-01-31T08:00:00+00:00" in redis_chard(*call, "2099-01-31T09:00+01:00")[1]
    assert "--eta must be a time" in redis_chard(*call, "tomorrow", status=64)[1]
    assert "cannot be used with" in redis_chard(*call, "2099-01-31", "--countdown", "1", status=64)[1]


@pytest.mark.parametrize(("rule", "backend", "problem"), [
    ({"limit": 1}, "cache+memory://", "need Redis"), ({"limit": 0}, None, "concurrency.limit"),
    ({"limit": 1, "key": "absent"}, None, "absent"),
])
def test_check_rejects_an_app_that_a_worker_rejects(
    redis_proj: PythonApp, rule: dict[str, object], backend: str | None, problem: str
) -> None:
    redis_proj.write(f"@app.task(chard={{'concurrency': {rule}}})\ndef export(customer): ...\n")
    # A Redis broker would hold the limits. The error comes before any connection.
    backends = ["--result-backend", backend, "-b", "amqp://localhost"] if backend else []
    for command in "worker", "check":
        done = redis_proj.run(*backends, command)
        assert done.returncode == 1 and problem in done.stderr, (command, done.stdout, done.stderr)
