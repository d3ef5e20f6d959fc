"""Faster equivalents of the helpers that take most of Celery's time for a short task. Each gives the same result."""

import json
from typing import Any

from celery.app import trace
from celery.app.task import Context
from kombu import serialization
from kombu.utils import json as kombu_json

_JSON = "application/json"
_decode = json.JSONDecoder().decode
_SCALARS = (int, bool, type(None))
#: What `Context` leaves out of `request.headers`, besides its own attributes.
_PROTOCOL_HEADERS = ("lang", "task", "argsrepr", "kwargsrepr", "compression")
#: The ASCII characters that JSON escapes, the most common first.
_ESCAPED = '\n"\\\x7f' + "".join(map(chr, range(32)))
#: Small enough to stay in the CPU's cache while it is searched for each of them.
_CHUNK = 32_768


def install() -> None:
    """Replaces the tracer's `saferepr` and the request's search for custom headers."""
    _speed_up_custom_headers()
    original = trace.saferepr

    def saferepr(value: Any, *args: Any, **kwargs: Any) -> Any:
        if type(value) is str and len(args) == 1 and len(value) < (args[0] or 0) and "'" not in value:
            return f"'{value}'"
        is_short = type(value) in _SCALARS and (value is None or -(2**63) <= value < 2**63)
        return repr(value) if is_short else original(value, *args, **kwargs)

    trace.saferepr = saferepr


def _speed_up_custom_headers() -> None:
    """Computes the set of Celery's own request keys once. Celery builds it again for each request."""
    original = getattr(Context, "_get_custom_headers", None)
    if original is None:
        return
    # Ask this version of Celery which keys are its own.
    candidates = dict.fromkeys([*vars(Context), *_PROTOCOL_HEADERS])
    own = frozenset(candidates.keys() - (original(Context(), candidates) or {}).keys())

    def custom_headers(self: Any, *args: Any, **kwargs: Any) -> Any:
        if len(args) == 1 and type(args[0]) is dict and own.issuperset(args[0]) and own.issuperset(kwargs):
            return None
        return original(self, *args, **kwargs)

    Context._get_custom_headers = custom_headers


def loads(body: Any, content_type: str | None, content_encoding: str | None, accept: set[str]) -> Any:
    """kombu's `loads`, without its hook for each object if the text has none of kombu's envelopes."""
    if (
        content_type == _JSON
        and type(body) is str
        and "__type__" not in body
        and "\\u" not in body
        and _JSON in accept
        and serialization.registry._decoders.get(_JSON) is kombu_json.loads
    ):
        try:
            return _decode(body)
        except ValueError:
            pass  # kombu raises its own error.
    return serialization.loads(body, content_type, content_encoding, accept)


def dumps(value: Any) -> bytes:
    """The value in the app's JSON serializer."""
    if value is None:
        return b"null"
    if type(value) is int and -(2**63) <= value < 2**63 and _is_stock_encoder():
        return b"%d" % value
    if type(value) is str and _is_stock_encoder():
        if len(value) >= _CHUNK and _needs_no_escapes(value):
            return b'"%b"' % value.encode()
        return json.encoder.encode_basestring_ascii(value).encode()
    text = serialization.dumps(value, "json")[2]
    return text.encode() if isinstance(text, str) else bytes(text)


def _needs_no_escapes(text: str) -> bool:
    """Returns whether the text can go into a JSON string as it is.

    True of base64, for example. These searches take a fraction of the time that the encoder needs.
    """
    chunks = (text[start : start + _CHUNK] for start in range(0, len(text), _CHUNK))
    return text.isascii() and not any(character in chunk for chunk in chunks for character in _ESCAPED)


def _is_stock_encoder() -> bool:
    return serialization.registry._encoders["json"].encoder is kombu_json.dumps
