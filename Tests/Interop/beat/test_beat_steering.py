# ruff: noqa: F811
"""`chard beat pause`, `resume` and `trigger`, while a beat runs."""
import json
from collections.abc import Iterator

import pytest
from conftest import Command
from support.beat_fixtures import beats  # noqa: F401
from support.beats import Beats
from support.broker import Bare
from support.waiting import eventually

pytestmark = pytest.mark.chard


def test_a_paused_entry_is_left_out_until_it_is_resumed(beats: Beats, chard: Command, bare: Bare, queue: str) -> None:
    beats.configure({"tick": {"schedule": "200ms"}, "tock": {"schedule": "200ms"}}, lock_ttl="2s")
    words = ("--config", beats.config())

    def listed() -> dict[str, dict[str, object]]:
        return {row["name"]: row for row in json.loads(chard("beat", "list", "--json", *words)[0])}

    def sent(name: str) -> int:
        return sum(json.loads(body)[0] == [name] for body in bodies())

    def bodies() -> Iterator[bytes]:
        while (found := bare.channel.basic_get(queue, auto_ack=True))[0] is not None:
            yield found[2]

    first = beats.start()
    eventually(lambda: sent("tick") > 0, 20, what="runs")
    chard("beat", "pause", "tick", "--reason", "the ledger moves", *words)
    first.wait_for_log("tick is skipped because it is paused: the ledger moves", count=2)
    assert listed()["tick"]["paused"] and not listed()["tock"]["paused"]
    assert "paused: the ledger moves" in chard("beat", "list", *words)[0]
    first.stop()
    second = beats.start()                                      # it sees the pause too
    second.wait_for_log("tick is skipped", count=2)
    list(bodies())
    second.wait_for_log("Sending due task tock", count=3)
    assert sent("tick") == 0
    task_id = chard("beat", "trigger", "tick", *words)[0].strip()
    assert len(task_id) == 36
    eventually(lambda: sent("tick") == 1, 10, what="the one that was asked for")
    chard("beat", "resume", "tick", *words)
    eventually(lambda: sent("tick") > 0, 10, what="the next run")


def test_a_pause_ends_by_itself(beats: Beats, chard: Command) -> None:
    beats.configure({"tick": {"schedule": "200ms"}})
    words = ("--config", beats.config())
    process = beats.start()
    process.wait_for_log("Sending due task tick")

    def is_paused() -> bool:
        """On a stalled machine, a pause can end before the beat has seen it."""
        chard("beat", "pause", "tick", "--for", "2s", *words)
        return "tick is skipped because it is paused" in process.log()

    eventually(is_paused, every=0.5, what="a skipped run")
    process.wait_for_log("Sending due task tick", count=process.log().count("Sending due task tick") + 1)
    eventually(lambda: "paused" not in chard("beat", "list", *words)[0], what="the end of the pause")
    assert 'did you mean "tick"?' in chard("beat", "pause", "tik", *words, status=1)[1]
