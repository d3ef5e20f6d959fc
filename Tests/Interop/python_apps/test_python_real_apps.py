"""The apps in apps/ run unchanged. `celery worker` and Chard get the same input, and their outputs are compared."""

import contextlib
import gzip
import json
import re
import subprocess
from collections import Counter
from pathlib import Path

import psycopg
import pytest
from celery import Celery
from conftest import CHARD, clean_environment
from psycopg.rows import dict_row
from support.http_server import Endpoint
from support.postgres import new_database
from support.process import WorkerProcess
from support.services import ROOT
from support.waiting import eventually

APPS = Path(__file__).resolve().parents[1] / "apps"
VENV = (ROOT / ".run" / "apps-venv").resolve()
PYTHON = str(VENV / "bin" / "python")
PROGRAMS = {"celery": str(VENV / "bin" / "celery"), "chard": CHARD}
ENVELOPES = "/api/1/envelope/"
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
REPORTS = 20
GZIP_MAGIC = b"\x1f\x8b"

pytestmark = [pytest.mark.chard, pytest.mark.skipif(not VENV.exists(), reason="needs scripts/install tests")]


class Deployment:
    """An app with its own folder, virtual host, database and Sentry server."""

    def __init__(self, stack, app, folder, broker, database, redis):
        self.stack = stack
        self.app = APPS / app
        self.folder = folder
        self.database = database
        self.sentry = stack.enter_context(contextlib.closing(Endpoint()))
        # A slow server, so that events are still queued when the worker shuts down.
        # It closes each connection: a forked child would share an open one with its parent, and mix their requests.
        self.sentry.on(ENVELOPES, (200, 0.05, {"Connection": "close"}))
        self.client = stack.enter_context(Celery(broker=broker, set_as_current=False))
        self.environment = {
            **{name: value for name, value in clean_environment().items() if not name.startswith(("SENTRY", "OTEL"))},
            "VIRTUAL_ENV": str(VENV),
            "PYTHONPATH": str(self.app),
            "C_FORCE_ROOT": "1",
            "BROKER_URL": broker,
            "DATABASE_URL": database,
            "REDIS_URL": redis,
            "SINK_DSN": self.sentry.url.replace("//", "//key@") + "/1",
            "SINK_SHUTDOWN_TIMEOUT": "60",
        }

    def python(self, *words):
        done = subprocess.run(
            [PYTHON, *words], cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=200
        )
        logs = "\n".join(path.read_text()[-3000:] for path in self.folder.glob("*.log"))
        assert done.returncode == 0, f"{done.stderr[-3000:]}\n{logs}"
        return done.stdout

    def run_client(self):
        return json.loads(self.python(str(self.app / "client.py")))

    def start(self, program, app, command, *options):
        words = [PROGRAMS[program], "-A", app, command, "-l", "INFO", *options]
        process = WorkerProcess(words, self.folder / f"{command}.log", self.environment, own_group=True)
        self.stack.callback(process.kill)
        return process

    def worker(self, program, app, *options):
        return self.start(program, app, "worker", "-n", "w@apps", "--without-mingle", *options).wait_ready(120)

    def rows(self, query, *values):
        with psycopg.connect(self.database, row_factory=dict_row) as connection:
            return connection.execute(query, values).fetchall()

    def finished(self, condition, *values):
        """Waits for a final row of django-celery-results."""
        query = f"SELECT * FROM django_celery_results_taskresult WHERE status IN ('SUCCESS', 'FAILURE') AND {condition}"
        return eventually(lambda: self.rows(query, *values), 120, every=0.1, what=f"a result with {values}")[0]

    def send(self, name, task_id, *args, **options):
        self.client.send_task(f"orders.tasks.{name}", args, task_id=task_id, **options)

    def call(self, name, task_id, *args):
        self.send(name, task_id, *args)
        return self.finished("task_id = %s", task_id)

    def lines(self, name):
        return [json.loads(line) for line in (self.folder / f"{name}.jsonl").read_text().split("\n")[:-1]]

    def sentry_events(self):
        envelopes = [
            gzip.decompress(body).splitlines()
            for _, headers, body, _ in self.sentry.asked(ENVELOPES)
            # A process may exit or fork in the middle of a request.
            if len(body) == int(headers["Content-Length"]) and body.startswith(GZIP_MAGIC)
        ]
        events = [json.loads(lines[2]) for lines in envelopes if json.loads(lines[1])["type"] == "event"]
        # Sentry drops an event whose id it knows.
        return list({event["event_id"]: event for event in events}.values())

    def wait_for_errors(self, *keys):
        eventually(lambda: sentry_errors(self).keys() >= set(keys), 120, what=f"the errors {keys} in Sentry")


@pytest.fixture(scope="module")
def deploy(services, tmp_path_factory):
    server = services.url("postgres1")

    def make(app, like=None):
        """`like`: a deployment whose database is copied."""
        template = like.database.rsplit("/", 1)[1] if like else "template0"
        broker = stack.enter_context(services.virtual_host("apps"))
        database = stack.enter_context(new_database(server, f"TEMPLATE {template}"))
        return Deployment(stack, app, tmp_path_factory.mktemp(app), broker, database, services.backend)

    with contextlib.ExitStack() as stack:
        yield make


# --- Django -----------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def migrated(deploy):
    site = deploy("django_site")
    site.python("-m", "django", "migrate", "--run-syncdb", "--skip-checks", "--settings", "mysite.settings")
    return site


@pytest.fixture(scope="module")
def django(deploy, migrated):
    """Both deployments, Celery's first, after the client's tasks, a periodic task and a graceful shutdown."""
    sites = []
    for program in PROGRAMS:
        sites.append(site := deploy("django_site", like=migrated))
        if program == "celery":
            # A child that Celery forks while an event is being sent waits for all of this time when it exits.
            site.environment["SINK_SHUTDOWN_TIMEOUT"] = "0"
        # One child, so that whatever a task leaves behind would reach the next task.
        worker = site.worker(program, "mysite", "-c", "1")
        site.results = site.run_client()
        # A killed child loses its queued events.
        site.wait_for_errors("decline-bob", "decline-cy")
        site.send("crash", "crash", link_error=site.client.signature("orders.tasks.record_failure"))
        site.wait_for_errors("WorkerLostError")
        site.beat = site.start(program, "mysite", "beat")
        site.periodic = site.finished("periodic_task_name = %s", "once")
        site.beat.stop()
        site.call("report", "report", REPORTS)
        worker.stop()
    return sites


def alike(sites, read):
    """What `read` finds in Chard's deployment, which must equal what it finds in Celery's."""
    celery, chard = (read(site) for site in sites)
    assert chard == celery
    return chard


def stable(value):
    """As text, without the random ids, the job numbers of the pool, and the memory that Chard adds to a lost child."""
    text = UUID.sub("UUID", json.dumps(value, sort_keys=True, default=str))
    return re.sub(r"Job: \d+\.( The process had used up to \d+ MiB of memory\.)?", "Job: N.", text)


def without(row, *names):
    return {name: value for name, value in row.items() if name not in names}


def customers(fields):
    return [name.removeprefix("customer.") for name in fields if name.startswith("customer.")]


def test_django_results(django):
    assert alike(django, lambda site: site.results) == {
        "discount": ["SUCCESS", 90],
        "charge": ["SUCCESS", 1],
        "decline-bob": ["FAILURE", "ValueError"],
        "decline-cy": ["FAILURE", "ValueError"],
        "expired": ["REVOKED", "TaskRevokedError"],
        "unknown": ["FAILURE", "NotRegistered"],
        "chain-3": ["SUCCESS", 10],
        "chord": ["SUCCESS", 6],
    }


def test_tasks_and_errbacks_write_the_same_rows(django):
    rows = alike(django, lambda site: site.rows("SELECT customer, amount FROM orders_order ORDER BY customer"))
    assert [tuple(row.values()) for row in rows] == [
        ("ada", 90),
        ("crash: WorkerLostError", 0),
        ("decline-bob: ValueError", 0),
    ]


def test_django_celery_results_stores_the_same_rows(django):
    def read(site):
        # For an unknown task only Chard stores the name, the arguments and the worker.
        rows = site.rows("SELECT * FROM django_celery_results_taskresult WHERE task_id != 'unknown'")
        dates = "date_created", "date_started", "date_done"
        return sorted(stable(without(row, "id") | {name: row[name] is not None for name in dates}) for row in rows)

    assert len(alike(django, read)) == 15
    assert alike(django, lambda site: site.rows("SELECT * FROM django_celery_results_chordcounter")) == []


def test_the_command_line_reads_results_from_the_database(deploy, migrated):
    site = deploy("django_site", like=migrated)
    # This Redis holds Chard's state, and no results.
    (site.folder / "queues.yaml").write_text(f"result_backend: {{url: '{site.environment['REDIS_URL']}'}}\n")

    def chard(*words):
        words = [CHARD, "-A", "mysite", *words]
        done = subprocess.run(words, cwd=site.folder, env=site.environment, capture_output=True, text=True, timeout=200)
        return done.returncode, done.stdout, done.stderr

    assert chard("result", "sum", "--wait=0.3")[:2] == (2, "")
    worker = site.worker("chard", "mysite", "-c", "1")
    assert chard("call", "orders.tasks.add", "-a", "[2, 3]", "--task-id", "sum", "--wait=120")[:2] == (0, "5\n")
    site.call("decline", "declined", "bob")
    worker.stop()
    (site.folder / "queues.yaml").unlink()
    status, _, errors = chard("result", "declined", "--traceback")
    assert status == 1 and "in decline" in errors and "error: ValueError: the card of bob was declined" in errors


def test_beat_uses_the_scheduler_of_django_celery_beat(django):
    assert alike(django, lambda site: site.periodic["result"]) == "42"
    assert re.search(r"running Celery's own beat.*DatabaseScheduler", django[1].beat.log())
    # This app has no Redis, which is not the reason to report.
    site = django[1]
    words = [CHARD, "-A", "mysite", "beat", "pause", "once"]
    pause = subprocess.run(words, cwd=site.folder, env=site.environment, capture_output=True, text=True, timeout=120)
    assert pause.returncode == 1 and "DatabaseScheduler" in pause.stderr


def sentry_errors(site):
    """The events with an exception, by task id or else by type."""
    errors = {}
    for event in site.sentry_events():
        for error in event.get("exception", {}).get("values", [])[-1:]:
            tags = event.get("tags", {})
            errors.setdefault(tags.get("celery_task_id", error["type"]), []).append(
                {
                    # The value of a lost child's error includes a traceback of the worker itself.
                    "error": stable([error["type"], error["value"].strip('"\n').splitlines()[-1], error["mechanism"]]),
                    "transaction": event.get("transaction"),
                    "job": event["extra"].get("celery-job"),
                    "customers": customers(tags),
                }
            )
    return errors


def test_sentry_errors_have_the_details_and_tags_of_their_own_task(django):
    # Chard logs an unknown task itself, not through Python's logging, so Sentry gets no event for it.
    errors = alike(django, lambda site: without(sentry_errors(site), "KeyError"))
    assert sorted(errors) == ["WorkerLostError", "decline-bob", "decline-cy"]
    [bob] = errors["decline-bob"]
    [cy] = errors["decline-cy"]
    assert bob["job"] == {"task_name": "orders.tasks.decline", "args": ["bob"], "kwargs": {}}
    assert (bob["customers"], cy["customers"]) == (["bob"], ["cy"])


def test_sentry_events_are_flushed_at_shutdown(django):
    reports = [event for event in django[1].sentry_events() if event.get("message", "").startswith("report")]
    assert [event["message"] for event in reports] == [f"report {number}" for number in range(REPORTS)]
    assert all(event["tags"] == {"celery_task_id": "report"} for event in reports)


def label(span):
    return stable([span["name"], span["attributes"].get("messaging.message.id")])


def test_opentelemetry_records_the_same_spans(django):
    def read(site):
        spans = site.lines("spans")
        labels = {span["context"]["span_id"]: label(span) for span in spans}
        return sorted(
            stable(
                {
                    **{name: span[name] for name in ("name", "kind", "status")},
                    "parent": labels.get(span["parent_id"]),
                    # The sender's process id.
                    "attributes": without(span["attributes"], "celery.hostname"),
                    "events": [event["name"] for event in span["events"]],
                }
            )
            for span in spans
        )

    assert alike(django, read)


def test_a_chain_is_one_trace(django):
    for site in django:
        spans = [span for span in site.lines("spans") if "chain-" in label(span)]
        assert len(spans) == 6 and len({span["context"]["trace_id"] for span in spans}) == 1


def test_batched_spans_are_flushed_at_shutdown(django):
    assert "run/orders.tasks.report" in [span["name"] for span in django[1].lines("batched-spans")]


def test_structlog_logs_the_same_events(django):
    def read(site):
        lines = [line for line in site.lines("log") if line["logger"].startswith(("django_structlog", "orders"))]
        return Counter(stable(without(line, "duration_ms")) for line in lines)

    events = {json.loads(line)["event"] for line in alike(django, read)}
    assert events >= {"task_enqueued", "task_started", "task_succeeded", "task_retrying", "task_failed"}
    assert events >= {"task_revoked", "task_not_found"}
    request, task = (line for line in django[1].lines("log") if line["event"] in ("request_started", "discounted"))
    assert (task["task_id"], task["request_id"]) == ("discount", request["request_id"])


def test_the_received_line_does_not_have_the_log_context_of_the_previous_task(django):
    def read(site):
        lines = [line for line in site.lines("log") if re.fullmatch(r"Task .* received", line["event"])]
        return {tuple(sorted(line)) for line in lines}

    assert alike(django, read) == {("event", "level", "logger")}


# --- Django, with what only Chard can do ------------------------------------------------------------------------------


@pytest.fixture(scope="module", params=["prefork", "threads"])
def asynchronous(request, deploy, migrated):
    site = deploy("django_site", like=migrated)
    worker = site.worker("chard", "mysite", "-c", "1", "-P", request.param)
    site.pool = request.param
    yield site
    worker.stop()


def test_async_tasks_use_the_async_orm_and_keep_their_own_context(asynchronous):
    site = asynchronous
    names = ["ada", "bob", "eve"]
    for name in names:
        site.send("place_async", f"async-{name}", name, "batch")
    ada, bob, eve = (site.finished("task_id = %s", f"async-{name}") for name in names)
    assert [json.loads(row["result"]) for row in (ada, bob)] == [["async-ada", ["ada"]], ["async-bob", ["bob"]]]
    assert eve["status"] == "FAILURE" and "in place_async" in eve["traceback"]

    logged = {line["customer"]: line["task_id"] for line in site.lines("log") if line["event"] == "placed"}
    assert logged.items() >= {name: f"async-{name}" for name in names}.items()
    site.wait_for_errors("async-eve")
    [error] = sentry_errors(site)["async-eve"]
    assert (error["customers"], error["job"]["args"]) == (["eve"], ["eve", "batch"])

    def parents():
        spans = site.lines("spans")
        ids = {span["context"]["span_id"]: span["attributes"].get("messaging.message.id") for span in spans}
        return {span["name"]: ids.get(span["parent_id"]) for span in spans}.items()

    # As under Celery, `worker_process_init` starts tracing only in forked children.
    if site.pool == "prefork":
        eventually(lambda: parents() >= {f"place for {name}": f"async-{name}" for name in names}.items())


def test_async_tasks_do_not_keep_a_database_connection(asynchronous):
    """Otherwise the next task would fail after a restart of the database."""
    site = asynchronous
    others = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND pid != pg_backend_pid()"
    assert site.call("place_async", "alone", "cy")["status"] == "SUCCESS"
    eventually(lambda: not site.rows(others), what="the connection to be closed")


def test_async_tasks_reconnect_to_the_database_while_others_run(asynchronous):
    site = asynchronous
    for name in "dan", "fay":
        site.send("place_async", name, name, "reconnect")
    eventually(lambda: len(site.rows("SELECT FROM orders_order WHERE customer IN ('dan', 'fay')")) == 2)
    assert site.rows(
        "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity "
        "WHERE datname = current_database() AND query LIKE 'INSERT INTO \"orders_order%%'"
    )
    assert site.call("place_async", "unaffected", "gus")["status"] == "SUCCESS"
    assert site.call("place_async", "reconnected", "hal", "reconnect")["status"] == "SUCCESS"
    assert [site.finished("task_id = %s", name)["status"] for name in ("dan", "fay")] == ["SUCCESS"] * 2


# --- Flask and SQLAlchemy ---------------------------------------------------------------------------------------------


def run_under_both(deploy, folder, app):
    sites = [deploy(folder) for _ in PROGRAMS]
    for program, site in zip(PROGRAMS, sites, strict=True):
        worker = site.worker(program, app, "-c", "1")
        site.results = site.run_client()
        worker.stop()
    return sites


def test_flask_tasks_run_in_a_new_application_context(deploy):
    sites = run_under_both(deploy, "flask_site", "site_app:celery_app")
    assert alike(sites, lambda site: site.results) == [
        ["SUCCESS", "'Hello, Ada!'"],
        ["SUCCESS", "'Hello, Bob!'"],
        ["SUCCESS", "['site_app', 1]"],
        ["FAILURE", "KeyError('MISSING')"],
        "PENDING",
    ]


def test_the_sqlalchemy_backend_stores_the_same_rows(deploy):
    def read(site):
        rows = site.rows("SELECT * FROM celery_taskmeta WHERE name != 'celery.chord_unlock' ORDER BY task_id")
        return [without(row, "id", "date_done") for row in rows]

    sites = run_under_both(deploy, "sqlalchemy_results", "stored")
    assert alike(sites, lambda site: site.results) == {
        "price": "Decimal('9.99')",
        "progress": "['PROGRESS', {'done': 1}]",
        "divide": "ZeroDivisionError('division by zero')",
        "chain": "6",
        "chord": "6",
    }
    assert len(alike(sites, read)) == 9
