"""One worker that runs the probe app, and the steps that a scenario can take with it."""

import contextlib
import json
import os
import re
import signal
import uuid
from pathlib import Path

from celery import Celery

from ..process import WorkerProcess
from ..proxy import FaultProxy
from ..redis_bare import bare_client, is_redis
from ..waiting import eventually

PROBE = Path(__file__).resolve().parents[2] / "apps" / "probe"
PROBE_OPTIONS = {"failures": {}, "ready_seconds": 0, "own_logging": False, "timers": False, "exit_wait": 1}
PROBE_OPTIONS["own_handlers"] = False
WAIT = 45


class Run:
    """`command` is `celery` or `chard`. The queue, the node and every task's ID begin with a token of the run's own."""

    def __init__(self, kind, command, pool, folder, broker, backend, environment):
        self.kind = kind
        self.command = command
        self.pool = pool
        self.folder = folder
        self.environment = {**environment, "PYTHONPATH": str(PROBE)}
        self.token = f"t{uuid.uuid4().hex[:10]}"
        self.queue = f"{self.token}-queue"
        self.node = f"{self.token}-node@probe"
        self.conf = {"broker_url": broker, "result_backend": backend, "task_default_queue": self.queue}
        self.client = Celery(set_as_current=False)
        self.client.conf.update(self.conf, broker_transport_options={"confirm_publish": True})
        self.bare = bare_client(broker)
        self.is_on_redis = is_redis(broker)
        for queue in self.queue, f"{self.queue}.dead":
            self.bare.declare(queue)
        self.worker = self.proxy = None
        self.sent = []
        #: Tasks whose events come from several threads at once.
        self.unordered = set()
        #: Tasks whose stored state is a matter of timing.
        self.unstored = set()
        #: Events that are a matter of timing in Celery's own worker.
        self.ignored = set()
        #: What the test has seen from outside, as events.
        self.observed = []
        folder.mkdir()
        (folder / "record").touch()

    def close(self):
        if self.worker:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.worker.pid, signal.SIGKILL)
            self.worker.wait()
        if self.proxy:
            self.proxy.close()
        self.bare.delete(self.queue, f"{self.queue}.dead")
        self.bare.close()
        self.client.close()

    # The worker

    def start(self, *words, concurrency=1, conf=None, variables=None, behind_proxy=False, **options):
        conf = {**self.conf, "broker_connection_retry_on_startup": True, **(conf or {})}
        if behind_proxy:
            self.proxy = FaultProxy(conf["broker_url"])
            conf["broker_url"] = self.proxy.url
        options = {**PROBE_OPTIONS, **options, "conf": conf}
        self.has_timers = options["timers"]
        command = [*self.command, "-A", "probe", "worker", "-n", self.node, "-P", self.pool, "-c", str(concurrency)]
        command += ["-l", "INFO", "--without-mingle", "--without-gossip", *words]
        environment = {**self.environment, **(variables or {}), "PROBE": json.dumps(options)}
        self.worker = WorkerProcess(command, self.folder / "log", environment, own_group=True)

    def celery_version(self):
        return ".".join((self.folder / "celery-version").read_text().split(".")[:2])

    def signal(self, number):
        # Celery's cold shutdown uses the broker and the pool inside the signal handler. It fails if the signal
        # interrupts their code, for example with "generator already executing" from billiard's check of time limits.
        if self.kind == "celery" and self.pool in ("prefork", "threads"):
            self.wait_until_idle()
        self.worker.signal(number)

    def control(self, command, reply=True, timeout=WAIT, **arguments):
        return self.client.control.broadcast(command, arguments, [self.node], reply=reply, timeout=timeout, limit=1)

    def finish(self, queued=0):
        """Waits for the worker's exit and for `queued` messages to return, and observes what is left."""
        self.observed.append({"event": "exit", "task": None, "details": {"status": self.worker.wait(WAIT)}})
        eventually(lambda: self.bare.ready(self.queue) >= queued, WAIT, what=f"{queued} messages in the queue")
        for event, queue in ("queued", self.queue), ("dead-lettered", f"{self.queue}.dead"):
            for _ in range(self.bare.ready(queue)):
                self.observed.append({"event": event, "task": self.bare.take(queue)[0].correlation_id, "details": {}})
        for name in (name for name in self.sent if name not in self.unstored):
            stored = self.stored(name)
            details = {"status": stored["status"], "result": stored["result"], "children": stored.get("children")}
            details["traceback"] = bool(stored.get("traceback"))
            self.observed.append({"event": "result", "task": self.id(name), "details": details})

    # Tasks. A scenario knows them by name.

    def id(self, name):
        return f"{self.token}-{name}"

    def send(self, name, action, task="early", **options):
        self.sent.append(name)
        errback = self.client.signature("errback")
        # Not through send_task, which would subscribe to the result.
        message = self.client.amqp.as_task_v2(self.id(name), task, [action], errbacks=[errback], **options)
        with self.client.producer_or_acquire() as producer:
            self.client.amqp.send_task_message(producer, task, message, queue=self.queue)

    def send_raw(self, name, body, content_type="application/json", task="early"):
        self.sent.append(name)
        headers = {"lang": "py", "task": task, "id": self.id(name)} if task else {}
        properties = {"content_type": content_type, "content_encoding": "utf-8", "correlation_id": self.id(name)}
        self.bare.publish(self.queue, body, headers, **properties)

    def callback(self, name):
        self.sent.append(name)
        return self.client.signature("callback", task_id=self.id(name))

    def open(self, name):
        (self.folder / f"{self.id(name)}.open").touch()

    def stored(self, name):
        backend = self.client.backend
        text = backend.get(backend.get_key_for_task(self.id(name)))
        return json.loads(text) if text else {"status": "PENDING", "result": None}

    # Waiting

    def events(self):
        return [json.loads(line) for line in (self.folder / "record").read_text().split("\n")[:-1]]

    def count(self, event, name=None):
        return sum(one["event"] == event and (not name or one["task"] == self.id(name)) for one in self.events())

    def until(self, condition, what):
        def look():
            running = self.worker.running
            answer = condition()
            assert answer or running, f"the worker exited with {self.worker.process.returncode} before {what}"
            return answer

        eventually(look, WAIT, what=what)

    def wait_for(self, event, name=None, count=1):
        self.until(lambda: self.count(event, name) >= count, f"{event} {name or ''} (number {count})")

    def wait_for_state(self, name, *states):
        self.until(lambda: self.stored(name)["status"] in states, f"{name} to be {' or '.join(states)}")

    def wait_until_idle(self):
        """Until the main thread has slept from one look to the next."""
        status = Path(f"/proc/{self.worker.pid}/status")
        looks = []

        def has_slept():
            looks.append(re.findall(r"^(?:State|voluntary_ctxt_switches):\s+(\w+)", status.read_text(), re.M))
            return looks[-1][0] == "S" and looks[-2:-1] == looks[-1:]

        self.until(has_slept, "the main thread to be idle")

    def is_consuming(self):
        """On Redis, Celery's worker shows only as a client that waits in BRPOP."""
        if self.is_on_redis and self.kind == "celery":
            return any(client["cmd"] == "brpop" and "b" in client["flags"] for client in self.bare.client.client_list())
        return self.bare.consumers(self.queue) == 1

    def wait_until_running(self, name):
        """Also until the main process knows it: Celery's learns it from the child, at some later time."""
        self.wait_for("run", name)
        if self.pool == "prefork":
            self.until(lambda: self.id(name) in json.dumps(self.control("active")), f"{name} to be active")
