"""Runs a task through the HTTP gateway, with nothing but Python's standard library.

    KEY=$(chard gateway keys create shop) python Examples/gateway_client.py http://127.0.0.1:8080

The exit status is 1 if a response is not the expected one.
"""
import json
import os
import sys
import urllib.error
import urllib.request
import uuid
from typing import Any

URL = sys.argv[1] if len(sys.argv) > 1 else "http://127.0.0.1:8080"


def send(task: str, key: str, **kwargs: object) -> tuple[int, dict[str, Any]]:
    """Sends a task and waits for its result. Repeating the call with the same key does not run the task again."""
    headers = {"Authorization": f"Bearer {os.environ['KEY']}", "Content-Type": "application/json",
               "Idempotency-Key": key, "Prefer": "wait=30"}
    request = urllib.request.Request(f"{URL}/v1/tasks", json.dumps({"task": task, "kwargs": kwargs}).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=40) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


order = f"order-{uuid.uuid4()}"
status, first = send("ai.inference.echo", key=order, value="hello")
print("ai.inference.echo:", status, first.get("result") or first)
_, again = send("ai.inference.echo", key=order, value="hello")
is_same = again.get("id") == first.get("id")
print("the same request again:", "the same task" if is_same else again)
denied, problem = send("system.health.ping", key=f"{order}-ping")
print("a task that this client may not send:", denied, problem.get("detail"))
sys.exit(0 if first.get("result") == "hello" and is_same and denied == 403 else 1)
