"""Rules that Swift implements too. `SharedFixtureTests.swift` reads the same files.

An expected value of null means that the input is rejected.
"""

import base64
import enum
import json
import time
from types import SimpleNamespace

import pytest
from celery import Celery
from celery.exceptions import ImproperlyConfigured
from chard_worker import encryption
from chard_worker._patches import environment
from chard_worker._settings import routes
from chard_worker._storage import connection, namespace, settings, values
from chard_worker.encryption import keys, messages, results
from chard_worker.processes import Processes, Signal
from chard_worker.signing import publishing
from chard_worker.signing.settings import SigningSettings
from chard_worker.state import PartitionRouter, StateError, encoding, metric
from kombu.utils import json as kombu_json
from support import ROOT


def rows(file, section):
    found = kombu_json.loads((ROOT / f"Tests/Client/ChardClientTests/Fixtures/shared/{file}.json").read_text())[section]
    assert found
    return [SimpleNamespace(**row) for row in found]


def check(file, section, expected, compute, errors=()):
    """Reports all rows that differ."""

    def outcome(row):
        try:
            return compute(row)
        except errors:
            return None

    assert [(vars(row), got) for row in rows(file, section) if (got := outcome(row)) != getattr(row, expected)] == []


@pytest.fixture
def shared_key(app, tmp_path):
    (tmp_path / "shared").write_text(rows("encryption", "key_files")[0].text)
    app.conf.accept_content = ["json", "text/plain"]
    encryption.setup(app, tmp_path / "shared")


def partition(kwargs, headers=None):
    route = PartitionRouter("*", count=1000)("t", (), kwargs, {"headers": headers})
    return int(route["routing_key"].rpartition(".")[2])


def test_partitions():
    check("routing", "partitions", "partition", lambda row: partition(row.kwargs, row.headers), TypeError)


def test_an_enum_has_the_partition_of_the_value_that_is_sent():
    for kind, value in (str, "agent-1"), (int, 7):
        member = enum.Enum("Agent", {"FIRST": value}, type=kind).FIRST
        assert partition({"agent_id": member}) == PartitionRouter("*", count=1000).partition(member)
        assert partition({"agent_id": member}) == partition({"agent_id": value})


@pytest.mark.parametrize("count", [10.0, True, "10"])
def test_the_number_of_partitions_is_an_integer(count):
    with pytest.raises(TypeError, match="count"):
        PartitionRouter("*", count=count)


def test_patterns_that_cover_others():
    check("routing", "patterns", "covers", lambda row: routes._covers(row.wide, row.narrow))


def test_environment_variables(app, monkeypatch, tmp_path):
    def name(row):
        environment._content.cache_clear()
        (tmp_path / "name").write_bytes(row.text.encode())
        monkeypatch.setenv("CHARD_ENVIRONMENT", "" if row.is_file else row.text)
        monkeypatch.setenv("CHARD_ENVIRONMENT_FILE", str(tmp_path / "name") if row.is_file else "")
        return environment.name_of(app)

    check("environments", "variables", "name", name)


def test_names_in_an_environment(monkeypatch):
    def host(row):
        return environment.virtual_host(row.configured, "staging")

    def prefix(row):
        options = {"global_keyprefix": row.configured}
        backend = Celery(backend="redis://redis.invalid", result_backend_transport_options=options).backend
        # Celery 5.3 puts an underscore after every prefix.
        return backend.get_key_for_task("a").decode().removesuffix("celery-task-meta-a").removesuffix("_")

    monkeypatch.setenv("CHARD_ENVIRONMENT", "staging")
    environment.install()
    check("environments", "virtual_hosts", "in_staging", host)
    check("environments", "key_prefixes", "in_staging", prefix)


def test_key_files(tmp_path):
    def ids(row):
        (tmp_path / "keys").write_bytes(row.text.encode())
        return list(keys._read(str(tmp_path / "keys")))

    check("encryption", "key_files", "ids", ids, ImproperlyConfigured)


def test_encrypted_values(shared_key):
    def visible(row):
        return {name: value for name, value in json.loads(results.dumps(row.document)).items() if name != "encrypted"}

    check("encryption", "ciphertexts", "plain", lambda row: keys.decrypt(row.text).decode(), keys.DecryptionError)
    check("encryption", "results", "plain", lambda row: json.dumps(results.loads(row.stored)))
    check("encryption", "stored_forms", "visible", visible)
    check("encryption", "bodies", "value", lambda row: messages.parse(keys.decrypt(row.text)))


def test_stored_state(shared_key, redis):
    def unpack(row):
        return values.unpack(base64.b64decode(row.stored), "key")

    def is_stored(row):
        try:
            return bool(encoding.encode(json.loads(row.json), "id"))
        except ValueError:
            return False

    def nodes(row):
        redis.flushall()
        for field, amount in row.fields.items():
            redis.hset("metrics:a:b", field, amount)
        return metric.Metric("a:b", lambda: link).read().nodes

    def names(row):
        found = namespace.Namespace(row.backend, row.environment, row.own)
        return [found.prefix, found.former_prefix, found.mark]

    connection.connect = lambda _: redis
    link = connection.Connection(settings.Settings("redis://redis.invalid", ""))
    check("state", "keys", "key", lambda row: link.key(row.kind, values.checked_id(row.id)), ValueError)
    check("state", "namespaces", "names", names)
    check("state", "envelopes", "data", lambda row: unpack(row).value.decode(), StateError)
    check("state", "envelopes", "version", lambda row: unpack(row).version, StateError)
    check("state", "documents", "is_stored", is_stored)
    check("state", "metrics", "nodes", nodes, StateError)


def test_signing_variables(app, monkeypatch):
    def read(name, text):
        with monkeypatch.context() as patch:
            patch.setenv(f"CHARD_SIGNING_{name}", text)
            return SigningSettings.of(app, "key", None, "certificate", "trusted", None, None, None)

    check("signing", "events", "value", lambda row: read("EVENTS", row.text).events, ValueError)
    check("signing", "max_ages", "seconds", lambda row: read("MAX_AGE", row.text).max_age, ValueError)


def test_signed_headers_in_any_time_zone(monkeypatch):
    def table(row):
        signed = publishing._table(row.body.encode(), row.headers, row.properties, row.exchange, row.routing_key, 60)
        return base64.b64encode(signed).decode()

    monkeypatch.setenv("TZ", "JST-9")
    time.tzset()
    publishing.time = SimpleNamespace(time=lambda: 1.8e9)
    publishing.uuid = SimpleNamespace(uuid4=lambda: "nonce")
    check("signing", "tables", "table", table)


def test_redis_urls(monkeypatch):
    def server(host, port, db, username, password, ssl=False, ssl_cert_reqs=None, ssl_check_hostname=None, **_):
        tls = "unverified" if ssl_cert_reqs == "none" else "verified" if ssl_check_hostname else "any name"
        login = {"username": username, "password": password}
        return {"host": host, "port": port, "db": db, **login, "tls": tls if ssl else None}

    monkeypatch.setattr("redis.Redis", server)
    monkeypatch.setattr("redis.RedisCluster", lambda **_: "a cluster")
    check("redis_urls", "urls", "server", lambda row: connection.connect(row.url), ValueError)


def test_process_requests(redis_app):
    class Sent(Exception):
        pass

    def capture(task_id, name, args, kwargs, **_):
        raise Sent(kwargs)

    def request(row):
        options = row.options | ({"signal": Signal(**row.options["signal"])} if "signal" in row.options else {})
        with pytest.raises(Sent) as sent:
            getattr(client if row.call == "start" else client.handle("p"), row.call)(*row.args, **options)
        return sent.value.args[0]

    client = Processes(redis_app)
    redis_app.amqp.as_task_v2 = capture
    check("process_requests", "requests", "kwargs", request)
