"""The gateway's durable processes, sessions and webhooks, and its place among the other programs."""
import base64
import contextlib
import hmac
import json
import uuid
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest
from support import consul as consuls
from support.gateway import KEY
from support.gateway_site import BOSS, ECHO, OTHER, SECRETS, WAIT, running_site
from support.http_server import Endpoint
from support.ports import own_port
from support.waiting import eventually

pytestmark = pytest.mark.chard
SALE = {"process": "sale", "input": {"n": 1}}


@pytest.fixture(scope="module")
def site(tmp_path_factory, services):
    with running_site(tmp_path_factory.mktemp("resources"), services) as site:
        yield site


@pytest.fixture(scope="module")
def gateway(site):
    with site.gateway() as gateway:
        yield gateway


def expect(response, status, code=None):
    assert response.status == status, response
    assert code is None or response.json["code"] == code, response
    return response.json if response.body else None


def new_key():
    return {"Idempotency-Key": uuid.uuid4().hex}


def start(gateway, body=SALE, key=KEY):
    """The path of a new process."""
    response = gateway.call("POST", "/v1/processes", body, key)
    assert response.status in (200, 202), response
    return response.headers["Location"]


def settled(gateway, path, key=KEY):
    """The state of a webhook after its last attempt."""
    def look():
        hook = expect(gateway.call("GET", f"{path}/webhook", key=key), 200)
        return hook if hook["state"] in ("delivered", "failed") else None
    return eventually(look, 60, what="the last attempt")


def notified(gateway, url, key=KEY, **task):
    """The path of a new task with this webhook."""
    response = gateway.call("POST", "/v1/tasks", {**ECHO, **task, "webhook": url}, key)
    assert response.status in (200, 202), response
    return response.headers["Location"]


# Durable processes


def test_a_process_is_started_decided_and_signalled(gateway, site):
    hook, url = site.hook()
    path = start(gateway, {**SALE, "webhook": url})
    events = gateway.events(f"{path}/events")
    assert next(events)[1]["approvals"] == [{"step": "allow", "role": "manager", "until": None}]
    assert expect(gateway.call("GET", f"{path}/webhook"), 200)["state"] == "waiting"

    decision = {"step": "allow", "approved": True}
    expect(gateway.call("POST", f"{path}/decide", decision), 403)
    expect(gateway.call("POST", f"{path}/decide", {**decision, "step": "paid"}, BOSS), 422)
    assert expect(gateway.call("POST", f"{path}/decide", decision, BOSS), 200)["approvals"] == []
    expect(gateway.call("POST", f"{path}/decide", decision, BOSS), 409)
    assert next(events)[1]["steps"][0] == {"name": "allow", "kind": "approval", "status": "done"}

    expect(gateway.call("POST", f"{path}/signal", {"name": "payed"}), 422)
    expect(gateway.call("POST", f"{path}/signal", {"name": "paid", "value": {"tenant_id": 8}}), 403)
    key = new_key()
    for _ in range(2):
        process = expect(gateway.call("POST", f"{path}/signal", {"name": "paid", "value": 5}, headers=key), 200)
        assert (process["done"], process["output"]) == (True, {"by": "gateway:boss", "paid": 5})
    expect(gateway.call("POST", f"{path}/cancel"), 409)

    [(_, last, id)] = events
    assert last == process
    expect(gateway.call("GET", f"{path}/events", headers={"Last-Event-ID": id}), 204)
    event = json.loads(site.received(hook)[0][1])
    assert (event["type"], event["data"]) == ("process.ended", process)


def test_waiting_cancelling_and_rejecting(gateway):
    quick = {"process": "quick", "input": {"n": 3}}
    assert expect(gateway.call("POST", "/v1/processes", quick, headers=WAIT), 200)["output"] == {"n": 3}
    path = start(gateway)
    assert not expect(gateway.call("GET", path, headers={"Prefer": "wait=1"}), 200)["done"]
    for _ in range(2):
        assert expect(gateway.call("POST", f"{path}/cancel?reason=late"), 200)["status"] == "cancelled"
    rejection = {"step": "allow", "approved": False}
    assert expect(gateway.call("POST", f"{start(gateway)}/decide", rejection, BOSS), 200)["status"] == "failed"


def test_a_key_starts_one_process(gateway, site):
    key = new_key()
    expect(gateway.call("POST", "/v1/processes", {**SALE, "input": {}}, headers=key), 422, "invalid-request")
    with ThreadPoolExecutor(4) as pool:
        calls = [pool.submit(gateway.call, "POST", "/v1/processes", SALE, headers=key) for _ in range(4)]
    [id] = {expect(call.result(), 202)["id"] for call in calls}
    for change in ({"input": {"n": 2}}, {"version": "1.0.0"}, {"webhook": site.hook()[1]}):
        expect(gateway.call("POST", "/v1/processes", {**SALE, **change}, headers=key), 422, "idempotency-key-reused")
    assert expect(gateway.call("POST", "/v1/processes", SALE, headers=key), 202)["id"] == id
    assert expect(gateway.call("POST", "/v1/processes", SALE, OTHER, key), 202)["id"] != id


def test_a_client_sees_only_its_processes(gateway):
    quick = start(gateway, {"process": "quick", "input": {"n": 1}})
    sales = [start(gateway) for _ in range(3)]
    for method, action, body in (
        ("GET", "", None), ("GET", "/events", None), ("GET", "/webhook", None), ("POST", "/cancel", None),
        ("POST", "/signal", {"name": "paid"}), ("POST", "/decide", {"step": "allow", "approved": True}),
    ):
        expect(gateway.call(method, sales[0] + action, body, OTHER), 404)
    expect(gateway.call("GET", quick, key=BOSS), 404)

    def listed(key, query="", cursor=""):
        page = expect(gateway.call("GET", f"/v1/processes?limit=2{query}{cursor}", key=key), 200)
        rest = listed(key, query, f"&cursor={page['next_cursor']}") if page["next_cursor"] else []
        return [f"/v1/processes/{item['id']}" for item in page["items"]] + rest

    everything = listed(KEY)
    assert {quick, *sales} <= set(everything) and len(set(everything)) == len(everything)
    assert listed(BOSS) == listed(KEY, "&process=sale") and quick not in listed(BOSS)
    assert not set(listed(OTHER)) & set(everything) and not set(listed(KEY, "&status=cancelled")) & set(sales)
    cursor = gateway.call("GET", "/v1/processes?limit=1").json["next_cursor"]
    expect(gateway.call("GET", f"/v1/processes?cursor={cursor}", key=OTHER), 400)


@pytest.mark.parametrize(("change", "status"), [
    ({"process": "secret"}, 403), ({"input": {"n": 1, "tenant_id": 8}}, 403), ({"input": {"n": "one"}}, 422),
    ({"version": "new"}, 422), ({"version": "^9"}, 422), ({"project": "other"}, 422),
])
def test_a_bad_start_is_rejected(gateway, change, status):
    expect(gateway.call("POST", "/v1/processes", {**SALE, **change}), status)


# Sessions


def test_a_session_is_created_changed_and_deleted(gateway, site):
    id = f"shop:ä/{uuid.uuid4().hex} ?%"
    created = gateway.call("POST", "/v1/sessions", {"id": id, "value": {"cart": [1, 2.5, None]}, "ttl": 600})
    path = created.headers["Location"]
    first = expect(created, 201)
    expect(gateway.call("POST", "/v1/sessions", {"id": id, "value": 1}), 409)
    assert expect(gateway.call("GET", path), 200) == first
    assert "2.5" in site.chard("session", "read", id, "--config", gateway.config)[0]

    events = gateway.events(f"{path}/events")
    assert next(events)[:2] == ("state", first)
    old = {"If-Match": created.headers["ETag"]}
    second = expect(gateway.call("PUT", path, {"value": "new"}, headers=old), 200)
    assert second["version"] > first["version"] and next(events)[1] == second
    expect(gateway.call("PUT", path, {"value": "lost"}, headers=old), 412)
    expect(gateway.call("DELETE", path, headers=old), 412)
    expect(gateway.call("PUT", path, {"value": 1, "ttl": 10_000_000}), 422)
    for method, suffix, body in (("GET", "", None), ("GET", "/events", None), ("PUT", "", {"value": 1}),
                                 ("DELETE", "", None)):
        expect(gateway.call(method, path + suffix, body, OTHER), 403)
    expect(gateway.call("POST", "/v1/sessions", {"id": "shop:x", "value": 1}, OTHER), 403)

    expect(gateway.call("DELETE", path), 204)
    assert [name for name, _, _ in events] == ["deleted"]
    for method in ("GET", "DELETE"):
        expect(gateway.call(method, path), 404)
    expect(gateway.call("PUT", f"/v1/sessions/{quote('shop:{a}')}", {"value": 1}), 422)


# Webhooks


def test_a_webhook_is_signed_and_retried(gateway, site):
    hook, url = site.hook((500, ""), (429, ""), (204, ""))
    body = {**ECHO, "webhook": f"{url}?order=7"}
    key = {**new_key(), **WAIT}
    task = expect(gateway.call("POST", "/v1/tasks", body, headers=key), 200)
    path = f"/v1/tasks/{task['id']}"
    delivered = {"url": body["webhook"], "state": "delivered", "attempts": 3, "error": None}
    assert settled(gateway, path) == delivered
    attempts = site.received(hook, 3)
    assert len({(headers["webhook-id"], sent) for headers, sent in attempts}) == 1
    for headers, sent in attempts:
        signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + sent
        digests = [hmac.digest(base64.b64decode(secret[6:]), signed, "sha256") for secret in SECRETS]
        assert headers["webhook-signature"].split() == [f"v1,{base64.b64encode(one).decode()}" for one in digests]
        assert (json.loads(sent)["type"], json.loads(sent)["data"]) == ("task.ended", task)
    expect(gateway.call("POST", "/v1/tasks", body, headers=key), 200)
    assert settled(gateway, path) == delivered and len(site.receiver.asked(hook)) == 3
    assert gateway.metric('chard_gateway_webhook_attempts_total{outcome="retried"}') >= 2
    expect(gateway.call("GET", f"{path}/webhook", key=OTHER), 404)


def test_every_end_is_reported(gateway, site):
    failing, failing_url = site.hook()
    revoked, revoked_url = site.hook()
    notified(gateway, failing_url, kwargs={})
    gateway.call("POST", f"{notified(gateway, revoked_url, countdown=600)}/cancel")
    states = [json.loads(site.received(hook)[0][1])["data"]["state"] for hook in (failing, revoked)]
    assert states == ["FAILURE", "REVOKED"]


def test_only_allowed_destinations_are_called(gateway, site):
    with contextlib.closing(Endpoint()) as stranger:
        outside = stranger.on("/hooks", (200, ""))
        private = site.receiver.on("/private", (200, ""))
        for url, status in ((outside, 403), (private, 403), (f"{site.receiver.url}/hooks/../private", 422),
                            (outside.replace("//", f"//{site.receiver.url[7:]}@"), 422)):
            expect(gateway.call("POST", "/v1/tasks", {**ECHO, "webhook": url}), status)
            expect(gateway.call("POST", "/v1/processes", {**SALE, "webhook": url}), status)
        expect(gateway.call("POST", "/v1/processes", {**SALE, "webhook": site.hook()[1]}, BOSS), 403)

        by_name, _ = site.hook()
        denied, _ = site.hook()
        redirected = notified(gateway, site.hook((307, "", {"Location": outside}))[1])
        gone = notified(gateway, site.hook((410, ""))[1])
        listed = notified(gateway, site.named + by_name)
        unlisted = notified(gateway, site.named + denied, OTHER)
        outcomes = [settled(gateway, path) for path in (redirected, gone, listed)] + [settled(gateway, unlisted, OTHER)]
        assert [(one["state"], one["attempts"]) for one in outcomes] == [
            ("failed", 3), ("failed", 1), ("delivered", 1), ("failed", 3)]
        assert "webhooks.networks" in outcomes[-1]["error"]
        assert site.received(by_name)[0][0]["Host"] == site.named[7:]
        assert stranger.requests == site.receiver.asked("/private") == site.receiver.asked(denied) == []
    gateway.process.wait_for_log("denied webhook of task")


@pytest.mark.faults
def test_another_replica_repeats_the_attempt_of_a_killed_one(site):
    shop = site.clients()["shop"]
    clients = {"mortal": {**shop, "webhooks": {**shop["webhooks"], "timeout": "2s", "retry": ["1s"] * 50}}}
    hook, url = site.hook((200, 5.0))
    with site.gateway(clients) as first:
        path = notified(first, url)
        site.received(hook)
        first.process.kill()
    site.receiver.on(hook, (200, ""))
    with site.gateway(clients) as second:
        assert settled(second, path)["state"] == "delivered"
    assert len({(headers["webhook-id"], body) for headers, body in site.received(hook, 2)}) == 1


@pytest.mark.parametrize(("webhooks", "message"), [
    ({"allow": ["https://shop.example/*"], "secret": SECRETS[0]}, "invalid destination"),
    ({"allow": ["https://shop.example"], "secret": "hunter2-hunter2"}, "must be whsec_"),
    ({"allow": ["https://shop.example"]}, "secret: is required"),
])
def test_bad_webhook_settings_are_rejected(site, tmp_path, webhooks, message):
    config = tmp_path / "bad.yaml"
    config.write_text(json.dumps({"gateway": {"clients": {"shop": {"webhooks": webhooks}}}}))
    errors = site.chard("gateway", "--port", "0", "--config", config, status=1)[1]
    assert message in errors and "hunter2" not in errors


# Operations


def test_check_and_the_monitor_see_the_replicas(gateway, site, new_monitor):
    def findings():
        found = json.loads(site.chard("check", "--json", "--config", gateway.config, status=1)[0])
        return found if ("gateway", "ok") in [(one["what"], one["state"]) for one in found] else None

    [webhooks] = [one for one in eventually(findings, 60, 1, what="a running replica") if one["what"] == "webhooks"]
    assert "gateway.clients.other.webhooks.networks" in webhooks["finding"]

    monitor = new_monitor(broker=site.broker, top={"result_backend": site.top["result_backend"]},
                          env={"FLOWER_UNAUTHENTICATED_API": "true"})

    def tile():
        return [one["state"] for one in monitor.json("/api/v1/overview")["dependencies"] if one["id"] == "gateway"]
    eventually(lambda: tile() == ["ok"], 60, what="the gateway's tile")


@pytest.mark.skipif(consuls.program() is None, reason="Consul is not installed")
def test_replicas_register_and_outlast_the_process_database(site, services):
    consul = consuls.Consul(services.url("consul"))
    service = f"gateway-{uuid.uuid4().hex[:8]}"
    top = {"consul": {"url": consul.url, "service": service, "check_interval": "1s"},
           "processes": {"url": f"postgres://chard@127.0.0.1:{own_port()}/none"}}
    clients = {"lone": site.clients()["shop"]}
    with site.gateway(clients, top, timeout="2s") as first:
        with site.gateway(clients, top):
            eventually(lambda: len(consul.passing(service)) == 2, 60, what="two replicas in Consul")
        eventually(lambda: len(consul.services(service)) == 1, 60, what="one replica in Consul")
        response = first.call("POST", "/v1/processes", SALE)
        assert expect(response, 503, "unavailable") and response.headers["Retry-After"]
        eventually(lambda: first.call("GET", "/ready").status == 200, what="a gateway that stays ready")
