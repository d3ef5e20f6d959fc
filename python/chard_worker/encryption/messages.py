"""Encrypts task messages and events, whichever serializer a task, a route or a call has chosen.

The plain text is a JSON body as it is, or `\\0content type\\0content encoding\\0body`, as in `MessageCipher.swift`.
"""

import copy
import functools
from collections.abc import Callable
from typing import Any

from celery import Celery
from celery.app.amqp import AMQP
from celery.events.dispatcher import EventDispatcher
from kombu import serialization
from kombu.utils import json

from . import keys

CONTENT_TYPE = "application/x-chard-encrypted"

_JSON = "application/json"
_EVENT_FIELDS = ("args", "kwargs", "result", "exception", "traceback")
#: Their `accept_content` also limits the content inside a ciphertext.
_apps: list[Celery] = []


def install(app: Celery) -> None:
    if not _apps:
        _encrypt_tasks()
        _encrypt_events()
    _apps.append(app)
    if "amqp" in vars(app):
        vars(app.amqp).pop("send_task_message", None)


def parse(plain: bytes) -> Any:
    """Deserializes a decrypted body, if the app accepts its content type."""
    if not plain.startswith(b"\0"):
        return json.loads(plain)
    _, content_type, encoding, body = plain.split(b"\0", 3)
    names = [name for app in _apps for name in app.conf.accept_content]
    if "auth" in names:
        names.append(_signer()._serializer)
    accept = serialization.prepare_accept_content(names) - {CONTENT_TYPE}
    return serialization.loads(body, content_type.decode(), encoding.decode(), accept=accept)


def _encrypt_tasks() -> None:
    """Patches Celery's task sender to encrypt each body, and the arguments that the headers show."""
    create = AMQP._create_task_sender

    def create_sender(amqp: Any) -> Callable[..., Any]:
        send: Callable[..., Any] = create(amqp)
        default = amqp.app.conf.task_serializer

        def send_encrypted(producer: Any, name: str, message: Any, *args: Any, **options: Any) -> Any:
            if ring := keys.for_writing():
                for headers in message[0], options.get("headers") or {}:
                    _encrypt_fields(headers, ("argsrepr", "kwargsrepr"), ring)
                options["serializer"] = _encrypting(options.get("serializer") or default)
            return send(producer, name, message, *args, **options)

        return send_encrypted if amqp.app in _apps else send

    AMQP._create_task_sender = create_sender


def _encrypt_events() -> None:
    publish = EventDispatcher._publish

    def publish_encrypted(dispatcher: Any, event: Any, *args: Any, **kwargs: Any) -> Any:
        if dispatcher.app in _apps and (ring := keys.for_writing()):
            event = (
                [_encrypted_event(item, ring) for item in event]
                if isinstance(event, list)
                else _encrypted_event(event, ring)
            )
        return publish(dispatcher, event, *args, **kwargs)

    EventDispatcher._publish = publish_encrypted


def _encrypted_event(event: dict[str, Any], ring: keys.KeyRing) -> dict[str, Any]:
    if "uuid" not in event:
        return event
    event = dict(event)
    _encrypt_fields(event, _EVENT_FIELDS, ring)
    return event


def _encrypt_fields(fields: dict[str, Any], names: tuple[str, ...], ring: keys.KeyRing) -> None:
    """Encrypts the named fields in place.

    Text that is encrypted already, as in a retry or a buffered event, stays as it is.
    """
    for name in names:
        text = fields.get(name)
        if isinstance(text, str) and text not in ("", "()", "[]", "{}") and not text.startswith(keys.PREFIX):
            fields[name] = ring.encrypt(text.encode(errors="replace"))


def _encrypting(inner: str) -> str:
    """The name of a serializer that encrypts the output of `inner`. For `auth`, it encrypts and then signs."""
    encoders = serialization.registry._encoders
    if inner in encoders and encoders[inner].content_type == CONTENT_TYPE:
        inner = "json"
    name = f"chard-encrypted+{inner}"
    # Not `register`, which would also change the name that kombu knows for the content type.
    if name not in encoders and inner == "auth" and inner in encoders:
        encoders[name] = encoders[inner]._replace(encoder=_encrypt_and_sign)
    elif name not in encoders and inner in encoders:
        encoders[name] = serialization.codec(CONTENT_TYPE, "utf-8", functools.partial(_encrypt, inner))
    return name


def _encrypt(inner: str, data: Any) -> str:
    content_type, encoding, body = serialization.dumps(data, serializer=inner)
    plain = body.encode(encoding) if isinstance(body, str) else bytes(body)
    if content_type != _JSON:
        plain = f"\0{content_type}\0{encoding}\0".encode() + plain
    ring = keys.for_writing()
    assert ring is not None
    return ring.encrypt(plain)


def _encrypt_and_sign(data: Any) -> Any:
    signer = copy.copy(_signer())
    signer._serializer = _encrypting(signer._serializer)
    return signer.serialize(data)


def _signer() -> Any:
    return serialization.registry._encoders["auth"].encoder.__self__
