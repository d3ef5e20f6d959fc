# ruff: noqa: F811
"""Definitions that are built in Python, through `chard -A APP process`."""

import json
import re
import shlex
import sys

import pytest
from conftest import Command
from support.processes import processes  # noqa: F401
from support.services import ROOT

pytestmark = pytest.mark.chard

PAGE = (ROOT / "docs/extras/processes.md").read_text("utf-8")
PYTHON = {"CHARD_PYTHON": sys.executable}

TASKS = """
from .celery import app

class Declined(Exception): ...

@app.task(name="shop.reserve_stock")
def reserve_stock(order_id): ...
@app.task(name="shop.release_stock")
def release_stock(hold): ...
@app.task(name="shop.charge_card")
def charge_card(order_id): ...
@app.task(name="shop.refund")
def refund(charge): ...
@app.task(name="mail.send_receipt")
def send_receipt(receipt): ...
@app.task(name="echo")
def echo(*args, **kwargs): ...
"""

EVERYTHING = r"""
from datetime import date, timedelta
from decimal import Decimal
from chard_worker.processes import Process
from .tasks import Declined, echo

part = Process("part", "1.0.0", input={"n": int})
part.task("only", echo.s(part.input["n"]))

p = Process("all", "1.0.0", description="All", on_failure="wait", timeout=timedelta(hours=6),
            input={"lines": list[dict], "n": {"type": int, "default": 5}, "day": "any?"})
n = p.input["n"]
send = p.task("send", echo.s(p.item["first name"], p.index, key=p.idempotency_key), each=p.input["lines"], at_once=2,
              retries=3, backoff=1.5, no_retry=Declined, idempotent=True, within="10m", undo=echo.si(),
              when=p.item["on"] & ~(n == 0) | (p.input["day"] != None))
pay = p.task("pay", echo.s(1 - n * Decimal("1.19"), f"{n} of {send.result.filter('length')}", send.result[0][-1]),
             catch={Declined: "stop"})
p.fail("stop", f"declined: {pay.error}")
paid, late = p.signal("paid", "money", within=60), p.wait("late", timedelta(days=2))
p.first("either", [paid, late])
draft = p.wait_until("draft", p.input["day"])
p.approval("review", after=draft, repeat={"from": draft, "until": "{{result.approved}}", "max": 3, "every": 30})
p.subprocess("ship", part, {"n": n})
p.task("unlock", echo.s("{{process.status}}", date(2030, 1, 2)), final=True)
p.output({"paid": pay.result})

texts = Process("texts", "1.0.0", input={"text": str})
ODD = ["no", "012", "*a &b #c", "\"'\\", "\n\t\b\x7f\x85\u2028", "😀", 1e22, 2**70, None, True]
texts.task("a", echo.s(*ODD))
texts.output([texts.input["text"] + one for one in ODD[:6]])
"""

TWIN = """
process: all
version: 1.0.0
description: All
on_failure: wait
timeout: 6h
input: {lines: list, n: {type: int, default: 5}, day: "any?"}
steps:
  send:
    task: echo
    args: ["{{item['first name']}}", "{{index}}"]
    kwargs: {key: "{{process.idempotency_key}}"}
    each: "{{input.lines}}"
    when: "{{ item.on and not input.n == 0 or input.day != none }}"
    at_once: 2
    retries: 3
    backoff: 1.5s
    no_retry: shop.tasks.Declined
    idempotent: true
    within: 10m
    undo: {task: echo, args: []}
  pay:
    task: echo
    args:
      - "{{ 1 - input.n * ('1.19' | decimal) }}"
      - "{{ input.n | str }} of {{ send.result | length | str }}"
      - "{{send.result.0[-1]}}"
    catch: {shop.tasks.Declined: stop}
  stop: {fail: "declined: {{ pay.error | str }}"}
  paid: {wait: {signal: money, within: 1m}}
  late: {wait: 2d}
  either: {first: [paid, late]}
  draft: {wait: {until: "{{input.day}}"}}
  review: {approval: {}, after: draft, repeat: {from: draft, until: "{{result.approved}}", max: 3, every: 30s}}
  ship: {process: part, version: 1.0.0, input: {n: "{{input.n}}"}}
finally:
  unlock: {task: echo, args: ["{{process.status}}", !!timestamp 2030-01-02]}
output: {paid: "{{pay.result}}"}
"""


@pytest.fixture
def shop(tmp_path):
    """Runs `chard -A shop process …` without servers. The app has the manual's example."""
    package = tmp_path / "shop"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "celery.py").write_text(
        "from celery import Celery\napp = Celery('shop', include=['shop.tasks', 'shop.everything'])\n"
    )
    (package / "tasks.py").write_text(TASKS)
    (package / "everything.py").write_text(EVERYTHING)
    (package / "processes.py").write_text(re.search(r"^# shop/processes.py\n.*?(?=^```)", PAGE, re.M | re.S)[0])
    (tmp_path / "order.yaml").write_text(re.search(r"^# processes/order.yaml\n.*?(?=^```)", PAGE, re.M | re.S)[0])
    command = Command("", "", tmp_path)
    return lambda *words, status=0: "".join(command("-A", "shop", "process", *words, env=PYTHON, status=status))


def test_python_and_yaml_give_the_same_definition(shop, tmp_path):
    # Two definitions of one version count as one if they are equal, and are an error otherwise.
    words = ("publish", "--check", "twin.yaml", "order.yaml", "all", "shop/processes.py")
    (tmp_path / "twin.yaml").write_text(TWIN)
    assert shop(*words).count("is valid") == 2
    (tmp_path / "twin.yaml").write_text(TWIN.replace("max: 3", "max: 4"))
    assert "twin.yaml also defines all" in shop(*words, status=1)


def test_cases_and_dry_runs_use_the_apps_definitions(shop, tmp_path):
    (tmp_path / "order.yaml").unlink()
    line = re.search(r"^    chard -A shop process (test .*)", PAGE, re.M)[1]
    assert "shop.charge_card(7)" in shop(*shlex.split(line))
    odd = ["no", "012", "*a &b #c", "\"'\\", "\n\t\b\x7f\x85\u2028", "😀", 1e22, 2**70, None, True]
    run = json.JSONDecoder().raw_decode(shop("test", "texts", "--input", '{"text": "x"}', "--json"))[0]
    assert (run["calls"][0]["args"], run["output"]) == (odd, [f"x{one}" for one in odd[:6]])
    case = "cases: {small: {input: {order_id: 7, amount: 1}, expect: {steps: {approve: skipped}}}}"
    (tmp_path / "order.test.yaml").write_text(f"process: order\n{case}\n")
    assert "1 passed, 0 failed" in shop("test", "order.test.yaml", "shop/processes.py")


def test_a_problem_is_reported_at_its_line_in_python(shop, tmp_path):
    (tmp_path / "bad.py").write_text(
        "from chard_worker.processes import Process\np = Process('bad', '1.0.0')\np.wait('a', 5)\n"
        "p.wait('b', 5, after='nothing')\n"
    )
    assert re.search(r"bad\.py:4: step b .*nothing", shop("publish", "--check", "bad.py", status=1))
    assert "the app's processes: all, part, texts" in shop("publish", "--check", "al", status=64)


def test_a_version_with_an_f_string_from_an_earlier_release_is_still_the_same(shop, processes, tmp_path):
    def publish(file):
        words = "-A", "shop", "process", "publish", file, "--json"
        return json.loads(processes.chard(*words, env=processes.environment | PYTHON)[0])[0]["published"]

    (tmp_path / "old.yaml").write_text(
        '{process: old, version: 1.0.0, input: {n: int}, steps: {a: {fail: "at {{input.n}}"}}}'
    )
    (tmp_path / "old.py").write_text(
        "from chard_worker.processes import Process\np = Process('old', '1.0.0', input={'n': int})\n"
        "p.fail('a', f'at {p.input[\"n\"]}')\n"
    )
    assert [publish("old.yaml"), publish("old.py")] == ["now", "before"]


def test_the_apps_definitions_are_published(shop, processes):
    def publish():
        out, _ = processes.chard("-A", "shop", "process", "publish", "--json", env=processes.environment | PYTHON)
        return {row["process"]: row["published"] for row in json.loads(out)}

    assert publish() == {"part": "now", "all": "now", "texts": "now"}
    assert set(publish().values()) == {"before"}
    assert '"only": {"task": "echo"' in processes("versions", "part", "--source")
