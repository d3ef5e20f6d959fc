"""The gateway's keys, permissions, limits and audit log, on two replicas."""
import json
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from conftest import Command, Workers
from support import catalogue, oidc
from support.broker import Bare
from support.gateway import Response, digest, running_gateway
from support.waiting import eventually

pytestmark = pytest.mark.chard
SECRET = "a secret that signs the tokens of these tests"
WAIT = {"Prefer": "wait=50"}
ADD = {"task": "examples.add", "kwargs": {"x": 2, "y": 3}}
CLIENTS = {
    "shop": {"tenant": 7, "headers": ["locale"], "sessions": ["shop:*"], "subjects": ["web"]},
    "agency": {"tenant": "*"},
    "hasty": {"rate": "1/h", "burst": 5},
    "frugal": {"quota": "2/d"},
    "narrow": {"max_in_flight": 2},
    "small": {"max_body": "1KiB", "max_depth": 4},
}


def key_of(client):
    return f"the static key of {client} in these tests"


@pytest.fixture(scope="module")
def site(services, tmp_path_factory):
    """A worker consumes `work`, and none consumes the queues `idle.*`."""
    folder = tmp_path_factory.mktemp("access")
    vhost = services.vhost
    broker = services.broker
    backend_url = services.backend
    top = {"result_backend": {"key_prefix": f"{vhost}:"}}
    clients = {name: {"token": digest(key_of(name)), "tasks": ["examples.*"], "queues": ["idle.*"], **more}
               for name, more in CLIENTS.items()}
    settings = {**top, "queues": {"work": catalogue.queue(["examples.*"])}, "gateway": {
        "clients": clients, "timeout": "30s", "proxies": ["127.0.0.1"],
        "jwt": {"secrets": [SECRET], "issuer": "tests", "audience": "gateway"}}}
    env = {"CELERY_BROKER_URL": broker, "CELERY_RESULT_BACKEND": backend_url}
    workers = Workers(folder, broker, backend_url)
    command = Command(broker, backend_url, folder)
    try:
        workers("work", top=top, options=["--without-mingle"])
        with running_gateway(folder, settings, env) as one, running_gateway(folder, settings, env) as two:
            yield SimpleNamespace(replicas=[one, two], broker=broker, prefix=f"{vhost}:",
                                  chard=lambda *words, **more: command(*words, "--config", one.config, **more))
    finally:
        workers.end()


def send(site, client, body, replica=0, headers=None):
    return site.replicas[replica].call("POST", "/v1/tasks", body, key_of(client), headers)


def statuses(site, key):
    return [replica.call("GET", "/v1/tasks", key=key).status for replica in site.replicas]


def test_keys_are_created_rotated_and_revoked_while_replicas_run(site, redis):
    first = site.chard("gateway", "keys", "create", "shop", "--note", "web")[0].strip()
    assert statuses(site, first) == [200, 200]
    second = json.loads(site.chard("gateway", "keys", "rotate", first.split("_")[1], "--json")[0])
    assert statuses(site, first) == statuses(site, second["key"]) == [200, 200]
    listed = json.loads(site.chard("gateway", "keys", "list", "--json")[0])
    assert [(key["client"], key["note"], key["expires"] is None) for key in listed] == [
        ("shop", "web", False), ("shop", "web", True)]

    site.chard("gateway", "keys", "revoke", first)
    eventually(lambda: statuses(site, first) == [401, 401], what="both replicas to reject the key")
    assert statuses(site, second["key"]) == [200, 200]
    audit = [redis.xrange(name) for name in redis.keys(f"{site.prefix}chard-deeds-*")]
    stored = repr([redis.hgetall(f"{site.prefix}chard:gateway:keys"), audit])
    assert "gateway-key-revoke" in stored and first[-64:] not in stored and second["key"][-64:] not in stored
    assert 'did you mean "shop"' in site.chard("gateway", "keys", "create", "shopp", status=1)[1]


@pytest.mark.heavy
def test_streams_and_waits_end_when_their_credentials_do(site):
    key = site.chard("gateway", "keys", "create", "shop")[0].strip()
    gateway = site.replicas[0]
    path = send(site, "shop", {**ADD, "queue": "idle.lapse"}).headers["Location"]
    waiting = gateway.request("GET", path, key=key, headers=WAIT)
    events = gateway.events(f"{path}/events", key)
    next(events)
    site.chard("gateway", "keys", "revoke", key)
    revoked = time.monotonic()
    assert list(events) == []
    assert Response(waiting.getresponse()).status == 401
    assert time.monotonic() - revoked < 5


def test_a_jwt_acts_as_its_client_and_no_client_sees_the_tasks_of_another(site):
    claims = {"iss": "tests", "aud": "gateway", "sub": "web", "exp": int(time.time()) + 600}
    one, two = site.replicas
    task = one.call("POST", "/v1/tasks", ADD, oidc.hs256(SECRET, claims), WAIT).json
    path = f"/v1/tasks/{task['id']}"
    assert two.call("GET", path, key=key_of("shop")).json["result"] == 5
    for method, end in [("GET", ""), ("GET", "/events"), ("POST", "/cancel")]:
        assert two.call(method, path + end, key=key_of("small")).status == 404
    assert statuses(site, oidc.unsigned(claims)) == statuses(site, None) == [401, 401]


def test_a_denied_task_stops_its_batch_and_an_allowed_one_carries_its_tenant(site):
    allowed = {**ADD, "queue": "idle.policy", "headers": {"locale": "de"}}
    for change in [{"task": "mail.send"}, {"queue": "work"}, {"headers": {"task": "mail.send"}}, {"tenant": 8},
                   {"kwargs": {"tenant_id": 8}}, {"session": "bank:1"}, {"kwargs": {"session_id": "bank:1"}},
                   {"args": [8]}, {"kwargs": {"agent_id": "bank:1"}}]:
        denied = send(site, "shop", {"tasks": [allowed, {**allowed, **change}]})
        assert (denied.status, denied.json["pointer"]) == (403, "/tasks/1"), change
    sent = send(site, "shop", {**allowed, "session": "shop:1"})
    assert sent.status == 202, sent
    bare = Bare(site.broker)
    try:
        message, _ = bare.take("idle.policy")
        assert bare.ready("idle.policy") == 0
    finally:
        bare.close()
    expected = {"id": sent.json["id"], "tenant_id": 7, "locale": "de", "session_id": "shop:1"}
    assert expected.items() <= message.headers.items()


def test_the_gateway_does_not_start_if_two_tenants_share_sessions(services, tmp_path):
    clients = {"acme": {"tenant": 7, "sessions": ["t7*"]}, "globex": {"tenant": 77, "sessions": ["t77*"]}}
    config = tmp_path / "overlap.yaml"
    config.write_text(json.dumps({"gateway": {"clients": clients}}))
    chard = Command(services.broker, services.backend, tmp_path)
    for words in ["gateway", "--port", "0"], ["check"]:
        assert 'sessions "t7*" and "t77*" overlap' in "".join(chard(*words, "--config", config, status=1))


def test_a_client_of_any_tenant_sets_the_header_and_null_is_no_value(site):
    task = {**ADD, "queue": "idle.tenants", "countdown": None}
    tasks = [{**task, "tenant": "acme"}, {**task, "tenant": None, "kwargs": {"tenant_id": 8}}]
    assert send(site, "agency", {"tasks": tasks}).status == 202
    bare = Bare(site.broker)
    try:
        assert [bare.take("idle.tenants")[0].headers["tenant_id"] for _ in tasks] == ["acme", 8]
    finally:
        bare.close()


def test_the_rate_is_shared_by_the_replicas(site):
    assert send(site, "hasty", {"tasks": [ADD] * 6}).status == 413
    with ThreadPoolExecutor(12) as pool:
        responses = list(pool.map(lambda number: send(site, "hasty", ADD, number % 2), range(12)))
    assert sorted(response.status for response in responses) == [202] * 5 + [429] * 7
    read = site.replicas[0].call("GET", "/v1/tasks", key=key_of("hasty"))
    assert read.json["code"] == "rate-limited" and 3000 < int(read.headers["Retry-After"]) <= 3600


def test_a_repeated_request_needs_no_quota(site):
    day = time.time() // 86400
    again = {"Idempotency-Key": "order-7"}
    responses = [send(site, "frugal", ADD, replica, headers)
                 for replica, headers in [(0, again), (1, again), (1, None), (0, again), (0, None)]]
    assert all(response.status < 300 for response in responses[:4]), responses
    assert time.time() // 86400 > day or responses[4].json["code"] == "quota-exceeded"


def test_tasks_in_flight_are_released_however_they_end(site):
    idle = {**ADD, "queue": "idle.flight"}
    first = send(site, "narrow", idle).json["id"]
    failing = {**ADD, "kwargs": {"x": "x"}}
    expiring = {**ADD, "countdown": 0.2, "expires": 0.1}
    for number, body in enumerate([ADD, failing, expiring]):
        assert send(site, "narrow", body, number % 2, WAIT).status == 200, body
    assert send(site, "narrow", idle, 1).status == 202
    full = send(site, "narrow", idle)
    assert (full.status, full.json["code"], full.headers["Retry-After"]) == (429, "too-many-in-flight", "1")

    site.replicas[0].call("POST", f"/v1/tasks/{first}/cancel", key=key_of("narrow"))
    eventually(lambda: send(site, "narrow", idle, 1).status == 202, what="the cancelled task's place")
    assert send(site, "narrow", idle).status == 429
    site.chard("purge", "-f", "-Q", "idle.flight")
    eventually(lambda: send(site, "narrow", {"tasks": [idle, idle]}).status == 202, what="the purged tasks' places")


def test_large_and_deep_bodies_are_rejected(site):
    assert send(site, "small", {**ADD, "args": ["x" * 1024]}).status == 413
    assert send(site, "small", {**ADD, "args": [[[[1]]]]}).status == 413
    assert send(site, "small", {**ADD, "args": [[[1]]]}).status == 202


def test_denials_reach_the_monitors_audit_log_without_the_token(site, new_monitor):
    monitor = new_monitor(broker=site.broker, top={"result_backend": {"key_prefix": site.prefix}})
    assert send(site, "small", {"task": "bank.rob"}, headers={"X-Forwarded-For": "203.0.113.7"}).status == 403
    assert statuses(site, "a wrong key that is still a secret") == [401, 401]
    eventually(lambda: "bank.rob" in monitor.get("/audit?action=gateway-denied").text, what="the entry")
    assert "203.0.113.7" in monitor.get("/audit?who=small").text
    logs = "".join(path.read_text() for path in site.replicas[0].config.parent.glob("gateway-*.log"))
    assert "bank.rob" in logs and "still a secret" not in logs and key_of("small") not in logs
