"""Starts tasks through the app's view, and prints their results as JSON."""

import json

from site_app import celery_app, flask_app


def start(name, *args):
    return celery_app.AsyncResult(flask_app.test_client().post(f"/{name}", json=args).json["id"])


def outcome(result):
    value = result.get(timeout=60, propagate=False)
    return result.state, repr(value)


forgotten = start("forgotten")
calls = [("greet", "Ada"), ("greet", "Bob"), ("retried",), ("setting", "MISSING")]
print(json.dumps([*(outcome(start(*call)) for call in calls), forgotten.state]))
