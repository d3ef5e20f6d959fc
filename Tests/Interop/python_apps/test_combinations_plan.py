"""The plan of the test of combinations covers every pair, and its rules notice a bad ledger. No servers are needed."""

import itertools

import pytest
from support.combinations import plan, rules, table
from support.combinations.record import Ledger

LISTS = [table.FEATURES, table.SENDERS, table.ENDINGS, table.ACCIDENTS, table.POOLS, table.NEIGHBOURS]


def is_tested(first, second):
    """Stated again, and without the plan's own account of what it covers."""
    for run in plan.runs():
        for case in run.cases:
            if {first, second} <= {*run.values, *case.values}:
                is_hit = case in run.held or run.accident not in (first, second)
                is_run_by_chard = run.neighbour != "beside-celery" or "beside-celery" in (first, second)
                if {first, second} <= {*run.values} or is_hit and is_run_by_chard:
                    return True
    return False


def test_every_pair_is_tested():
    names = [name for names in LISTS for name in names]
    assert len(names) == len(set(names))
    pairs = [*itertools.combinations(table.FEATURES, 2)]
    pairs += [pair for two in itertools.combinations(LISTS, 2) for pair in itertools.product(*two)]
    assert [pair for pair in pairs if not is_tested(*pair)] == []


def test_each_accident_hits_every_pair_of_a_tasks_features():
    own = [run for run in plan.runs() if run.neighbour != "beside-celery"]
    hit = {(run.accident, case.features) for run in own for case in run.held}
    assert hit == set(itertools.product(table.ACCIDENTS, itertools.combinations(plan.TASK_FEATURES, 2)))


def test_no_plan_has_fewer_runs():
    assert len(plan.runs()) == len(table.ACCIDENTS) * len(table.POOLS)


def test_the_fixed_part_has_every_value_but_the_pressures():
    used = {value for run in plan.fixed_runs() for case in run.held for value in (*run.values, *case.values)}
    assert used == {name for names in LISTS for name in names} - {"redis-full", "memory-alarm", "disk-alarm"}


def test_each_broker_has_every_run_and_in_the_fixed_part_every_feature_sender_and_ending():
    for broker in table.BROKERS:
        possible = [run for run in plan.runs() if broker == "on-rabbitmq" or run.accident != "disk-alarm"]
        assert [run.cases for run in plan.all_runs() if run.broker == broker] == [run.cases for run in possible]
        fixed = [run for run in plan.fixed_runs() if run.broker == broker]
        used = {value for run in fixed for case in run.cases for value in case.values}
        assert used == {*plan.TASK_FEATURES, *table.SENDERS, *table.ENDINGS}


@pytest.mark.parametrize(
    ("values", "positions"),
    [
        (["memory-alarm", "limit", "debounce", "gateway", "failure"], "abc"),
        (["redis-full", "unique"], "abc"),
        (["disk-alarm", "pause"], "a"),
        (["disk-alarm", "solo"], "a"),
        (["memory-alarm", "chain"], ""),
        (["memory-alarm", "retry"], ""),
        (["memory-alarm", "reject"], ""),
        (["redis-full", "session"], ""),
        (["broker-restart"], ""),
    ],
)
def test_tasks_that_send_nothing_must_finish_under_pressure(values, positions):
    run = plan.run_with(values)
    assert rules.Subject(run, run.cases[0], Ledger()).unhindered() == [f"k0{position}" for position in positions]


def runs(tag, parts=(0, 1, 2), name=None, worker="first", attempt=0):
    """The lines of an execution that reaches its end."""
    common = {"tag": tag, "run": name or tag}
    effects = [{"event": "effect", "part": part, **common} for part in parts]
    start = {"event": "start", "attempt": attempt, "worker": worker, **common}
    return [start, *effects, {"event": "end", **common}, {"event": "stop", **common}]


def outcome(tag, state="SUCCESS", of=None, **more):
    return {"event": "outcome", "tag": tag, "state": state, "text": f"result of {of or tag}", **more}


def line(event, tag="k0", **fields):
    return {"event": event, "tag": tag, **fields}


def session(*writes):
    return line("session", writes=[[tag, 0, part] for tag in TAGS for part in range(3)] + list(writes))


def report(values, lines):
    """The tasks are sent at the start, and each later line comes two seconds after the one before."""
    sent = [{"at": 0, "event": "sending", "tag": tag} for tag in TAGS]
    accident = [{"at": 0, "event": event} for event in ("accident", "recovered")]
    timed = [{"at": 2 * (number + 1), **one} for number, one in enumerate(lines)]
    return rules.report(plan.run_with(values), Ledger(sent + accident + timed))


TAGS = ["k0a", "k0b", "k0c"]
A, B, C = map(runs, TAGS)
RESULTS = [outcome(tag) for tag in TAGS]
GOOD = [*A, *B, *C, *RESULTS]
OVERLAPPING = [A[0], *B, *A[1:], *C, *RESULTS]
CHAINED = [*A, *B, *C, *(outcome(tag, successor="SUCCESS") for tag in TAGS)]
SUCCESSORS = [line("successor", tag, value=f"result of {tag}") for tag in TAGS]


@pytest.mark.parametrize(
    ("values", "lines"),
    [
        (["limit", "partition", "debounce"], GOOD),
        (["unique"], [*A, *(outcome(tag, of="k0a") for tag in TAGS)]),
        (["once"], [*A, *runs("k0b", ()), *runs("k0c", ()), *RESULTS]),
        (["session"], [*GOOD, session()]),
        (["pause"], [*A, {"event": "resuming"}, *B, *C, *RESULTS]),
        (["chain"], CHAINED + SUCCESSORS),
        (["limit"], [A[0], *runs("k0b", worker="celery"), *A[1:], *C, *RESULTS]),
    ],
)
def test_a_good_ledger_passes(values, lines):
    assert report(values, lines) == ""


@pytest.mark.parametrize(
    ("values", "lines", "problem"),
    [
        ([], [*GOOD, outcome("k0b", "PENDING")], "k0b has not finished"),
        ([], [*A, *B, *C, *RESULTS[:2], outcome("k0c", of="k0a")], "k0c has ended with SUCCESS result of k0a"),
        ([], [*A, *B, *RESULTS], "k0c has ended with SUCCESS"),
        (["unique"], [*A, *RESULTS[:1], outcome("k0b", of="k1a"), outcome("k0c", of="k0a")], "k0b has ended with"),
        (["unique", "chain"], [*A, *(outcome(tag, of="k0a", successor="SUCCESS") for tag in TAGS)], "k0b has ended"),
        ([], [outcome("k0a", "FAILURE"), *GOOD], "the final state of k0a has changed"),
        ([], [*GOOD, *runs("k0a", name="again")], "k0a has started 2 times"),
        (["worker-killed"], [*GOOD, *runs("k0a", name="again")], "k0a has started 2 times"),
        ([], [*GOOD, *runs("k0a", name="again", attempt=1)], "k0a has started attempt 1"),
        ([], [*runs("k0a", (0, 2)), *B, *C, *RESULTS], "k0a has ended without the parts [1]"),
        (["chain"], CHAINED + SUCCESSORS[1:], "the successor of k0a has not run"),
        (["chain"], CHAINED + SUCCESSORS * 2, "the successor of k0a has run 2 times"),
        (["chain", "failure"], [*CHAINED, outcome("k0a", "FAILURE", successor="SUCCESS")], "has run after FAILURE"),
        ([], [*GOOD, line("dead", "k0a")], "k0a is a dead letter"),
        (["reject"], GOOD, "k0a was rejected, but is not a dead letter"),
        ([], [*GOOD, {"event": "left", "what": "a slot"}], "still held at the end: a slot"),
        (["memory-alarm"], [line("stalled", "k0b"), *GOOD], "k0b sends nothing, but has not finished"),
        (["redis-full"], [*GOOD, *runs("k0a", name="again", attempt=1)], "k0a has started attempt 1"),
        (["limit"], OVERLAPPING, "k0b has started while k0a was running"),
        (["unique"], OVERLAPPING, "k0b has started while its duplicate k0a was running"),
        (["partition"], OVERLAPPING, "k0b has started while k0a was running"),
        (["partition"], [*A, *C, *B, *RESULTS], "k0c has overtaken k0b"),
        (["debounce"], [{**A[0], "at": 0.1}, *GOOD[1:]], "k0a has started before its wait was over"),
        (["debounce"], [*GOOD, line("sending", "k0c")], "nothing has started since k0c was sent"),
        (["pause"], [*A, *B, {"event": "resuming"}, *C, *RESULTS], "k0b has started during its pause"),
        (["leased"], [line("checkpoint", "k0a", part=0), *GOOD], "k0a has repeated work from before its checkpoint 0"),
        (["once"], GOOD, "part 0 has taken effect 3 times"),
        (["session"], [*GOOD, line("session", writes=[])], "the session has lost the write ('k0a', 0, 0)"),
        (["session"], [*GOOD, session(["k0b", 0, 1])], "the session has the write ('k0b', 0, 1) 2 times"),
        (["encryption"], [*GOOD, {"event": "readable", "place": "the key x"}], "the key x is not encrypted"),
    ],
)
def test_a_bad_ledger_fails(values, lines, problem):
    assert problem in report(values, lines)


def test_a_report_has_the_row_and_the_lines():
    text = report(["limit"], OVERLAPPING)
    assert (
        "case k0: limit, sent by celery, ending with success" in text and "start attempt=0 worker=first tag=k0b" in text
    )
