"""`chard dead`: dead letters on the command line."""
import json
import os
import pty
import subprocess
from collections.abc import Callable

import pytest
from conftest import CHARD, Command, clean_environment
from support.broker import Bare
from support.dead_letters import dead_letter, ids_in
from support.waiting import eventually

pytestmark = pytest.mark.chard
OLD = {"x-chard-time": "2026-01-02T03:04:05+00:00"}


@pytest.fixture
def letters(bare: Bare, queue: str) -> dict[str, str]:
    """Four dead letters with three causes, and their source queue. Maps each name to the task's ID."""
    bare.declare(queue)
    bare.declare(f"{queue}.dead")
    error = {"x-chard-error": "KeyError('x')", "reason": "rejected"}
    return {"gone 0": dead_letter(bare, queue, 0), "gone 1": dead_letter(bare, queue, 1),
            "old": dead_letter(bare, queue, 2, task="mail.send", **OLD),
            "key": dead_letter(bare, queue, 3, task="mail.read", **error)}


def test_causes_and_messages(chard: Command, queue: str, letters: dict[str, str]) -> None:
    def read(*words: str) -> list[dict[str, object]]:
        return json.loads(chard("dead", "list", "-Q", queue, "--json", *words)[0])

    causes = {(one["task"], one["reason"]): one["messages"] for one in read()}
    assert causes == {("gone.task", "unknown-task"): 2, ("mail.send", "unknown-task"): 1, ("mail.read", "rejected"): 1}
    for words, names in ((["--task", "mail.*"], ["old", "key"]), (["--reason", "rejected"], ["key"]),
                         (["--exception", "KeyError"], ["key"]), (["--older-than", "1d"], ["old"]),
                         (["--newer-than", "1h", "--task", "gone.task"], ["gone 0", "gone 1"])):
        assert [one["id"] for one in read("--each", *words)] == [letters[name] for name in names], words
    shown = json.loads(chard("dead", "show", letters["old"][:8], "-Q", f"{queue}.dead", "--json")[0])
    assert [one["args"] for one in shown] == [[2]] and shown[0]["died"] == OLD["x-chard-time"]
    table = chard("dead", "-Q", queue)[0].splitlines()
    assert table[0].split()[:2] == ["MESSAGES", "QUEUE"] and len(table) == 4


def test_some_are_requeued_and_the_others_stay(chard: Command, bare: Bare, queue: str, letters: dict[str, str]) -> None:
    words = ("dead", "requeue", "-Q", queue, "--task", "gone.*")
    assert chard(*words, "--dry-run")[0].splitlines()[1].split()[:2] == ["2", f"{queue}.dead"]
    assert "-f" in chard(*words, status=64)[1], "nobody is there to be asked"
    assert bare.ready(queue) == 0
    assert chard(*words, "-f", "--rate", "50/s")[0] == f"{queue}.dead: 2 messages requeued\n"
    assert ids_in(bare, queue) == [letters["gone 0"], letters["gone 1"]]
    assert "2 messages requeued" not in chard(*words, "-f")[0]
    left = json.loads(chard("dead", "drop", letters["old"], "-Q", queue, "-f", "--json")[0])
    assert left == [{"queue": f"{queue}.dead", "dropped": 1, "left": 0, "problem": None}]
    assert ids_in(bare, f"{queue}.dead") == [letters["key"]]


@pytest.mark.parametrize("answer, left", [("yes", 0), ("no", 4)])
def test_a_person_is_asked(bare: Bare, queue: str, letters: dict[str, str], broker_url: str, answer: str,
                           left: int) -> None:
    ours, theirs = pty.openpty()
    process = subprocess.Popen([CHARD, "dead", "drop", "-Q", queue, "-b", broker_url], stdin=theirs, text=True,
                               stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=clean_environment())
    os.write(ours, f"{answer}\n".encode())
    out, err = process.communicate(timeout=30)
    assert "Drop these 4 messages? [yes/no]" in out and err == ""
    assert process.returncode == (0 if answer == "yes" else 1)
    assert bare.ready(f"{queue}.dead") == left
    os.close(ours)
    os.close(theirs)


def test_whose_queue_is_gone_stays(chard: Command, bare: Bare, queue: str) -> None:
    bare.declare(f"{queue}.dead")
    dead_letter(bare, queue)
    _, err = chard("dead", "requeue", "-Q", queue, "-f", status=1)
    assert f"1 message(s) remain in {queue}.dead" in err and "does not exist" in err
    assert bare.ready(f"{queue}.dead") == 1
    assert f'no dead-letter queue "{queue}x.dead"' in chard("dead", "list", "-Q", f"{queue}x", status=1)[1]


def test_sigkill_in_the_middle_loses_nothing(bare: Bare, new_queue: Callable[[], str], broker_url: str) -> None:
    queue = new_queue()
    bare.declare(queue)
    bare.declare(f"{queue}.dead")
    sent = {dead_letter(bare, queue, number) for number in range(600)}
    process = subprocess.Popen([CHARD, "dead", "requeue", "-Q", queue, "-f", "--rate", "200/s", "-b", broker_url,
                                "--result-backend", "none"],
                               env=clean_environment(), stdout=subprocess.DEVNULL)
    eventually(lambda: bare.ready(queue) > 50, 30, every=0.001, what="some in their queue")
    process.kill()
    assert process.wait() != 0, "it had ended"
    eventually(lambda: bare.ready(queue) + bare.ready(f"{queue}.dead") >= 600, 30, what="all in one of both")
    assert set(ids_in(bare, queue)) | set(ids_in(bare, f"{queue}.dead")) == sent
