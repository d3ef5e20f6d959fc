"""The values from which histories are drawn. A value that is listed twice is drawn twice as often.

A change to this file or to generator.py gives every seed another history. See `FIXED` in runner.py.
"""

from .history import HELD

APP = {
    "workers": (1, 2),
    "queues": (1, 4),
    "results": (True, True, True, False, False),
    "second_app": (None, None, None, None, "database", "prefix"),
    "revocation_lifetime": (10_800, 2),
}

#: More fields of the app. They are drawn last, so a change here leaves the rest of each history as it is.
LATE_APP = {
    "queue_order": ("round_robin", "round_robin", "priority", "sorted"),
    "purge_command": ("celery", "celery", "own"),
}

OPTIONS = {
    "acks_late": (False, True),
    "prefetch_multiplier": (1, 4),
    "pool": ("prefork", "prefork", "prefork", "prefork", "threads", "solo", "gevent"),
    "concurrency": (1, 1, 2),
    "rate_limit": (None, 1),
}

#: For each kind of work, the choices for the fields of its `Batch`.
WORK = {
    "backlog": {"count": (24, 30), "length": (0, 1, 1)},
    "long": {"count": (1, 1, 2), "length": (HELD,)},
    "short": {"count": (3, 6), "length": (0, 0.3)},
    "countdown": {"count": (1, 4), "countdown": (4, 4, 10, 20, 20), "expires": (None, None, 16)},
    "expires": {"count": (3,), "expires": (2, 16)},
    "priorities": {"count": (6,), "length": (0, 0.3), "priorities": ((9, 0, 5),)},
    "retries": {"count": (1, 3), "length": (0, 1, HELD), "shape": ("retry",)},
    "chains": {"count": (1, 3), "length": (0, 1, HELD), "shape": ("chain",)},
    "chords": {"count": (1, 2), "length": (0, 1, HELD), "shape": ("chord",)},
    "subtasks": {"count": (1, 3), "length": (0, 1, HELD), "shape": ("subtasks",)},
    "large": {"count": (1,), "size": (400_000,)},
}
#: Also drawn last. With these two priorities and four queues, each queue has only one priority.
BACKLOG_PRIORITIES = ((None,), (None,), (9, 0))
#: Most faults need a task that waits, so these kinds are drawn more often.
COMMON_WORK = ("backlog", "long", "short", "countdown")

OPERATIONS = ("add_worker", "scale_to_zero", "deploy", "roll_back", "purge", "revoke", "hup")

#: Chard's timeouts in seconds, between which the lengths of accidents lie.
TIMEOUTS = {
    "a reply from Redis, or a connection to either broker": 5,
    "the lease on Redis, a publisher confirm, and the app's AMQP heartbeat": 10,
    "a reply from RabbitMQ, two missed heartbeats, and the return of a dead worker's tasks on Redis": 20,
    "all attempts to publish a message": 30,
}
OUTAGES = (2, 6.5, 6.5, 14, 24, 34)

#: For each accident, its lengths in seconds. None lasts until the end of the history.
ACCIDENTS = {
    "stall": OUTAGES,
    "cut": OUTAGES,
    "lost_reply": OUTAGES,
    "slow_link": (*OUTAGES[2:], None, None, None, None),
    "flush": (0,),
}
#: Drawn last of all: what a history's cut and its operations turn out to be. A "broken_link" is a cut that ends with a
#: reset, so that the stalled bytes never arrive. "restart_all" starts the new workers while the old ones still stop.
VARIANTS = {
    "cut": ("cut", "broken_link", "broken_link"),
    "deploy": ("restart_all", "deploy", "deploy", "restart_all"),
    "add_worker": ("add_worker", "kill_worker"),
    "hup": ("hup", "kill_worker"),
}
#: A large message takes longer than a lease on this link. The rate is in bytes per second.
SLOW_LINK = {"rate": 40_000, "latency": 0.05}

PAUSES = (0.5, 1, 3, 5)
#: Long enough for a task to become late by the measure of lateness.py.
LONG_PAUSE = 18
