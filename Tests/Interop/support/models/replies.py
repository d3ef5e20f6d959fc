"""Thinking, tool calls and structured output. test_model_servers.py checks them against the real servers."""
import json
import re
from dataclasses import dataclass, field

from . import engine, text
from .engine import Refused

VALUES = {"string": "chard", "integer": 1, "number": 1.5, "boolean": True, "null": None, "array": []}


class BadSchema(Exception):
    pass


@dataclass
class Reply:
    thinking: list[str]
    content: list[str]
    reason: str
    prompt_tokens: int
    #: (name, arguments)
    calls: list[tuple[str, dict]] = field(default_factory=list)

    @property
    def tokens(self):
        return len(self.thinking) + len(self.content) + len(self.calls)


def instance_of(schema):
    """A value that fits the schema, with the properties in their order."""
    if "\\!" in schema.get("pattern", ""):
        raise Refused(500, "model runner has unexpectedly stopped")
    if "enum" in schema:
        return schema["enum"][0]
    if schema.get("type") == "object":
        return {name: instance_of(one) for name, one in schema.get("properties", {}).items()}
    if schema.get("type") not in VALUES:
        raise BadSchema
    return VALUES[schema["type"]]


def can_think(model):
    return "thinking" in model


def reply(model, prompt, options, behaviour, *, schema=None, tools=None, think=None):
    """With `tools`, it calls the first one. Pass none after a tool's result, so that it answers with text."""
    content, reason, size = engine.said(model, prompt, {**options, "num_predict": -1}, behaviour)
    if problem := text.option_error(options):
        raise Refused(400, problem)
    if schema is not None:
        content = re.findall(r"\s*\S+", json.dumps(instance_of(schema)))
    thinking = ["Let", " me", " think"] if can_think(model) and think is not False else []
    limit = options.get("num_predict", -1)
    if 0 < limit < len(thinking) + len(content) and not (tools and limit > 8):
        return Reply(thinking[:limit], [] if tools else content[:max(0, limit - len(thinking))], "length", size)
    if tools:
        function = tools[0]["function"]
        arguments = instance_of(function.get("parameters", {"type": "object"}))
        return Reply(thinking, [], reason, size, [(function["name"], arguments)])
    return Reply(thinking, content, reason, size)


def usable_tools(body):
    messages = body.get("messages")
    return body.get("tools") if messages and messages[-1]["role"] != "tool" else None
