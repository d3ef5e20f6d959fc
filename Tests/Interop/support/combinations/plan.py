"""Covers every pair of the table's values with few runs. The plan is the same on every machine.

Starting workers costs most, so a run has one accident, pool and neighbour, and carries many cases at once.
Libraries for pairwise tests make flat rows, and cannot share a part of a row in this way.
"""

import functools
import itertools
import os
import random
from dataclasses import dataclass, field, replace

from .record import POSITIONS
from .table import ACCIDENTS, BROKERS, ENDINGS, FEATURES, NEEDS_CHARD, NEIGHBOURS, POOLS, SENDERS

APP_FEATURES = [name for name, feature in FEATURES.items() if feature.setup]
TASK_FEATURES = [name for name in FEATURES if name not in APP_FEATURES]
#: A run has at least this many cases.
CASES = 6
#: An alarm would block the broker that the fixed part shares with other tests.
FIXED_ACCIDENTS = [name for name, accident in ACCIDENTS.items() if not accident.pressure]
PRESSURES = [name for name in ACCIDENTS if name not in FIXED_ACCIDENTS]
#: The accidents whose run in the fixed part is on Redis. The others run on RabbitMQ.
FIXED_ON_REDIS = ("none", "child-killed", "hup")


@dataclass(frozen=True)
class Case:
    """Three tasks with the same key. The first two have the ending. The third succeeds, unless they block it."""

    key: str
    features: tuple[str, ...]
    sender: str
    ending: str

    @property
    def values(self):
        return (*self.features, self.sender, self.ending)

    @property
    def tags(self):
        return [self.key + position for position in POSITIONS]

    @property
    def task(self):
        return f"{'ordered' if 'partition' in self.features else 'case'}.{self.key}"

    @property
    def queue(self):
        return "own" if any({*values} <= {*self.values} for values in NEEDS_CHARD) else "shared"

    @property
    def waits_for(self):
        rows = [ENDINGS[self.ending], *(FEATURES[name] for name in self.features)]
        return {server for row in rows for server in row.waits_for}

    @property
    def sends_nothing(self):
        ending = ENDINGS[self.ending]
        return not (SENDERS[self.sender].is_workflow or ending.is_published or "broker" in ending.waits_for)

    def ending_of(self, tag):
        return "success" if tag == self.tags[-1] else self.ending

    def __str__(self):
        return f"{self.key}: {' + '.join(self.features)}, sent by {self.sender}, ending with {self.ending}"


@dataclass
class Run:
    accident: str
    pool: str
    neighbour: str
    features: tuple[str, ...] = ()
    cases: list[Case] = field(default_factory=list)
    broker: str = BROKERS[0]

    @property
    def values(self):
        return (self.accident, self.pool, self.neighbour, *self.features)

    @property
    def name(self):
        return "_".join([*self.values, self.broker])

    @property
    def held(self):
        """The cases whose first task is running when the accident happens. The others wait in the worker."""
        return self.cases if POOLS[self.pool].is_concurrent else self.cases[:1]

    @staticmethod
    def row(name):
        return {**FEATURES, **SENDERS, **ENDINGS, **ACCIDENTS}[name]

    def has(self, value):
        return any(value in case.values for case in self.cases)

    def covers(self, values, index):
        """The pairs that count as tested if the case with this index has these values."""
        if self.neighbour == "beside-celery":
            # Celery's worker may end the tasks, which says nothing about Chard's part in the other pairs.
            return {pair(value, self.neighbour) for value in values}
        is_held = POOLS[self.pool].is_concurrent or index == 0
        return pairs([*values, *(value for value in self.values if is_held or value != self.accident)])

    def covered(self):
        return pairs(self.values).union(*(self.covers(case.values, index) for index, case in enumerate(self.cases)))


def pair(first, second):
    return (first, second) if first < second else (second, first)


def pairs(values):
    return set(itertools.combinations(sorted(values), 2))


def required():
    lists = [FEATURES, SENDERS, ENDINGS, ACCIDENTS, POOLS, NEIGHBOURS]
    across = {pair(*two) for lists in itertools.combinations(lists, 2) for two in itertools.product(*lists)}
    return across | pairs(FEATURES)


@functools.cache
def runs():
    """The pressures are planned apart, so that the other runs, and the fixed part with them, need none of theirs."""
    under_pressure = {two for two in required() if {*two} & {*PRESSURES}}
    return _plan(FIXED_ACCIDENTS, required() - under_pressure) + _plan(PRESSURES, under_pressure)


def _plan(accidents, missing):
    planned = []
    for index, accident in enumerate(accidents):
        # A greedy choice favours the first run of an accident, so the pools take turns at being first.
        pools = list(POOLS)
        for pool in pools[index % len(pools) :] + pools[: index % len(pools)]:
            planned.append(_best_run(accident, pool, missing))
            missing -= planned[-1].covered()
    while missing:
        assert _add_cases(planned, missing), f"no run can cover {sorted(missing)}"
    _fill(planned, random.Random(int(os.environ.get("CHARD_TEST_SEED", 0))))
    return planned


def all_runs():
    everywhere = [replace(run, broker=broker) for broker in BROKERS for run in runs()]
    return [_with_safe_neighbour(run) for run in everywhere if (run.accident, run.broker) != ("disk-alarm", "on-redis")]


def _with_safe_neighbour(run):
    """On a full Redis, Celery's worker loses the messages that it takes, and the results that it should store."""
    fills_redis = run.accident == "redis-full" or (run.accident, run.broker) == ("memory-alarm", "on-redis")
    return replace(run, neighbour="beside-chard") if fills_redis and run.neighbour == "beside-celery" else run


def fixed_runs():
    """The part for `make test-all`: one run for each of its accidents, chosen to cover the most pairs."""
    chosen = []
    missing = required()
    for accident in FIXED_ACCIDENTS:
        seen = {value for run in chosen for value in run.values}
        candidates = [run for run in runs() if run.accident == accident]
        chosen.append(max(candidates, key=lambda run: (len({*run.values} - seen), len(run.covered() & missing))))
        missing -= chosen[-1].covered()
    return [replace(run, broker=BROKERS[run.accident in FIXED_ON_REDIS]) for run in chosen]


def run_with(values):
    """The smallest run that has these values, even if they cannot work together."""

    def choose(names):
        return next((value for value in values if value in names), next(iter(names)))

    def all_of(names):
        return tuple(name for name in names if name in values)

    case = Case("k0", all_of(TASK_FEATURES), choose(SENDERS), choose(ENDINGS))
    return Run(choose(ACCIDENTS), choose(POOLS), choose(NEIGHBOURS), all_of(APP_FEATURES), [case])


def _best_run(accident, pool, missing):
    """Adds a neighbour and the app's features only where they cover something new."""

    def gain(run):
        return len(pairs(run.values) & missing)

    neighbours = [name for name in NEIGHBOURS if pair(accident, name) in missing] or NEIGHBOURS[:2]
    run = max((Run(accident, pool, neighbour) for neighbour in neighbours), key=gain)
    together = sorted(pairs(APP_FEATURES) & missing) if run.neighbour != "beside-celery" else []
    choices = [(), *((name,) for name in APP_FEATURES), *together]
    return max((Run(accident, pool, run.neighbour, features) for features in choices), key=gain)


def _add_cases(planned, missing):
    """Adds at most one case to each run. Returns whether that has covered a missing pair."""
    before = len(missing)
    for run in planned:
        if case := _best_case(run, missing):
            missing -= run.covers(case.values, len(run.cases))
            run.cases.append(case)
    return len(missing) < before


def _fill(planned, chance):
    """A case costs little, so each accident also hits every pair of a task's features, with any sender and ending."""

    def add(run, features):
        case = Case(f"k{len(run.cases)}", features, chance.choice([*SENDERS]), chance.choice([*ENDINGS]))
        run.cases.append(case)

    twos = list(itertools.combinations(TASK_FEATURES, 2))
    for accident in dict.fromkeys(run.accident for run in planned):
        own = [run for run in planned if run.accident == accident and run.neighbour != "beside-celery"]
        for two in chance.sample(twos, len(twos)):
            able = [run for run in own if POOLS[run.pool].is_concurrent]
            while able and not any(case.features == two for run in own for case in run.held):
                add(min(able, key=lambda run: len(run.cases)), two)
    for run in planned:
        while len(run.cases) < CASES:
            add(run, chance.choice(twos))


def _best_case(run, missing):
    """Starts from each sender and ending, and adds the two features that cover most."""
    index = len(run.cases)
    features = TASK_FEATURES

    def gain(values):
        return len(run.covers(values, index) & missing)

    rows = []
    starts = sorted(itertools.product(SENDERS, ENDINGS), key=gain, reverse=True)[:3]
    for two in sorted(itertools.combinations(features, 2), key=gain, reverse=True)[:6]:
        sender = max(SENDERS, key=lambda name: gain((*two, name)))
        ending = max(ENDINGS, key=lambda name: gain((*two, sender, name)))
        rows += [(*two, sender, ending), *((*two, *start) for start in starts)]
    # A last missing pair of a feature and a sender or an ending does not show in the gains above.
    rows += [(*two, *start) for two in itertools.pairwise(features) for start in starts[:1]]
    best = max(rows, key=gain)
    return Case(f"k{index}", best[:2], *best[2:]) if gain(best) else None
