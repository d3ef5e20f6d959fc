# ruff: noqa: F811
"""Pins the Redis commands, AMQP methods and SQL statements that one task costs, on any machine.

Workers take one message at a time here, so the numbers are the most that a task needs; under load, tasks share many of
these requests. Commands inside scripts count too. If a change needs one more, add it to the table and say why.
"""

import contextlib
import signal
from collections import Counter
from collections.abc import Callable, Iterator

import pytest
from celery import Celery, chain, chord
from celery.canvas import Signature
from conftest import CHARD, Workers
from support.private_redis import PrivateRedis
from support.process import WorkerProcess
from support.processes import Processes, processes, task  # noqa: F401
from support.python_apps import PythonApp
from support.redis_bare import bare_client
from support.traffic import Traffic
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.both_brokers]

COUNT = 60

# The parts of a task's cost. `NAME*3` stands for three requests.
RESULT = "SET PUBLISH"
#: Shows that a message has finished, until the broker has its late acknowledgement.
RECEIPT = "ZADD EXPIRE ZREM:receipts"
#: The receipt and the state of a task that others wait for. They are stored before its workflow goes on.
STATE = "ZADD EXPIRE EVALSHA GET SETEX PUBLISH"
#: Publishes a result again, for a client that has subscribed late.
ECHO = "EVALSHA:echo GET PUBLISH"
SWIFT_CHORD = "EVALSHA EXPIRE*4 GET*3 SADD ZADD ZCARD"
#: Celery's own code stores the state, and counts the part.
PYTHON_CHORD = "EVALSHA MULTI EXEC EXPIRE*5 GET*4 PUBLISH SADD SETEX SISMEMBER ZADD ZCOUNT"
TRANSITION = (
    "BEGIN SELECT:processes SELECT UPDATE:processes INSERT:process_events INSERT:process_messages COMMIT "
    "DELETE:process_messages"
)

# With RabbitMQ as the broker.
ACK = "Basic.Ack"
CONFIRMED_ACK = "Basic.Ack Channel.Flow"
#: A message, and the claim on its token that makes a second copy harmless.
SEND = "Basic.Publish EVALSHA HGET*2 TTL HLEN HSET"
#: Records and forgets the token of a message that came without one.
NAME = "SET EVALSHA GET DEL"
#: Keeps the message and the receipt of a task that is acknowledged early, in case its worker dies.
RECORD = "EVALSHA ZSCORE TIME ZADD*2 HSET EXPIRE HDEL ZREM:receipts"
FETCH_PARKED = "Queue.Declare*2 Basic.Qos Basic.Consume Basic.Cancel"

# With Redis as the broker.
#: One script acknowledges a message and fetches the next.
SETTLE = "EVALSHA ZSCORE HDEL*2 ZREM EXISTS LRANGE TIME HSET*2 ZADD LTRIM"
#: The same script keeps the message of a task that is acknowledged early. Its deletion may need a call of its own.
KEEP = "HGET HSET ZADD HDEL EVALSHA ZSCORE ZREM*2"
#: Finding the queue empty, and waiting for the next message.
WAIT = "EVALSHA CLIENT EXISTS*3 LRANGE TIME ZADD ZRANGE*2 ZREM*2 ZSCORE*2"
#: With room in its prefetch, the fetch of a message does most of that. The acknowledgement then goes alone.
WAIT_WITH_ROOM = "EVALSHA CLIENT EXISTS*2 LRANGE ZRANGE*2 ZSCORE"
PUSH = "EVALSHA HGET HMGET*2 LPUSH ZREM*2 PTTL*2 HLEN HSET"
EXCHANGE = "HGET SMEMBERS"
PARK = "EVALSHA HGET HEXISTS LPUSH HDEL*2 ZREM*3"
UNPARK = "EVALSHA*2 ZSCORE*2 HDEL*2 ZREM*2 LRANGE TIME HSET*2 ZADD LTRIM"

#: These follow a result after some milliseconds, for all tasks that have ended by then.
DEFERRED = {*ECHO.split(), "ZREM:receipts", "Channel.Flow"}

COSTS = {
    ("task", "swift", "rabbitmq"): [RESULT, RECEIPT, CONFIRMED_ACK],
    ("task", "swift", "redis"): [RESULT, RECEIPT, SETTLE],
    ("task", "python", "rabbitmq"): [RESULT, RECORD, CONFIRMED_ACK],
    ("task", "python", "redis"): [RESULT, KEEP, SETTLE],
    ("chain step", "swift", "rabbitmq"): [SEND, STATE, ECHO, RECEIPT, CONFIRMED_ACK],
    ("chain step", "swift", "redis"): [PUSH, STATE, ECHO, RECEIPT, SETTLE],
    ("chain step", "python", "rabbitmq"): [SEND, RESULT, ECHO, RECORD, CONFIRMED_ACK],
    ("chain step", "python", "redis"): [PUSH, RESULT, ECHO, KEEP, SETTLE, WAIT],
    ("chord part", "swift", "rabbitmq"): [SWIFT_CHORD, STATE, ECHO, RECEIPT, CONFIRMED_ACK],
    ("chord part", "swift", "redis"): [SWIFT_CHORD, STATE, ECHO, RECEIPT, SETTLE],
    ("chord part", "python", "rabbitmq"): [PYTHON_CHORD, RECORD, CONFIRMED_ACK],
    ("chord part", "python", "redis"): [PYTHON_CHORD, KEEP, SETTLE],
    ("parked task", "swift", "rabbitmq"): [NAME, SEND, FETCH_PARKED, RESULT, RECEIPT, *[CONFIRMED_ACK] * 2],
    ("parked task", "swift", "redis"): [SETTLE, WAIT_WITH_ROOM, PARK, UNPARK, RESULT, RECEIPT],
    # One message for the step's task, and one for its report.
    ("process step", "swift", "rabbitmq"): [TRANSITION, STATE, ECHO, RECEIPT, ACK, CONFIRMED_ACK, *[SEND] * 2],
    ("process step", "swift", "redis"): [
        *[TRANSITION, PUSH, SETTLE, WAIT, STATE, ECHO, RECEIPT],
        *[EXCHANGE, PUSH, SETTLE, WAIT_WITH_ROOM],
    ],
}


def check(counts: Counter[str], *key: str) -> None:
    """Rounding leaves out what happens only at the first or last task, or every few seconds."""
    pinned: dict[str, float] = {}
    for word in " ".join(COSTS[key]).split():
        name, _, times = word.partition("*")
        pinned[name] = pinned.get(name, 0) + float(times or 1)
    found = {name: round(count / COUNT, 2) for name, count in sorted(counts.items())}
    more = [name for name, count in found.items() if count > pinned.get(name, 0) + 0.5]
    assert not more, f"{key} needs more of {more}: {found}"
    gone = pinned.keys() - found.keys() - DEFERRED
    assert not gone, f"{key} no longer needs {gone}; remove that from the table"


@pytest.fixture
def watch(broker_kind: str, vhost: str, redis_broker: PrivateRedis) -> Iterator[Callable[..., Traffic]]:
    """On both brokers, `redis_broker` is the result backend."""
    with contextlib.ExitStack() as stack:

        def make(postgres: str | None = None) -> Traffic:
            traffic = Traffic(redis_broker.url, vhost if broker_kind == "rabbitmq" else None, postgres)
            return stack.enter_context(contextlib.closing(traffic))

        yield make


@pytest.fixture
def client(make_app: Callable[..., Celery], vhost: str, redis_broker: PrivateRedis) -> Celery:
    return make_app("celery", broker=vhost, backend=redis_broker.url)


def start_swift(worker: Workers, traffic: Traffic, **options: object) -> WorkerProcess:
    options = {"concurrency": 1, "prefetch": 1, **options}
    return worker("celery", broker=traffic.amqp or traffic.redis, backend=traffic.redis, **options)


def start_python(proj: PythonApp, traffic: Traffic) -> WorkerProcess:
    proj.broker = traffic.amqp or traffic.redis
    proj.backend = traffic.redis
    proj.write('@app.task(name="examples.echo")\ndef echo(value): return value', result_backend_transport_options={})
    return proj.start("-c", "1", "--prefetch-multiplier", "1")


def send_tasks(echo: Callable[..., Signature]) -> str:
    return [echo(number).delay() for number in range(COUNT)][-1].id


def send_chain(echo: Callable[..., Signature]) -> str:
    return chain(echo(0), *(echo() for _ in range(COUNT - 1))).delay().id


def send_chord(echo: Callable[..., Signature]) -> str:
    return chord([echo(number) for number in range(COUNT)], echo()).delay().id


SENDERS = {"task": send_tasks, "chain step": send_chain, "chord part": send_chord}


def wait_for_success(client: Celery, task_id: str) -> None:
    eventually(lambda: client.backend.get_state(task_id) == "SUCCESS", 60, what="the last result")


@pytest.mark.parametrize("unit", SENDERS)
@pytest.mark.parametrize("language", ["swift", "python"])
def test_a_task(
    watch: Callable[..., Traffic],
    worker: Workers,
    proj: PythonApp,
    client: Celery,
    broker_kind: str,
    language: str,
    unit: str,
) -> None:
    traffic = watch()
    process = start_swift(worker, traffic) if language == "swift" else start_python(proj, traffic)
    with traffic.counting() as counts:
        # With the whole backlog there, the worker never finds its queue empty in between.
        process.signal(signal.SIGSTOP)
        try:
            last = SENDERS[unit](lambda *args: client.signature("examples.echo", args))
        finally:
            process.signal(signal.SIGCONT)
        wait_for_success(client, last)
    check(counts, unit, language, broker_kind)


def test_a_parked_task(
    watch: Callable[..., Traffic], worker: Workers, client: Celery, vhost: str, broker_kind: str
) -> None:
    traffic = watch()
    limit = {"tasks": {"examples.sleep": {"concurrency": 1}}}
    # A smaller prefetch is widened during parking, with new consumers whose number depends on this test's pace.
    process = start_swift(worker, traffic, concurrency=2, prefetch=256, top=limit)
    first = client.send_task("examples.sleep", (3600,))
    process.wait_for_log(first.id)
    with contextlib.closing(bare_client(vhost)) as bare, traffic.counting() as counts:
        for number in range(COUNT):
            last = client.send_task("examples.sleep", (0,))
            eventually(lambda n=number: bare.ready("chard.waiting.celery.0") == n + 1, what="a parked task")
        client.control.revoke(first.id, terminate=True)
        wait_for_success(client, last.id)
    check(counts, "parked task", "swift", broker_kind)


def test_a_step_of_a_durable_process(
    watch: Callable[..., Traffic], worker: Workers, processes: Processes, broker_kind: str
) -> None:
    traffic = watch(processes.url)
    steps = {f"step{n}": task("echo", n, queue="celery", after=[f"step{n - 1}"] if n else []) for n in range(COUNT)}
    processes.publish("long", steps)
    start_swift(worker, traffic)
    worker(
        "drivers",
        program=[CHARD, "worker"],
        broker=traffic.amqp or traffic.redis,
        backend=traffic.redis,
        env={"CHARD_PROCESSES_URL": traffic.postgres},
    )
    with traffic.counting() as counts:
        assert processes.ended(processes.start("long"), 60) == "completed"
    check(counts, "process step", "swift", broker_kind)
