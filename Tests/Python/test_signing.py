"""Signed messages, checked with Celery's own verifier. Before Celery 5.5, signing is rejected."""

import base64
import hashlib
import time
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from amqp.serialization import loads
from celery.exceptions import SecurityError
from celery.security.certificate import Certificate, CertStore
from celery.security.serialization import SecureSerializer
from celery.security.utils import get_digest_algorithm
from chard_worker import encryption, signing
from chard_worker.encryption import keys as encryption_keys
from chard_worker.signing import keys, publishing
from chard_worker.signing.settings import SigningSettings
from kombu import Exchange, Queue, serialization
from support import CELERY
from support.keys import identity
from support.tasks import define, deliver, drain

# Made here, so that the tests share them.
WEB = identity("web")
RENEWED = identity("renewed")
EXPIRED = identity("expired", days=-1)
DAY = 86_400


@pytest.fixture
def files(tmp_path):
    (tmp_path / "trusted").mkdir()

    def install(pair):
        (tmp_path / "key").write_bytes(pair[0])
        (tmp_path / "trusted/own.pem").write_bytes(pair[1])

    install(WEB)
    paths = {"key": "key", "certificate": "trusted/own.pem", "trusted": "trusted"}
    return SimpleNamespace(install=install, paths={name: str(tmp_path / path) for name, path in paths.items()})


def settings_of(app, **given):
    names = "key", "key_password", "certificate", "trusted", "digest", "max_age", "events"
    return SigningSettings.of(app, *map(given.get, names))


@pytest.fixture
def own_keys(app, files, clock):
    keys.time = clock
    return keys.Keys(settings_of(app, **files.paths))


def verify(data, signature, pair=WEB):
    Certificate(pair[1].decode()).verify(data, signature, get_digest_algorithm("sha256"))


def opened(body):
    """The content type and the body inside an envelope that the key WEB has signed."""
    _, signature, content_type, _, inner = base64.b64decode(body).split(b"\0\1", 4)
    verify(inner, base64.b64decode(signature))
    return content_type.decode(), inner


def signed_headers(delivery):
    _, table, signature = map(base64.b64decode, delivery.headers["x-chard-signature"].split("."))
    verify(b"\xffchard-headers-1\0" + table, signature)
    return loads("F", table, 0)[0][0]


def is_set_up(app, files):
    if CELERY >= (5, 5):
        signing.setup(app, **files.paths)
        return True
    with pytest.raises(ValueError, match="need Celery 5.5 or later"):
        signing.setup(app, **files.paths)
    assert signing.current_settings() is None
    return False


def test_celery_verifies_what_is_signed_and_the_reverse(app, files):
    if is_set_up(app, files):
        store = CertStore()
        store.add_cert(certificate := Certificate(WEB[1].decode()))
        celerys = SecureSerializer(keys.PrivateKey(WEB[0].decode()), certificate, store)
        assert celerys.deserialize(deliver(define(app)(lambda x: x).s("é")).body)[0] == ["é"]
        assert serialization.loads(celerys.serialize([1]), "application/data", "utf-8", force=True) == [1]


def test_an_altered_or_unsigned_body_is_rejected(app, files, own_keys):
    if is_set_up(app, files):
        serializer = keys.Serializer(own_keys, "json")
        altered = base64.b64encode(base64.b64decode(serializer.serialize([1])).replace(b"[1]", b"[2]"))
        for body in altered, b"[1]", b"", base64.b64encode(b"a\0\1b"):
            with pytest.raises(SecurityError):
                serializer.deserialize(body)


def test_with_encryption_the_ciphertext_is_signed(app, files, key_file):
    if is_set_up(app, files):
        encryption.setup(app, key_file)
        for serializer in "json", "auth":
            content_type, inner = opened(deliver(app.signature("job", ["s3cret"]), serializer=serializer).body)
            assert content_type == "application/x-chard-encrypted" and b"s3cret" not in inner
            assert b"s3cret" in encryption_keys.decrypt(inner.decode())


def test_the_second_signature_covers_headers_destination_and_body(app, own_keys):
    publishing.install(own_keys, 3 * DAY, "celeryev", False)
    eta = datetime.now(UTC) + timedelta(days=10)
    began = int(time.time())
    first = deliver(app.signature("job", [1]), eta=eta, headers={"tenant": "a"})
    # As a retry, which passes its headers on.
    second = deliver(app.signature("job", [1]), headers={"x-chard-signature": first.headers["x-chard-signature"]})
    table = signed_headers(first)
    other = signed_headers(second)
    assert table["headers"] == {name: value for name, value in first.headers.items() if name != "x-chard-signature"}
    assert table["content"] == [hashlib.sha256(first.body).hexdigest(), first.properties["reply_to"], first.id]
    assert (table["exchange"], table["routing_key"], table["until"]) == ("", "celery", int(eta.timestamp()) + 3 * DAY)
    assert began <= other["time"] == other["until"] - 3 * DAY <= time.time()
    assert other["nonce"] != table["nonce"] and "x-chard-signature" not in other["headers"]


def test_a_compressed_body_is_signed_inside_its_compression(app, own_keys):
    publishing.install(own_keys, DAY, "celeryev", False)
    assert opened(deliver(app.signature("job", [1]), compression="zlib").body)[1].startswith(b"[[1]")


@pytest.mark.parametrize("is_on", [False, True])
def test_which_other_messages_are_signed(app, own_keys, is_on):
    publishing.install(own_keys, DAY, "celeryev", is_on)
    publishing.signs_replies.set(is_on)
    found = {}
    with app.producer_or_acquire() as producer:
        for name in "celery.pidbox", "reply.celery.pidbox", "celeryev", "own":
            producer.publish({}, exchange=name, routing_key="k", declare=[Queue(name, Exchange(name), "k")])
            [found[name]] = drain(app, name)
    is_signed = [one.properties["content_type"] == "application/data" for one in found.values()]
    assert is_signed == [True, is_on, is_on, False]
    command = signed_headers(found["celery.pidbox"])
    assert command["until"] - command["time"] == 300


def test_a_renewal_takes_effect_when_both_files_are_written(own_keys, files, clock):
    files.install((RENEWED[0], WEB[1]))
    verify(b"a", own_keys.sign(b"a")[1], WEB)
    files.install(RENEWED)
    clock.sleep(1)
    verify(b"a", own_keys.sign(b"a")[1], RENEWED)


def test_a_removed_certificate_is_no_longer_trusted(own_keys, files):
    signer, signature = own_keys.sign(b"a")
    own_keys.verify(signer.decode(), b"a", signature)
    files.install(RENEWED)
    with pytest.raises(SecurityError, match="is not in"):
        own_keys.verify(signer.decode(), b"a", signature)


def test_an_expired_certificate_cannot_sign(own_keys, files):
    files.install(EXPIRED)
    with pytest.raises(SecurityError, match="has expired"):
        own_keys.sign(b"a")


def test_a_key_of_another_certificate_is_rejected(app, files):
    files.install((RENEWED[0], WEB[1]))
    with pytest.raises(ValueError, match="does not match"):
        keys.Keys(settings_of(app, **files.paths))


def test_arguments_outrank_variables_and_variables_outrank_the_app(app, monkeypatch, tmp_path):
    app.conf.update(security_key="/app", security_certificate="/app", security_cert_store="/app")
    (tmp_path / "password").write_text("s3cret\n")
    variables = {"KEY": "/variable", "CERTIFICATE": "/variable", "KEY_PASSWORD_FILE": str(tmp_path / "password")}
    for name, value in variables.items():
        monkeypatch.setenv(f"CHARD_SIGNING_{name}", value)
    found = settings_of(app, key="/argument")
    assert (found.key, found.certificate, found.trusted) == ("/argument", "/variable", "/app")
    assert (found.key_password, found.max_age, found.events) == ("s3cret", 3 * DAY, False)
    assert "s3cret" not in repr(found)


def test_incomplete_settings_are_rejected(app, monkeypatch):
    for given in {}, {"trusted": "t"}, {"key": "k", "trusted": "t"}, {"key": "k", "certificate": "c"}:
        with pytest.raises(ValueError, match="set all three"):
            settings_of(app, **given)
    monkeypatch.setenv("CHARD_SIGNING_MODE", "optional")
    assert settings_of(app, trusted="t").key is None
    monkeypatch.setenv("CHARD_SIGNING_MAX_AGE", "soon")
    with pytest.raises(ValueError, match="MAX_AGE"):
        settings_of(app, trusted="t")
