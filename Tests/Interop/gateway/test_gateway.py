"""The gateway's tasks, idempotency and HTTP conventions."""
import contextlib
import json
import signal
import socket
import ssl
import threading
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException

import pytest
import redis as redis_client
from conftest import CHARD, Command, Workers, clean_environment
from support import catalogue
from support.broker import Bare
from support.gateway import KEY, Response, digest, running_gateway
from support.ports import own_port
from support.proxy import FaultProxy
from support.python_apps import PythonApp
from support.smtp_server import certificate
from support.waiting import eventually

pytestmark = pytest.mark.chard
OTHER = "other-key-0123456789abcdef0123456789abcdef"
WAIT = {"Prefer": "wait=50"}
ADD = {"task": "examples.add", "args": [2, 3]}


class Site:
    """A virtual host with a worker for the queue `work`. No worker consumes the queues `idle.*`."""

    def __init__(self, folder, broker, backend):
        self.folder = folder
        self.broker = broker
        self.backend = backend
        self.prefix = f"gw{uuid.uuid4().hex[:8]}:"
        self.workers = Workers(folder, broker, backend)
        self.redis = redis_client.Redis.from_url(backend, decode_responses=True, socket_timeout=30)
        self.bare = Bare(broker)

    def worker(self, queue):
        return self.workers(queue, top={"result_backend": {"key_prefix": self.prefix}}, options=["--without-mingle"])

    def gateway(self, broker=None, backend=None, wait=True, **settings):
        clients = {
            "shop": {"token": digest(KEY), "tasks": ["examples.*"], "queues": ["idle.*"], "sessions": ["shop:*"]},
            "other": {"token": digest(OTHER), "tasks": ["examples.*"]},
        }
        return running_gateway(self.folder, {
            "result_backend": {"key_prefix": self.prefix},
            "queues": {"work": catalogue.queue(["examples.*"])},
            "gateway": {"clients": clients, "timeout": "30s", "cors_origins": ["https://app.example"], **settings},
        }, {"CELERY_BROKER_URL": broker or self.broker, "CELERY_RESULT_BACKEND": backend or self.backend}, wait)

    @contextlib.contextmanager
    def environment(self, management, name):
        """Makes the virtual host of another environment, and yields the broker URL for its settings."""
        vhost = f"{self.broker.rsplit('/', 1)[1]}.{name}"
        management.make_vhost(vhost)
        try:
            yield self.broker
        finally:
            management.drop_vhost(vhost)

    def forget_confirm(self, id):
        """Leaves the task's key as a request does that has published the task and not recorded the confirm."""
        keys = self.redis.scan_iter(f"{self.prefix}chard:gateway:{{shop}}:key:*")
        [record] = {key for key in keys if id in self.redis.hget(key, "tasks")}
        self.redis.hset(record, mapping={"state": "sending", "lease": 0})

    def store(self, id, status, result, redis=None):
        """Stores a state as a worker does."""
        key = f"{self.prefix}celery-task-meta-{id}"
        document = json.dumps({"status": status, "result": result, "task_id": id})
        redis = self.redis if redis is None else redis
        redis.set(key, document, ex=600)
        redis.publish(key, document)

    def wait_for_listener(self, id, count=1):
        channel = f"{self.prefix}celery-task-meta-{id}"
        eventually(lambda: self.redis.pubsub_numsub(channel)[0][1] == count, what=f"{count} subscriptions")


@pytest.fixture(scope="module")
def site(services, tmp_path_factory):
    with services.virtual_host("gateway") as broker:
        site = Site(tmp_path_factory.mktemp("gateway"), broker, services.backend)
        site.worker("work")
        yield site
        site.workers.end()
        site.bare.close()
        site.redis.close()


@pytest.fixture(scope="module")
def gateway(site):
    with site.gateway() as running:
        yield running


@pytest.fixture
def idle():
    return f"idle.{uuid.uuid4().hex[:8]}"


def send(gateway, body, status=202, **options):
    response = gateway.call("POST", "/v1/tasks", body, **options)
    assert response.status == status, response
    return response.json


def new_key():
    return {"Idempotency-Key": uuid.uuid4().hex}


def problem(response, status, code):
    assert (response.status, response.headers["Content-Type"]) == (status, "application/problem+json"), response
    assert (response.json["code"], response.json["status"]) == (code, status)
    assert response.json["request_id"] == response.headers["X-Request-ID"]
    return response.json


def raw(gateway, data):
    """Everything that the gateway sends until it closes the connection."""
    with socket.create_connection(("127.0.0.1", gateway.port), 60) as connection:
        connection.sendall(data.encode())
        received = b""
        while chunk := connection.recv(65536):
            received += chunk
        return received.decode()


def test_a_task_is_accepted_and_can_be_read(gateway):
    response = gateway.call("POST", "/v1/tasks", ADD)
    assert response.status == 202 and (response.json["state"], response.json["done"]) == ("PENDING", False)
    task = gateway.call("GET", response.headers["Location"], headers=WAIT).json
    assert (task["id"], task["state"], task["result"], task["done"]) == (response.json["id"], "SUCCESS", 5, True)
    problem(gateway.call("GET", response.headers["Location"], key=OTHER), 404, "not-found")
    problem(gateway.call("GET", f"/v1/tasks/{uuid.uuid4()}"), 404, "not-found")
    assert gateway.metric('chard_gateway_tasks_total{client="shop"}') >= 1
    assert gateway.metric('chard_gateway_requests_total{operation="get_task",status="404",client="other"}') == 1


def test_waiting_returns_results_and_errors_of_a_batch(gateway):
    failing = {"task": "examples.fail", "kwargs": {"message": "no stock"}}
    expired = {**ADD, "countdown": 0.2, "expires": 0}
    retrying = {"task": "examples.retry", "kwargs": {"times": 2}}
    tasks = send(gateway, {"tasks": [ADD, failing, expired, retrying]}, 200, headers={**WAIT, **new_key()})["tasks"]
    assert [task["state"] for task in tasks] == ["SUCCESS", "FAILURE", "REVOKED", "SUCCESS"]
    assert tasks[1]["error"] == {"type": "ValueError", "message": "no stock"} and "result" not in tasks[1]
    assert tasks[3]["result"] == 3


def test_a_wait_that_times_out_still_returns_the_task(gateway, idle):
    assert send(gateway, {**ADD, "queue": idle}, headers={"Prefer": "wait=1"})["state"] == "PENDING"


def test_a_misspelt_task_is_rejected_and_its_batch_is_not_sent(gateway, site, idle):
    def rejected():
        # A worker that is too busy to answer the survey gives no evidence.
        response = gateway.call("POST", "/v1/tasks", {"task": f"examples.x{uuid.uuid4().hex}"})
        return response.status == 422
    eventually(rejected, what="a rejection")
    response = gateway.call("POST", "/v1/tasks", {"tasks": [{**ADD, "queue": idle}, {"task": "examples.ecoh"}]})
    found = problem(response, 422, "unknown-task")
    assert "did you mean examples.echo?" in found["detail"] and found["pointer"] == "/tasks/1"
    assert not site.bare.ready(idle)


def test_the_message_carries_the_request_and_its_trace(gateway, site, idle):
    parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
    response = gateway.call("POST", "/v1/tasks", {**ADD, "queue": idle, "session": "shop:1"},
                            headers={"traceparent": parent, "X-Request-ID": "checkout-7"})
    assert response.headers["X-Request-ID"] == "checkout-7"
    properties, body = site.bare.take(idle)
    wanted = {"id": response.json["id"], "traceparent": parent, "chard_request_id": "checkout-7",
              "chard_client": "shop", "session_id": "shop:1"}
    assert {name: properties.headers[name] for name in wanted} == wanted
    assert properties.delivery_mode == 2 and json.loads(body)[0] == [2, 3]


def test_pages_list_each_of_the_clients_tasks_once(gateway):
    sent = [task["id"] for task in send(gateway, {"tasks": [ADD] * 7}, 200, key=OTHER, headers=WAIT)["tasks"]]
    newest = send(gateway, ADD, key=OTHER)["id"]
    listed = []
    query = "limit=3"
    while query:
        page = gateway.call("GET", f"/v1/tasks?{query}", key=OTHER).json
        listed += page["items"]
        query = page["next_cursor"] and f"limit=3&cursor={page['next_cursor']}"
    assert sorted(task["id"] for task in listed) == sorted([*sent, newest])
    assert [task["created_at"] for task in listed] == sorted((task["created_at"] for task in listed), reverse=True)
    assert not any("result" in task for task in listed)
    problem(gateway.call("GET", "/v1/tasks?cursor=abcd"), 400, "malformed-request")
    assert "limit" in problem(gateway.call("GET", "/v1/tasks?limt=3"), 422, "invalid-request")["detail"]


def test_cancel_stops_a_running_task(gateway, site):
    id = send(gateway, {"task": "examples.progress", "args": [100_000]})["id"]
    with contextlib.closing(gateway.events(f"/v1/tasks/{id}/events")) as events:
        assert next(data for name, data, _ in events if name == "progress")["total"] == 100_000
        problem(gateway.call("POST", f"/v1/tasks/{id}/cancel", key=OTHER), 404, "not-found")
        response = gateway.call("POST", f"/v1/tasks/{id}/cancel", headers=WAIT)
        assert (response.status, response.json["state"]) == (200, "REVOKED")
        name, task, _ = list(events)[-1]
    assert (name, task["state"]) == ("end", "REVOKED")


def test_a_stream_of_tokens_resumes_without_a_gap(gateway, site, idle):
    id = send(gateway, {**ADD, "queue": idle})["id"]
    path = f"/v1/tasks/{id}/events"
    with contextlib.closing(gateway.events(path)) as events:
        assert next(events)[1]["state"] == "PENDING"
        site.store(id, "PROGRESS", {"text": "Grü", "tokens": 1})
        assert next(events)[1]["state"] == "PROGRESS"
        name, data, position = next(events)
    assert (name, data) == ("token", {"text": "Grü"})
    site.wait_for_listener(id, 0)
    site.store(id, "SUCCESS", {"text": "Grüße\n", "tokens": {}})
    rest = list(gateway.events(path, headers={"Last-Event-ID": position}))
    assert [event[0] for event in rest] == ["token", "end"] and rest[0][1] == {"text": "ße\n"}
    assert gateway.call("GET", path, headers={"Last-Event-ID": rest[-1][2]}).status == 204


def test_an_unbroken_stream_gets_the_text_that_the_result_has_replaced(gateway, site, idle):
    id = send(gateway, {**ADD, "queue": idle})["id"]
    events = gateway.events(f"/v1/tasks/{id}/events")
    next(events)
    with site.redis.pipeline() as together:
        site.store(id, "PROGRESS", {"text": "abc", "tokens": 3}, together)
        site.store(id, "SUCCESS", None, together)
        together.execute()
    assert [data["text"] for name, data, _ in events if name == "token"] == ["abc"]


@pytest.mark.parametrize("end", ["REVOKED", "FAILURE"])
def test_a_reported_end_never_changes(gateway, site, idle, end):
    body = {**ADD, "queue": idle}
    key = new_key()
    id = send(gateway, body, headers=key)["id"]
    path = f"/v1/tasks/{id}"
    if end == "FAILURE":
        site.store(id, end, {"exc_type": "ValueError", "exc_module": "builtins", "exc_message": ["a\nb"]})
    first = gateway.call("POST", f"{path}/cancel").json
    assert first["state"] == end

    def readings():
        listed = [task for task in gateway.call("GET", "/v1/tasks").json["items"] if task["id"] == id]
        return [gateway.call("GET", path, headers=WAIT).json, *listed, send(gateway, body, 200, headers=key),
                *(data for _, data, _ in gateway.events(f"{path}/events"))]
    site.redis.delete(f"{site.prefix}celery-task-meta-{id}")
    assert readings() == [first] * 4
    site.store(id, "SUCCESS", 5)
    assert readings() == [{**first, "later_state": "SUCCESS"}] * 4


def test_a_task_that_reached_a_worker_is_not_published_again(gateway, site, idle):
    body = {"tasks": [{**ADD, "queue": idle}] * 2}
    key = new_key()
    ran, waiting = (task["id"] for task in send(gateway, body, headers=key)["tasks"])
    site.forget_confirm(ran)
    site.store(ran, "SUCCESS", 5)
    assert [task["state"] for task in send(gateway, body, headers=key)["tasks"]] == ["SUCCESS", "PENDING"]
    assert [site.bare.take(idle)[0].headers["id"] for _ in range(3)] == [ran, waiting, waiting]


def test_a_python_task_that_was_published_twice_runs_once(gateway, site, idle, tmp_path):
    body = {"task": "examples.noted", "queue": idle}
    key = new_key()
    with contextlib.closing(PythonApp(tmp_path, site.broker, site.backend, CHARD, clean_environment())) as app:
        app.write("""
            @app.task(name="examples.noted", bind=True)
            def noted(self):
                note("ran", self.request.id)
        """, result_backend_transport_options={"global_keyprefix": site.prefix})
        id = send(gateway, body, headers=key)["id"]
        site.forget_confirm(id)
        assert send(gateway, body, headers=key)["id"] == id and site.bare.ready(idle) == 2
        app.start("-c", "1", "-Q", idle).wait_for_log("was published twice")
        assert gateway.call("GET", f"/v1/tasks/{id}", headers=WAIT).json["state"] == "SUCCESS"
        assert app.notes("ran") == [[id]]


def test_a_session_honours_its_conditions(gateway):
    path = f"/v1/sessions/shop:{uuid.uuid4().hex}"
    body = {"value": 1}
    def status(method, name, tag):
        return gateway.call(method, path, body if method == "PUT" else None, headers={name: tag}).status
    assert [status("PUT", "If-Match", "*"), status("PUT", "If-None-Match", "*")] == [412, 200]
    tag = gateway.call("GET", path).headers["ETag"]
    assert [status(method, "If-None-Match", value) for method in ("GET", "PUT", "DELETE") for value in ("*", tag)] == [
        304, 304, 412, 412, 412, 412]
    assert [status("GET", "If-Match", '"0"'), status("PUT", "If-Unmodified-Since", "today")] == [412, 422]
    assert [status("PUT", "If-Match", f'"0", {tag}'), status("GET", "If-None-Match", tag)] == [200, 200]
    assert status("DELETE", "If-Match", "*") == 204


def test_a_purge_releases_only_the_tasks_of_its_environment(site, management, idle):
    name = f"qa{uuid.uuid4().hex[:8]}"
    clients = {"shop": {"token": digest(KEY), "tasks": ["examples.*"], "queues": ["idle.*"], "max_in_flight": 2}}
    body = {**ADD, "queue": idle}
    with site.environment(management, name) as broker, site.gateway(
            clients=clients, check_task_names=False, environments={name: {"broker": broker}},
            routes={"asked": {"environment": name, "weight": 0}}) as gateway:
        other = send(gateway, {**body, "environment": name})["id"]
        send(gateway, body)
        Command(site.broker, site.backend, site.folder)("purge", "-f", "-Q", idle, "--config", gateway.config)
        eventually(lambda: gateway.call("POST", "/v1/tasks", body).status == 202, what="the purged task's place")
        assert site.redis.hexists(f"{site.prefix}chard:gateway:{{shop}}:flight", other)
        problem(gateway.call("POST", "/v1/tasks", body), 429, "too-many-in-flight")


def test_one_key_makes_one_task_on_two_replicas(gateway, site, idle):
    body = {**ADD, "queue": idle}
    key = new_key()
    with site.gateway() as second, ThreadPoolExecutor(8) as pool:
        replicas = [gateway, second] * 4
        responses = list(pool.map(lambda replica: replica.call("POST", "/v1/tasks", body, headers=key), replicas))
    assert {response.status for response in responses} == {202}
    assert len({response.json["id"] for response in responses}) == 1
    assert sum("Idempotent-Replayed" in response.headers for response in responses) == 7
    assert site.bare.ready(idle) == 1
    assert send(gateway, dict(reversed(body.items())), headers=key)["id"] == responses[0].json["id"]
    problem(gateway.call("POST", "/v1/tasks", {**body, "args": [1, 1]}, headers=key), 422, "idempotency-key-reused")
    assert send(gateway, body, headers=new_key())["id"] != responses[0].json["id"]


def test_a_late_worker_runs_a_republished_task_once_and_a_cancelled_one_never(gateway, site, idle, tmp_path):
    runs = tmp_path / "runs"
    def append(line):
        return {"task": "examples.append", "kwargs": {"path": str(runs), "line": line}, "queue": idle}
    key = new_key()
    id = send(gateway, append("once"), headers=key)["id"]
    site.forget_confirm(id)
    assert send(gateway, append("once"), headers=key)["id"] == id
    cancelled = send(gateway, {**append("never"), "countdown": 0.01})["id"]
    assert gateway.call("POST", f"/v1/tasks/{cancelled}/cancel").json["state"] == "REVOKED"
    # Workers forget revoked IDs after some hours.
    site.redis.delete(f"{site.prefix}chard-revoked")
    assert site.bare.ready(idle) == 3
    worker = site.worker(idle)
    worker.wait_for_log("was published twice")
    worker.wait_for_log(f"revoked task: examples.append[{cancelled}]")
    assert send(gateway, append("once"), 200, headers={**key, **WAIT})["state"] == "SUCCESS"
    assert runs.read_text() == "once\n"


def test_a_broker_outage_gives_503_and_the_key_works_afterwards(site, idle):
    proxy = FaultProxy(site.broker)
    body = {**ADD, "queue": idle}
    key = new_key()
    with contextlib.closing(proxy), site.gateway(proxy.url, timeout="1s", check_task_names=False) as gateway:
        proxy.refuse()
        response = gateway.call("POST", "/v1/tasks", body, headers=key)
        assert "127.0.0.1" not in problem(response, 503, "unavailable")["detail"] and response.headers["Retry-After"]
        eventually(lambda: gateway.call("GET", "/health").json["checks"]["broker"].startswith("failing"))
        assert gateway.call("GET", "/ready").status == 503 and gateway.call("GET", "/live").status == 200
        proxy.up()
        eventually(lambda: gateway.call("POST", "/v1/tasks", body, headers=key).status == 202, what="202")
    assert site.bare.ready(idle) >= 1


def test_sigterm_answers_waiting_requests_and_ends_streams(site, idle):
    with site.gateway() as gateway:
        id = send(gateway, {**ADD, "queue": idle})["id"]
        waiting = gateway.request("GET", f"/v1/tasks/{id}", headers=WAIT)
        site.wait_for_listener(id)
        events = gateway.events(f"/v1/tasks/{id}/events")
        next(events)
        gateway.process.signal(signal.SIGTERM)
        response = Response(waiting.getresponse())
        assert (response.status, response.json["state"], response.headers["Connection"]) == (200, "PENDING", "close")
        assert list(events) == []
        assert gateway.process.wait() == 0


@pytest.mark.parametrize(("method", "path", "body", "headers", "status", "code"), [
    ("GET", "/v2", None, {}, 404, "not-found"),
    ("DELETE", "/v1/tasks", None, {}, 405, "method-not-allowed"),
    ("GET", "/v1/tasks/%ff", None, {}, 400, "malformed-request"),
    ("GET", "/v1/tasks", None, {"Authorization": "Bearer wrong"}, 401, "unauthenticated"),
    ("GET", "/v1/tasks", None, {"X-Large": "x" * 20_000}, 431, "headers-too-large"),
    ("POST", "/v1/tasks", b"{", {}, 400, "malformed-request"),
    ("POST", "/v1/tasks", ADD, {"Content-Type": "text/plain"}, 415, "unsupported-media-type"),
    ("POST", "/v1/tasks", {**ADD, "link": {}}, {}, 422, "invalid-request"),
    ("POST", "/v1/tasks", {**ADD, "session": "other:1"}, {}, 403, "forbidden"),
    ("POST", "/v1/tasks", ADD, {"Idempotency-Key": "k" * 256}, 422, "invalid-request"),
    ("POST", "/v1/tasks", b"[" * 100_000, {}, 413, "too-large"),
    ("POST", "/v1/tasks", b" " * 3_000_000, {}, 413, "too-large"),
    ("POST", "/v1/tasks", b"", {"Content-Length": "9000000000"}, 413, "too-large"),
], ids=range(13))
def test_every_error_is_a_problem(gateway, method, path, body, headers, status, code):
    problem(gateway.call(method, path, body, headers=headers), status, code)


def test_pipelined_and_chunked_requests_are_answered_in_order(gateway):
    body = json.dumps(ADD)
    received = raw(gateway, (
        f"POST /v1/tasks HTTP/1.1\r\nAuthorization: Bearer {KEY}\r\nContent-Type: application/json\r\n"
        "Prefer: wait=50\r\n"
        f"Transfer-Encoding: chunked\r\n\r\n5\r\n{body[:5]}\r\n{len(body) - 5:x}\r\n{body[5:]}\r\n0\r\n\r\n"
        "HEAD /live HTTP/1.1\r\n\r\nGET /nothing HTTP/1.1\r\nConnection: close\r\n\r\n"))
    responses = received.split("HTTP/1.1 ")[1:]
    assert [response[:3] for response in responses] == ["200", "200", "404"]
    assert '"result": 5' in responses[0] and responses[1].endswith("\r\n\r\n")


def test_only_listed_origins_pass_cors(gateway):
    def preflight(origin):
        headers = {"Origin": origin, "Access-Control-Request-Method": "POST"}
        return gateway.call("OPTIONS", "/v1/tasks", key=None, headers=headers)
    allowed = preflight("https://app.example")
    assert (allowed.status, allowed.headers["Access-Control-Allow-Origin"]) == (204, "https://app.example")
    assert "Idempotency-Key" in allowed.headers["Access-Control-Allow-Headers"]
    assert "Access-Control-Allow-Origin" not in preflight("https://evil.example").headers
    denied = gateway.call("GET", "/v1/tasks", key=None, headers={"Origin": "https://app.example"})
    assert (denied.status, denied.headers["Access-Control-Allow-Origin"]) == (401, "https://app.example")
    assert gateway.call("GET", "/openapi.json", key=None).json["openapi"] == "3.1.0"


def test_https_and_the_limit_on_connections(site, tmp_path):
    files = [str(file) for file in certificate(tmp_path)]
    context = ssl.create_default_context(cafile=files[0])

    def status():
        try:
            return urllib.request.urlopen(f"https://localhost:{gateway.port}/live", timeout=60, context=context).status
        except urllib.error.HTTPError as error:
            return error.status

    with site.gateway(wait=False, tls_certificate=files[0], tls_key=files[1], max_connections=1) as gateway:
        with socket.create_connection(("127.0.0.1", gateway.port)):
            eventually(lambda: status() == 503, what="503")
        eventually(lambda: status() == 200, what="200")


def test_a_retention_that_outlasts_the_results_is_rejected(site):
    with pytest.raises(AssertionError, match="raise result_backend.expires"), site.gateway(retention="30d"):
        pass


@pytest.mark.parametrize("servers", ["redis-cluster", "redis-sentinel"])
def test_several_redis_servers(site, services, servers, idle):
    backend = services.url(servers)
    body = {"tasks": [{**ADD, "queue": idle}] * 20}
    key = {**new_key(), **WAIT}
    site.workers(idle, backend=backend, top={"result_backend": {"key_prefix": site.prefix}})
    with site.gateway(backend=backend) as gateway:
        tasks = send(gateway, body, 200, headers=key)["tasks"]
        assert [task["result"] for task in tasks] == [5] * 20
        assert send(gateway, body, 200, headers=key)["tasks"] == tasks
        assert len(gateway.call("GET", "/v1/tasks").json["items"]) == 20
        delayed = send(gateway, {**ADD, "queue": idle, "countdown": 600})["id"]
        assert gateway.call("POST", f"/v1/tasks/{delayed}/cancel").json["state"] == "REVOKED"
    site.workers.all[-1].stop()


def test_a_blocked_broker_gives_503_until_it_is_unblocked(site, services, alone, idle):
    def longest_wait():
        with site.gateway(timeout="2s") as gateway:
            body = {**ADD, "queue": idle}
            waits = []
            insist(gateway, body)
            with services.alarm("memory"):
                def is_blocked():
                    start = time.monotonic()
                    response = gateway.call("POST", "/v1/tasks", body)
                    waits.append(time.monotonic() - start)
                    return "blocked" in response.text
                eventually(is_blocked, what="the broker's block")
                assert gateway.call("GET", "/ready").status == 503
            eventually(lambda: gateway.call("POST", "/v1/tasks", body).status == 202, what="202")
        return max(waits)
    # A call that waits for a blocked broker takes 20 s in every attempt, but a stalled machine spoils only one.
    eventually(lambda: longest_wait() < 10, what="responses that do not wait for the broker")


def test_a_redis_outage_gives_503_and_sends_nothing(site, idle):
    proxy = FaultProxy(site.backend)
    with contextlib.closing(proxy), site.gateway(backend=proxy.url, timeout="1s") as gateway:
        proxy.refuse()
        problem(gateway.call("POST", "/v1/tasks", {**ADD, "queue": idle}), 503, "unavailable")
        assert not site.bare.ready(idle)
        proxy.up()
        eventually(lambda: gateway.call("POST", "/v1/tasks", ADD, headers=WAIT).status == 200, what="200")


def insist(gateway, body):
    """Sends a task until it is accepted, because a short gateway.timeout may pass on a loaded machine."""
    key = new_key()
    return eventually(lambda: gateway.call("POST", "/v1/tasks", body, headers=key).json.get("id"), what="a task")


def test_a_redis_freeze_leaves_no_unsent_task(site, idle):
    proxy = FaultProxy(site.backend)
    body = {**ADD, "queue": idle}
    clients = {"frozen": {"token": digest(KEY), "tasks": ["examples.*"], "queues": ["idle.*"], "max_in_flight": 9}}
    keys = f"{site.prefix}chard:gateway:{{frozen}}:"
    with contextlib.closing(proxy), site.gateway(backend=proxy.url, timeout="1s", clients=clients) as gateway:
        first = insist(gateway, body)
        before = len(site.redis.keys(f"{keys}void:*"))
        proxy.change(mode="hang-downstream")
        problem(gateway.call("POST", "/v1/tasks", body), 503, "unavailable")
        proxy.up()
        eventually(lambda: len(site.redis.keys(f"{keys}void:*")) > before, what="the repair")
        assert site.redis.hkeys(f"{keys}flight") == [first]
        assert [member[14:] for member in site.redis.zrange(f"{keys}tasks", 0, -1)] == [first]


def test_cancel_does_not_wait_for_a_frozen_broker(site, idle):
    def wait():
        proxy = FaultProxy(site.broker)
        with contextlib.closing(proxy), site.gateway(proxy.url, timeout="1s") as gateway:
            id = insist(gateway, {**ADD, "queue": idle})
            proxy.change(mode="hang")
            start = time.monotonic()
            problem(gateway.call("POST", f"/v1/tasks/{id}/cancel"), 503, "unavailable")
            seconds = time.monotonic() - start
            proxy.up()
        return seconds
    # Waiting for broker.publish_timeout takes 30 s in every attempt, but a stalled machine spoils only one.
    eventually(lambda: wait() < 15, what="a response that does not wait for the broker")


@pytest.mark.parametrize("has_key", [True, False])
def test_the_request_that_meets_an_outage_fails_over(site, management, idle, has_key):
    name = f"qa{uuid.uuid4().hex[:8]}"
    proxy = FaultProxy(site.broker)
    body = {**ADD, "queue": idle}
    key = new_key() if has_key else {}
    with contextlib.closing(proxy), site.environment(management, name), site.gateway(
            timeout="3s", check_task_names=False, environments={name: {"broker": proxy.url}},
            routes={"first": {"environment": name, "failover": True}}) as gateway:
        eventually(lambda: gateway.call("POST", "/v1/tasks", body).json.get("environment") == name, what="the route")
        before = site.bare.ready(idle) or 0
        proxy.change(mode="hang")
        task = send(gateway, body, headers=key)
        assert "environment" not in task and site.bare.ready(idle) == before + 1
        assert gateway.call("GET", f"/v1/tasks/{task['id']}").json == task
        # A worker would discard the message that the frozen broker may still receive.
        assert [site.redis.get(claim) for claim in site.redis.keys(f"*chard-attempt-{task['id']}")] == ["-1"]
        if has_key:
            assert send(gateway, body, headers=key) == task and site.bare.ready(idle) == before + 1
        proxy.cut()


@pytest.mark.limit(300)
def test_every_key_runs_once_while_replicas_are_killed(site, tmp_path, tell):
    runs = tmp_path / "runs"
    is_over = threading.Event()
    accepted = {}
    ports = [own_port(), own_port()]
    with contextlib.ExitStack() as stack:
        replicas = [stack.enter_context(site.gateway(port=port, timeout="1s")) for port in ports]

        def client(turn):
            while not is_over.is_set():
                key = uuid.uuid4().hex
                body = {"task": "examples.append", "kwargs": {"path": str(runs), "line": key}}
                while key not in accepted:
                    turn += 1
                    with contextlib.suppress(OSError, HTTPException):
                        response = replicas[turn % 2].call("POST", "/v1/tasks", body, headers={"Idempotency-Key": key})
                        assert response.status in (200, 202, 409, 503), response
                        if response.status < 300:
                            accepted[key] = response.json["id"]

        with ThreadPoolExecutor(24) as pool:
            clients = [pool.submit(client, number) for number in range(24)]
            try:
                for kill in range(10):
                    wanted = len(accepted) + 150
                    eventually(lambda wanted=wanted: len(accepted) >= wanted, 60, what="more accepted tasks")
                    replicas[kill % 2].process.kill()
                    replicas[kill % 2] = stack.enter_context(site.gateway(port=ports[kill % 2], timeout="1s"))
            finally:
                is_over.set()
            for done in clients:
                done.result()

        def state(id):
            """After a stall of more than its timeout, the gateway replies with 503."""
            response = replicas[0].call("GET", f"/v1/tasks/{id}", headers=WAIT)
            return response.status != 503 and response.json["state"]

        for id in accepted.values():
            assert eventually(lambda id=id: state(id), what="a reply about the task") == "SUCCESS"
    eventually(lambda: site.bare.ready("work") == 0, what="an empty queue")
    worker = site.workers.all[0]
    worker.stop()
    assert sorted(runs.read_text().split()) == sorted(accepted)
    assert len(set(accepted.values())) == len(accepted)
    tell(f"{len(accepted)} keys, {worker.log().count('was published twice')} second messages discarded")
