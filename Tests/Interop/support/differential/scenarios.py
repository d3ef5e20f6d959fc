"""What the test does with a worker. Each function runs twice at the same time, with Celery's worker and with Chard.

Starting a worker costs most, so a scenario has as many cases as can share one.
"""

from contextlib import closing
from datetime import UTC, datetime
from signal import SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2

from ..otlp import Collector
from ..waiting import stays

POOLS = ("prefork", "solo", "threads", "gevent")
VERSIONS = ("5.3", "5.7")
#: Long enough for a task to begin on a busy machine. No network call comes before its body.
TIME_LIMIT = 2
#: Maps a scenario's name to its function, its pools and its versions of Celery.
SCENARIOS = {}
#: The scenarios and pools that also run with Redis as the broker, with the newest Celery.
ON_REDIS = [("endings", "prefork"), ("lost_connection", "prefork"), ("cold_shutdown", "prefork")]


def scenario(*pools, celery=VERSIONS):
    def register(function):
        SCENARIOS[function.__name__] = function, pools, celery
        return function

    return register


def start(run, *words, concurrency=1, **options):
    run.start(*words, concurrency=concurrency, **options)
    run.wait_for("worker_ready")
    if run.pool == "gevent" and run.celery_version() == "5.3":
        # It sends acknowledgements up to 2 s late, and a shutdown loses those.
        run.ignored.add("queued")
    if run.pool == "prefork":
        run.wait_for("worker_process_init", count=concurrency)


def run_to_end(run, name):
    """With one slot, the tasks that were sent before it have then ended too."""
    run.send(name, "succeed")
    run.wait_for("task_postrun", name)


def hold(run, name, task="early", action="wait"):
    run.send(name, action, task)
    run.wait_until_running(name)


def stop(run):
    run.signal(SIGTERM)
    run.finish()


def wait_for_warm_shutdown(run):
    """Until the worker waits only for its running tasks. In the solo pool, they block the rest of the shutdown."""
    run.wait_for("worker_shutting_down")
    if run.pool != "solo":
        run.until(lambda: not run.is_consuming(), "the consumer to be cancelled")


# How tasks end


@scenario(*POOLS)
def endings(run):
    """Starts beside a backlog, and ends with a warm shutdown while a task runs."""
    send_backlog(run)
    start(run, "--prefetch-multiplier", "50", ready_seconds=0.5, timers=True)
    for name in "retry", "late retry", "late requeue", "replace", "late replace", "callback":
        run.wait_for_state(name, "SUCCESS")
    run.wait_for_state("too many retries", "FAILURE")
    run_to_end(run, "after the backlog")
    revoke_before_start(run)
    exceed_limit(run, "soft limit", "wait", {"prefork"}, soft_time_limit=TIME_LIMIT)
    if run.pool != "solo":
        exceed_limit(run, "hard limit", "hang", {"prefork", "gevent"}, time_limit=TIME_LIMIT)
    terminate(run)
    if run.pool == "prefork":
        lose_child(run, "crash", "crash", "early", "FAILURE")
        lose_child(run, "late crash", "crash", "late", "FAILURE")
        lose_child(run, "requeued crash", "crash", "requeued_if_lost", "SUCCESS")
        lose_child(run, "sys.exit", "exit", "early", "FAILURE")
    elif run.pool != "solo":
        exit_in_main_process(run)
    run.wait_for("heartbeat_sent")
    run.wait_for("timer")
    shut_down_while_running(run)


def send_backlog(run):
    run.send("success", "succeed", callbacks=[run.callback("callback")])
    run.send("failure", "fail")
    run.send("late success", "succeed", "late")
    run.send("late failure", "fail", "late")
    run.send("progress", "report_progress", "tracked")
    run.send("ignored result", "succeed", "without_result", ignore_result=True)
    run.send("unserializable result", "return_object")
    run.send("own request", "succeed", "own_request")
    run.send("own request failure", "fail", "own_request")
    run.send("retry", "retry_once")
    run.send("late retry", "retry_once", "late")
    run.send("too many retries", "retry_always")
    run.send("ignore", "ignore")
    run.send("reject", "reject")
    run.send("late reject", "reject", "late")
    run.send("requeue", "requeue")
    run.send("late requeue", "requeue", "late")
    run.send("replace", "replace")
    run.send("late replace", "replace", "late")
    run.send("expired", "succeed", expires=datetime(2020, 1, 1, tzinfo=UTC))
    run.send("unknown task", "succeed", "unknown")
    run.send_raw("undecodable", "{")
    run.send_raw("disallowed content", "x", "application/x-python-serialize")
    run.send_raw("not a task", "{}", task=None)


def revoke_before_start(run):
    assert run.control("revoke", task_id=run.id("revoked"))
    run.send("revoked", "succeed")
    run.wait_for("task_revoked", "revoked")


def exceed_limit(run, name, action, celery_enforces_in, **limit):
    children = run.count("worker_process_init")
    if run.pool != "prefork" and action == "hang":
        # The failure is reported while the task's thread or greenlet is still being stopped.
        run.unordered.add(name)
    run.send(name, action, **limit)
    run.wait_for("run", name)
    if run.kind == "celery" and run.pool not in celery_enforces_in:
        stays(lambda: not run.count("raised", name), TIME_LIMIT + 0.5, what="Celery ignores the limit")
        run.open(name)
    run.wait_for_state(name, "SUCCESS", "FAILURE")
    if run.pool == "prefork" and action == "hang":
        run.wait_for("worker_process_init", count=children + 1)
    elif run.pool != "solo" or action != "hang":
        run.wait_for("task_postrun", name)


def terminate(run):
    name = "terminated"
    children = run.count("worker_process_init")
    hold(run, name)
    # Celery's solo pool takes no commands while a task runs.
    run.control("revoke", reply=run.pool != "solo", task_id=run.id(name), terminate=True)
    stops = run.pool == "prefork" or run.pool == "gevent" and run.celery_version() != "5.3"
    if run.kind == "celery" and not stops:
        run.open(name)
    run.wait_for("task_postrun", name)
    run.wait_for_state(name, "SUCCESS", "REVOKED")
    if run.pool == "prefork":
        run.wait_for("worker_process_init", count=children + 1)


def lose_child(run, name, action, task, state):
    children = run.count("worker_process_init")
    hold(run, name, task, action)
    run.open(name)
    run.wait_for_state(name, state)
    run.wait_for("worker_process_init", count=children + 1)


def exit_in_main_process(run):
    run.open("sys.exit")
    run.send("sys.exit", "exit")
    run.wait_for("task_postrun", "sys.exit")


def shut_down_while_running(run):
    hold(run, "running at shutdown")
    # Celery's other pools have taken over a prefetched task, and may or may not start it.
    prefetches = run.pool == "prefork"
    if prefetches:
        run.send("prefetched at shutdown", "succeed")
        run.until(lambda: run.id("prefetched") in str(run.control("reserved")), "the task to be prefetched")
    run.signal(SIGTERM)
    wait_for_warm_shutdown(run)
    run.open("running at shutdown")
    run.finish(queued=int(prefetches))


@scenario("solo", celery=["5.7"])
def exit_without_child(run):
    """Celery's worker stops by itself, with a TypeError."""
    start(run)
    # Celery ignores errors in the first 0.1 s of consuming.
    run_to_end(run, "first")
    exit_in_main_process(run)
    if run.kind == "chard":
        run.wait_for_state("sys.exit", "FAILURE")
        run.signal(SIGTERM)
    run.finish()


@scenario("threads", celery=["5.7"])
def crash_without_child(run):
    """Celery's worker dies with the task."""
    start(run)
    hold(run, "crash", "late", "crash")
    run.open("crash")
    if run.kind == "chard":
        run.wait_for_state("crash", "SUCCESS")
        run.signal(SIGTERM)
    run.finish(queued=int(run.kind == "celery"))


@scenario("solo", celery=["5.7"])
def hard_limit_without_child(run):
    start(run)
    exceed_limit(run, "hard limit", "hang", {}, time_limit=TIME_LIMIT)
    run_to_end(run, "after the limit")
    stop(run)


@scenario("prefork")
def recycling(run):
    """Also with the app's own logging, and with a receiver whose error Celery only logs."""
    start(run, "--max-tasks-per-child", "2", exit_wait=30, own_logging=True, failures={"worker_init": "error"})
    for number in range(1, 6):
        run_to_end(run, f"task {number}")
        run.wait_for("worker_process_init", count=number // 2 + 1)
    stop(run)


@scenario("prefork", "gevent")
def lost_connection(run):
    """The running task is delivered again, except to Chard on Redis. Ends with the remote shutdown command."""
    start(run, behind_proxy=True)
    hold(run, "running at connection loss", "late")
    run.proxy.cut()
    run.until(lambda: run.control("ping", timeout=1), "the worker to reconnect")
    run.until(lambda: run.is_consuming() and not run.bare.ready(run.queue), "the worker to consume")
    run.open("running at connection loss")
    run_to_end(run, "after connection loss")
    run.wait_for("ConsumerStep.start", count=2)
    run.control("shutdown", reply=False)
    run.finish()


@scenario("prefork", celery=["5.7"])
def add_ons(run):
    """Compares only what Sentry, OpenTelemetry and the app's collector get. `endings` compares the rest."""
    with closing(Collector()) as collector:
        collector.on("/api/1/envelope/", (200, b""))
        dsn = collector.url.replace("//", "//key@") + "/1"
        start(run, "-I", "probe_add_ons", variables={"OTEL_EXPORTER_OTLP_ENDPOINT": collector.url, "PROBE_DSN": dsn})
        run.send("success", "succeed", callbacks=[run.callback("callback")])
        run.send("failure", "fail")
        run.send("retry", "retry_once")
        for name in "callback", "retry":
            run.wait_for_state(name, "SUCCESS")
        exceed_limit(run, "soft limit", "wait", {"prefork"}, soft_time_limit=TIME_LIMIT)
        exceed_limit(run, "hard limit", "hang", {"prefork"}, time_limit=TIME_LIMIT)
        lose_child(run, "crash", "crash", "early", "FAILURE")
        stop(run)
        run.observed = [{"event": f"exported {span.name}", "task": None, "details": {}} for span in collector.spans]
    assert run.count("span", "success") and run.count("sentry ValueError", "failure")
    run.ignored = {one["event"] for one in run.events() if not one["event"].startswith(("span", "sentry"))}


# Signals


@scenario("prefork", celery=["5.7"])
def own_handlers(run):
    """The app's signal handlers and log formatter, each signal of a revocation, and HUP while a task runs."""
    start(run, "-E", own_handlers=True)
    run.wait_for("main handlers installed")
    for count, number in enumerate([SIGUSR1, SIGUSR2], 1):
        run.signal(number)
        run.wait_for("main handler", count=count)
    run.send("logs", "log")
    run.wait_for("task_postrun", "logs")
    # USR2 comes first, because later children inherit the main process's handler.
    for number in SIGUSR2, SIGINT, SIGUSR1, SIGTERM, SIGHUP, SIGQUIT, SIGKILL:
        revoke_unhandled(run, number)
    for number in SIGINT, SIGUSR1, SIGTERM, SIGHUP, SIGQUIT, SIGUSR2:
        revoke_handled(run, number)
    hold(run, "running at HUP")
    run.signal(SIGHUP)
    run.until(lambda: not run.is_consuming(), "the consumer to be cancelled")
    run.open("running at HUP")
    run.wait_for("main handlers installed", count=2)
    run_to_end(run, "after HUP")
    stop(run)


def revoke(run, name, number):
    run.control("revoke", task_id=run.id(name), terminate=True, signal=number.name)
    run.wait_for("task_revoked", name)


def revoke_unhandled(run, number):
    """A child ignores INT, raises a soft time limit for USR1, and exits for the others."""
    name = number.name
    children = run.count("worker_process_init")
    hold(run, name)
    if number == SIGUSR1:
        # The task's own state and REVOKED are stored at the same time.
        run.unstored.add(name)
    revoke(run, name, number)
    if number == SIGINT:
        run.open(name)
    if number in (SIGINT, SIGUSR1):
        run.wait_for("task_postrun", name)
    else:
        run.wait_for("worker_process_init", count=children + 1)


def revoke_handled(run, number):
    name = f"handled {number.name}"
    hold(run, name, action="handle_signals")
    run.wait_for("handlers installed", name)
    revoke(run, name, number)
    run.wait_for("handler", name)
    run.open(name)
    run.wait_for_state(name, "SUCCESS")


# Failed startup


def fail_at(run, event, failure):
    run.send("backlog", "succeed")
    run.start(failures={event: failure})
    run.finish(queued=1)


@scenario("prefork")
def import_fails(run):
    fail_at(run, "import", "error")


@scenario("prefork")
def setup_receiver_exits(run):
    fail_at(run, "celeryd_after_setup", "exit")


@scenario("threads")
def worker_step_fails(run):
    fail_at(run, "PoolStep.start", "error")


@scenario("solo")
def consumer_step_fails(run):
    fail_at(run, "ConsumerStep.start", "error")


@scenario("prefork")
def ready_receiver_shuts_down(run):
    # Celery's consumer has started, so it may receive the message before it stops.
    run.ignored.add("task_received")
    fail_at(run, "worker_ready", "shutdown")


# Shutdown


@scenario("prefork")
def interrupt(run):
    start(run)
    hold(run, "running at shutdown")
    run.signal(SIGINT)
    wait_for_warm_shutdown(run)
    run.open("running at shutdown")
    run.finish()


@scenario("prefork")
def cold_shutdown(run):
    start(run, concurrency=2)
    hold(run, "cancelled")
    hold(run, "late cancelled", "late")
    run.signal(SIGQUIT)
    run.finish(queued=1)


@scenario("prefork", celery=["5.7"])
def soft_shutdown(run):
    start(run, conf={"worker_soft_shutdown_timeout": 1})
    hold(run, "late cancelled", "late")
    run.signal(SIGQUIT)
    run.finish(queued=1)


@scenario("prefork", celery=["5.7"])
def second_interrupt(run):
    """Celery 5.3 still waits for the task."""
    start(run)
    hold(run, "late cancelled", "late")
    run.signal(SIGINT)
    run.wait_for("PoolStep.stop")
    run.signal(SIGINT)
    run.finish(queued=1)


@scenario("threads")
def remapped_term(run):
    start(run, variables={"REMAP_SIGTERM": "SIGQUIT"})
    stop(run)


@scenario("prefork")
def task_stops_its_parent(run):
    start(run)
    # Celery acknowledges a task when it learns that it runs. A shutdown before that would requeue it.
    hold(run, "running at shutdown", action="stop_parent")
    run.open("running at shutdown")
    wait_for_warm_shutdown(run)
    run.open("running at shutdown")
    run.finish()


@scenario("solo")
def task_sets_should_stop(run):
    start(run)
    run.send("stopping", "set_should_stop")
    run.finish()


@scenario("solo", "gevent", celery=["5.7"])
def task_raises_shutdown(run):
    start(run)
    run.send("stopping", "raise_shutdown", "late")
    run.finish(queued=1)


@scenario("solo")
def killed(run):
    start(run)
    hold(run, "running when killed", "late")
    run.signal(SIGKILL)
    run.finish(queued=1)
