"""The command line with Redis as the broker, and the ACL rules of docs/security/permissions.md."""
import json
import re
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import CHARD, Command, Workers
from support.private_redis import PrivateRedis
from support.redis_bare import RedisBare
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard
RULE, ONLY_COMMANDS = re.findall(r"ACL SETUSER broker (.*)", (ROOT / "docs/security/permissions.md").read_text())
QUEUES = "defaults: {queue: orders}\nqueues: {orders: {}, mail: {}}\n"


def check(chard: Command, *options: str, status: int = 0, broker: str | None = None) -> str:
    """One line for each finding."""
    output, _ = chard("check", "--json", *options, status=status, broker=broker)
    return "\n".join(f"{one['state']} {one['what']}: {one['finding']}" for one in json.loads(output))


def add_user(server: PrivateRedis, rules: str) -> str:
    server.client.execute_command("ACL", "SETUSER", "broker", "reset", *rules.split())
    return server.url.replace("//", "//broker:secret@")


def test_check_accepts_a_backend_without_info(redis_chard: Command, redis_broker: PrivateRedis) -> None:
    url = add_user(redis_broker, "on >secret ~* &* +@all -info")
    output, _ = redis_chard("check", env={"CELERY_RESULT_BACKEND": url})
    assert "INFO is not available" in output


def test_check_finds_what_loses_tasks(redis_chard: Command, redis_broker: PrivateRedis, redis_bare: RedisBare,
                                      tmp_path: Path) -> None:
    (tmp_path / "queues.yaml").write_text(QUEUES)
    redis_bare.send_task("orders", "any")
    found = check(redis_chard)
    assert re.search(r"ok broker: redis://.*: (Redis|Valkey) \d", found) and "note broker" not in found
    assert "note queue orders: 1 waiting and no Chard worker; Redis does not show Celery workers" in found

    client = redis_broker.client
    client.config_set("appendonly", "no", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru")
    client.set("mail", "a cache entry")
    found = check(redis_chard, status=1)
    for text in ("maxmemory-policy is allkeys-lru", "Redis saves nothing to disk", "the key mail is a string"):
        assert f"problem broker: {text}" in found

    found = check(redis_chard, "--security", status=1)
    assert "problem broker: Redis accepts commands without a password" in found
    assert "problem broker: user default can run FLUSHALL" in found


def test_check_names_missing_permissions(redis_chard: Command, redis_broker: PrivateRedis, tmp_path: Path) -> None:
    (tmp_path / "queues.yaml").write_text(QUEUES)
    rules = RULE.replace("~mail* ", "").replace("&/0.celery.pidbox ", "")
    found = check(redis_chard, status=1, broker=add_user(redis_broker, f"{rules} -ltrim"))
    assert "lacks permissions: command LTRIM, keys mail*, PSUBSCRIBE on channel /0.celery.pidbox;" in found

    found = check(redis_chard, broker=add_user(redis_broker, f"{RULE} -info -client|tracking"))
    assert "persistence are unknown" in found and "poll every 100 ms" in found
    assert "ok broker: user broker has no administrative" in check(
        redis_chard, "--security", status=1, broker=add_user(redis_broker, RULE))

    found = check(redis_chard, status=1, broker=add_user(redis_broker, RULE).replace("secret", "mistake"))
    assert "check the user and password in the broker's URL" in found and "mistake" not in found


def test_every_command_works_with_the_smallest_rule(redis_worker: Workers, redis_broker: PrivateRedis,
                                                    new_redis: Callable[..., PrivateRedis], tmp_path: Path) -> None:
    config = tmp_path / "queues.yaml"
    secret = tmp_path / "broker-url"
    backend = new_redis().url
    config.write_text(QUEUES)
    secret.write_text(add_user(redis_broker, f"{RULE} {ONLY_COMMANDS}"))
    chard = Command(secret.read_text(), backend, tmp_path)

    assert "missing" in chard("topology", "diff", status=1)[0]
    assert chard("topology", "apply")[0].count("created") == 4
    assert "no difference" in chard("topology", "diff")[0]
    worker = redis_worker(config=config, broker=False, backend=backend, kind="chard", program=[CHARD, "worker"],
                          options=["-E"], env={"CELERY_BROKER_URL_FILE": str(secret)})
    chard("call", "system.health.ping", "--priority", "5", "--countdown", "1", "--wait=30")
    stats = json.loads(chard("inspect", "stats", "--json", "-d", worker.name, "-t", "30")[0])[worker.name]["broker"]
    assert (stats["transport"], stats["userid"], stats["virtual_host"]) == ("redis", "broker", "0")

    chard("call", "no.such.task")
    eventually(lambda: "unknown-task" in chard("dead")[0], what="a dead letter")
    chard("dead", "drop", "--task", "no.such.task", "--force")
    assert "No dead letters" in chard("dead")[0]

    chard("call", "system.health.ping", "--countdown", "1h")
    chard("pause", "--task", "system.health.*")

    def is_parked() -> bool:
        chard("call", "system.health.ping")
        return "which Celery workers do not read" in check(chard)
    eventually(is_parked, what="a task in a holding queue")
    assert "Held by a pause" in chard("flow")[0]
    assert "1 delayed task in this database will be kept" in chard("purge", "-f")[0]
    assert redis_broker.client.acl_log() == []

    secret.write_text(secret.read_text().replace("secret", "changed"))
    redis_broker.client.execute_command("ACL", "SETUSER", "broker", "resetpass", ">changed")
    redis_broker.client.client_kill_filter(user="broker")
    worker.wait_for_log("restarting with the new value")
    worker.wait_for_log(" ready.", count=2)


def test_the_scripts_run_only_the_commands_of_the_smallest_rule() -> None:
    """Also on paths that no other test takes with this rule. Users have copied it, so it must not grow."""
    scripts = "".join(path.read_text() for path in (ROOT / "Sources/Brokers/ChardRedisBroker/Lua").iterdir())
    commands = {f"+{name.lower()}" for name in re.findall(r"call\('([A-Z]+)'", scripts)}
    assert len(commands) > 20 and commands - set(ONLY_COMMANDS.split()) == set()


def test_init_writes_a_file_without_warnings(redis_chard: Command, redis_broker: PrivateRedis, tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text(
        "from celery import Celery\n"
        f"app = Celery(broker={redis_broker.url!r}, broker_transport_options={{'global_keyprefix': 'shop:'}})\n"
        "app.conf.update(task_queue_max_priority=10, broker_heartbeat=20)\n")
    redis_chard("init", "--from", "shop:app", "--python", sys.executable)
    assert "note settings" not in check(redis_chard)
    redis_chard("call", "any")
    assert redis_broker.client.llen("shop:celery") == 1
