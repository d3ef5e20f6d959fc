"""The result serializer. `EncryptedResult.swift` describes the stored form."""

from typing import Any

from kombu import serialization
from kombu.utils import json

from . import keys, messages

SERIALIZER = "chard-encrypted"


def install() -> None:
    serialization.register(SERIALIZER, dumps, loads, content_type=messages.CONTENT_TYPE, content_encoding="utf-8")


def dumps(value: Any) -> str:
    """Encodes a result, encrypted if this process encrypts. A task's status stays readable."""
    text: str = json.dumps(value)
    if not (ring := keys.for_writing()):
        return text
    ciphertext = ring.encrypt(text.encode())
    if not (isinstance(value, dict) and "task_id" in value and isinstance(value.get("status"), str)):
        return ciphertext
    stored = {"status": value["status"], "encrypted": ciphertext}
    if value["status"] != "SUCCESS" and value.get("date_done"):
        stored["date_done"] = value["date_done"]
    return str(json.dumps(stored))


def loads(stored: str | bytes) -> Any:
    """Reads a result or a message body, whether or not it is encrypted."""
    text = stored if isinstance(stored, str) else bytes(stored).decode()
    if text.startswith(keys.PREFIX):
        return messages.parse(keys.decrypt(text))
    value = json.loads(text)
    if isinstance(value, dict) and "encrypted" in value and "task_id" not in value:
        return json.loads(keys.decrypt(value["encrypted"]))
    return value
