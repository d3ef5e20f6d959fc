"""`chard_worker.testing` replies to the Lua scripts as Redis does."""

import random
import time

import pytest
from chard_worker._common import redis_scripts as scripts
from chard_worker.testing.memory import Memory

COMMITS = {"write": scripts.COMMIT_WRITE, "delete": scripts.COMMIT_DELETE, "expire": scripts.COMMIT_EXPIRE}


def step_call(pick):
    token = pick("abc")
    lifetime = pick([20_000, 90_000])
    owners = [["step"], ["own", "step"], ["own", "step", "step"], ["other", "step", "step"], ["other", "step", "own"]]
    keys = [len(keys := pick(owners)), *keys]
    return pick(
        [
            (scripts.BEGIN, *keys, token, 15_000, lifetime, pick(["", *"abc"]), "name", "task", "t"),
            (scripts.BEGIN, *keys, token, 15_000, lifetime, pick(["", *"abc"]), "name", "task", "t"),
            (scripts.RENEW, *keys, token, 15_000, lifetime),
            (scripts.DOUBT, *keys, token, "reason"),
            (scripts.LEAVE, *keys, token),
            (scripts.FINISH, *keys, token, pick(["", "1", "2"]), 8000),
        ]
    )


def checkpoint_call(pick):
    fence = pick([1, 2, 3])
    after = pick("abc")
    write = scripts.WRITE, 1, "checkpoint", fence, 20, pick([b"1", b"2"]), pick(["", "zstd"]), 1, after
    write = *write, pick("vw"), pick([1, 2, 3])
    return pick([write, (scripts.READ, 1, "checkpoint", fence, 20, after)])


def commit_call(pick):
    keys = pick([["document"], ["document", "log"], ["document", "log"]])
    delivery = pick(["first", "repeat", "resent"])
    action = pick(["write", "write", "delete", "expire"])
    expected = pick(["any", "none", "current", 1])
    expected = "any" if action == "expire" or (action, expected) == ("delete", "none") else expected
    writer = [pick("abcdefgh"), delivery, 0, pick(["", "", *"abc"])] if "log" in keys else ["", "first", 0, ""]
    writer.append('"db": 0')
    tail = [b" plain 0\n%d" % pick(range(9))] if action == "write" else []
    return COMMITS[action], len(keys), *keys, pick([0, 20_000]), expected, *writer, *tail


@pytest.mark.parametrize("make_call", [step_call, checkpoint_call, commit_call])
def test_memory_answers_random_calls_as_redis_does(redis, monkeypatch, make_call):
    def answer(server, call):
        """With versions as differences, because a document's first one is the time."""
        before = int((server.get("document") or b"0").split()[0])
        reply = server.eval(*(before or 1 if one == "current" else one for one in call))
        if call[0] not in COMMITS.values():
            return reply
        stored = (server.get("document") or b"").partition(b" ")[2]
        return reply[0], reply[1] - before if before and reply[1] else bool(reply[1]), stored

    now = 1.8e9
    monkeypatch.setattr(time, "time", lambda: now)
    for seed in range(20):
        pick = random.Random(seed).choice
        memory = Memory()
        redis.flushall()
        for number in range(25):
            now += pick([0.125, 0.125, 0.125, 6.3125, 16.3125])
            memory.expire()
            call = make_call(pick)
            assert answer(memory, call) == answer(redis, call), (seed, number, call[1:])
