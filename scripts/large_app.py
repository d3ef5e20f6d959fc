"""A Celery app with the names of a large Django project, for the monitor's browser tests and scripts/screenshot.py.

It has 150 tasks, 40 queues, three workers and a workflow of 50 steps. Names differ only at the start, only in the
middle or only at the end. CELERY_BROKER_URL and CELERY_RESULT_BACKEND name its servers.
"""

import itertools
import time
from urllib.parse import quote

from celery import Celery, Task, chain, group

PROJECTS = ("archive", "library")
APPS = ("documents", "document_indexing", "dynamic_search", "file_metadata", "ocr")
SUBJECTS = ("document_file", "document_version", "index")
VERBS = ("upload", "checksum_update", "page_count_update", "page_count_verify", "delete")

TASKS = [
    f"{project}.apps.{name}.tasks.{subject}_tasks.task_{subject}_{verb}"
    for project, name, subject, verb in itertools.product(PROJECTS, APPS, SUBJECTS, VERBS)
]
QUEUES = [
    f"{project}_{name}_{kind}_{speed}"
    for project, name, kind, speed in itertools.product(PROJECTS, APPS, ("periodic", "interactive"), ("fast", "slow"))
]
#: No worker consumes these queues, and no task is routed to them.
UNCONSUMED = QUEUES[4:10]
CONSUMED = QUEUES[:4] + QUEUES[10:]
WORKERS = {f"celery@archive-edms-worker_{letter}.eu-west.internal": CONSUMED[n::3] for n, letter in enumerate("abc")}
#: The last ten tasks fail, and the workflow has the first 50.
FAILING = TASKS[-10:]
STEPS = TASKS[:50]
UNREGISTERED = [f"{name}_v2" for name in TASKS[:3]]

app = Celery("large_app")
app.conf.update(
    task_default_queue=CONSUMED[0],
    task_routes={name: {"queue": queue} for name, queue in zip(TASKS, itertools.cycle(CONSUMED))},
    task_send_sent_event=True,
    beat_schedule={name.replace(".", "-"): {"task": name, "schedule": 3600} for name in TASKS[:5]},
)


def work(self: Task, document_id: int = 0, seconds: float = 0.01) -> int:
    time.sleep(seconds)
    if self.name in FAILING:
        raise LookupError("the document has no file")
    return document_id


for _name in TASKS:
    app.task(name=_name, bind=True)(work)


def worker_words(name: str) -> list[str]:
    """What follows `chard -A large_app` to start one of the workers."""
    return ["worker", "-n", name, "-Q", ",".join(WORKERS[name]), "-c2", "-E", "-lINFO", "--without-mingle"]


def send_tasks() -> dict[str, str]:
    """Runs every task and the workflow, and leaves backlogs and dead letters. Returns the path of each page."""
    for number, queue in enumerate(UNCONSUMED, 1):
        for _ in range(number):
            app.send_task(TASKS[0], queue=queue)
    for name in UNREGISTERED:
        app.send_task(name)
    steps = [app.signature(name, kwargs={"document_id": 16}, immutable=True) for name in STEPS]
    root = steps[0].freeze()
    member = steps[3].freeze()
    chain(*steps[:3], group(steps[3:47]), *steps[47:]).delay().get(timeout=60)
    results = [app.send_task(name, kwargs={"document_id": number}) for number, name in enumerate(TASKS)]
    for result in results:
        result.get(timeout=60, propagate=False)
    for name in TASKS[:3]:
        app.send_task(name, queue=CONSUMED[0], countdown=3600)

    worker = f"/workers/{quote(next(iter(WORKERS)))}"
    lists = "queues tasks task-names failures workflows schedules flow workers limits broker dependencies alerts audit"
    return {
        "overview": "/",
        **{name: f"/{name}" for name in [*lists.split(), "dead-letters"]},
        "queue": f"/queues/{CONSUMED[0]}",
        "dead-queue": f"/dead-letters/{CONSUMED[0]}.dead",
        "worker": worker,
        **{f"worker-{tab}": f"{worker}?tab={tab}" for tab in ("queues", "tasks", "limits")},
        "task": f"/tasks/{member.id}",
        "failed-task": f"/tasks/{results[-1].id}",
        "task-name": f"/task-names/{FAILING[0]}",
        "tasks-of-a-name": f"/tasks?name={TASKS[0]}",
        "workflow": f"/workflows/{root.id}",
        "schedule": f"/schedules/{next(iter(app.conf.beat_schedule))}",
        "send": f"/send?name={TASKS[0]}",
    }
