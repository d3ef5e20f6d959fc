"""Under a rule, an argument that is deep, too large or poisonous ends its own task, and holds up no other."""

import json
import os

import pytest
from support.python_apps import WAIT, ended

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

SERIALIZERS = ["json", "msgpack", "pickle"]
RULES = """
RULES = {
    "limited": {"concurrency": {"limit": 1, "key": "customer"}},
    "throttled": {"throttle": {"rate": "1000/s", "key": "customer", "cost": "cost"}, "fair": {"key": "customer"}},
    "unique": {"unique": True},
    "debounced": {"debounce": {"wait": "100ms", "key": "payload"}},
}
for name, rules in RULES.items():
    @app.task(name=name, chard=rules)
    def webhook(customer, payload, cost=1):
        return customer
"""


class Crash:
    def __reduce__(self):
        return os._exit, (3,)


def test_a_deep_argument_works_under_each_rule_and_a_bomb_is_dead_lettered(proj):
    proj.write(RULES, accept_content=SERIALIZERS).configure(worker={"max_body_size": "1MiB"})
    worker = proj.start("-c", "1")
    calls = [(task, name) for task in ("limited", "throttled", "unique", "debounced") for name in SERIALIZERS]
    payloads = {name: json.loads("[" * 200 + f'"{name}"' + "]" * 200) for name in SERIALIZERS}
    results = [proj.send(task, name, payloads[name], serializer=name) for task, name in calls]
    assert [result.get(timeout=WAIT) for result in results] == [name for _, name in calls]
    assert "has no argument" not in worker.log()

    bomb = ended(proj.send("limited", "ada", "x" * (1 << 20), compression="zlib"))
    assert "worker.max_body_size of 1048576 bytes" in str(bomb.result)
    assert proj.bare.take("celery.dead")[0].headers["x-chard-reason"] == "undecodable"


def test_a_message_that_crashes_the_main_process_while_its_key_is_read_is_dead_lettered(proj):
    proj.write(RULES, accept_content=SERIALIZERS).start("-c", "1")
    poison = ended(proj.send("unique", "ada", Crash(), serializer="pickle"))
    assert "main process exited twice while it read the message" in str(poison.result)
    assert proj.bare.take("celery.dead")[0].headers["x-chard-reason"] == "invalid"
    assert proj.call("unique", "ada", 1, serializer="pickle") == "ada"
