"""What each row of the table in docs/differences.md allows. Every pattern must occur wherever it applies."""

from fnmatch import fnmatchcase
from typing import NamedTuple

from .scenarios import POOLS, VERSIONS


class Allowed(NamedTuple):
    scenario: str
    #: As in `Difference`.
    subjects: list[str]
    #: Texts of differences, in which * stands for anything.
    patterns: list[str]
    pools: tuple[str, ...] = POOLS
    #: The versions of Celery.
    celery: tuple[str, ...] = VERSIONS


PREFORK, WITHOUT_CHILDREN = ("prefork",), ("solo", "threads", "gevent")
OLDEST, NEWEST = ("5.3",), ("5.7",)
INVALID = ["undecodable", "disallowed content", "not a task"]

FAILURE_HANDLERS = ["+ main on_failure", "+ main after_return"]
FAILURE_REPORTS = ["+ main errback", "+ main task_failure"]
FAILURE_STORED = [
    'final result.status: "PENDING" -> "FAILURE"',
    "final result.result: null -> *",
    "final result.children: null -> []",
]
#: Celery lets the task run to its end.
INTERRUPTED = ["+ main raised", "- main on_success", "- main task_success"]
TERMINATED = [
    *INTERRUPTED,
    "- main after_return",
    'main task_postrun.state: "SUCCESS" -> null',
    "+ main task_revoked",
    'final result.status: "SUCCESS" -> "REVOKED"',
    "final result.result: null -> *TaskRevokedError*",
]


def timed_out(error):
    return [
        *INTERRUPTED,
        *FAILURE_REPORTS,
        "+ main on_failure",
        'main after_return.status: "SUCCESS" -> "FAILURE"',
        f'main after_return.retval: null -> "{error}(*)"',
        'main after_return.stored: "SUCCESS" -> "FAILURE"',
        'final result.status: "SUCCESS" -> "FAILURE"',
        f'final result.result: null -> *"{error}"*',
    ]


def moved_to_child(*events):
    return [f"{side} {event}" for event in events for side in ("- main", "+ child")]


#: The keys are the first column of the table.
ROWS = {
    "A message is rejected, invalid or for an unknown task": [
        Allowed("endings", ["reject", "late reject", "unknown task", *INVALID], ["+ final dead-lettered"]),
    ],
    "The caller of an invalid message or an unknown task": [
        Allowed("endings", INVALID, FAILURE_STORED),
        Allowed("endings", ["unknown task"], ["+ main errback"]),
        Allowed("endings", ["undecodable"], ["+ main task_rejected"]),
    ],
    "A child crashes, or a task calls `sys.exit()`": [
        Allowed("endings", ["crash", "late crash", "sys.exit"], FAILURE_HANDLERS, PREFORK),
        Allowed("endings", ["sys.exit"], FAILURE_HANDLERS + FAILURE_REPORTS, WITHOUT_CHILDREN),
    ],
    "Handlers after a hard time limit": [
        Allowed("endings", ["hard limit"], ["- main errback", "- main task_failure"], PREFORK, NEWEST),
        Allowed(
            "endings",
            ["hard limit"],
            [f'main {handler}.current: null -> "hard limit"' for handler in ("on_failure", "after_return")],
            ("prefork", "gevent"),
            NEWEST,
        ),
        Allowed(
            "endings",
            ["hard limit"],
            [*FAILURE_HANDLERS, "- main errback", 'main task_failure.traceback: "<text>" -> "<traceback>"'],
            PREFORK,
            OLDEST,
        ),
    ],
    "Time limits outside the prefork pool": [
        Allowed(
            "endings",
            ["soft limit"],
            [
                *timed_out("SoftTimeLimitExceeded"),
                'main task_postrun.retval: null -> "SoftTimeLimitExceeded()"',
                'main task_postrun.state: "SUCCESS" -> "FAILURE"',
                "final result.traceback: false -> true",
            ],
            WITHOUT_CHILDREN,
        ),
        Allowed(
            "endings",
            ["hard limit"],
            [*timed_out("TimeLimitExceeded"), 'main task_postrun.state: "SUCCESS" -> null'],
            ("threads",),
        ),
    ],
    "`revoke(terminate=True)` outside the prefork pool": [
        Allowed("endings", ["terminated"], TERMINATED, ("solo", "threads")),
        Allowed("endings", ["terminated"], TERMINATED, ("gevent",), OLDEST),
    ],
    "A custom `Request` class": [
        Allowed("endings", ["own request", "own request failure"], ["+ main Request.on_success"], WITHOUT_CHILDREN),
        Allowed(
            "endings",
            ["own request", "own request failure"],
            ["+ child Request.on_success", *moved_to_child("Request.on_accepted")],
            PREFORK,
        ),
        Allowed("endings", ["own request failure"], moved_to_child("Request.on_failure"), PREFORK),
        Allowed("endings", ["reject", "late reject"], moved_to_child("errback", "task_failure"), PREFORK, NEWEST),
    ],
    "`task_received`": [
        Allowed("endings", ["prefetched at shutdown"], ["- main task_received"], PREFORK),
    ],
}


def check(differences, scenario, pool, celery):
    """Returns a line for each difference that no row allows, and for each allowed one that did not occur."""
    unexplained, missing = list(differences), []
    for row, entries in ROWS.items():
        for entry in entries:
            if entry.scenario == scenario and pool in entry.pools and celery in entry.celery:
                for subject in entry.subjects:
                    for pattern in entry.patterns:
                        found = next((one for one in unexplained if matches(one, subject, pattern)), None)
                        if found:
                            unexplained.remove(found)
                        else:
                            missing.append(f"no longer occurs ({row}): {subject}: {pattern}")
    return [*map(str, unexplained), *missing]


def matches(difference, subject, pattern):
    return difference.subject == subject and fnmatchcase(difference.text, pattern.replace("[", "[[]"))
