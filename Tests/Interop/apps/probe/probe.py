"""A Celery app that records everything that its worker calls, as one line of JSON each. See test_differential.py.

The variable PROBE has its options. It runs on every supported version of Python and Celery.
"""

import atexit
import json
import logging
import os
import signal
import sys
import time
from types import TracebackType

import billiard.pool
import celery
from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery import Celery, Task, bootsteps, signals
from celery.app.task import Context
from celery.concurrency.asynpool import AsynPool
from celery.exceptions import Ignore, Reject, WorkerShutdown
from celery.utils.dispatch import Signal
from celery.worker import state
from celery.worker.request import Request

OPTIONS = json.loads(os.environ["PROBE"])
MAIN = os.getpid()
RECORD = os.open("record", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
HANDLED = signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2
#: The receivers and handlers that can rely on the state that the backend has.
SEE_STATE = {"on_success", "on_failure", "on_retry", "after_return", "task_success", "task_failure", "task_retry"}
#: The other keys of these arguments name the process or the program.
COMPARED_KEYS = {
    "headers": ["task", "id", "retries", "root_id", "parent_id", "group", "timelimit", "argsrepr", "ignore_result"],
    "properties": ["correlation_id"],
    "options": ["concurrency", "loglevel", "without_gossip"],
}

# Shorter waits in Celery's pool. It looks for exited children every 5 s, and a child may wait 30 s before it exits.
AsynPool.timers = property(lambda pool: {pool.maintain_pool: 0.5})
billiard.pool.GUARANTEE_MESSAGE_CONSUMPTION_RETRY_LIMIT = OPTIONS["exit_wait"] * 10

app = Celery("probe")
app.conf.update(OPTIONS["conf"])


def describe(value):
    """The value as JSON, without what changes from run to run."""
    if value is None or isinstance(value, (bool, str)):
        return value
    if isinstance(value, int):
        return "<own pid>" if value == os.getpid() else int(value)
    if isinstance(value, (list, tuple)):
        return [describe(item) for item in value]
    if isinstance(value, dict):
        return {str(key): describe(item) for key, item in value.items()}
    if isinstance(value, ExceptionWithTraceback):
        return describe(value.exc)
    if isinstance(value, BaseException):
        return repr(value)
    if isinstance(value, ExceptionInfo):
        return f"<ExceptionInfo {value.type.__name__}>"
    if isinstance(value, TracebackType):
        return "<traceback>"
    if isinstance(value, (Task, logging.Logger)):
        return f"<{value.name}>"
    if isinstance(value, Context):
        return f"<Context {value.id} {value.task} {list(value.args or ())} retries={value.retries}>"
    if isinstance(value, Request):
        return f"<Request {value.id} {value.name} {list(value.args)} {value.kwargs} on {value.hostname}>"
    if hasattr(value, "delivery_info"):
        # kombu gives the body as bytes or as text, depending on the transport.
        return f"<message {value.content_type} of {len(value.body)} bytes>"
    return f"<{class_name(value)}>"


def class_name(value):
    """Chard's subclass is as good as the class itself."""
    return next(kind for kind in type(value).__mro__ if not kind.__module__.startswith("chard_worker")).__name__


def record(event, about=None, /, **details):
    """`about` is a task's ID. One write to a file in append mode, so that the order of the lines is a true order."""
    if event in SEE_STATE:
        details["stored"] = app.backend.get_task_meta(about, cache=False)["status"]
    role = "main" if os.getpid() == MAIN else "child"
    line = {"event": event, "task": about, "pid": os.getpid(), "role": role, "details": describe(details)}
    os.write(RECORD, json.dumps(line).encode() + b"\n")
    if failure := OPTIONS["failures"].get(event):
        raise {"error": RuntimeError("check failed"), "exit": SystemExit(3), "shutdown": WorkerShutdown(3)}[failure]


# Signals


def task_of(sender, arguments):
    if "request" in arguments:
        request = arguments["request"]
        return request["id"] if isinstance(request, dict) else request.id
    if "message" in arguments:
        return arguments["message"].properties["correlation_id"]
    if "headers" in arguments:
        return arguments["headers"]["id"]
    return arguments.get("task_id") or (sender.request.id if isinstance(sender, Task) else None)


def receive(signal, sender, **arguments):
    task_id = task_of(sender, arguments)
    if signal is signals.worker_ready:
        # Gives a worker that does not wait for this receiver the time to show it.
        time.sleep(OPTIONS["ready_seconds"])
    for name, keys in COMPARED_KEYS.items():
        if name in arguments:
            arguments[name] = {key: arguments[name].get(key) for key in keys}
    if isinstance(arguments.get("traceback"), str):
        arguments["traceback"] = "<text>"
    record(signal.name, task_id, sender=sender, **arguments)


for known in vars(signals).values():
    # A receiver of setup_logging replaces Celery's logging, with the other logging signals.
    if isinstance(known, Signal) and (known is not signals.setup_logging or OPTIONS["own_logging"]):
        known.connect(receive)

atexit.register(record, "atexit")


# Bootsteps. Celery fixes their order only through `requires`.


class Recorded(bootsteps.StartStopStep):
    def __init__(self, parent, **options):
        self.record("init", parent)

    def record(self, method, parent):
        record(f"{type(self).__name__}.{method}", parent=parent, hostname=parent.hostname)

    def create(self, parent):
        self.record("create", parent)

    def start(self, parent):
        self.record("start", parent)

    def close(self, parent):
        self.record("close", parent)

    def stop(self, parent):
        self.record("stop", parent)

    def terminate(self, parent):
        self.record("terminate", parent)

    def shutdown(self, parent):
        self.record("shutdown", parent)


class TimerStep(Recorded):
    requires = ("celery.worker.components:Timer",)

    def start(self, parent):
        super().start(parent)
        if OPTIONS["timers"]:
            parent.timer.call_after(0.01, record, ("timer",))


class PoolStep(Recorded):
    requires = (TimerStep, "celery.worker.components:Pool")


class ConsumerStep(Recorded):
    requires = ("celery.worker.consumer.tasks:Tasks",)


app.steps["worker"].update([TimerStep, PoolStep])
app.steps["consumer"].add(ConsumerStep)


# Tasks


class RecordedTask(Task):
    def record(self, event, task_id, **details):
        record(event, task_id, current=self.request.id, **details)

    def before_start(self, task_id, args, kwargs):
        self.record("before_start", task_id, args=args, kwargs=kwargs)

    def on_success(self, retval, task_id, args, kwargs):
        self.record("on_success", task_id, retval=retval, args=args, kwargs=kwargs)

    def on_failure(self, exc, task_id, args, kwargs, einfo):
        self.record("on_failure", task_id, exc=exc, args=args, kwargs=kwargs, einfo=einfo)

    def on_retry(self, exc, task_id, args, kwargs, einfo):
        self.record("on_retry", task_id, exc=exc, args=args, kwargs=kwargs, einfo=einfo)

    def after_return(self, status, retval, task_id, args, kwargs, einfo):
        self.record("after_return", task_id, status=status, retval=retval, args=args, kwargs=kwargs, einfo=einfo)

    def on_replace(self, sig):
        self.record("on_replace", self.request.id, task=sig.task, args=sig.args)
        return super().on_replace(sig)


class RecordedRequest(Request):
    def on_accepted(self, pid, time_accepted):
        record("Request.on_accepted", self.id)
        return super().on_accepted(pid, time_accepted)

    def on_success(self, failed__retval__runtime, **kwargs):
        record("Request.on_success", self.id, outcome=failed__retval__runtime[:2])
        return super().on_success(failed__retval__runtime, **kwargs)

    def on_failure(self, exc_info, *args, **kwargs):
        record("Request.on_failure", self.id, exc_info=exc_info)
        return super().on_failure(exc_info, *args, **kwargs)


def wait_for_gate(task):
    while not os.path.exists(f"{task.request.id}.open"):
        time.sleep(0.01)


def is_first_run(task):
    return not task.request.retries and not task.request.delivery_info["redelivered"]


class Unprintable:
    def __str__(self):
        record("__str__")
        raise AttributeError("no customer")


class MaskingFormatter(logging.Formatter):
    def format(self, entry):
        text = super().format(entry).replace("1234", "****")
        if entry.name == "shop":
            record("formatted", text=text)
        return text


if OPTIONS["own_handlers"]:

    @signals.after_setup_logger.connect
    def mask(logger, **_):
        for handler in logger.handlers:
            handler.setFormatter(MaskingFormatter())

    @signals.worker_ready.connect
    def handle_in_main_process(**_):
        for number in signal.SIGUSR1, signal.SIGUSR2:
            signal.signal(number, lambda number, _: record("main handler", signal=number))
        record("main handlers installed")


class Actions:
    """What a task does. The task's argument names one."""

    def succeed(task):
        return {"answer": 42}

    def fail(task):
        raise ValueError("wrong")

    def return_object(task):
        return Actions

    def report_progress(task):
        before = task.AsyncResult(task.request.id).state
        task.update_state(state="PROGRESS")
        return [before, task.AsyncResult(task.request.id).state]

    def retry_once(task):
        if is_first_run(task):
            raise task.retry(exc=ValueError("again"), countdown=0)

    def retry_always(task):
        raise task.retry(countdown=0, max_retries=1)

    def ignore(task):
        raise Ignore()

    def reject(task):
        raise Reject("no", requeue=False)

    def requeue(task):
        if is_first_run(task):
            raise Reject("later", requeue=True)

    def replace(task):
        return task.replace(task.s("succeed"))

    def wait(task):
        wait_for_gate(task)

    def hang(task):
        # At the hard limit, Celery sends TERM and 0.1 s later KILL. What a child does between them is a race.
        if os.getpid() != MAIN:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
        wait_for_gate(task)

    def handle_signals(task):
        for number in HANDLED:
            signal.signal(number, lambda number, _: record("handler", task.request.id, signal=number))
        record("handlers installed", task.request.id)
        wait_for_gate(task)

    def log(task):
        logging.getLogger("shop").info("card %s", "1234")
        logging.getLogger("shop").info("order %s", Unprintable())

    def crash(task):
        if is_first_run(task):
            wait_for_gate(task)
            os.kill(os.getpid(), signal.SIGKILL)

    def exit(task):
        wait_for_gate(task)
        sys.exit(3)

    def stop_parent(task):
        wait_for_gate(task)
        os.remove(f"{task.request.id}.open")
        os.kill(os.getppid(), signal.SIGTERM)
        wait_for_gate(task)

    def raise_shutdown(task):
        raise WorkerShutdown(5)

    def set_should_stop(task):
        state.should_stop = 4


def act(task, action):
    request = task.request
    fields = {name: getattr(request, name) for name in ("retries", "hostname", "root_id", "parent_id", "timelimit")}
    record("run", request.id, action=action, **fields, **request.delivery_info)
    try:
        return getattr(Actions, action)(task)
    except BaseException as error:
        record("raised", request.id, error=class_name(error))
        raise


for name, options in {
    "early": {},
    "late": {"acks_late": True},
    "requeued_if_lost": {"acks_late": True, "reject_on_worker_lost": True},
    "tracked": {"track_started": True},
    "without_result": {"ignore_result": True},
    "own_request": {"Request": RecordedRequest},
}.items():
    app.task(name=name, bind=True, base=RecordedTask, shared=False, lazy=False, **options)(act)


@app.task(name="errback")
def errback(request, exc, traceback):
    record("errback", request.id, request=request, exc=exc)


@app.task(name="callback")
def callback(result):
    return ["after", result]


with open("celery-version", "w") as file:
    file.write(celery.__version__)
record("import")
