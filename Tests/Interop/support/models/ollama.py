"""Ollama's own API (https://github.com/ollama/ollama/blob/main/docs/api.md)."""
import functools
import json
import time
from datetime import datetime, timezone

from . import engine, replies
from .engine import Refused


def now():
    return datetime.now(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%f") + "000Z"


def model_call(answer):
    """A call that counts, can be told to misbehave, and whose mistakes are answered."""
    @functools.wraps(answer)
    def call(handler):
        behaviour = handler.faults.take(handler.path)
        abandoned = 0
        try:
            answer(handler, handler.read_json(), behaviour)
        except Refused as error:
            handler.send_json(error.status, {"error": error.message})
        except ValueError as error:
            handler.send_json(400, {"error": str(error)})
        except OSError:
            abandoned = 1
            raise
        finally:
            handler.faults.done(abandoned)
    return call


def timings(begin, prompt, answer):
    spent = time.perf_counter_ns() - begin
    return {"total_duration": spent, "load_duration": 1000, "prompt_eval_count": prompt, "prompt_eval_duration": spent // 4,
            "eval_count": answer, "eval_duration": spent // 2}


def speak(handler, body, behaviour, prompt, wrap, more):
    """Answers in one piece or line by line. `wrap` makes the part of a line that holds text."""
    begin = time.perf_counter_ns()
    model, schema = body.get("model"), body.get("format")
    engine.known(model, behaviour)
    if body.get("think") and not replies.can_think(model):
        raise Refused(400, f'"{model}" does not support thinking')
    if body.get("truncate", True) and len(prompt.split()) > behaviour["context"]:
        prompt = " ".join(prompt.split()[-behaviour["context"]:])
    try:
        reply = replies.reply(model, prompt, body.get("options") or {}, behaviour, tools=replies.usable_tools(body),
                              schema={"type": "object"} if schema == "json" else schema, think=body.get("think"))
    except replies.BadSchema:
        raise Refused(500, "invalid JSON schema in format") from None
    tokens = reply.content
    calls = [{"function": {"name": name, "arguments": arguments}} for name, arguments in reply.calls]
    streamed = body.get("stream", True)
    if handler.misbehave(behaviour, stream_begins=streamed):
        return
    head = {"model": body["model"]}

    def end():
        return {"done": True, "done_reason": reply.reason, **more, **timings(begin, reply.prompt_tokens, reply.tokens)}

    if not streamed:
        for _ in tokens:
            time.sleep(behaviour["token_delay"])
        others = {name: value for name, value in (("thinking", "".join(reply.thinking)), ("tool_calls", calls)) if value}
        return handler.send_json(200, {**head, "created_at": now(), **wrap("".join(tokens), **others), **end()})

    def lines():
        for token in reply.thinking:
            yield {**head, "created_at": now(), **wrap("", thinking=token), "done": False}
        if calls:
            yield {**head, "created_at": now(), **wrap("", tool_calls=calls), "done": False}
        for token in tokens:
            yield {**head, "created_at": now(), **wrap(token), "done": False}
        yield {**head, "created_at": now(), **wrap(""), **end()}

    handler.stream(behaviour, (json.dumps(line).encode() + b"\n" for line in lines()), "application/x-ndjson")


@model_call
def generate(handler, body, behaviour):
    prompt = body.get("prompt") or ""
    if not isinstance(prompt, str):
        raise Refused(400, "json: cannot unmarshal value into Go struct field GenerateRequest.prompt of type string")
    if not prompt:
        engine.known(body.get("model"), behaviour)
        return handler.send_json(200, {"model": body["model"], "created_at": now(), "response": "", "done": True,
                                       "done_reason": "load"})
    speak(handler, body, behaviour, (body.get("system") or "") + prompt, lambda text, **more: {"response": text, **more},
          {"context": [1, 2, 3]})


@model_call
def chat(handler, body, behaviour):
    messages = body.get("messages") or []
    if not isinstance(messages, list) or not all(isinstance(one, dict) and "role" in one for one in messages):
        raise Refused(400, "invalid message format")
    said = "\n".join(f"{one['role']}: {one.get('content', '')}" for one in messages)
    if any(not isinstance(call["function"]["arguments"], dict) for one in messages for call in one.get("tool_calls", [])):
        raise Refused(400, "json: cannot unmarshal string into Go struct field ChatRequest.messages.tool_calls.function.arguments")
    speak(handler, body, behaviour, said, lambda text, **more: {"message": {"role": "assistant", "content": text, **more}}, {})


@model_call
def embed(handler, body, behaviour):
    begin = time.perf_counter_ns()
    inputs = body.get("input", [])
    inputs = [inputs] if isinstance(inputs, str) else inputs
    vectors, tokens = engine.embedded(body.get("model"), inputs, behaviour, body.get("truncate", True))
    handler.faults.note_batch(len(inputs))
    if not handler.misbehave(behaviour):
        handler.send_json(200, {"model": body["model"], "embeddings": vectors, "load_duration": 1000,
                                "total_duration": time.perf_counter_ns() - begin, "prompt_eval_count": tokens})


def entries(handler):
    for name in handler.faults.report()["settings"]["models"]:
        family = "bert" if engine.is_embedding(name) else "llama"
        yield {"name": name, "model": name, "size": 45960996, "digest": "1b226e2802dbb772b5fc32a58f103ca1804ef7501331012de126ab22f67475ef",
               "details": {"parent_model": "", "format": "gguf", "family": family, "families": [family],
                           "parameter_size": "23M", "quantization_level": "F16"}}


def tags(handler):
    handler.send_json(200, {"models": [{**entry, "modified_at": "2026-01-01T00:00:00Z"} for entry in entries(handler)]})


def running(handler):
    handler.send_json(200, {"models": [{**entry, "expires_at": now(), "size_vram": 0} for entry in entries(handler)]})


def version(handler):
    handler.send_json(200, {"version": "0.24.0"})


ROUTES = {("POST", "/api/generate"): generate, ("POST", "/api/chat"): chat, ("POST", "/api/embed"): embed,
          ("GET", "/api/tags"): tags, ("GET", "/api/ps"): running, ("GET", "/api/version"): version}
