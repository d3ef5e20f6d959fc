"""Examples/helpdesk: a program with its own Swift tasks, against real shards, vector stores and model servers."""
import json
import random
import uuid
from pathlib import Path

import pytest
from conftest import EXAMPLE_WORKER
from support import catalogue
from support.services import ROOT
from support.store_sections import sections  # noqa: F401
from support.waiting import eventually

pytestmark = pytest.mark.chard

HELPDESK = str(Path(EXAMPLE_WORKER).with_name("helpdesk-worker"))
WAIT = 60
ARTICLES = [
    {"id": "invoice", "title": "Invoices", "text": "Invoices are sent on the first day of each month."},
    {"id": "password", "title": "Passwords", "text": "To reset a forgotten password, open Settings."},
]


@pytest.fixture
def helpdesk(worker, queue, make_app, sections, chard, tmp_path):  # noqa: F811
    """helpdesk(**top) starts the worker as the stack does, and returns send(task, *args, **options)."""
    def start(**top):
        queues = {queue: catalogue.queue(["*"], concurrency=2, retry={"max_retries": 1})}
        chard("shards", "migrate", "--config", catalogue.write(tmp_path / "migrate.yaml", queues, **sections),
              env={"CHARD_SHARDS_MIGRATIONS": str(ROOT / "Examples/helpdesk/migrations")})
        worker(queues, program=[HELPDESK, "worker"], top={**sections, **top})
        app = make_app(queue)

        def send(task, *args, **options):
            return app.send_task(task, args, **options)

        send.app = app
        return send

    return start


def test_its_tasks_and_the_built_in_ones_share_the_stores(helpdesk, bare, queue):
    send = helpdesk()
    tenant = 100_000 + random.randrange(99_999)
    task_id = str(uuid.uuid4())
    for _ in range(2):                                            # the second time, as after a crash
        added = send("data.processing.add_articles", tenant, ARTICLES, task_id=task_id)
        assert added.get(timeout=WAIT) == 2
        added.forget()
    for _ in range(2):
        rated = send("data.processing.rate_article", tenant, "invoice", 4, task_id=task_id)
        assert rated.get(timeout=WAIT) == {"count": 1, "average": 4}
        rated.forget()
    assert send("ai.training.reindex", tenant).get(timeout=WAIT) == 2
    found = send("data.processing.search", tenant, "articles", "When do I pay?").get(timeout=WAIT)["matches"]
    assert (found[0]["id"], found[0]["metadata"]) == ("invoice", {"title": "Invoices"})
    reply = send("ai.inference.answer", tenant, "I cannot log in", "chard-test").get(timeout=WAIT)
    assert reply["sources"] == ["password", "invoice"] and reply["text"]
    assert send("ai.inference.answer", tenant + 1, "I cannot log in", "chard-test").get(timeout=WAIT)["sources"] == []
    with pytest.raises(LookupError, match="not assigned to a server"):
        send("system.health.tenant", 900_000).get(timeout=WAIT)

    task_id = str(uuid.uuid4())                                   # as PHP writes it
    bare.publish(queue, json.dumps([[tenant], [], []]), {"task": "system.health.tenant", "id": task_id},
                 content_type="application/json; charset=utf-8")
    assert send.app.AsyncResult(task_id).get(timeout=WAIT) == {"has_articles": True}
    assert send("data.processing.delete_tenant", tenant).get(timeout=WAIT)["rows"] == 3


@pytest.mark.faults
def test_an_edit_is_applied_once_during_an_outage_of_the_vector_stores(helpdesk, services):
    send = helpdesk()
    tenant = random.randrange(100_000)
    send("data.processing.add_articles", tenant, ARTICLES).get(timeout=WAIT)
    for store in ("chroma1", "chroma2"):
        services("kill", store)
    try:
        edit = send("data.processing.edit_article", tenant, "invoice", "Pay by card.")
        eventually(lambda: edit.state == "RETRY", WAIT)
    finally:
        for store in ("chroma1", "chroma2"):
            services("start", store)
    text = ARTICLES[0]["text"] + "\nPay by card."
    assert edit.get(timeout=WAIT) == text
    assert send("data.processing.edit_article", tenant, "invoice", "Thanks.").get(timeout=WAIT) == text + "\nThanks."


@pytest.mark.faults
def test_its_tasks_wait_for_a_dead_shard_unless_they_allow_no_retry(helpdesk, services):
    send = helpdesk(tasks={"system.health.tenant": {"retry": {"max_retries": 0}},
                           "data.processing.add_articles": {"pool": "processes"}})
    tenant = random.randrange(100_000)
    services("kill", "postgres1")
    try:
        waiting = [send("data.processing.add_articles", tenant, ARTICLES), send("ai.training.reindex", tenant + 1)]
        with pytest.raises(ConnectionError, match="server a is not available"):
            send("system.health.tenant", tenant).get(timeout=WAIT)
        assert send("system.health.tenant", 100_000 + tenant).get(timeout=WAIT) == {"has_articles": False}
        eventually(lambda: all(result.state == "RETRY" for result in waiting), WAIT)
    finally:
        services("start", "postgres1")
    assert [result.get(timeout=WAIT) for result in waiting] == [2, 0]


def test_check_covers_shards_vector_stores_and_model_servers(chard, sections, tmp_path):  # noqa: F811
    kinds = ("shard", "vector", "model", "embedding")

    def check(settings):
        config = catalogue.write(tmp_path / "queues.yaml", {"processing": {}}, **settings)
        findings = json.loads(chard("check", "--json", "--config", config, status=None)[0])
        return {one["what"]: one["state"] for one in findings if one["what"].startswith(kinds)}

    chard("shards", "migrate", "--config", catalogue.write(tmp_path / "migrate.yaml", {"processing": {}}, **sections))
    servers = ["shard a", "shard b", "vector store one", "vector store two", "model server"]
    assert check(sections) == dict.fromkeys(servers, "ok")
    assert check({"inference": {**sections["inference"], "embedding_model": "nope"}})["embedding model"] == "problem"
    dead = {"shards": {"servers": {"a": {"url": "postgres://postgres@127.0.0.1:1/gone", "tenants": "0..9"}}},
            "vectors": {"stores": {"one": {"url": "chroma://127.0.0.1:1"}}},
            "inference": {"instances": ["http://127.0.0.1:1"]}}
    assert check(dead) == dict.fromkeys(["shard a", "vector store one", "model server"], "problem")
