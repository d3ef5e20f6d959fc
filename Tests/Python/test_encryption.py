"""Encryption, against the format and the promises of docs/security/encryption.md."""

import base64
import hmac
import json
import random
from datetime import date

import pytest
from celery.exceptions import ImproperlyConfigured
from chard_worker import encryption
from chard_worker._protocol import channel
from chard_worker.encryption import DecryptionError, keys, results
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from kombu import Exchange, Queue
from support.keys import NEW_KEY, OLD_KEY, write_keys
from support.tasks import Child, define, deliver, drain


def header_of(key):
    return f"chard:1:{hmac.digest(key, b'id', 'sha256').hex()[:8]}:"


def cipher_of(key, salt):
    return AESGCM(hmac.digest(key, b"encrypt" + salt, "sha256"))


def encrypt_by_the_manual(key, plain):
    salt = bytes(16)
    nonce = bytes(12)
    header = header_of(key)
    return (
        header + base64.b64encode(salt + nonce + cipher_of(key, salt).encrypt(nonce, plain, header.encode())).decode()
    )


def decrypt_by_the_manual(key, text):
    data = base64.b64decode(text.removeprefix(header_of(key)))
    return cipher_of(key, data[:16]).decrypt(data[16:28], data[28:], header_of(key).encode())


@pytest.fixture
def ring(key_file, clock):
    keys.time = clock
    keys.load(str(key_file), write=True)
    return keys.for_writing()


def test_ciphertexts_have_the_documented_format_and_never_repeat(ring):
    for size in 0, 1, 2, 3, 100_000:
        plain = random.Random(size).randbytes(size)
        assert ring.encrypt(plain) != ring.encrypt(plain)
        assert decrypt_by_the_manual(OLD_KEY, ring.encrypt(plain)) == plain
        assert keys.decrypt(encrypt_by_the_manual(OLD_KEY, plain)) == plain


def test_every_changed_character_and_every_cut_is_rejected(ring):
    # 54 bytes, so that base64 has no spare bits.
    text = ring.encrypt(bytes(10))
    for place, character in enumerate(text):
        for damaged in text[:place], text[:place] + ("0" if character != "0" else "1") + text[place + 1 :]:
            with pytest.raises(DecryptionError):
                keys.decrypt(damaged)


def test_the_salt_changes_regularly(ring):
    keys._MOST_USES = 10
    assert len({base64.b64decode(ring.encrypt(b"")[17:])[:16] for _ in range(50)}) >= 4


def test_rotation_without_a_restart(ring, key_file, clock):
    old = ring.encrypt(b"old")
    new = encrypt_by_the_manual(NEW_KEY, b"new")
    with pytest.raises(DecryptionError, match=header_of(NEW_KEY)[8:16]):
        keys.decrypt(new)
    write_keys(key_file, OLD_KEY, NEW_KEY)
    assert keys.decrypt(new) == b"new" and ring.encrypt(b"").startswith(header_of(OLD_KEY))
    write_keys(key_file, NEW_KEY, OLD_KEY)
    clock.sleep(1.001)
    assert ring.encrypt(b"").startswith(header_of(NEW_KEY)) and keys.decrypt(old) == b"old"
    write_keys(key_file, NEW_KEY)
    clock.sleep(1.001)
    with pytest.raises(DecryptionError, match="not in the key file"):
        keys.decrypt(old)


def test_a_broken_key_file_keeps_the_previous_keys_and_is_logged_once(ring, key_file, clock, caplog):
    key_file.write_text("half written")
    for _ in range(3):
        clock.sleep(2)
        assert decrypt_by_the_manual(OLD_KEY, ring.encrypt(b"a")) == b"a"
    assert caplog.text.count("previous encryption keys stay in use") == 1 and "half written" not in caplog.text


def test_a_key_file_may_have_comments_and_windows_line_ends(key_file):
    key_file.write_bytes(b"\xef\xbb\xbf# keys\r\n\r\n " + base64.b64encode(NEW_KEY) + b" # active\r\n")
    assert keys.KeyRing(str(key_file)).encrypt(b"").startswith(header_of(NEW_KEY))


def test_unusable_key_files_are_rejected(app, key_file):
    short = base64.b64encode(bytes(16))
    for content, word in (b"# none", "no key"), (short, "line 1"), (b"\n\xff", "line 2"), (b"#" * 70_000, "64 KiB"):
        key_file.write_bytes(content)
        with pytest.raises(ImproperlyConfigured, match=word):
            encryption.setup(app, key_file)
    for path, word in (key_file.with_name("missing"), "cannot read"), (None, "CHARD_ENCRYPTION_KEY_FILE"):
        with pytest.raises(ImproperlyConfigured, match=word):
            encryption.setup(app, path)


def test_results_that_cannot_be_encrypted_are_rejected(app, key_file):
    app.conf.result_serializer = "pickle"
    with pytest.raises(ImproperlyConfigured, match="result_serializer"):
        encryption.setup(app, key_file)
    app.conf.result_serializer = "json"
    app.backend_cls = "db+sqlite://"
    with pytest.raises(ImproperlyConfigured, match="database"):
        encryption.setup(app, key_file)


def test_no_serializer_shows_an_argument_or_a_result(app, key_file, caplog):
    app.conf.accept_content = ["json", "pickle", "msgpack", "yaml"]
    echo = define(app)(lambda text, other: [text, other])
    # The app has sent and stored before, so its sender and its backend exist already.
    deliver(echo.s(1, 2))
    app.backend.mark_as_done("earlier", "plain")
    encryption.setup(app, key_file)
    caplog.set_level("INFO")
    child = Child(app)
    for serializer in "json", "pickle", "msgpack", "yaml":
        delivery = deliver(echo.s("s3cret", other="s3cret"), serializer=serializer)
        assert delivery.properties["content_type"] == "application/x-chard-encrypted"
        assert b"s3cret" in decrypt_by_the_manual(OLD_KEY, delivery.body.decode())
        assert child.run(delivery).kind == channel.SUCCEEDED
        stored = app.backend.get(app.backend.get_key_for_task(delivery.id))
        assert "s3cret" not in f"{delivery} {stored} {caplog.text}" and json.loads(stored)["status"] == "SUCCESS"
        assert app.AsyncResult(delivery.id).result == ["s3cret", "s3cret"]
    assert "succeeded" in caplog.text and app.AsyncResult("earlier").result == "plain"


def test_a_retry_is_encrypted_once(app, key_file):
    encryption.setup(app, key_file)
    delivery = deliver(define(app, bind=True)(lambda self, text: self.retry(countdown=0)).s("s3cret"))
    Child(app).run(delivery)
    [retry] = drain(app)
    assert json.loads(keys.decrypt(retry.body.decode()))[0] == ["s3cret"]
    assert b"s3cret" in keys.decrypt(retry.headers["argsrepr"])


@pytest.mark.parametrize("fault", ["pickle inside", "altered"])
def test_a_ciphertext_does_not_bypass_the_checks_of_a_message(app, key_file, fault):
    encryption.setup(app, key_file)
    job = define(app)(lambda: pytest.fail("ran"))
    delivery = deliver(job.s(), serializer="pickle" if fault == "pickle inside" else "json")
    delivery.body = delivery.body[:-8] if fault == "altered" else delivery.body
    assert Child(app).run(delivery).kind == channel.UNDECODABLE


def test_without_write_it_reads_but_does_not_encrypt(app, key_file):
    encryption.setup(app, key_file, write=False)
    delivery = deliver(define(app)(lambda x: x).s(1))
    assert delivery.args == [1]
    delivery.body = encrypt_by_the_manual(OLD_KEY, b"[[2], {}, null]").encode()
    delivery.properties["content_type"] = "application/x-chard-encrypted"
    Child(app).run(delivery)
    assert json.loads(app.backend.get(app.backend.get_key_for_task(delivery.id)))["result"] == 2


def test_a_stored_result_shows_only_its_state_and_the_time_of_a_failure(ring):
    for status, readable in ("SUCCESS", {"status"}), ("FAILURE", {"status", "date_done"}):
        meta = {"status": status, "task_id": "a", "date_done": "2026", "result": {"encrypted": date.min}}
        assert json.loads(results.dumps(meta)).keys() == readable | {"encrypted"}
        assert results.loads(results.dumps(meta).encode()) == meta


@pytest.mark.parametrize("is_buffered", [False, True])
def test_events_hide_arguments_results_and_errors(app, key_file, is_buffered):
    encryption.setup(app, key_file)
    secrets = dict.fromkeys(("args", "kwargs", "result", "exception", "traceback"), "s3cret")
    with app.connection_for_write() as connection:
        dispatcher = app.events.Dispatcher(connection, buffer_group=["task"] if is_buffered else None)
        Queue("events", Exchange("celeryev", "topic"), "#")(connection.default_channel).declare()
        dispatcher.send("task-failed", uuid="a", name="job", **secrets)
        dispatcher.flush()
    body = json.loads(drain(app, "events")[0].body)
    event = body[0] if is_buffered else body
    assert event["name"] == "job" and {name: keys.decrypt(event[name]).decode() for name in secrets} == secrets
