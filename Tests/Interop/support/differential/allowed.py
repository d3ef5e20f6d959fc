"""What each row of the table in docs/start/differences.md allows. Every pattern must occur wherever it applies."""

from fnmatch import fnmatchcase
from itertools import product
from typing import NamedTuple

from .scenarios import POOLS, SCENARIOS, VERSIONS


class Allowed(NamedTuple):
    scenarios: list[str]
    #: As in `Difference`.
    subjects: list[str]
    #: Texts of differences, in which * stands for anything.
    patterns: list[str]
    pools: tuple[str, ...] = POOLS
    #: The versions of Celery.
    celery: tuple[str, ...] = VERSIONS
    brokers: tuple[str, ...] = ("rabbitmq", "redis")

    def cases(self):
        return set(product(self.scenarios, self.pools, self.celery, self.brokers))


def only_in_chard(*lines):
    return [f"+ main {event}" for line in lines for event in line.split()]


PREFORK = ("prefork",)
WITHOUT_CHILDREN = ("solo", "threads", "gevent")
OLDEST = ("5.3",)
NEWEST = ("5.7",)
ENDINGS = ["endings"]
COLD = ["cold_shutdown"]
FORKING = [name for name in SCENARIOS if name not in ("import_fails", "setup_receiver_exits", "add_ons")]
INVALID = ["undecodable", "disallowed content", "not a task"]

FAILURE_HANDLERS = ["+ main on_failure", "+ main after_return"]
FAILURE_REPORTS = ["+ main errback", "+ main task_failure"]
FAILURE_STORED = [
    'final result.status: "PENDING" -> "FAILURE"',
    "final result.result: null -> *",
    "final result.children: null -> []",
]
FAILED = FAILURE_HANDLERS + FAILURE_REPORTS + FAILURE_STORED
SECOND_STARTUP = only_in_chard(
    "import import_modules celeryd_init worker_init after_setup_logger after_setup_task_logger celeryd_after_setup",
    "TimerStep.init TimerStep.create TimerStep.start PoolStep.init PoolStep.create PoolStep.start",
    "ConsumerStep.init ConsumerStep.create ConsumerStep.start worker_ready",
)
WARM_SHUTDOWN = only_in_chard(
    "worker_shutting_down TimerStep.close PoolStep.close ConsumerStep.close",
    "ConsumerStep.stop PoolStep.stop TimerStep.stop ConsumerStep.shutdown worker_shutdown atexit",
)
SECOND_RUN = [
    *only_in_chard("task_received task_prerun before_start run on_success task_success after_return task_postrun"),
    "- final queued",
    'final result.status: "PENDING" -> "SUCCESS"',
    "final result.children: null -> []",
]
NO_SECOND_RUN = [
    "- main task_received",
    *(f"- child {event}" for event in ("task_prerun", "before_start", "run", "on_success", "task_success")),
    *(f"- child {event}" for event in ("after_return", "task_postrun")),
]
#: Celery lets the task run to its end.
NO_SUCCESS = ["- main on_success", "- main task_success"]
TERMINATED = [
    *NO_SUCCESS,
    "+ main raised",
    "- main after_return",
    'main task_postrun.state: "SUCCESS" -> null',
    "+ main task_revoked",
    'final result.status: "SUCCESS" -> "REVOKED"',
    "final result.result: null -> *TaskRevokedError*",
]


def timed_out(error):
    return [
        *NO_SUCCESS,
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
        Allowed(ENDINGS, ["reject", "late reject", "unknown task", *INVALID], ["+ final dead-lettered"]),
    ],
    "The caller of an invalid message or an unknown task": [
        Allowed(ENDINGS, INVALID, FAILURE_STORED),
        Allowed(ENDINGS, ["unknown task"], ["+ main errback"]),
    ],
    "A task raises `Reject`, and its message is not requeued": [
        Allowed(ENDINGS, ["requeue"], [*FAILURE_STORED, "+ child errback"], PREFORK),
        Allowed(ENDINGS, ["requeue"], [*FAILURE_STORED, "+ main errback"], WITHOUT_CHILDREN),
        Allowed(ENDINGS, ["reject", "late reject"], [*FAILURE_STORED, "+ child errback"], PREFORK, OLDEST),
        Allowed(ENDINGS, ["reject", "late reject"], [*FAILURE_STORED, "+ main errback"], WITHOUT_CHILDREN, OLDEST),
    ],
    "A child crashes, or a task calls `sys.exit()`": [
        Allowed(ENDINGS, ["crash", "late crash", "sys.exit"], FAILURE_HANDLERS, PREFORK),
        Allowed(ENDINGS, ["sys.exit"], FAILED, ("threads", "gevent")),
        Allowed(["exit_without_child"], ["sys.exit"], FAILED),
        Allowed(["exit_without_child"], ["worker"], ["+ main worker_shutting_down", "final exit.status: 1 -> 0"]),
    ],
    "The main process crashes": [
        Allowed(["crash_without_child"], ["worker"], [*SECOND_STARTUP, *WARM_SHUTDOWN, "final exit.status: -9 -> 0"]),
        Allowed(["crash_without_child"], ["crash"], SECOND_RUN),
    ],
    "Handlers after a hard time limit": [
        Allowed(ENDINGS, ["hard limit"], ["- main errback", "- main task_failure"], PREFORK, NEWEST),
        Allowed(
            ENDINGS,
            ["hard limit"],
            [f'main {handler}.current: null -> "hard limit"' for handler in ("on_failure", "after_return")],
            ("prefork", "gevent"),
            NEWEST,
        ),
        Allowed(
            ENDINGS,
            ["hard limit"],
            [*FAILURE_HANDLERS, "- main errback", 'main task_failure.traceback: "<text>" -> "<traceback>"'],
            PREFORK,
            OLDEST,
        ),
        Allowed(ENDINGS, ["hard limit"], [*FAILURE_HANDLERS, "+ main task_failure"], ("gevent",), OLDEST),
    ],
    "The traceback of a hard time limit": [
        Allowed(ENDINGS, ["hard limit"], ["final result.traceback: false -> true"], ("prefork", "threads", "gevent")),
        Allowed(["hard_limit_without_child"], ["hard limit"], ["final result.traceback: false -> true"]),
    ],
    "Time limits outside the prefork pool": [
        Allowed(
            ENDINGS,
            ["soft limit"],
            [
                *timed_out("SoftTimeLimitExceeded"),
                "+ main raised",
                'main task_postrun.retval: null -> "SoftTimeLimitExceeded()"',
                'main task_postrun.state: "SUCCESS" -> "FAILURE"',
                "final result.traceback: false -> true",
            ],
            WITHOUT_CHILDREN,
        ),
        Allowed(
            ENDINGS,
            ["hard limit"],
            [*timed_out("TimeLimitExceeded"), "+ main raised", 'main task_postrun.state: "SUCCESS" -> null'],
            ("threads",),
        ),
        Allowed(ENDINGS, ["hard limit"], ['main raised.error: "Timeout" -> "SystemExit"'], ("gevent",)),
        Allowed(["hard_limit_without_child"], ["hard limit"], [*timed_out("TimeLimitExceeded"), "- main task_postrun"]),
        Allowed(["hard_limit_without_child"], ["worker"], [*SECOND_STARTUP, "+ main worker_process_init"]),
    ],
    "`revoke(terminate=True)` outside the prefork pool": [
        Allowed(ENDINGS, ["terminated"], TERMINATED, ("solo", "threads")),
        Allowed(ENDINGS, ["terminated"], TERMINATED, ("gevent",), OLDEST),
        Allowed(ENDINGS, ["terminated"], ['main raised.error: "GreenletExit" -> "SystemExit"'], ("gevent",), NEWEST),
    ],
    "A cold shutdown stops a task that has no `acks_late`": [
        Allowed(COLD, ["cancelled"], ["+ final dead-lettered"]),
        Allowed(COLD, ["cancelled"], FAILED, celery=OLDEST),
        Allowed(
            COLD,
            ["cancelled"],
            [
                *FAILURE_HANDLERS,
                *FAILURE_REPORTS,
                "- main on_retry",
                "- main task_retry",
                'final result.status: "RETRY" -> "FAILURE"',
                'final result.result: *"Retry"* -> *"WorkerLostError"*',
            ],
            celery=NEWEST,
        ),
    ],
    "HUP": [
        Allowed(["own_handlers"], ["worker"], only_in_chard("atexit")),
    ],
    "The log line about a child's exit": [
        Allowed(["add_ons"], ["worker"], ["- main sentry multiprocessing"] * 2),
    ],
    "The exit status after a cold shutdown": [
        Allowed([*COLD, "soft_shutdown", "remapped_term"], ["worker"], ["final exit.status: 0 -> 1"]),
    ],
    "The exit status if the app cannot be imported": [
        Allowed(["import_fails"], ["worker"], ["final exit.status: 2 -> 1"]),
    ],
    "A custom `Request` class": [
        Allowed(ENDINGS, ["own request", "own request failure"], ["+ main Request.on_success"], WITHOUT_CHILDREN),
        Allowed(
            ENDINGS,
            ["own request", "own request failure"],
            ["+ child Request.on_success", *moved_to_child("Request.on_accepted")],
            PREFORK,
        ),
        Allowed(ENDINGS, ["own request failure"], moved_to_child("Request.on_failure"), PREFORK),
        Allowed(ENDINGS, ["reject", "late reject"], moved_to_child("errback", "task_failure"), PREFORK, NEWEST),
    ],
    "The connection to a Redis broker is lost": [
        Allowed(["lost_connection"], ["running at connection loss"], NO_SECOND_RUN, PREFORK, brokers=("redis",)),
    ],
    "`task_received`": [
        Allowed(ENDINGS, ["prefetched at shutdown"], ["- main task_received"], PREFORK),
    ],
    "The sender of `worker_before_create_process`": [
        Allowed(FORKING, ["worker"], ['main *_create_process.sender: "<AsynPool>" -> "<TaskPool>"'], PREFORK),
    ],
}


def check(differences, scenario, pool, celery, broker):
    """Returns a line for each difference that no row allows, and for each allowed one that did not occur."""
    unexplained = list(differences)
    missing = []
    for row, entries in ROWS.items():
        for entry in entries:
            if (scenario, pool, celery, broker) in entry.cases():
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
