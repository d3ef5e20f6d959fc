"""The generator and the rules of the test of fleets, without servers."""

import itertools
import math
from collections.abc import Iterable
from dataclasses import asdict, replace
from typing import Any

import pytest
from support.combinations.record import Ledger
from support.fleet import observer, rules, runner, table
from support.fleet.fleet import Fleet
from support.fleet.generator import generate
from support.fleet.history import BROKERS, HELD, Accident, App, Batch, History, Options, Step, task_id
from support.fleet.record import Record

# The generator


@pytest.fixture(scope="module")
def histories():
    return [generate(seed) for seed in range(1, 201)]


def test_a_seed_always_gives_the_same_history():
    assert generate(7) == generate(7) != generate(8)


def test_200_histories_have_every_value_of_the_table(histories):
    for part, values in ("app", table.APP | table.LATE_APP), ("options", table.OPTIONS):
        for name, choices in values.items():
            assert {getattr(getattr(one, part), name) for one in histories} == set(choices)
    assert {task.batch.kind for one in histories for task in one.tasks.values()} == {*table.WORK, "last"}
    actions = {step.action for one in histories for step in one.steps}
    assert actions >= {*table.OPERATIONS, "restart_all", "kill_worker", "revoke_in_second_app", "purge_in_second_app"}
    assert all(hasattr(Fleet, action) for action in actions)
    accidents = {(one.accident.kind, one.accident.seconds) for one in histories if one.accident}
    assert accidents == {
        (variant, seconds)
        for kind, lengths in table.ACCIDENTS.items()
        for variant in table.VARIANTS.get(kind, [kind])
        for seconds in lengths
    }


def test_an_outage_lies_between_each_two_timeouts():
    for low, high in itertools.pairwise([0, *sorted(table.TIMEOUTS.values()), math.inf]):
        assert any(low < seconds < high for seconds in table.OUTAGES)


def test_nothing_is_sent_to_a_stalled_server(histories):
    for one in histories:
        if one.accident and one.accident.kind == "stall":
            actions = [step.action for step in one.steps]
            assert "send" not in actions[actions.index("begin") : actions.index("recover")]


def sent_before(history, action):
    """The batches that are sent between the last release and the action."""
    steps = history.steps[: [step.action for step in history.steps].index(action)]
    recent = itertools.takewhile(lambda step: step.action != "release", reversed(steps))
    return [step.subject for step in recent if step.action == "send"]


def suffers(history, kind, longer_than=-1):
    return history.accident and history.accident.kind == kind and (history.accident.seconds or math.inf) > longer_than


SITUATIONS = {
    "a busy worker with early acknowledgement is cut off for longer than its lease": lambda one: (
        suffers(one, "cut", 10)
        and not (one.options.acks_late or one.app.results)
        and any(task.batch.kind == "backlog" and task.batch.length for task in one.tasks.values())
    ),
    "a task sends a subtask to a stalled Redis": lambda one: (
        suffers(one, "stall", 5)
        and any((batch.shape, batch.length) == ("subtasks", HELD) for batch in sent_before(one, "begin"))
    ),
    "an app in another database revokes the ID of a waiting task": lambda one: (
        one.app.second_app == "database"
        and any(s.action == "revoke_in_second_app" and one.tasks[s.subject[0]].countdown > 10 for s in one.steps)
    ),
    "the broker is flushed while tasks are prefetched": lambda one: (
        suffers(one, "flush")
        and one.accident.server == "broker"
        and any(batch.length and batch.count > one.options.slots for batch in sent_before(one, "flush"))
    ),
    "a large message takes longer than a lease": lambda one: (
        suffers(one, "slow_link", 60)
        and any(task.batch.size and not one.has("begin", after=task.step) for task in one.tasks.values())
    ),
    "`celery purge` meets a backlog behind rate-limited tasks": lambda one: (
        not one.accident
        and one.has("purge")
        and one.app.purge_command == "celery"
        and sum(batch.count for batch in sent_before(one, "purge") if batch.limited) > one.options.capacity
    ),
    "the queues of a backlog have different priorities": lambda one: (
        not one.accident
        and any(
            task.batch.kind == "backlog" and task.batch.length and task.priority and task.queue
            for task in one.tasks.values()
        )
        and not one.options.rate_limit
    ),
}


@pytest.mark.parametrize("situation", SITUATIONS)
def test_the_fixed_histories_contain(situation):
    """After a change to the generator, choose other seeds for which this holds."""
    assert any(SITUATIONS[situation](generate(seed)) for seed, broker in runner.FIXED if broker == "redis")


def test_a_fixed_history_on_rabbitmq_has_a_deploy_during_a_countdown() -> None:
    histories = (generate(seed) for seed, broker in runner.FIXED if broker == "rabbitmq")
    deploys = (one for one in histories if one.has("deploy") and one.app.results and not one.accident)
    assert any(batch.countdown > 10 for one in deploys for batch in sent_before(one, "deploy"))


def test_a_fixed_history_without_redis_restarts_all_workers_during_a_countdown_and_breaks_a_link() -> None:
    histories = (generate(seed) for seed, broker in runner.FIXED if broker == "rabbitmq")
    chosen = (one for one in histories if one.has("restart_all") and suffers(one, "broken_link"))
    assert any(batch.countdown and not one.app.results for one in chosen for batch in sent_before(one, "restart_all"))


def test_the_fixed_histories_use_both_brokers():
    assert {broker for _, broker in runner.FIXED} == set(BROKERS)


def test_seeds_are_numbers_and_ranges():
    assert runner.parse_seeds("7,20-22 3") == [7, 20, 21, 22, 3]


# The rules

OPTIONS = Options(acks_late=False, prefetch_multiplier=1, pool="prefork", concurrency=1, rate_limit=None)
ONE = Batch(0, "short", 1)


def history_of(*subjects, **options):
    """One step for each batch or accident. Step N begins at second N."""
    steps = tuple(Step("send" if isinstance(one, Batch) else "begin", one) for one in subjects)
    return History(0, App(1, 1, True, None, 10_800), replace(OPTIONS, **options), steps)


def run(tag, start, end=..., worker="a", **error):
    lines = [{"at": start, "event": "start", "tag": tag, "run": (tag, start), "worker": worker}]
    if end is not None:
        end = start + 0.1 if end is ... else end
        lines.append({"at": end, "event": "error" if error else "end", "tag": tag, "run": (tag, start), **error})
    return lines


def event(name, at, **fields):
    return [{"at": at, "event": name, **fields}]


def record(history, groups, workers):
    lines = [line for group in groups for line in group]
    for name in workers:
        lines += event("launch", -2, worker=name, options=asdict(history.options)) + event("ready", -1, worker=name)
    lines += [{"at": number, "event": "step"} for number in range(len(history.steps))]
    if not any(line["event"] == "finish" for line in lines):
        lines += event("finish", 100, stored=list(history.tasks))
    return Record(history, Ledger(sorted(lines, key=lambda line: line["at"])).lines)


def broken(history, control, chard, broker="redis", workers="a"):
    found = rules.findings(history, broker, record(history, control, workers), record(history, chard, workers))
    return {finding.rule for finding in found}


@pytest.mark.parametrize(
    ("chard", "rule"),
    [
        ([run("0.0", 11)], None),
        ([], "lost"),
        ([run("0.0", 1, None)], "killed"),
        ([run("0.0", 1, error="SystemExit()")], "killed"),
        ([run("0.0", 1), event("finish", 100, stored=[])], "stranded"),
        ([run("0.0", 14)], "late"),
        ([run("0.0", 1), event("stuck", 90, worker="a", what="stop")], "stuck"),
    ],
)
def test_a_task_that_celery_ran_once(chard, rule):
    assert broken(history_of(ONE), [run("0.0", 1)], chard) == {rule} - {None}


@pytest.mark.parametrize("control", [[], [run("0.0", 1, None)], [run("0.0", 1), run("0.0", 2)]])
def test_a_task_that_celery_mishandles_is_not_compared(control):
    assert not broken(history_of(ONE), control, [])


@pytest.mark.parametrize(
    ("broker", "kind", "seconds", "acks_late", "is_allowed"),
    [
        ("redis", "cut", 14, True, True),
        ("redis", "cut", 14, False, False),
        ("redis", "cut", 6.5, True, False),
        ("redis", "stall", 14, True, False),
        ("redis", "slow_link", 14, True, False),
        ("redis", "lost_reply", 2, True, False),
        ("rabbitmq", "lost_reply", 2, True, True),
        ("redis", "broken_link", 2, True, False),
        ("rabbitmq", "broken_link", 2, True, True),
        ("rabbitmq", "broken_link", 2, False, False),
    ],
)
def test_only_late_acknowledgement_and_a_lost_lease_allow_a_repeat(broker, kind, seconds, acks_late, is_allowed):
    history = history_of(ONE, Accident(kind, seconds), acks_late=acks_late)
    once = [event("begin", 1, workers=["a"]), event("recovered", 1 + seconds), run("0.0", 0.5, 2)]
    # On RabbitMQ, `started_again` applies only to an accident that spares Redis.
    expected = {"repeated", "started_again"} if broker == "redis" and not acks_late else {"repeated"}
    assert broken(history, once, [*once, run("0.0", 20)], broker) == (set() if is_allowed else expected)


def test_a_task_that_was_acknowledged_early_starts_once_even_if_celery_repeats_it():
    twice = [run("0.0", 1), run("0.0", 2)]
    assert broken(history_of(ONE), [run("0.0", 1)], twice) == {"repeated", "started_again"}
    assert broken(history_of(ONE), twice, twice) == {"started_again"}
    assert not broken(history_of(ONE, acks_late=True), twice, twice)


KILLED = [run("0.0", 1, None), event("killed", 2, worker="a")]
DEAD_LETTER = event("dead_letters", 70, ids=[task_id("0.0")])


@pytest.mark.parametrize(
    ("chard", "rule"),
    [
        ([*KILLED, DEAD_LETTER], None),
        (KILLED, "vanished"),
        ([*KILLED, DEAD_LETTER, event("finish", 100, stored=[])], "vanished"),
        ([run("0.0", 1), DEAD_LETTER], "misreported"),
    ],
)
def test_a_task_of_a_killed_worker_is_a_dead_letter_whose_caller_knows(chard, rule):
    assert broken(history_of(ONE), KILLED, chard) == {rule} - {None}


@pytest.mark.parametrize(("queued", "rule"), [([task_id("0.0")], None), ([], "lost")])
def test_a_flush_may_delete_only_what_no_worker_has_received(queued, rule):
    assert broken(history_of(ONE), [run("0.0", 5)], [event("flushed", 2, queued=queued)]) == {rule} - {None}


def test_a_flush_may_not_delete_a_prefetched_task_that_waits_for_its_rate_limit() -> None:
    history = history_of(replace(ONE, limited=True), rate_limit=1)
    assert broken(history, [run("0.0", 5)], [event("flushed", 2, queued=[])]) == {"lost"}


@pytest.mark.parametrize(("count", "rule"), [(1, None), (2, "late")])
def test_a_busy_worker_may_keep_only_its_prefetch_window_from_an_idle_one(count, rule):
    history = history_of(Batch(0, "long", 1, length=HELD), Batch(1, "short", count))
    control, chard = ([run("0.0", 0, 30), *(run(f"1.{n}", at + n) for n in range(count))] for at in (2, 31))
    assert broken(history, control, chard, workers="ab") == {rule} - {None}


@pytest.mark.parametrize(
    ("results", "long_task_ends", "rule"), [(False, 30, None), (False, 1, "late"), (True, 30, "late")]
)
def test_only_a_busy_worker_without_redis_may_keep_due_countdowns(
    results: bool, long_task_ends: int, rule: str | None
) -> None:
    history = history_of(Batch(0, "long", 1, length=HELD), Batch(1, "countdown", 2, countdown=2))
    history = replace(history, app=replace(history.app, results=results))
    control, chard = ([run("0.0", 0, long_task_ends), run("1.0", at), run("1.1", at + 1)] for at in (3, 31))
    assert broken(history, control, chard, "rabbitmq", workers="ab") == {rule} - {None}


@pytest.mark.parametrize(("queue", "rule"), [(0, "late"), (1, None)])
def test_only_the_order_within_a_queue_makes_a_task_late(queue, rule):
    history = history_of(Batch(0, "countdown", 1, countdown=2), Batch(1, "backlog", 1, length=30, queues=(queue,)))
    control = [run("0.0", 2), run("1.0", 3, 33)]
    chard = [run("1.0", 1, 31), run("0.0", 31)]
    assert broken(history, control, chard) == {rule} - {None}


@pytest.mark.parametrize(("rate", "rule"), [(1, None), (None, "late")])
def test_a_rate_limit_allows_another_order(rate, rule):
    history = history_of(Batch(0, "backlog", 30, limited=True), rate_limit=rate)
    control = [run(f"0.{n}", n) for n in range(30)]
    chard = [run(f"0.{n}", 29 - n) for n in range(30)]
    assert broken(history, control, chard) == {rule} - {None}


@pytest.mark.parametrize(("worker", "rule"), [("chard0", "late"), ("celery1", None)])
def test_countdowns_may_fill_only_the_prefetch_window_of_celery(worker, rule):
    history = history_of(Batch(0, "countdown", 1, countdown=20), Batch(1, "short", 1))
    control, chard = ([run("0.0", 20, worker=worker), run("1.0", at, worker=worker)] for at in (1, 21))
    assert broken(history, control, chard, workers=[worker]) == {rule} - {None}


@pytest.mark.parametrize("worker", ["chard0", "celery1"])
def test_a_rate_limited_backlog_delays_other_tasks_no_longer_than_under_celery(worker: str) -> None:
    history = history_of(Batch(0, "backlog", 20, limited=True), Batch(1, "short", 1), rate_limit=1)
    backlog = [run(f"0.{n}", 1 + n, worker=worker) for n in range(20)]
    early = [*backlog, run("1.0", 1.5, worker=worker)]
    late = [*backlog, run("1.0", 21, worker=worker)]
    assert broken(history, early, late, workers=[worker]) == {"late"}
    assert not broken(history, late, late, workers=[worker])


@pytest.mark.parametrize(("queue", "rule"), [(0, "late"), (1, None)])
def test_later_tasks_of_its_queue_may_not_use_up_a_tasks_rate_limit(queue: int, rule: str | None) -> None:
    backlog = Batch(1, "backlog", 20, limited=True, queues=(queue,))
    history = history_of(replace(ONE, limited=True), backlog, rate_limit=1)
    others = [run(f"1.{n}", 1 + n) for n in range(20)]
    assert broken(history, [run("0.0", 0), *others], [*others, run("0.0", 21)]) == {rule} - {None}


def test_a_task_that_expires_beside_a_free_worker_is_late():
    assert broken(history_of(replace(ONE, expires=16)), [run("0.0", 1)], []) == {"late"}
    assert not broken(history_of(replace(ONE, expires=2)), [run("0.0", 1)], [])


@pytest.mark.parametrize(("queued", "rule"), [(1, None), (0, "hidden")])
def test_a_due_task_is_in_its_queue_while_no_worker_runs(queued, rule):
    def lines(queued):
        away = [event("leave", 1, worker="a"), event("scale_from_zero", 20, queued=queued)]
        return [*away, event("ready", 21, worker="a"), run("0.0", 22)]

    assert broken(history_of(replace(ONE, countdown=4)), lines(1), lines(queued)) == {rule} - {None}


@pytest.mark.parametrize(("workers", "rule"), [(["a"], "revoked"), ([], None)])
def test_a_worker_that_has_confirmed_a_revocation_does_not_run_the_task(workers, rule):
    revoked = event("revoked", 1, tags=["0.0"], workers=workers)
    assert broken(history_of(ONE), [revoked], [revoked, run("0.0", 10)]) == {rule} - {None}


def test_an_expired_task_does_not_run():
    assert broken(history_of(replace(ONE, expires=2)), [], [run("0.0", 10)]) == {"expired"}


@pytest.mark.parametrize(("survivors", "rule"), [(1, None), (2, "purged")])
def test_only_the_prefetch_window_survives_a_purge(survivors, rule):
    history = history_of(Batch(0, "backlog", 5), replace(ONE, number=1))
    purged = event("purged", 1.5)
    assert broken(history, [purged], [purged, *(run(f"0.{n}", 10) for n in range(survivors))]) == {rule} - {None}


# The observer

Lines = list[dict[str, Any]]
BACKLOG = Batch(0, "backlog", 10)
#: The whole backlog waits until second 20.
WAITING = [event("accepted", 0.5, batch=0), *(run(f"0.{n}", 20 + n) for n in range(10))]


def looks(*lengths: int, times: Iterable[int] = (4, 6, 8, 10), workers: str = "a", **lists: list[str]) -> Lines:
    """`lists` are the replies of worker "a". Without any, no worker has replied."""
    replies = {name: {**dict.fromkeys(workers, []), "a": lists.get(name, [])} for name in observer.COMMANDS}
    fields = {"lengths": list(lengths), "lists": replies if lists else None}
    return [line for at in times for line in event("look", at, since=at - 0.1, **fields)]


@pytest.mark.parametrize(
    ("length", "workers", "rule"),
    [(10, "a", None), (8, "a", None), (7, "a", "miscounted"), (6, "ab", None), (11, "a", "miscounted")],
)
def test_a_queue_has_its_waiting_tasks_except_the_prefetched_ones(length: int, workers: str, rule: str | None) -> None:
    history = history_of(BACKLOG)
    assert broken(history, [*WAITING, looks(9)], [*WAITING, looks(length)], workers=workers) == {rule} - {None}


@pytest.mark.parametrize(("batch", "rule"), [({"limited": True}, "miscounted"), ({"countdown": 20}, None)])
def test_only_countdowns_may_wait_outside_their_queue(batch: dict[str, Any], rule: str | None) -> None:
    history = history_of(replace(BACKLOG, **batch), rate_limit=1)
    assert broken(history, [*WAITING, looks(9)], [*WAITING, looks(0)]) == {rule} - {None}


@pytest.mark.parametrize(("broker", "rule"), [("redis", "miscounted"), ("rabbitmq", None)])
def test_only_rabbitmq_has_a_window_for_each_queue(broker: str, rule: str | None) -> None:
    history = history_of(replace(BACKLOG, queues=(0, 1)))
    assert broken(history, [*WAITING, looks(5, 4)], [*WAITING, looks(3, 3)], broker) == {rule} - {None}


def test_a_worker_that_has_stopped_holds_nothing() -> None:
    chard = [*WAITING, event("stopped", 2, worker="b"), looks(6)]
    assert broken(history_of(BACKLOG), [*WAITING, looks(9)], chard, workers="ab") == {"miscounted"}


def test_a_wrong_look_counts_only_if_it_lasts_and_celery_has_none() -> None:
    history = history_of(BACKLOG)
    passing = [looks(0, times=(4, 6)), looks(9, times=(8,)), looks(0, times=(10, 12))]
    assert not broken(history, [*WAITING, looks(9)], [*WAITING, *passing])
    assert not broken(history, [*WAITING, looks(0)], [*WAITING, looks(0)])


@pytest.mark.parametrize(
    ("lists", "rule"),
    [
        ({}, None),
        ({"active": ["1.0"], "reserved": ["0.0", "0.1"]}, None),
        ({"active": []}, "mislisted"),
        ({"active": ["1.0", "1.1"]}, "mislisted"),
        ({"active": ["1.0"], "reserved": ["0.0", "0.1", "0.2"]}, "mislisted"),
    ],
)
def test_inspect_lists_the_running_tasks_and_one_window(lists: dict[str, list[str]], rule: str | None) -> None:
    history = history_of(BACKLOG, Batch(1, "long", 2, length=HELD))
    runs = [*WAITING, run("1.1", 1, 2), run("1.0", 2, 20)]
    assert broken(history, [*runs, looks(9, active=["1.0"])], [*runs, looks(9, **lists)]) == {rule} - {None}


@pytest.mark.parametrize(
    ("length", "scheduled", "broker", "results", "rule"),
    [
        (0, ["0.0"], "redis", False, None),
        (1, [], "redis", False, None),
        (0, [], "redis", False, "mislisted"),
        (0, [], "rabbitmq", True, "mislisted"),
        (0, [], "rabbitmq", False, "mislisted"),
    ],
)
def test_a_delayed_task_is_listed_after_a_deploy(
    length: int, scheduled: list[str], broker: str, results: bool, rule: str | None
) -> None:
    history = history_of(replace(ONE, countdown=20))
    history = replace(history, app=replace(history.app, results=results))
    lines = [event("accepted", 0.5, batch=0), event("leave", 1, worker="b"), event("stopped", 2, worker="b")]
    control = [*lines, run("0.0", 20), looks(0, scheduled=["0.0"])]
    chard = [*lines, run("0.0", 20), looks(length, scheduled=scheduled)]
    assert broken(history, control, chard, broker, workers="ab") == {rule} - {None}


def starts(tags: str, worker: str = "a") -> list[Lines]:
    return [run(tag, 3 + number / 5, worker=worker) for number, tag in enumerate(tags.split())]


@pytest.mark.parametrize(
    ("broker", "queue_order", "queues", "priorities", "rule"),
    [
        ("redis", "round_robin", (0, 1), (0, 9), "misordered"),
        ("redis", "round_robin", (0, 1), (0, 2), None),
        ("redis", "round_robin", (0, 0), (9, 0), None),
        ("redis", "sorted", (0, 1), (0, 0), "misordered"),
        ("redis", "sorted", (1, 0), (0, 9), "misordered"),
        ("redis", "sorted", (1, 0), (0, 0), None),
        ("redis", "priority", (1, 0), (0, 0), "misordered"),
        ("rabbitmq", "sorted", (0, 0), (9, 0), "misordered"),
        ("rabbitmq", "sorted", (0, 1), (9, 0), None),
    ],
)
def test_a_task_does_not_pass_an_older_and_more_urgent_one(
    broker: str, queue_order: str, queues: tuple[int, ...], priorities: tuple[int, ...], rule: str | None
) -> None:
    history = history_of(Batch(0, "priorities", 2, queues=queues, priorities=priorities))
    history = replace(history, app=replace(history.app, queue_order=queue_order))
    assert broken(history, starts("0.0 0.1"), starts("0.1 0.0"), broker) == {rule} - {None}


@pytest.mark.parametrize(
    ("batch", "options", "workers"),
    [({"limited": True}, {}, "a"), ({"countdown": 1}, {}, "a"), ({}, {"concurrency": 2}, "a"), ({}, {}, "ab")],
)
def test_an_urgent_task_may_be_held_back_or_be_in_another_slot_or_worker(
    batch: dict[str, Any], options: dict[str, Any], workers: str
) -> None:
    history = history_of(replace(ONE, **batch), Batch(1, "priorities", 1, priorities=(9,)), **options)
    assert not broken(history, starts("0.0 1.0"), starts("1.0 0.0"), workers=workers)


@pytest.mark.parametrize(("chard", "rule"), [("0.0 0.1 0.2 1.0 0.3", None), ("0.0 0.1 0.2 0.3 1.0", "misordered")])
def test_only_prefetched_tasks_start_before_a_newer_urgent_one(chard: str, rule: str | None) -> None:
    history = history_of(Batch(0, "backlog", 4, priorities=(9,)), Batch(1, "short", 1))
    accepted = event("accepted", 1.5, batch=1)
    assert broken(history, [accepted, *starts("0.0 1.0 0.1 0.2 0.3")], [accepted, *starts(chard)]) == {rule} - {None}


def test_the_order_is_not_compared_after_an_accident() -> None:
    history = history_of(Batch(0, "priorities", 2, priorities=(0, 9)), Accident("cut", 1))
    cut = [event("begin", 1, workers=["a"]), event("recovered", 2)]
    assert not broken(history, [*cut, *starts("0.0 0.1")], [*cut, *starts("0.1 0.0")])
