"""Independent tools check the gateway against its OpenAPI document and against Standard Webhooks.

They have their own virtualenv, which `scripts/install tests` creates from scripts/requirements-gateway.txt.
"""
import json
import os
import subprocess

import pytest
from support.gateway import KEY
from support.gateway_site import BOSS, ECHO, SECRETS, running_site
from support.services import ROOT

TOOLS = ROOT / ".run" / "gateway-tools-venv" / "bin"
pytestmark = [
    pytest.mark.chard, pytest.mark.limit(900),
    pytest.mark.skipif(not (TOOLS / "schemathesis").exists(), reason="needs scripts/install tests"),
]
CHECKS = ("not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance,"
          "negative_data_rejection,unsupported_method,ignored_auth,use_after_free")

GENERATED_CLIENT = """
import sys
from chard_gateway_client import AuthenticatedClient
from chard_gateway_client.api.processes import (decide_process, get_process, list_processes, signal_process,
                                                start_process)
from chard_gateway_client.api.sessions import get_session, put_session
from chard_gateway_client.api.tasks import create_task, get_task
from chard_gateway_client.models import (JsonObject, Problem, ProcessDecision, ProcessRequest, ProcessSignal,
                                         ProcessStatus, SessionContent, TaskBatchRequest, TaskRequest)

shop, boss = (AuthenticatedClient(sys.argv[1], token=key) for key in sys.argv[2:])
echo = TaskRequest(task="ai.inference.echo", kwargs=JsonObject.from_dict({"value": "hello"}))
task = create_task.sync(client=shop, body=echo, idempotency_key="order-7")
assert get_task.sync(task.id, client=shop, prefer="wait=50").result == "hello"
assert create_task.sync(client=shop, body=echo, idempotency_key="order-7").id == task.id
batch = create_task.sync(client=shop, body=TaskBatchRequest(tasks=[echo, echo]), prefer="wait=50")
assert [one.result for one in batch.tasks] == ["hello", "hello"]
problem = get_task.sync("unknown", client=shop)
assert isinstance(problem, Problem) and problem.code == "not-found"

process = start_process.sync(client=shop, body=ProcessRequest(process="sale", input_=JsonObject.from_dict({"n": 1})))
decide_process.sync(process.id, client=boss, body=ProcessDecision(step="allow", approved=True))
signal_process.sync(process.id, client=shop, body=ProcessSignal(name="paid", value=5))
assert get_process.sync(process.id, client=shop, prefer="wait=50").output["paid"] == 5
assert process.id in [one.id for one in list_processes.sync(client=shop, status=ProcessStatus.COMPLETED).items]

put_session.sync("shop:generated", client=shop, body=SessionContent(value={"cart": [7]}))
assert get_session.sync("shop:generated", client=shop).value == {"cart": [7]}
"""

VERIFY = """
import json, sys
from standardwebhooks import Webhook, WebhookVerificationError

headers, body = json.loads(sys.argv[1]), sys.argv[2]
for secret in sys.argv[3:]:
    assert Webhook(secret).verify(body, headers)["data"]["result"] == "héllo"
    try:
        Webhook(secret).verify(body + " ", headers)
    except WebhookVerificationError:
        continue
    sys.exit("a changed body was accepted")
"""

#: Makes most generated requests get past the policy. Others keep their random names.
HOOKS = """
import os, zlib
import schemathesis


@schemathesis.hook
def map_case(context, case):
    body = case.body
    if not isinstance(body, dict) or zlib.crc32(repr(body).encode()) % 4 == 0:
        return case
    for item in [body, *(body["tasks"] if isinstance(body.get("tasks"), list) else [])]:
        for key, value in (("task", "ai.inference.echo"), ("process", "open"), ("webhook", os.environ["RECEIVER"])):
            if isinstance(item, dict) and isinstance(item.get(key), str) and 0 < len(item[key]) <= 200:
                item[key] = value
    return case
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory, services):
    with running_site(tmp_path_factory.mktemp("tools"), services) as site:
        yield site


def run(tool, *words, cwd, **env):
    done = subprocess.run([TOOLS / tool, *map(str, words)], cwd=cwd, capture_output=True, text=True, check=False,
                          env={"PATH": f"{TOOLS}:{os.environ['PATH']}", "NO_COLOR": "1", "PYTHONUTF8": "1", **env})
    assert done.returncode == 0, done.stdout[-20000:] + done.stderr[-4000:]
    return done.stdout + done.stderr


def test_schemathesis_finds_nothing(site, tmp_path, tell):
    definition = tmp_path / "open.yaml"
    definition.write_text("{process: open, version: 1.0.0, steps: {go: {wait: {signal: go}}}}")
    site.chard("process", "publish", definition, env={"CHARD_PROCESSES_URL": site.top["processes"]["url"]})
    (tmp_path / "hooks.py").write_text(HOOKS)
    # Its default list lacks 413, which a body with too many items can also earn.
    rejections = [400, 401, 403, 404, 405, 406, 409, 413, 415, 422, 428, 429, "5xx"]
    (tmp_path / "schemathesis.toml").write_text(f"[checks.negative_data_rejection]\nexpected-statuses = {rejections}\n")
    # Random requests cannot make anything connect elsewhere: the only task is an echo, and the only destination of
    # webhooks is the address of the test's receiver.
    url = site.hook()[1]
    shop = site.clients()["shop"]
    clients = {
        "fuzz": {"token": shop["token"], "tasks": ["ai.inference.echo"], "processes": ["open"], "sessions": ["*"],
                 "tenant": "*", "approve": ["*"], "webhooks": {"allow": [url], "secret": SECRETS[0]}},
        "idle": {"token": site.clients()["boss"]["token"]},
    }
    examples = os.environ.get("CHARD_TEST_EXAMPLES", "50")
    with site.gateway(clients, max_wait="1s") as gateway:
        # A stream of a resource that exists does not end, so a client without resources requests the streams.
        for key, selection in ((KEY, "--exclude-path-regex"), (BOSS, "--include-path-regex")):
            report = run("schemathesis", "run", f"{gateway.url}/openapi.json", "--url", gateway.url, selection,
                         "/events$", "-H", f"Authorization: Bearer {key}", "--checks", CHECKS, "--max-examples",
                         examples, "--max-redirects", "0", "--request-timeout", "60", "--generation-database", "none",
                         "--suppress-health-check", "all",
                         cwd=tmp_path, SCHEMATHESIS_HOOKS="hooks", PYTHONPATH=str(tmp_path), RECEIVER=url)
            tell(report.partition("Test cases:")[2].strip().splitlines()[0])
        for resource in ("tasks", "processes"):
            assert gateway.call("GET", f"/v1/{resource}").json["items"], "no generated request was accepted"


def test_a_generated_client_does_the_main_job(site, tmp_path):
    with site.gateway() as gateway:
        (tmp_path / "openapi.json").write_bytes(gateway.call("GET", "/openapi.json").body)
        run("openapi-python-client", "generate", "--path", "openapi.json", "--meta", "none", "--fail-on-warning",
            cwd=tmp_path)
        run("python", "-c", GENERATED_CLIENT, gateway.url, KEY, BOSS, cwd=tmp_path)


def test_standardwebhooks_verifies_the_signatures(site, tmp_path):
    hook, url = site.hook()
    with site.gateway() as gateway:
        gateway.call("POST", "/v1/tasks", {**ECHO, "webhook": url})
        [(headers, body)] = site.received(hook)
    run("python", "-c", VERIFY, json.dumps(headers), body.decode(), *SECRETS, cwd=tmp_path)
