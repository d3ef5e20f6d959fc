"""Machine-readable logs: one line for each event, with its context."""
import json
import re
from collections.abc import Callable

import pytest
from celery import Celery
from conftest import Workers
from support.waiting import eventually

pytestmark = pytest.mark.chard


@pytest.mark.parametrize("format", ["json", "logfmt"])
def test_each_line_says_which_task_and_where(worker: Workers, new_queue: Callable[[], str],
                                             make_app: Callable[..., Celery], format: str) -> None:
    queue = new_queue()
    process = worker(queue, options=("--log-format", format, "-n", "node1@%h"))
    failing = make_app(queue).send_task("examples.fail", ("two\nlines",))
    failing.get(timeout=30, propagate=False)

    def logged() -> dict[str, str] | None:
        for line in process.log().splitlines():
            if "raised unexpected" not in line:
                continue
            if format == "json":
                return json.loads(line)
            pairs = re.findall(r'(\w+)=("(?:[^"\\]|\\.)*"|\S+)', line)
            assert " ".join("=".join(pair) for pair in pairs) == line
            return {key: value.strip('"') for key, value in pairs}
        return None

    line = eventually(logged, 20, what="the line of the failure")
    assert line["task_id"] == failing.id and line["task_name"] == "examples.fail" and line["level"] == "ERROR"
    assert line["attempt"] == "1" and line["queue"] == queue and line["worker"].startswith("node1@")
    assert "Traceback" in line["message"]
