"""Messages are read as Celery reads them. Swift's tests use the same fixtures."""

import json
import pickle

import amqp
import pytest
import zstandard
from celery.app.task import Context
from celery.exceptions import InvalidTaskError
from chard_worker._child.message import Message
from kombu import compression
from kombu.exceptions import ContentDisallowed, DecodeError
from kombu.utils import json as kombu_json
from support import ROOT

FIXTURES = json.loads((ROOT / "Tests/Core/CeleryProtocolTests/Fixtures/messages.json").read_text())
ACCEPT = {"application/json", "application/x-msgpack", "application/x-yaml"}
JSON = {"content_type": "application/json", "content_encoding": "utf-8"}


def of_fixture(fixture):
    raw = amqp.Message()
    raw._load_properties(60, bytes.fromhex(fixture["properties"]), 0)
    headers = raw.properties.pop("application_headers", None) or {}
    return Message([headers, raw.properties, "", "celery", False], bytes.fromhex(fixture["body"]))


def with_headers(headers):
    return Message([headers, dict(JSON), "chard.delay", "late", False], b"[[], {}, null]")


def test_each_valid_fixture_has_the_request_that_celery_gave_it():
    # Newer versions of kombu look for another library.
    compression.register(zstandard.compress, zstandard.decompress, "application/zstd")
    valid = [one for one in FIXTURES if "error" not in one["expect"]]
    assert len(valid) > 50
    for fixture in valid:
        message = of_fixture(fixture)
        expected = fixture["expect"]
        message.unpack(ACCEPT)
        request = Context(message.request("w@test"))
        found = {name: getattr(request, name) for name in ("id", "task", "group", "args", "kwargs")}
        found["embed"] = {name: value for name, value in message.payload[2].items() if value}
        text = json.dumps({name: expected[name] for name in found}, sort_keys=True)
        assert json.dumps(json.loads(kombu_json.dumps(found)), sort_keys=True) == text, fixture["name"]
        assert (request.retries or 0) == expected["retries"], fixture["name"]


@pytest.mark.parametrize(
    ("names", "error"),
    [
        (["pickle", "v1 pickle", "disallowed", "disallowed unknown", "disallowed v1"], ContentDisallowed),
        (["bad json", "bad utf-8", "trailing", "unknown envelope v1", "not json at all"], DecodeError),
        (["v1 kwargs not a map", "hybrid kwargs not a map"], InvalidTaskError),
    ],
)
def test_each_invalid_fixture_raises_the_error_that_celery_raised(names, error):
    for name in names:
        with pytest.raises(error):
            of_fixture(next(one for one in FIXTURES if one["name"] == name)).unpack(ACCEPT)


def test_pickle_is_read_only_if_the_app_accepts_it():
    properties = {"content_type": "application/x-python-serialize", "content_encoding": "binary"}
    message = Message([{"task": "a"}, properties, "", "q", False], pickle.dumps([[{1}], {}, None]))
    with pytest.raises(ContentDisallowed):
        message.unpack(ACCEPT)
    message.unpack({"application/x-python-serialize"})
    assert message.payload == ([{1}], {}, {})


def test_a_body_of_another_shape_is_invalid():
    for body in b'["ab", {}, null]', b"[[], [], null]", b"[[], {}, [1]]", b"[null, {}, null]":
        with pytest.raises(InvalidTaskError):
            Message([{"task": "a"}, dict(JSON), "", "q", False], body).unpack(ACCEPT)


def test_a_delayed_message_looks_as_it_was_sent():
    deaths = {
        "x-death": [{"queue": "chard.delay.3"}],
        "x-first-death-queue": "chard.delay.3",
        "x-last-death-reason": "",
    }
    message = with_headers({"id": "a", "chard-route": ["media", "video.hd"], **deaths})
    assert message.headers == {"id": "a"}
    assert (message.delivery_info["exchange"], message.delivery_info["routing_key"]) == ("media", "video.hd")


@pytest.mark.parametrize("deaths", [[{"queue": "chard.delay.3"}, {"queue": "orders"}], "text"])
def test_the_apps_own_dead_lettering_stays_visible(deaths):
    assert with_headers({"x-death": deaths}).headers == {"x-death": deaths}


def test_a_malformed_route_header_is_ignored():
    assert with_headers({"chard-route": "ab"}).delivery_info["routing_key"] == "late"


def test_headers_cannot_replace_the_arguments_or_the_delivery():
    message = with_headers({"args": [1], "is_eager": True, "hostname": "other", "delivery_info": {}})
    message.unpack(ACCEPT)
    request = message.request("w@test")
    assert (request["args"], request["is_eager"], request["hostname"]) == ([], False, "w@test")
    assert request["delivery_info"]["routing_key"] == "late"
