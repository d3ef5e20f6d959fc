"""The values that the test combines. To cover a new one, add its row."""

from collections.abc import Callable
from dataclasses import dataclass, field

from . import accidents, rules, senders, steps


@dataclass(frozen=True)
class Feature:
    #: The task's option `chard`.
    options: dict = field(default_factory=dict)
    #: Surrounds each part of the task's work.
    step: Callable | None = None
    #: Configures the app, and so gives the feature to every task of a run.
    setup: Callable | None = None
    #: What the manual promises in addition to `rules.GENERAL`.
    rules: tuple[Callable, ...] = ()
    #: A task may get a duplicate's result.
    shares_results: bool = False
    #: A worker may move its message to another queue.
    moves: bool = False
    #: Servers without which the task cannot reach its end.
    waits_for: tuple[str, ...] = ()


@dataclass(frozen=True)
class Ending:
    act: Callable
    #: What the sender then reads. Its text contains `text`, in which {} is the task's tag.
    state: str
    text: str = ""
    #: The task's options.
    options: dict = field(default_factory=dict)
    #: Whether a duplicate gets the same state. Otherwise it is revoked.
    is_shared: bool = True
    waits_for: tuple[str, ...] = ()
    #: The worker publishes a message for the task after its code has ended.
    is_published: bool = False


@dataclass(frozen=True)
class Accident:
    happen: Callable
    #: At-least-once delivery may repeat any task that had started.
    repeats: bool = False
    #: The server that is unavailable meanwhile.
    server: str = ""
    #: What is full meanwhile: the broker's "memory" or "disk", or "redis", the result backend.
    pressure: str = ""


@dataclass(frozen=True)
class Pool:
    #: Whether a second task starts while the first waits at the gate.
    is_concurrent: bool = True


REDIS = ("redis",)
BROKER = ("broker",)
BOTH = ("redis", "broker")
KEY = {"key": "session_id"}
WAIT = f"{rules.DEBOUNCE}s"

FEATURES = {
    "limit": Feature({"concurrency": {"limit": 1, **KEY}}, rules=(rules.one_at_a_time,), moves=True),
    "throttle": Feature({"throttle": {"rate": f"1/{rules.PERIOD}s", **KEY}}, rules=(rules.throttled,), moves=True),
    "fair": Feature({"fair": KEY}, moves=True),
    "unique": Feature({"unique": KEY}, rules=(rules.duplicates_do_not_overlap,), shares_results=True, moves=True),
    "debounce": Feature({"debounce": {"wait": WAIT, **KEY}}, rules=(rules.debounced,), shares_results=True, moves=True),
    "pause": Feature(rules=(rules.paused,), moves=True),
    "leased": Feature({"leased": True}, steps.checkpointed, rules=(rules.resumes,), waits_for=REDIS),
    "once": Feature(step=steps.only_once, rules=(rules.no_effect_twice,), waits_for=REDIS),
    "session": Feature(step=steps.in_session, rules=(rules.session_has_each_write,), waits_for=REDIS),
    "partition": Feature(rules=(rules.in_order,)),
    "async": Feature(),
    "encryption": Feature(setup=steps.encrypt, rules=(rules.nothing_readable,)),
    # In strict mode, so a message that has lost its signature on the way becomes a dead letter.
    "signing": Feature(setup=steps.sign),
}

SENDERS = {
    "celery": senders.Celery,
    "gateway": senders.Gateway,
    "outbox": senders.Outbox,
    "beat": senders.Beat,
    "process": senders.Process,
    "chain": senders.Chain,
    "chord": senders.Chord,
}

ENDINGS = {
    "success": Ending(steps.succeed, "SUCCESS", "result of {}"),
    "failure": Ending(steps.fail, "FAILURE", "error of {}"),
    "retry": Ending(steps.retry, "SUCCESS", "second attempt of {}", waits_for=BOTH),
    "replace": Ending(steps.replace, "SUCCESS", "replacement of {}", is_shared=False, waits_for=BOTH),
    "reject": Ending(steps.reject, "FAILURE", "rejection of {}", is_published=True),
    "requeue": Ending(steps.requeue, "SUCCESS", "result of {}", is_published=True),
    "ignore": Ending(steps.ignore, "PENDING", is_shared=False),
    "time-limit": Ending(steps.hang, "FAILURE", "TimeLimitExceeded", {"time_limit": 4}),
    "terminate": Ending(steps.hang, "REVOKED", waits_for=BROKER),
    "expiry": Ending(steps.expire, "REVOKED", waits_for=BOTH),
}

ACCIDENTS = {
    "none": Accident(accidents.nothing),
    # Outside the prefork pool, the process that runs the tasks is the app's main process.
    "child-killed": Accident(accidents.kill_children, repeats=True),
    "worker-killed": Accident(accidents.kill_worker, repeats=True),
    "hup": Accident(accidents.hang_up),
    "warm-shutdown": Accident(accidents.shut_down),
    "broker-restart": Accident(accidents.outage, repeats=True, server="broker"),
    "redis-restart": Accident(accidents.outage, server="redis"),
    "redis-full": Accident(accidents.pressure, pressure="redis"),
    # A Redis broker reaches its `maxmemory` instead.
    "memory-alarm": Accident(accidents.pressure, pressure="memory"),
    "disk-alarm": Accident(accidents.pressure, pressure="disk"),
}

POOLS = {"prefork": Pool(), "threads": Pool(), "gevent": Pool(), "solo": Pool(is_concurrent=False)}

#: Not "celery", which is a sender. All names in this file are distinct.
NEIGHBOURS = ("alone", "beside-chard", "beside-celery")

#: The whole plan runs on each, except that Redis has no disk alarm.
BROKERS = ("on-rabbitmq", "on-redis")

#: What the manual does not promise under Celery's worker. Such tasks have a queue that only Chard workers consume.
NEEDS_CHARD = {
    ("leased",): "Celery takes no lease",
    ("once",): "test_steps_contract.py covers steps under Celery",
    ("async",): "test_async_runtime.py covers async tasks under Celery",
    ("process", "ignore"): "Celery does not report Ignore, so the step waits for its timeout",
    ("unique", "ignore"): "the duplicates wait six days for a result",
    ("debounce", "ignore"): "the duplicates wait six days for a result",
}
