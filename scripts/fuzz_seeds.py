"""Writes the starting inputs of one fuzz target, mostly from the unit tests' fixtures: fuzz_seeds.py PARSER FOLDER."""

import hashlib
import json
import struct
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

TESTS = Path(__file__).resolve().parent.parent / "Tests"
PROTOCOL = "Core/CeleryProtocolTests/Fixtures"


def fixture(path: str) -> Any:  # noqa: ANN401
    return json.loads((TESTS / path).read_text())


def sized(content: bytes) -> bytes:
    return struct.pack(">I", len(content)) + content


def task_messages() -> list[tuple[bytes, bytes]]:
    messages = fixture(f"{PROTOCOL}/messages.json")
    return [(bytes.fromhex(message["properties"]), bytes.fromhex(message["body"])) for message in messages]


def signatures(value: object) -> Iterator[object]:
    """The outermost signatures in a fixture."""
    if isinstance(value, dict) and "subtask_type" in value:
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from signatures(item)


def json_seeds() -> Iterator[bytes]:
    coding = fixture(f"{PROTOCOL}/coding/coding.json")
    texts = [value["json"] for value in coding["values"]] + [pair[0] for pair in coding["inputs"]]
    texts += [json.dumps(pair[0]) for pair in coding["times"]]
    texts += [result["meta"] for result in fixture(f"{PROTOCOL}/results.json")]
    texts.append('{"a": 1, "b": "x", "c": [{"e": true}], "d": {"k": 255}}')
    return (text.encode(errors="surrogatepass") for text in texts)


def msgpack_seeds() -> Iterator[bytes]:
    return (body for properties, body in task_messages() if b"msgpack" in properties)


def amqp_seeds() -> Iterator[bytes]:
    for properties, _ in task_messages():
        yield properties
        if (start := properties.find(b"\x04lang")) >= 4:
            yield properties[start : start + int.from_bytes(properties[start - 4 : start], "big")]


def message_seeds() -> Iterator[bytes]:
    messages = task_messages()
    for group in fixture(f"{PROTOCOL}/control/control.json").values():
        messages += [(bytes.fromhex(message["properties"]), message["body"].encode()) for message in group]
    for signature in signatures(fixture(f"{PROTOCOL}/canvas/canvas.json")):
        messages.append((messages[0][0], json.dumps([[], {}, {"callbacks": [signature]}]).encode()))
    return (struct.pack(">H", len(properties)) + properties + body for properties, body in messages)


def frame_seeds() -> Iterator[bytes]:
    job = struct.pack(">I", 1)
    error = sized(b'{"exc_type": "ValueError", "exc_message": ["x"], "exc_module": "builtins"}') + sized(b"traceback")
    answer = b"\x02" + job + b"\x00" + sized(b'[[["id", null], null]]') + sized(b'{"args": [1]}')
    outcomes = [b"\x01" + sized(b"3"), b"\x02" + error, b"\x03" + struct.pack(">q", 5) + error]
    outcomes += [b"\x04" + sized(b"no") + b"\x01", b"\x07" + sized(b'{"task": "t", "args": [], "options": {}}')]
    frames = [answer + outcome for outcome in outcomes]
    trace = b"00-" + b"1" * 32 + b"-" + b"2" * 16 + b"-01\na=b"
    frames.append(b"\x01" + job + b"\x00" + b"".join(map(sized, [b"celery", trace, b"", b"key", *task_messages()[0]])))
    frames.append(b"\x02" + job + b"\x02\x00" + job + b"".join(map(sized, [b"ValueError('x')", b"traceback", b"3"])))
    return iter([*frames, b"".join(map(sized, frames))])


def cron_seeds() -> Iterator[bytes]:
    crontabs = [case[0] for case in fixture("Worker/ChardBeatTests/Fixtures/beat/schedules.json")["crontabs"][:100]]
    return (text.encode() for text in [*crontabs, "0 4 29 feb fri-mon/2"])


def url_seeds() -> Iterator[bytes]:
    return iter(
        [
            b"amqp://user:p%40ss@a:5672/vhost?heartbeat=10&connect_timeout=2.5;amqp://b//",
            b"amqps://[::1]:5671/?ssl_ca_certs=ca.pem&ssl_cert_reqs=required&login_method=EXTERNAL",
            b"rediss://user:secret@a:6379/1?ssl_cert_reqs=none&socket_timeout=5",
            b"sentinel://:secret@a:26379;sentinel://b:26379/0?master_name=main",
            b"redis-cluster://a:7000,b:7001",
            b"redis+socket:///run/redis.sock?virtual_host=1",
            b"postgresql://user:secret@a:5432,b/chard?sslmode=verify-full&application_name=x",
            b"host=a password=secret",
            b"https://user:secret@a:15671/prefix",
        ]
    )


def expression_seeds() -> Iterator[bytes]:
    cases = fixture("Features/ChardDurableProcessesTests/Fixtures/expressions.json")["cases"]
    sources = [case["source"] for case in cases]
    sources += ["huge * max // min", "[nan, inf, raw] | max", "day < noon or opens < '10:00'", "n }} > 1 and {{ half"]
    return (("{{ " + source + " }}").encode() for source in sources)


SEEDS: dict[str, Callable[[], Iterator[bytes]]] = {
    "json": json_seeds,
    "msgpack": msgpack_seeds,
    "amqp": amqp_seeds,
    "message": message_seeds,
    "frames": frame_seeds,
    "cron": cron_seeds,
    "url": url_seeds,
    "expression": expression_seeds,
}

if __name__ == "__main__":
    folder = Path(sys.argv[2])
    folder.mkdir(parents=True, exist_ok=True)
    for seed in SEEDS[sys.argv[1]]():
        (folder / hashlib.sha1(seed).hexdigest()).write_bytes(seed)
