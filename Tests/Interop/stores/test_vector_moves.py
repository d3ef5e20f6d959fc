"""A rebalance keeps every field that the stores' own Python clients wrote, wherever it is killed."""

import json
import random
import subprocess
import uuid

import pytest
from conftest import CHARD
from servers.ports import listening
from support.kill_proxy import KillProxies
from support.load import SEED
from support.ports import own_port
from support.services import ROOT
from support.vector_stores import Chroma
from support.waiting import eventually

pytestmark = pytest.mark.chard

PYTHON = ROOT / ".run/stores-venv/bin/python"
SERVERS = ROOT / "scripts/servers"


@pytest.fixture(scope="module")
def client(services):
    """client(function, arguments...) calls a function of store_clients.py."""
    services.store("chroma1")
    command = [PYTHON, "-I", ROOT / "Tests/Interop/support/store_clients.py"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def call(*words):
            print(json.dumps(words), file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        yield call


@pytest.fixture
def new_store(services, tmp_path):
    """new_store(engine) returns the URL of an empty store."""
    processes = []

    def make(engine):
        if engine == "chroma":
            return Chroma(services.store("chroma1")).url
        port = own_port()
        words = [SERVERS / "qdrant_facade.py", str(port), tmp_path / str(port), SERVERS / "qdrant-openapi.json"]
        processes.append(subprocess.Popen([PYTHON, *words], stdout=subprocess.DEVNULL))
        eventually(lambda: listening(port), what="Qdrant")
        return f"qdrant://127.0.0.1:{port}"

    yield make
    for process in processes:
        process.kill()
        process.wait()


class Command:
    """`chard shards vectors` for some stores."""

    def __init__(self, folder, backend_url, redis):
        self.file = folder / "queues.yaml"
        self.backend_url = backend_url
        self.redis = redis
        self.prefix = f"test-{uuid.uuid4().hex[:10]}:"

    def configure(self, stores, leaving=()):
        section = {
            "stores": {name: {"url": url, "leaving": str(name in leaving).lower()} for name, url in stores.items()},
            "timeout": "3s",
            "state_lifetime": "50ms",
            "key_prefix": self.prefix,
            "spread": ["spread-*"],
        }
        self.file.write_text(json.dumps({"vectors": section, "result_backend": {"url": self.backend_url}}))

    def start(self, *words):
        command = [CHARD, "shards", "vectors", *words, "--config", self.file]
        return subprocess.Popen(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def run(self, *words, status=0):
        process = self.start(*words)
        output = process.communicate(timeout=120)[0]
        assert process.returncode == status, output
        return output

    def forget(self, *patterns):
        for pattern in patterns:
            for key in self.redis.scan_iter(self.prefix + pattern):
                self.redis.delete(key)


@pytest.fixture
def command(tmp_path, backend_url, redis):
    command = Command(tmp_path, backend_url, redis)
    yield command
    command.forget("*")


@pytest.fixture
def proxies():
    proxies = KillProxies()
    yield proxies
    proxies.close()


def text(value):
    """Unlike ==, this tells 1 from 1.0 and from True."""
    return json.dumps(value, sort_keys=True, indent=1)


def check_same(before, stores):
    """Together, the stores hold each record once, and each part of a collection has all its settings."""
    assert {name for store in stores for name in store} == set(before)
    for name, original in before.items():
        parts = [store[name] for store in stores if name in store]
        assert len(parts) == (len(stores) if name.startswith("spread-") else 1), name
        assert sorted(id for part in parts for id in part["records"]) == sorted(original["records"]), name
        for part in parts:
            assert text(part["settings"]) == text(original["settings"]), name
            for id, record in part["records"].items():
                expected = original["records"][id]
                if name == "legacy":  # The stores scale cosine vectors themselves.
                    assert record["vector"] == pytest.approx(expected["vector"], rel=1e-5)
                    record = {**record, "vector": expected["vector"]}
                assert text(record) == text(expected), f"{name} {id}"


@pytest.mark.parametrize("engine", ["chroma", "qdrant"])
def test_a_killed_move_keeps_every_field(engine, client, new_store, command, proxies):
    print(f"CHARD_TEST_SEED={SEED}")
    rng = random.Random(f"{SEED} {engine}")
    stores = {"one": new_store(engine), "two": new_store(engine)}
    client(f"write_{engine}", stores["one"], SEED)
    before = client(f"read_{engine}", stores["one"])
    proxied = {name: proxies.before(url) for name, url in stores.items()}

    def kill_and_repeat(changes):
        """`changes` is the least number of requests with which this rebalance changes a store."""
        process = command.start("rebalance")
        proxies.arm(process.kill, rng.randint(1, changes), after_effect=rng.random() < 0.5)
        output = process.communicate(timeout=120)[0]
        assert process.returncode == -9, output
        proxies.disarm()
        # test_vector_stores.py waits for these leases to expire.
        command.forget("rebalance", "*:mover")
        command.run("rebalance")

    command.configure({"one": proxied["one"]})
    command.run("status")
    command.configure(proxied, leaving=["one"])
    kill_and_repeat(changes={"chroma": 19, "qdrant": 15}[engine])
    assert client(f"read_{engine}", stores["one"]) == {}
    check_same(before, [client(f"read_{engine}", stores["two"])])

    # Redis loses the layout while a store is added.
    command.forget("*")
    command.configure(proxied)
    assert "misplaced: " in command.run("status")
    kill_and_repeat(changes=6)
    assert "misplaced: " not in command.run("status")
    check_same(before, [client(f"read_{engine}", url) for url in stores.values()])


def test_what_the_other_engine_cannot_keep_stays(client, new_store, command, services):
    chroma = Chroma(services.store("chroma1"))
    stores = {"chroma": chroma.url, "qdrant": new_store("qdrant")}
    client("write_qdrant", stores["qdrant"], SEED)
    made = chroma.call("POST", chroma.base, {"name": "photos"})
    chroma.call("POST", f"{chroma.base}/{made['id']}/add", {"ids": ["p"], "embeddings": [[1, 0]], "uris": ["p.jpg"]})
    before = {engine: client(f"read_{engine}", url) for engine, url in stores.items()}
    for source, reason in (("chroma", 'the field "uris" of record "p"'), ("qdrant", "aliases.current")):
        command.forget("*")
        command.configure({source: stores[source]})
        command.run("status")
        command.configure(stores, leaving=[source])
        output = command.run("rebalance", status=1)
        assert reason in output and "the layout is unchanged" in output, output
    assert {engine: client(f"read_{engine}", url) for engine, url in stores.items()} == before
