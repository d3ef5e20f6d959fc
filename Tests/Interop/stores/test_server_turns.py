"""Calls in flight to a model server are bounded over all workers. ServerTurnTests.swift has their order."""
import time
import uuid

import pytest
from conftest import CHARD
from support import catalogue
from support.models_under_test import ModelServer
from support.waiting import eventually

pytestmark = pytest.mark.chard
WAIT = 60
LIMIT = 4


def test_two_workers_share_the_bound_and_waiting_costs_no_time_limit(worker, queue, make_app, services, redis):
    model = ModelServer(services, 1)
    model.mend()
    queues = {queue: catalogue.queue(["*"], concurrency=8, retry={"max_retries": 0}, fair={"key": "tenant_id"})}
    top = {"inference": {"instances": [{"url": model.url, "max_calls": 1}], "timeout": "60s"}}
    for _ in range(2):
        worker(queues, top=top, program=[CHARD, "worker"])
    app = make_app(queue)

    def generate(prompt=None, **options):
        arguments = {"model": "chard-test", "prompt": prompt or uuid.uuid4().hex, "cache": True}
        return app.send_task("ai.inference.generate", kwargs=arguments, headers={"tenant_id": 1}, **options)

    def embed(**options):
        return app.send_task("ai.inference.embed", ("all-minilm", [uuid.uuid4().hex]), **options)

    known = uuid.uuid4().hex
    generate(known).get(timeout=WAIT)
    embed().get(timeout=WAIT)
    try:
        model.change(mode="hang")
        generate()
        embed()
        eventually(lambda: model.report()["active"] == 2, WAIT, what="one completion and one embedding")
        results = [task(soft_time_limit=LIMIT) for task in [generate] * 10 + [embed] * 4]
        sent_at = time.monotonic()

        assert generate(known).get(timeout=WAIT)["cached"]
        eventually(lambda: any(redis.zcard(key) == 2 for key in redis.scan_iter("chard-flow-*busy")), WAIT,
                   what="both waits to be reported")
        eventually(lambda: time.monotonic() > sent_at + LIMIT + 1, WAIT, what="the time limits to pass")
        assert {result.state for result in results} == {"PENDING"}
        assert model.report()["active"] == 2

        model.change(mode="ok")
        for result in results:
            result.get(timeout=WAIT)
    finally:
        model.mend()
