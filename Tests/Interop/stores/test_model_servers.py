"""The contract of a model server, as a caller of ai.inference.* sees it.

`make test` runs it against the stand-in's two APIs, and `make test-versions` against Ollama and llama.cpp, so the
stand-in cannot drift. The real model is tiny: prompts teach by example, and answers are a few tokens long.
"""
import json
import math
import os
import uuid

import pytest
from celery import Celery
from conftest import CHARD, Workers, close, remove
from support import catalogue
from support.models_under_test import ModelServer

pytestmark = [pytest.mark.chard, pytest.mark.limit(300)]
MODELS = ["smollm2", "smollm2-thinking", "all-minilm"]
SERVERS = ["stand-in-ollama", "stand-in-openai", *(pytest.param(name, marks=pytest.mark.versions)
                                                   for name in ("ollama", "llama.cpp"))]
TOOLS = [{"type": "function", "function": {"name": "add_numbers", "description": "Adds two numbers.", "parameters": {
    "type": "object", "properties": {"a": {"type": "integer"}, "b": {"type": "integer"}}, "required": ["a", "b"]}}}]


def real(variable):
    if variable not in os.environ:
        pytest.skip(f"{variable} is not set: see scripts/real-models")
    return os.environ[variable].split(",")


@pytest.fixture(scope="module", params=SERVERS)
def instances(request, services):
    if request.param == "ollama":
        yield real("CHARD_TEST_OLLAMA")
    elif request.param == "llama.cpp":
        yield [{"url": url, "api": "openai"} for url in real("CHARD_TEST_LLAMA_CPP")]
    else:
        stand_in = ModelServer(services, 1)
        stand_in.mend()
        stand_in.change(models=[f"{name}:latest" for name in MODELS], context=512)
        yield [stand_in.url if request.param.endswith("ollama") else {"url": stand_in.url + "/v1", "api": "openai"}]
        stand_in.mend()


@pytest.fixture(scope="module")
def send(services, instances, tmp_path_factory):
    """One worker that never retries. Any failure that counts against a server opens its breaker for all later tests."""
    broker_url = services.broker
    backend_url = services.backend
    queue = f"models-{uuid.uuid4().hex}"
    inference = {"instances": instances, "key_prefix": f"test:{queue}:", "timeout": "2m",
                 "breaker": {"min_calls": 1, "error_rate": 0.01, "open_for": "1h"}, "batch": {"max_delay": "20ms"}}
    workers = Workers(tmp_path_factory.mktemp("models"), broker_url, backend_url)
    worker = workers({queue: catalogue.queue(routes=["ai.inference.*"], concurrency=8, retry={"max_retries": 0})},
                     top={"inference": inference}, program=[CHARD, "worker"])
    app = Celery(queue, broker=broker_url, backend=backend_url, set_as_current=False)
    yield lambda task, **arguments: app.send_task(f"ai.inference.{task}", kwargs=arguments, queue=queue)
    close(app)
    workers.end()
    remove(broker_url, [queue])
    assert "circuit breaker" not in worker.log()


@pytest.fixture
def ask(send):
    """A string is a prompt, and a list is a chat. Sampling is greedy unless `options` says otherwise."""
    def run(given, tokens=2, model="smollm2", options=None, **arguments):
        task, name = ("generate", "prompt") if isinstance(given, str) else ("chat", "messages")
        options = {"num_predict": tokens, **({"temperature": 0} if options is None else options)}
        return send(task, model=model, options=options, **{name: given}, **arguments).get(timeout=240)
    return run


def user(text):
    return {"role": "user", "content": text}


def test_the_first_request_gets_the_model_that_it_names(send):
    assert send("embed", model="all-minilm", texts=["a cat"]).get(timeout=240)["dimensions"] == 384


def test_an_answer_reports_its_tokens_and_why_it_ended(ask):
    answer = ask("Hi", model="SmolLM2")
    assert answer["text"] and answer["finish_reason"] == "length"
    assert answer["tokens"]["answer"] == 2 and answer["tokens"]["prompt"] > 0
    assert set(ask([user("Hi")])["message"]) == {"role", "content"}


def test_only_deterministic_answers_are_cached_by_default(ask):
    def second(**arguments):
        return [ask("Say a word.", tokens=1, **arguments) for _ in range(2)][1]["cached"]

    assert second() == "local"
    assert second(options={"temperature": 1.5}) is None
    assert second(options={"temperature": 0.01}, cache=True) == "local"


def test_repeat_penalty_has_an_effect(ask):
    prompt = "Repeat this: one two three four five six"
    texts = {ask(prompt, 8, options={"temperature": 0, "repeat_penalty": penalty})["text"] for penalty in (1, 100)}
    assert len(texts) == 2


@pytest.mark.parametrize("given", ["word " * 700, [user("word " * 300), user("word " * 300)]], ids=["prompt", "chat"])
def test_a_long_prompt_is_rejected_and_not_truncated(ask, given):
    with pytest.raises(ValueError, match="context (length|size)"):
        ask(given)


def test_a_long_text_is_split_and_does_not_fail_its_batch(send):
    results = [send("embed", model="all-minilm", texts=[text]) for text in ("a cat " * 140 + "a tax " * 140, "a dog")]
    for result in results:
        [vector] = result.get(timeout=240)["embeddings"]
        assert len(vector) == 384 and math.isclose(math.hypot(*vector), 1, abs_tol=0.01)


def test_structured_output_follows_the_order_of_the_schema(ask):
    schema = {"type": "object", "properties": {"z": {"enum": ["x"]}, "a": {"type": "boolean"}}, "required": ["z", "a"]}
    assert list(json.loads(ask("Hi", 40, format=schema)["text"])) == ["z", "a"]
    assert ask([user("Hi")], 6, format="json")["message"]["content"].removeprefix("```json").lstrip().startswith("{")


def test_a_bad_schema_fails_only_its_caller(ask):
    with pytest.raises(ValueError, match="JSON schema"):
        ask("Hi", format={"type": "nonsense"})
    # This pattern crashes Ollama's model runner, and llama.cpp fails in the middle of the stream.
    with pytest.raises(Exception, match="failed on this request but answers others|Failed to parse"):
        ask("Hi", format={"type": "string", "pattern": "^a\\!$"})
    assert ask("Hi", cache=False)["text"]


def test_thinking_is_returned_separately(ask):
    examples = [user("Hi"), {"role": "assistant", "thinking": "Greet.", "content": "Hello."}] * 3
    message = ask([*examples, user("Hi")], 60, "smollm2-thinking", think=True)["message"]
    assert message["thinking"].strip() and message["content"].strip() and "think>" not in message["content"]
    assert "thinking" not in ask("Hi", model="smollm2-thinking", think=False)


def test_thinking_without_an_answer_is_an_error(ask):
    for _ in range(2):                                       # the second one must not find it in the cache
        with pytest.raises(ValueError, match="token limit while thinking"):
            ask("Hi", model="smollm2-thinking")


def test_a_tool_is_called_and_its_result_is_accepted(ask):
    question = user("Use add_numbers for 2 and 3.")
    call = {"function": {"name": "add_numbers", "arguments": '{"a": 2, "b": 3}'}}
    examples = [question, {"role": "assistant", "content": None, "tool_calls": [call]},
                {"role": "tool", "content": "5"}, {"role": "assistant", "content": "It is 5."}] * 3
    answer = ask([*examples, question], 50, tools=TOOLS)
    [call] = answer["message"]["tool_calls"]
    assert answer["finish_reason"] == "tool_calls" and call["function"]["name"] == "add_numbers"
    assert [type(call["function"]["arguments"][name]) for name in "ab"] == [int, int]
    result = {"role": "tool", "tool_call_id": call["id"], "content": "5"}
    assert ask([*examples, question, answer["message"], result], 50, tools=TOOLS)["message"]["content"]
    with pytest.raises(ValueError, match="token limit in the middle of a tool call"):
        ask([*examples, question], 8, tools=TOOLS)


def test_a_session_keeps_the_history_within_its_budget(ask):
    session = f"chat-{uuid.uuid4().hex}"
    first, second = (ask([user(text)], session_id=session) for text in ("My name is Ada.", "Who am I?"))
    assert second["history"] == {"messages": 2, "tokens": sum(first["tokens"].values()), "dropped": 0}
    whole = ask([user("My name is Ada."), first["message"], user("Who am I?")], cache=False)
    assert second["tokens"]["prompt"] == whole["tokens"]["prompt"]
    budget = sum(second["tokens"].values()) - 1
    third = ask([user("Thanks.")], session_id=session, history_tokens=budget)
    assert (third["history"]["messages"], third["history"]["dropped"]) == (2, 2)
    assert third["history"]["tokens"] <= budget
