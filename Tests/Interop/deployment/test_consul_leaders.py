"""Beats that agree through Consul on the one that sends: one leads, whatever dies, sleeps or loses its quorum."""
import json
import re
import signal
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from redis import Redis

from conftest import CHARD, clean_environment, remove
from support import consul as consuls
from support.beats import LEADING, LOST, SENDING, Beats
from support.broker import Bare
from support.waiting import eventually, stays

pytestmark = [
    pytest.mark.chard,
    pytest.mark.skipif(consuls.program() is None, reason="no consul: not on the PATH, and scripts/install found no mirror"),
]
EVERY = 500_000
FAST = {"tick": {"schedule": "500ms", "catch_up": "all", "catch_up_limit": 10_000}}
WAITING = "beat: Another beat is the leader"
ANSWERING = re.compile(r"serving health checks at (http://\S+)/health")


@contextmanager
def beats_of(folder, broker_url, backend_url):
    """`.at(URL of the agent)` -> a beat whose lock is in Consul."""
    queue, bare = f"q-{uuid.uuid4().hex[:10]}", Bare(broker_url)
    redis = Redis.from_url(backend_url, decode_responses=True, socket_timeout=30)
    made = Beats(CHARD, folder, queue, bare, redis, broker_url, backend_url, clean_environment())
    bare.declare(queue)
    prefix = f"test-{uuid.uuid4().hex[:8]}/"

    def config(url):
        path = made.folder / f"beat-{len(made.all)}.yaml"
        text = Beats.config(made).read_text()
        path.write_text(text + f"consul: {{url: '{url}', key_prefix: {prefix}, register: false, timeout: 2s}}\nhealth: {{port: 0}}\n")
        return path

    def start(url):
        made.config = lambda: config(url)
        return type(made).start(made)
    made.at = start
    made.configure(FAST, lock="consul", lock_ttl="10s", max_interval="1s")
    made.base = made.ran_at("tick", 0, "every 500ms")
    made.key = f"{prefix}leaders/{made.prefix.replace(':', '/')}lock"
    try:
        yield made
    finally:
        made.end()
        bare.close()
        redis.close()
        remove(broker_url, [queue])


@pytest.fixture
def beats(request, tmp_path, broker_url, backend_url):
    with beats_of(tmp_path, broker_url, backend_url) as made:
        request.node.workers = made.all
        yield made


@pytest.fixture(scope="module", autouse=True)
def patient(services, tmp_path_factory):
    """What waits for the end of Consul's sessions, 20 s and more, does so while the other tests run."""
    broker_url, backend_url = services.broker, services.backend
    def run(scenario, folder):
        facts = []
        with beats_of(folder, broker_url, backend_url) as made:
            scenario(made, folder, facts.append)
        return facts
    with ThreadPoolExecutor() as pool:
        yield {scenario: pool.submit(run, scenario, tmp_path_factory.mktemp(scenario.__name__))
               for scenario in (sleeper, minority)}


@pytest.fixture
def consul(services):
    return consuls.Consul(services.url("consul"))


def asked(process, path):
    url = process.wait_for_log(ANSWERING)[-1][1]
    with urllib.request.urlopen(url + path, timeout=10) as answer:
        text = answer.read().decode()
    return json.loads(text) if answer.headers["Content-Type"].startswith("application/json") else text


def beat_figures(process):
    """Name -> value, of what it tells Prometheus of itself."""
    lines = [line.split(" ") for line in asked(process, "/metrics").splitlines() if line.startswith("chard_beat_")]
    return {name: int(value) for name, value in lines}


def fences(*processes):
    return [int(fence) for process in processes for fence in LEADING.findall(process.log())]


def test_an_orderly_end_hands_over_at_once(beats, consul):
    first = beats.at(consul.url)
    first.wait_for_log(LEADING)
    second = beats.at(consul.url)
    second.wait_for_log(WAITING)
    assert asked(first, "/health")["kind"] == "beat" and asked(first, "/ready")["status"] == "ok"
    assert "chard_beat_leading 1\n" in asked(first, "/metrics") and "chard_beat_leading 0\n" in asked(second, "/metrics")
    figures = eventually(lambda: (found := beat_figures(first))["chard_beat_runs_total"] >= 2 and found, what="two runs")
    assert abs(figures["chard_beat_last_run_timestamp_seconds"] - time.time()) < 60
    value, session = consul.get(beats.key)
    assert session and value.startswith(f"{fences(first)[0]} ") and f"pid {first.pid}" in value
    first.stop()
    second.wait_for_log(LEADING, timeout=5)
    assert fences(second)[0] > fences(first)[0]
    beats.wait_for_runs("tick", beats.base, EVERY, 8)
    beats.stop()
    assert beats.each_run_once("tick", beats.base, EVERY) == 0
    assert consul.get(beats.key)[1] is None, "the lock is not released"


def sleeper(beats, folder, tell):
    agent, port = consuls.single(folder)
    try:
        consul = consuls.Consul(f"http://127.0.0.1:{port}")
        eventually(lambda: consul.leader, what="a leader of Consul's")
        sleep_past_the_session(beats, consul.url, tell)
    finally:
        agent.end()


def sleep_past_the_session(beats, url, tell):
    first = beats.at(url)
    first.wait_for_log(SENDING, count=2)
    second = beats.at(url)
    second.wait_for_log(WAITING)
    first.signal(signal.SIGSTOP)
    began = time.monotonic()
    try:
        second.wait_for_log(LEADING, timeout=40)
        tell(f"the other led {time.monotonic() - began:.1f} s after SIGSTOP (TTL 10 s)")
        second.wait_for_log(SENDING, count=4)
        sent = first.counted(SENDING)
    finally:
        first.signal(signal.SIGCONT)
    first.wait_for_log(LOST)
    first.wait_for_log(WAITING)
    assert first.counted(SENDING) == sent and fences(second)[0] > fences(first)[0]
    beats.wait_for_runs("tick", beats.base, EVERY, int((time.time() * 1e6 - beats.base) / EVERY))
    beats.stop()
    beats.each_run_once("tick", beats.base, EVERY)


@pytest.mark.faults
def test_a_deleted_lock_is_noticed_and_consul_without_data_begins_anew(beats, consul, services):
    """Neither makes two leaders; fencing numbers go on growing although Consul has forgotten them."""
    first = beats.at(consul.url)
    first.wait_for_log(LEADING)
    consul.delete(beats.key)
    first.wait_for_log(LOST, timeout=10)
    first.wait_for_log(LEADING, count=2, timeout=15)
    services("kill", "consul")
    services("start", "consul")
    first.wait_for_log(LEADING, count=3, timeout=20)
    numbers = fences(first)
    assert numbers == sorted(set(numbers))
    beats.wait_for_runs("tick", beats.base, EVERY, int((time.time() * 1e6 - beats.base) / EVERY))
    beats.stop()
    assert beats.each_run_once("tick", beats.base, EVERY) == 0


def minority(beats, folder, tell):
    servers = consuls.cluster(folder)
    try:
        leader = beats.at(servers[0][1].url)
        leader.wait_for_log(SENDING, count=2)
        other = beats.at(servers[1][1].url)
        other.wait_for_log(WAITING)
        frozen = [agent for agent, _ in servers[1:]]
        for agent in frozen:
            agent.signal(signal.SIGSTOP)
        began = time.monotonic()
        leader.wait_for_log(LOST, timeout=15)
        tell(f"the leader stepped down {time.monotonic() - began:.1f} s after its quorum was lost (TTL 10 s)")
        sent = leader.counted(SENDING)
        stays(lambda: leader.counted(SENDING) == sent and len(fences(leader, other)) == 1, 4,
              what="that nobody sends without a quorum")
        leader.kill()
        for agent in frozen:
            agent.signal(signal.SIGCONT)
        began = time.monotonic()
        other.wait_for_log(LEADING, timeout=45)
        tell(f"the other led {time.monotonic() - began:.1f} s after the quorum was back, its leader killed")
        assert fences(other)[0] > fences(leader)[0]
        beats.wait_for_runs("tick", beats.base, EVERY, int((time.time() * 1e6 - beats.base) / EVERY))
        beats.stop()
        assert beats.each_run_once("tick", beats.base, EVERY) <= 1
    finally:
        for agent, _ in servers:
            agent.end()


def test_back_to_a_lock_in_redis(beats, consul):
    """Consul's numbers are large; those of Redis go on from there."""
    first = beats.at(consul.url)
    first.wait_for_log(SENDING)
    first.stop()
    beats.settings = {**beats.settings, "lock": "redis"}
    second = beats.at(consul.url)
    second.wait_for_log(SENDING)
    assert fences(second)[0] > fences(first)[0]
    beats.stop()
    assert beats.each_run_once("tick", beats.base, EVERY) == 0


@pytest.mark.faults
def test_a_sleeping_leader_sends_nothing_more(patient, tell):
    """SIGSTOP past its session, then SIGCONT: it notices before it sends."""
    for fact in patient[sleeper].result():
        tell(fact)


@pytest.mark.faults
def test_a_minority_steps_down_and_the_killed_leader_is_replaced(patient, tell):
    """Three servers, two stopped: whoever leads stops sending, and nobody leads until there is a quorum again. The leader
    is killed meanwhile, with the lock still its own; the other takes over when its session has ended."""
    for fact in patient[minority].result():
        tell(fact)
