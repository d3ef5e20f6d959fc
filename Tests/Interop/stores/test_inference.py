"""ai.inference.*: generate, chat and embed by way of two model servers that break in every way."""
import hashlib
import json
import math
import struct
import time
import uuid

import pytest

from conftest import CHARD
from support import catalogue
from support.models_under_test import ModelServer
from support.waiting import eventually

WAIT = 30
pytestmark = pytest.mark.chard
#: Everything quick, so that a test sees in a second what takes a minute in earnest; but models may be slow here.
QUICK = {"timeout": "20s", "health_interval": "200ms", "progress_interval": "50ms",
         "breaker": {"window": "10s", "min_calls": 4, "open_for": "1s"}}
#: For a test that waits for a timeout. On a busy machine the healthy server can miss it too, so tasks keep retrying.
HANGING = {"timeout": "3s", "load_timeout": "3s", "retry": {"max_retries": 100, "backoff": ["300ms"]}}


@pytest.fixture
def models(services):
    """Both servers, well and with nothing counted, before and after."""
    servers = [ModelServer(services, 1), ModelServer(services, 2)]
    for server in servers:
        server.mend()
    yield servers
    for server in servers:
        server.mend()


@pytest.fixture
def start(worker, new_queue, models, redis):
    """start(key=value of the section inference) -> a worker; all workers of a test share their keys in Redis."""
    prefix = f"test:{uuid.uuid4().hex}:"
    name = new_queue()

    def make(queue=name, instances=None, retry=None, env=None, concurrency=128, **settings):
        inference = {**QUICK, "key_prefix": prefix, "instances": [one.url for one in models] if instances is None else instances, **settings}
        settings = {"routes": ["ai.inference.*"], "concurrency": concurrency, "prefetch": 512,
                    "retry": retry or {"max_retries": 5, "backoff": ["300ms"]}}
        process = worker({queue: catalogue.queue(**settings)}, top={"inference": inference}, program=[CHARD, "worker"],
                         env=env)
        process.queue = queue
        return process

    make.prefix = prefix
    yield make
    for key in redis.scan_iter(prefix + "*", count=1000):
        redis.delete(key)


@pytest.fixture
def send(make_app):
    app = make_app()

    def make(worker, task, headers=None, **arguments):
        return app.send_task(f"ai.inference.{task}", kwargs=arguments, queue=worker.queue, headers=headers)
    return make


def text():
    """A prompt that no cache knows."""
    return f"prompt {uuid.uuid4().hex}"


def close_to(found, wanted):
    return len(found) == len(wanted) and all(math.isclose(a, b, abs_tol=1e-5) for a, b in zip(found, wanted))


# --- answers ----------------------------------------------------------------------------------------------------------

def test_generate_chat_and_embed_answer_as_the_model_does(start, send, models):
    worker = start()
    prompt = text()
    answer = send(worker, "generate", model="chard-test", prompt=prompt, options={"seed": 7}).get(timeout=WAIT)
    assert answer["text"] == models[0].generated(prompt, seed=7)
    assert answer["tokens"] == {"prompt": 2, "answer": len(answer["text"].split())}
    assert (answer["model"], answer["finish_reason"], answer["cached"]) == ("chard-test", "stop", None)
    assert answer["instance"] in [one.url for one in models]
    assert 0 < answer["timings"]["first_token_ms"] <= answer["timings"]["total_ms"]

    messages = [{"role": "system", "content": "be brief"}, {"role": "user", "content": text()}]
    answer = send(worker, "chat", model="chard-test", messages=messages, options={"num_predict": 3}).get(timeout=WAIT)
    assert answer["message"]["role"] == "assistant" and len(answer["message"]["content"].split()) == 3
    assert answer["finish_reason"] == "length" and "text" not in answer

    texts = [text(), "Grüße, 東京 😀", "a" * 2000]
    answer = send(worker, "embed", model="all-minilm", texts=texts).get(timeout=WAIT)
    assert answer["dimensions"] == 384 and answer["cached"] is None and answer["hits"] == 0
    assert all(close_to(*pair) for pair in zip(answer["embeddings"], models[0].embedded(texts)))


def test_an_instance_may_speak_openai(start, send, models):
    models[0].change(api_key="sesame")
    worker = start(instances=[{"url": models[0].url + "/v1/", "api": "openai", "api_key": "sesame"}])
    prompt = text()
    answer = send(worker, "generate", model="chard-test", prompt=prompt).get(timeout=WAIT)
    assert answer["text"] == models[1].generated(f"user: {prompt}") and answer["instance"] == models[0].url + "/v1"
    assert answer["tokens"]["answer"] == len(answer["text"].split())
    answer = send(worker, "chat", model="chard-test", messages=[{"role": "user", "content": prompt}],
                  options={"num_predict": 2}).get(timeout=WAIT)
    assert len(answer["message"]["content"].split()) == 2
    answer = send(worker, "generate", model="chard-test", prompt=prompt, options={"num_predict": 0, "num_ctx": 512})
    assert answer.get(timeout=WAIT)["finish_reason"] == "stop"
    worker.wait_for_log("ignores the option num_ctx", WAIT)
    answer = send(worker, "embed", model="all-minilm", texts=[prompt]).get(timeout=WAIT)
    assert close_to(answer["embeddings"][0], models[1].embedded([prompt])[0])
    assert "sesame" not in worker.log()


WRONG = [
    ("generate", {"model": "nope", "prompt": "x"}, r'unknown model "nope"; available: all-minilm, chard-test$'),
    ("embed", {"model": "nope", "texts": ["x"]}, r'unknown model "nope"; available: all-minilm, chard-test$'),
    ("generate", {"model": "", "prompt": "x"}, "model must not be empty"),
    ("generate", {"model": "chard-test", "prompt": ""}, "prompt must not be empty"),
    ("generate", {"model": "chard-test", "prompt": "x" * 2001}, "2001 bytes, more than the 2000 that max_prompt allows"),
    ("generate", {"model": "chard-test", "prompt": "x", "options": {"seed": "1"}}, 'option "seed" must be an integer'),
    ("generate", {"model": "chard-test", "prompt": "x", "options": {"sead": 1}}, 'unknown option "sead"; known options: .*seed'),
    ("generate", {"model": "chard-test", "prompt": "x", "options": "hot"}, "options must be a map"),
    ("generate", {"model": "all-minilm", "prompt": "x"}, "does not support generate"),
    ("chat", {"model": "chard-test", "messages": []}, "messages must not be empty"),
    ("chat", {"model": "chard-test", "messages": "hello"}, "messages must be a list"),
    ("chat", {"model": "chard-test", "messages": [{"role": "boss", "content": "x"}]}, r"messages\[0\].role must be"),
    ("chat", {"model": "chard-test", "messages": [{"role": "user"}]}, r"messages\[0\].content must be a string"),
    ("chat", {"model": "chard-test", "messages": [{"role": "assistant", "tool_calls": [1]}]}, r"\[0\].tool_calls must be a list"),
    ("chat", {"model": "chard-test", "messages": [{"role": "user", "content": "x"}], "tools": [{}]}, r"tools\[0\] must be"),
    ("chat", {"model": "chard-test", "messages": [], "history_tokens": 5}, "history_tokens needs a session_id"),
    ("chat", {"model": "chard-test", "messages": [], "session_id": ["x"]}, "session_id must be a string"),
    ("generate", {"model": "chard-test", "prompt": "x", "think": "off"}, "think must be true, false"),
    ("embed", {"model": "all-minilm", "texts": []}, "texts must not be empty"),
    ("embed", {"model": "all-minilm", "texts": ["x", ""]}, r"texts\[1\] must not be empty"),
    ("embed", {"model": "all-minilm", "texts": ["x"] * 6}, "6 texts are more than the 5 that max_texts allows"),
    ("embed", {"model": "chard-test", "texts": ["x"]}, "does not support embeddings"),
]


def test_what_the_sender_did_wrong_is_told_at_once(start, send, models):
    worker = start(max_prompt=2000, max_texts=5)
    results = [send(worker, task, **arguments) for task, arguments, _ in WRONG]
    for result, (_, _, message) in zip(results, WRONG):
        with pytest.raises(ValueError, match=message):
            result.get(timeout=WAIT)
    assert "retry" not in worker.log().lower()


def test_models_can_be_limited_and_there_may_be_no_instance(start, send, new_queue):
    worker = start(models=["all-minilm"])
    with pytest.raises(ValueError, match='unknown model "chard-test"; available: all-minilm$'):
        send(worker, "generate", model="chard-test", prompt="x").get(timeout=WAIT)
    send(worker, "embed", model="all-minilm:latest", texts=["x"]).get(timeout=WAIT)
    none = start(queue=new_queue(), instances=[])
    with pytest.raises(Exception, match=r"no model server is configured; add one to queues.yaml") as caught:
        send(none, "embed", model="all-minilm", texts=["x"]).get(timeout=WAIT)
    assert type(caught.value).__name__ == "InferenceNotConfigured"


def test_tokens_are_told_as_progress(start, send, models):
    for server in models:
        server.change(token_delay=0.03)
    worker = start()
    prompt = text()
    result = send(worker, "generate", model="chard-test", prompt=prompt)
    seen = []

    def look():
        meta = result.backend.get_task_meta(result.id)
        if meta["status"] == "PROGRESS" and meta["result"] not in seen:
            seen.append(meta["result"])
        return meta["status"] == "SUCCESS"

    eventually(look, WAIT, every=0.01, what="the answer")
    whole = result.get(timeout=WAIT)["text"]
    assert len(seen) >= 3
    assert [one["tokens"] for one in seen] == sorted(one["tokens"] for one in seen)
    for one in seen:
        assert whole.startswith(one["text"]) and one["attempt"] == 1 and one["instance"] in [s.url for s in models]
        assert one["tokens"] == len(one["text"].split())
    silent = send(worker, "generate", model="chard-test", prompt=text(), progress=False)
    states = set()
    eventually(lambda: states.add(silent.state) or silent.ready(), WAIT, every=0.01, what="the answer")
    assert "PROGRESS" not in states


def test_progress_does_not_flood_redis(start, send, models, redis):
    for server in models:
        server.change(token_delay=0.002)
    worker = start(progress_interval="1m")
    watcher = redis.pubsub()
    watcher.psubscribe("celery-task-meta-*")
    assert watcher.get_message(timeout=WAIT)["type"] == "psubscribe"
    send(worker, "generate", model="chard-test", prompt=text()).get(timeout=WAIT)
    states = []
    while "SUCCESS" not in states:
        states.append(json.loads(watcher.get_message(timeout=WAIT)["data"])["status"])
    watcher.close()
    assert states.count("PROGRESS") <= 1


# --- caches, sharing, batches -------------------------------------------------------------------------------------------

def test_an_answer_is_kept_here_and_for_other_workers(start, send, models, new_queue):
    first, second = start(), start(queue=new_queue())
    arguments = {"model": "chard-test", "prompt": text(), "options": {"seed": 1, "top_k": 5}}
    reordered = {**arguments, "options": {"top_k": 5, "seed": 1}}
    fresh = send(first, "generate", **arguments).get(timeout=WAIT)
    local = send(first, "generate", **reordered).get(timeout=WAIT)
    shared = send(second, "generate", **arguments).get(timeout=WAIT)
    after = send(second, "generate", **arguments).get(timeout=WAIT)
    assert [one["cached"] for one in (fresh, local, shared, after)] == [None, "local", "redis", "local"]
    assert len({(one["text"], one["instance"], one["tokens"]["answer"]) for one in (fresh, local, shared, after)}) == 1
    assert sum(one.calls() for one in models) == 1
    other = send(first, "generate", **{**arguments, "options": {"seed": 2}}).get(timeout=WAIT)
    again = send(first, "generate", **arguments, cache=False).get(timeout=WAIT)
    assert (other["cached"], again["cached"]) == (None, None) and again["text"] == fresh["text"] != other["text"]
    assert sum(one.calls() for one in models) == 3


def test_tenants_and_clients_do_not_share_the_cache(start, send):
    worker = start()
    owners = [{}, {"tenant_id": 7}, {"tenant_id": 8}, {"tenant_id": 7, "chard_client": "shop"}, {"tenant_id": 7}]
    for task, kwargs in (
        ("generate", {"model": "chard-test", "prompt": "Whose tea?", "options": {"seed": 7}}),
        ("embed", {"model": "all-minilm", "texts": ["whose tea"]}),
    ):
        found = [send(worker, task, headers=one, **kwargs).get(timeout=WAIT)["cached"] for one in owners]
        assert found == [None, None, None, None, "local"]


def test_answers_that_earlier_releases_have_cached_are_found(start, send, models, redis):
    def keep(text, value):
        redis.set(f"{start.prefix}cache:{hashlib.sha256(text.encode()).hexdigest()}", value)

    answer = '{"u":4672,"f":169,"i":"http://gone","c":{"text":"in the pot","finishReason":"stop"}}'
    keep('["Chard-Test:latest",{"seed":7},null,"prompt","Where is the tea?",null]', answer)
    keep('["chard-test:latest",{"seed":7},null,"messages",[{"content":"a/b","role":"user"}]]', answer)
    keep("embed\0All-MiniLM:latest\0tea", struct.pack("<2f", 0.5, 0.25))
    worker, seeded = start(), {"options": {"seed": 7}}
    prompt = {"model": "Chard-Test", "prompt": "Where is the tea?", **seeded}
    found = [send(worker, "generate", **prompt).get(timeout=WAIT) for _ in range(2)]
    assert [(one["text"], one["cached"]) for one in found] == [("in the pot", "redis"), ("in the pot", "local")]
    chat = send(worker, "chat", model="chard-test", messages=[{"role": "user", "content": "a/b"}], **seeded)
    assert chat.get(timeout=WAIT)["message"]["content"] == "in the pot"
    assert send(worker, "embed", model="All-MiniLM", texts=["tea"]).get(timeout=WAIT)["embeddings"] == [[0.5, 0.25]]
    assert sum(one.calls() for one in models) == 0


def test_hits_are_counted_as_metrics(start, send, redis):
    def counted():
        def total(metric):                          # of all nodes, what they added (and, for counters, never take away)
            return sum(int(value) for value in redis.hvals(f"metrics:inference:{metric}"))
        return {metric: total(metric) for metric in ("requests", "local_hits", "redis_hits", "upstream_calls")}

    worker, before = start(), counted()
    arguments = {"model": "chard-test", "prompt": text(), "cache": True}
    for _ in range(4):
        send(worker, "generate", **arguments).get(timeout=WAIT)
    wanted = {"requests": 4, "local_hits": 3, "redis_hits": 0, "upstream_calls": 1}
    eventually(lambda: {name: value - before[name] for name, value in counted().items()} == wanted,
               what="the metrics in Redis")


def test_health_names_an_instance_that_is_away(start, make_app, models, new_queue):
    worker = start()
    models[0].kill()
    report = make_app().send_task("system.health.check", queue=worker.queue).get(timeout=WAIT)
    assert report["checks"][f"inference:{models[1].url}"]["ok"], report
    assert not report["checks"][f"inference:{models[0].url}"]["ok"], report


def test_vectors_are_kept_text_by_text(start, send, models, new_queue):
    # Two texts go when both are there: on a busy machine the usual 5 ms may pass between them.
    first, second = start(batch={"max_texts": 2, "max_delay": "2s"}), start(queue=new_queue())
    one, two, three = text(), text(), text()
    fresh = send(first, "embed", model="all-minilm", texts=[one, two]).get(timeout=WAIT)
    mixed = send(first, "embed", model="all-minilm", texts=[three, two, one, two]).get(timeout=WAIT)
    assert (fresh["cached"], fresh["hits"], mixed["cached"], mixed["hits"]) == (None, 0, None, 3)
    assert mixed["embeddings"][1:] == [fresh["embeddings"][1], fresh["embeddings"][0], fresh["embeddings"][1]]
    shared = send(second, "embed", model="all-minilm", texts=[two, three]).get(timeout=WAIT)
    assert (shared["cached"], shared["hits"], shared["instance"]) == ("redis", 2, None)
    assert shared["embeddings"] == [mixed["embeddings"][1], mixed["embeddings"][0]]
    assert sorted(sum((one.report()["batches"] for one in models), [])) == [1, 2]


def test_kept_answers_end_with_their_time(start, send, models):
    worker = start(cache={"local_ttl": "100ms", "redis_ttl": "700ms"})
    arguments = {"model": "chard-test", "prompt": text(), "cache": True}
    assert send(worker, "generate", **arguments).get(timeout=WAIT)["cached"] is None
    found = eventually(lambda: (answer := send(worker, "generate", **arguments).get(timeout=WAIT))["cached"] != "local"
                       and answer, what="an answer that is not from the worker's memory")
    assert found["cached"] in ("redis", None)
    eventually(lambda: send(worker, "generate", **arguments).get(timeout=WAIT)["cached"] is None, every=0.2,
               what="an answer made anew")


def test_equal_requests_at_once_are_one_call(start, send, models):
    for server in models:
        server.change(delay=0.3)
    worker = start()
    arguments = {"model": "chard-test", "prompt": text(), "cache": True}
    results = [send(worker, "generate", **arguments) for _ in range(100)]
    answers = [result.get(timeout=WAIT) for result in results]
    assert len({one["text"] for one in answers}) == 1
    assert sum(one.calls() for one in models) == 1
    assert sum(not one["shared"] and one["cached"] is None for one in answers) == 1


def test_embeddings_of_many_tasks_go_together_and_each_gets_its_own(start, send, models):
    worker = start(batch={"max_texts": 50, "max_delay": "2s"})         # however slowly they are sent
    texts = [text() for _ in range(100)]
    results = [send(worker, "embed", model="all-minilm", texts=[one]) for one in texts]
    found = [result.get(timeout=WAIT) for result in results]
    batches = sum((one.report()["batches"] for one in models), [])
    assert sum(batches) == 100 and len(batches) <= 20, batches
    direct = models[0].embedded(texts)
    assert all(close_to(one["embeddings"][0], vector) for one, vector in zip(found, direct))


# --- conversations ------------------------------------------------------------------------------------------------------

def test_a_conversation_stays_with_its_instance_and_a_redelivery_adds_nothing(start, make_app, models, redis):
    worker, session = start(env={"CHARD_STATE_COMPRESS_ABOVE": "1MiB"}), f"chat-{uuid.uuid4().hex}"
    app, key = make_app(), f"session:{session}:data"
    redis.set(key, '1 plain 0000000000000000\n{"user": "ada", "\\u00e9": 1, "e\\u0301": "\\ud83d"}', ex=600)

    def say(words, **options):
        arguments = {"model": "chard-test", "session_id": session, "messages": [{"role": "user", "content": words}]}
        return app.send_task("ai.inference.chat", kwargs=arguments, queue=worker.queue, **options)

    def stored():
        return json.loads(redis.get(key).partition("\n")[2])

    answers = [say(words).get(timeout=WAIT) for words in ("one", "two")]
    last = say("three")
    answers.append(last.get(timeout=WAIT))
    assert len({answer["instance"] for answer in answers}) == 1
    before = stored()
    assert (before["user"], before["\u00e9"], before["e\u0301"]) == ("ada", 1, "\ud83d")
    assert [exchange["messages"][-1] for exchange in before["chat"]["exchanges"]] == [one["message"] for one in answers]

    # As if the worker had died between writing the session and storing the result, so that its write is not marked as done.
    worker.stop()
    redis.delete(f"celery-task-meta-{last.id}")
    [log] = redis.keys(f"*{session}*:writes")
    redis.lset(log, 1, redis.lindex(log, 1).removesuffix("d") + "f")
    say("three", task_id=last.id)
    with app.connection_for_read() as connection:
        eventually(lambda: connection.default_channel.basic_get(worker.queue), what="the message")
    worker = start()
    again = make_app().AsyncResult(last.id).get(timeout=WAIT)
    assert (again["message"], again["history"]) == (answers[2]["message"], answers[2]["history"])
    assert stored() == before and sum(one.calls() for one in models) == 3

    redis.set(key, '9 plain 0000000000000000\n{"chat": "mine"}', ex=600)
    with pytest.raises(ValueError, match="is not a conversation"):
        say("four").get(timeout=WAIT)


def test_a_conversation_stays_within_max_prompt_and_stays_deleted(start, send, models, redis):
    worker, session = start(max_prompt=2000, timeout="5m"), f"chat-{uuid.uuid4().hex}"

    def say(words):
        return send(worker, "chat", model="chard-test", session_id=session, messages=[{"role": "user", "content": words}])

    assert [say("x" * 1200).get(timeout=WAIT)["history"]["dropped"] for _ in range(2)] == [0, 2]

    for server in models:
        server.restore()
        server.change(mode="hang", after_tokens=0)
    reply = say("slow")
    busy = eventually(lambda: next((one for one in models if one.calls()), None), WAIT, what="the call")
    assert redis.delete(f"session:{session}:data")
    # The request moves on to the other instance.
    for server in sorted(models, key=lambda one: one is busy):
        server.change(mode="ok")
    assert reply.get(timeout=WAIT)["history"]["deleted"] is True
    assert not redis.exists(f"session:{session}:data")


# --- instances that fail -------------------------------------------------------------------------------------------------

def test_work_is_spread_by_what_is_outstanding(start, send, models):
    models[0].change(mode="hang")
    worker = start(instances=[{"url": one.url, "max_calls": 3} for one in models])

    def generate():
        return send(worker, "generate", model="chard-test", prompt=text())

    def outstanding():
        return [one.report()["active"] for one in models]

    results = [generate(), generate()]
    eventually(lambda: outstanding() == [1, 0] and any(one.ready() for one in results), what="one stuck, one answered")
    # The slow one still has its first, so what comes later goes to the other.
    assert [generate().get(timeout=WAIT)["instance"] for _ in range(4)] == [models[1].url] * 4
    models[1].change(mode="hang")
    results += [generate() for _ in range(5)]
    eventually(lambda: outstanding() == [3, 3], what="as many at each")
    assert [one.calls() for one in models] == [3, 8]
    for one in models:
        one.change(mode="ok")
    assert all(result.get(timeout=WAIT)["text"] for result in results)


def test_requests_of_a_killed_instance_move_on(start, send, models):
    """It dies in the middle of its answers."""
    models[0].change(mode="hang", after_tokens=3)
    worker = start()
    prompts = [text() for _ in range(20)]
    results = [send(worker, "generate", model="chard-test", prompt=prompt) for prompt in prompts]
    eventually(lambda: sum(result.state == "SUCCESS" for result in results) + models[0].report()["active"] == 20,
               what="all to be answered or stuck")
    assert models[0].report()["active"] >= 1
    models[0].kill()
    for prompt, result in zip(prompts, results):
        answer = result.get(timeout=WAIT)
        assert answer["text"] == models[1].generated(prompt) and answer["instance"] == models[1].url


@pytest.mark.parametrize("fault", ["cut", "garbage", "long_line", "hang", "status"])
@pytest.mark.parametrize("tokens", [0, 3])
def test_a_broken_instance_costs_nobody_an_answer(start, send, models, fault, tokens):
    models[1].embedded(["loads the model"])
    models[0].change(mode=fault, after_tokens=tokens, status=503)
    worker = start(**HANGING if fault == "hang" else {"load_timeout": "20s"})
    prompts = [text() for _ in range(6)]
    results = [send(worker, "generate", model="chard-test", prompt=prompt) for prompt in prompts]
    results += [send(worker, "embed", model="all-minilm", texts=[prompt]) for prompt in prompts]
    for prompt, result in zip(prompts, results[:6]):
        answer = result.get(timeout=WAIT)
        assert answer["text"] == models[1].generated(prompt) and answer["instance"] == models[1].url
    for prompt, result in zip(prompts, results[6:]):
        assert close_to(result.get(timeout=WAIT)["embeddings"][0], models[1].embedded([prompt])[0])


def test_a_loading_instance_is_waited_for(start, send, models):
    worker = start(instances=[{"url": models[0].url + "/v1", "api": "openai"}], retry={"max_retries": 0}, health_interval="1h")
    send(worker, "generate", model="chard-test", prompt=text()).get(timeout=WAIT)
    models[0].change(loading=True)
    result = send(worker, "generate", model="chard-test", prompt=text())
    eventually(lambda: models[0].calls() >= 2, what="the call that finds it loading")
    models[0].change(loading=False)
    assert result.get(timeout=WAIT)["text"]


@pytest.mark.heavy
def test_a_frozen_instance_is_left_after_its_time(start, send, models):
    worker = start(timeout="600ms", retry=HANGING["retry"])
    send(worker, "generate", model="chard-test", prompt=text()).get(timeout=WAIT)
    models[0].freeze()
    begin = time.monotonic()
    results = [send(worker, "generate", model="chard-test", prompt=text()) for _ in range(30)]
    assert {result.get(timeout=WAIT)["instance"] for result in results} == {models[1].url}
    assert time.monotonic() - begin < 3, "a failed health check, the timeout and one retry take about a second"


def test_tasks_wait_through_an_outage_without_a_retry(start, send, make_app, models, redis):
    """The worker starts during the outage, and its only slot stays free."""
    models[0].kill()
    worker = start(instances=[models[0].url], retry={"max_retries": 0}, concurrency=1)
    app, session, prompt = make_app(), f"chat-{uuid.uuid4().hex}", text()
    question = [{"role": "user", "content": "one"}]
    chat = send(worker, "chat", model="chard-test", session_id=session, messages=question)
    twins = [send(worker, "generate", model="chard-test", prompt=prompt, cache=True) for _ in range(2)]
    vectors, revoked = (send(worker, "embed", model="all-minilm", texts=[text()]) for _ in range(2))
    eventually(lambda: {one.state for one in (chat, *twins, vectors, revoked)} == {"RETRY"}, what="all tasks to wait")
    revoked.revoke()
    expiring = app.send_task("ai.inference.embed", ("all-minilm", [text()]), queue=worker.queue, expires=1)
    eventually(lambda: {revoked.state, expiring.state} == {"REVOKED"}, WAIT, what="two tasks to end during the outage")
    report = app.send_task("system.health.check", queue=worker.queue).get(timeout=WAIT)
    assert not report["checks"][f"inference:{models[0].url}"]["ok"], report

    models[0].start()
    assert {one.get(timeout=WAIT)["text"] for one in twins} == {models[0].generated(prompt)}
    assert vectors.get(timeout=WAIT)["dimensions"] == 384
    assert chat.get(timeout=WAIT)["history"]["messages"] == 0
    second = send(worker, "chat", model="chard-test", session_id=session, messages=question).get(timeout=WAIT)
    assert second["history"]["messages"] == 2
    assert worker.log().count("tasks that need this model server wait in the broker") == 1


def test_with_an_open_breaker_the_other_instance_answers(start, send, models):
    models[0].change(mode="status", status=500)
    worker = start(breaker={**QUICK["breaker"], "open_for": "1h"})
    for _ in range(20):
        send(worker, "generate", model="chard-test", prompt=text()).get(timeout=WAIT)
    worker.wait_for_log(f'{models[0].url}: the circuit breaker for "chard-test" is open', 10)
    calls = models[0].calls()
    for _ in range(10):
        answer = send(worker, "generate", model="chard-test", prompt=text()).get(timeout=WAIT)
        assert answer["instance"] == models[1].url
    assert models[0].calls() == calls


# --- settings ---------------------------------------------------------------------------------------------------------

def test_wrong_settings_are_told_with_their_place(chard, tmp_path):
    file = tmp_path / "queues.yaml"
    file.write_text("""\
inference:
  instances: [ftp://a, {url: "http://b:1", api: openal}, {api: ollama}, "http://user:secret@c"]
  timout: 5s
  breaker: {error_rate: 2}
queues: {inference: {routes: ["ai.inference.*"]}}
""")
    said = "".join(chard("check", "--config", file, status=1))
    for wanted in ("queues.yaml:2", "must be a URL such as http://localhost:11434", 'did you mean "openai"',
                   "inference.instances[2].url", 'did you mean "timeout"', "must be a number from 0.01 to 1"):
        assert wanted in said, said
    assert "secret" not in said
