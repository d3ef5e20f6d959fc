"""Performs one run against real servers, and writes what it sees into the ledger."""

import contextlib
import itertools
import json
import pickle
import re
import select
import subprocess
import sys
import time
from pathlib import Path

import redis
import yaml

from support.gateway import digest

from ..outbox import Outbox
from ..proc import is_alive
from ..process import WorkerProcess
from ..proxy import FaultProxy
from ..redis_memory import full
from ..services import ROOT
from ..signers import Signer
from ..waiting import eventually
from . import rules
from .record import FINAL, SECRET, Ledger, note
from .senders import GATEWAY_KEY
from .table import ACCIDENTS, POOLS, SENDERS

sys.path.insert(0, str(ROOT / "python"))
from chard_worker.state import PartitionRouter  # noqa: E402

APP = """\
from pathlib import Path
from support.combinations.app import build

app = build(Path(__file__).parent)
"""
#: Where a task's message can wait.
QUEUES = re.compile(r"shared|own|ai\.tasks\.\d+|chard\.(waiting|turn|delay)\..*")
#: A lease in another state is only a record against late copies of its message.
HELD = (b"held", b"moving")


class Site:
    #: Longer than the 60 s for which a slot can stay reserved for a worker that has died.
    WAIT = 90

    def __init__(self, run, proj, services, management, restarts_broker=False, redis_broker=None):
        """Without `restarts_broker`, a proxy cuts the Chard workers off from a broker that other tests share."""
        self.run = run
        self.accident = ACCIDENTS[run.accident]
        self.folder = proj.folder
        self.chard = proj.chard
        self._proj = proj
        self._services = services
        self._management = management
        self._restarts_broker = restarts_broker
        self._redis_broker = redis_broker
        self._cleanup = contextlib.ExitStack()
        self._workers = []
        self._seen = {}
        self._terminated = {}
        self._proxy = None
        self._database = None
        self._can_terminate = True
        self._ledger = Ledger()
        self._redis = self._cleanup.enter_context(redis.Redis.from_url(proj.backend))
        self._environment = {
            **proj.environment,
            "CELERY_BROKER_URL": proj.broker,
            "CELERY_RESULT_BACKEND": proj.backend,
            "PYTHONPATH": f"{ROOT / 'python'}:{Path(__file__).parents[2]}",
            "SQLALCHEMY_PATH": ":".join(map(str, ROOT.glob(".run/apps-venv/lib/*/site-packages"))),
        }
        ordered = [case for case in run.cases if "partition" in case.features]
        self._partitions = max(len(ordered), 2)
        # Each ordered case needs its own partition, or its first task would wait for another's.
        self._sessions = {case.key: case.key for case in run.cases}
        router = PartitionRouter("*", count=self._partitions)
        for partition, case in enumerate(ordered):
            names = (f"{case.key}-{number}" for number in itertools.count())
            self._sessions[case.key] = next(name for name in names if router.partition(name) == partition)

    def close(self):
        for process in self._proj.workers:
            process.kill()
        self._cleanup.close()

    def perform(self):
        self.configure()
        pause = self._command("pause", "--where", "is_paused=true").split()[0] if self.run.has("pause") else None
        neighbour = self._start()
        # A time limit runs from the start of its task, so those tasks start last.
        for is_timed in (False, True):
            cases = [case for case in self.run.held if (case.ending == "time-limit") == is_timed]
            for case in cases:
                self._send(case, 0)
            self.wait(lambda cases=cases: self._are_held(cases), "the first tasks to reach the gate")
            for case in cases:
                self._send(case, 1)
        for case, position in itertools.product(self.run.cases[len(self.run.held) :], (0, 1)):
            self._send(case, position)
        self.open("join")
        if neighbour:
            neighbour.wait_ready(self.WAIT)
        for case in self.run.cases:
            self._send(case, 2)
        if self.run.has("outbox"):
            self._database.drain()

        self.note("accident")
        self.accident.happen(self)
        if not self.ledger().last("recovered"):
            self.note("recovered")
        if pause and self._settle(self._only_paused_tasks_wait):
            self.note("resuming")
            self._command("resume", pause)
        if self._settle(lambda: not self._unfinished(self.run.cases) and not self.running()):
            self._check_what_is_held()
        self._collect()
        return self.ledger()

    # For the accidents

    def ledger(self):
        return self._ledger.read(self.folder)

    def note(self, event, **fields):
        note(self.folder, event, **fields)

    def open(self, name):
        self._proj.open(name)

    def running(self):
        return [one for one in self.ledger().executions() if not one.line("stop") and is_alive(one.start.pid)]

    def case_of(self, execution):
        return next(case for case in self.run.cases if execution.start.tag in case.tags)

    def wait(self, condition, what):
        """Meanwhile, terminates the tasks that wait for it."""

        def look():
            self._terminate()
            return condition()

        return eventually(look, self.WAIT, 0.1, what)

    @contextlib.contextmanager
    def without(self, server):
        self._can_terminate = server != "broker"
        if server == "broker" and not self._restarts_broker:
            self._proxy.refuse()
            yield
            self._proxy.up()
        elif server == "broker" and self._redis_broker:
            self._redis_broker.kill()
            yield
            self._redis_broker.start()
            self._proj.bare.forget()
        else:
            name, verb = ("rabbit", "stop") if server == "broker" else ("redis", "kill")
            self._services(verb, name)
            yield
            self._services("start", name)
            self._proj.bare.forget()
        self._can_terminate = True

    @contextlib.contextmanager
    def under_pressure(self, kind):
        if kind == "redis":
            pressure = full(self._redis)
        else:
            pressure = full(self._redis_broker.client) if self._redis_broker else self._services.alarm(kind)
        # A revocation is a message too.
        self._can_terminate = kind == "redis"
        with pressure:
            yield
        self._can_terminate = True

    def wait_for_tasks_that_send_nothing(self):
        """Also until the others have left the gate, so that they meet the full server."""

        def stalled():
            subjects = [rules.Subject(self.run, case, self.ledger()) for case in self.run.cases]
            return [tag for subject in subjects for tag in subject.unhindered() if tag in subject.unfinished()]

        def have_left():
            return all(one.line("leaving") for one in self.running() if one.line("gate"))

        # Asking for the outcome of a process sends a message.
        self._settle(lambda: have_left() and not stalled(), asks_for=stalled)
        for tag in stalled():
            self.note("stalled", tag=tag)

    # Programs

    def configure(self):
        (self.folder / "run.pickle").write_bytes(pickle.dumps((self.run, self._partitions)))
        (self.folder / "proj.py").write_text(APP)
        entries = {
            tag: {"task": case.task, "kwargs": self._arguments(case, tag), "schedule": "365d"}
            for case in self.run.cases
            for tag in case.tags
        }
        routes = {queue: [] for queue in ("shared", "own")}
        for case in self.run.cases:
            if "partition" not in case.features:
                routes[case.queue].append(case.task)
        settings = {
            "queues": {queue: {"routes": names} for queue, names in routes.items()},
            "defaults": {"queue": "shared"},
            "beat": {"entries": entries},
            "gateway": {
                "clients": {"shop": {"token": digest(GATEWAY_KEY), "tasks": ["*"], "sessions": ["*"]}},
                "timeout": "30s",
                # On a slow machine, the workers' replies can come too late for this check.
                "check_task_names": False,
            },
        }
        if self.run.accident == "worker-killed":
            settings["worker"] = {"lease_duration": "10s", "lease_check": "500ms"}
        if self.run.has("partition"):
            settings["partitions"] = {"routes": ["ordered.*"], "count": self._partitions}
        if "signing" in self.run.features:
            settings["signing"] = Signer(self.folder, "app").settings(mode="strict")
        if "encryption" in self.run.features:
            settings["encryption"] = {"key_file": str(self.folder / "encryption.keys")}
            self._command("encryption", "add-key", "--key-file", settings["encryption"]["key_file"])
        self._proj.configure(**settings)

    def start_worker(self, name):
        # The first two tasks of each case may wait at the gate while others must still start.
        # Under pressure, all three may wait for the server.
        waiting = 3 if self.accident.pressure else 2
        slots = waiting * len(self.run.cases) + 1 if POOLS[self.run.pool].is_concurrent else 1
        queues = "shared,own,ai.tasks" if self.run.has("partition") else "shared,own"
        broker = {"CELERY_BROKER_URL": self._proxy.url} if self._proxy else {}
        # Only the prefork pool can overlap, so the runs with the other pools have HUP's default.
        reloads = {"CHARD_WORKER_OVERLAP_RELOADS": str(self.run.pool == "prefork").lower()}
        words = ["-P", self.run.pool, "-c", str(slots), "-Q", queues]
        return self._start_worker(name, [self.chard, "-A", "proj", "worker", *words], **broker, **reloads)

    def start_gateway(self):
        gateway = self._start_program("gateway", [self.chard, "-A", "proj", "gateway", "--port", "0"])
        return gateway.wait_for_log(re.compile(r"The gateway is at (\S+)"), self.WAIT)[0][1]

    def start_relay(self):
        url = self._database_url()
        self._database.install()
        self._start_program("relay", [self.chard, "relay"], CHARD_RELAY_URL=url)
        return url

    def start_driver(self):
        inputs = {"session_id": "string", "tag": "string", "is_paused": "bool", "secret": "string"}
        files = []
        for case in self.run.cases:
            if case.sender == "process":
                step = {"task": case.task, "kwargs": {name: f"{{{{input.{name}}}}}" for name in inputs}}
                head = {"process": case.task.replace(".", "_"), "version": "1.0.0", "input": inputs}
                files.append(self.folder / f"process-{case.key}.yaml")
                files[-1].write_text(yaml.safe_dump({**head, "steps": {"work": step}, "output": "{{work.result}}"}))
        database = {"CHARD_PROCESSES_URL": self._database_url()}
        self._command("process", "publish", *files, **database)
        words = ["-Q", "chard.process", "-n", "driver@test", "--without-mingle", "-l", "info"]
        self._start_program("driver", [self.chard, "worker", *words], **database).wait_ready(self.WAIT)

    def _start(self):
        """Starts all programs at once. Returns the neighbour, which consumes nothing yet."""
        if self.accident.server == "broker" and not self._restarts_broker:
            self._proxy = self._cleanup.enter_context(contextlib.closing(FaultProxy(self._proj.broker)))
        self.first = self.start_worker("first")
        neighbour = None
        if self.run.neighbour == "beside-chard":
            neighbour = self.start_worker("neighbour")
        elif self.run.neighbour == "beside-celery":
            words = ["-A", "proj", "worker", "-Q", "shared", "-c", "3", "--without-gossip"]
            neighbour = self._start_worker("celery", [sys.executable, "-m", "celery", *words])
        self._client = subprocess.Popen(
            [sys.executable, "-m", "support.combinations.client"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            cwd=self.folder,
            env=self._environment,
        )
        self._cleanup.enter_context(self._client)
        self._cleanup.callback(self._client.kill)
        for sender in dict.fromkeys(case.sender for case in self.run.cases):
            self._ask("connect", sender, SENDERS[sender].prepare(self))
        self.first.wait_ready(self.WAIT)
        return neighbour

    def _start_worker(self, name, command, **variables):
        words = [*command, "-n", f"{name}@test", "--without-mingle", "-l", "INFO"]
        self._workers.append(self._start_program(name, words, WORKER=name, **variables))
        return self._workers[-1]

    def _start_program(self, name, command, **variables):
        environment = {**self._environment, **variables}
        self._proj.workers.append(WorkerProcess(command, self.folder / f"{name}.log", environment, name == "celery"))
        return self._proj.workers[-1]

    def _command(self, *words, **variables):
        environment = {**self._environment, **variables}
        done = subprocess.run(
            [self.chard, *words], cwd=self.folder, env=environment, capture_output=True, text=True, timeout=self.WAIT
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def _database_url(self):
        if self._database is None:
            database = Outbox(self._services.store("postgres1"), self.chard, self.folder, self._environment)
            self._database = self._cleanup.enter_context(contextlib.closing(database))
        return self._database.url

    def _ask(self, *call):
        print(json.dumps(call), file=self._client.stdin, flush=True)
        assert select.select([self._client.stdout], [], [], self.WAIT)[0], f"the client hangs in {call}"
        reply = self._client.stdout.readline()
        assert reply, f"the client has failed in {call}"
        return json.loads(reply)

    # Tasks

    def _arguments(self, case, tag):
        is_paused = "pause" in case.features and tag != case.tags[0]
        return {"session_id": self._sessions[case.key], "tag": tag, "is_paused": is_paused, "secret": SECRET}

    def _send(self, case, position):
        tag = case.tags[position]
        self.note("sending", tag=tag)
        self._ask("send", case.sender, case.task, self._arguments(case, tag))

    def _are_held(self, cases):
        """On a slow machine, a time limit can end a task before it reaches the gate."""
        timed = [case.tags[0] for case in cases if case.ending == "time-limit"]
        if timed:
            self._look(timed)
        ledger = self.ledger()
        over = [tag for tag in timed if ledger.last("outcome", tag).state in FINAL]
        return all(ledger.find("gate", case.key) or case.tags[0] in over for case in cases)

    def _terminate(self):
        """Repeats the command each second, because a worker that is reconnecting misses it."""
        now = time.monotonic()
        ids = []
        for one in self.running() if self._can_terminate else ():
            is_waiting = one.line("end") and self.case_of(one).ending_of(one.start.tag) == "terminate"
            if is_waiting and now > self._terminated.get(one.start.id, 0) + 1:
                self._terminated[one.start.id] = now
                ids.append(one.start.id)
                self.note("terminating", tag=one.start.tag)
        if ids:
            self._ask("terminate", ids)

    def _look(self, tags):
        for tag, outcome in self._ask("look", tags).items():
            if self._seen.get(tag) != outcome:
                self._seen[tag] = outcome
                self.note("outcome", tag=tag, **outcome)

    def _unfinished(self, cases):
        ledger = self.ledger()
        return [tag for case in cases for tag in rules.Subject(self.run, case, ledger).unfinished()]

    def _only_paused_tasks_wait(self):
        """In a partition, the first task's retry waits behind the paused ones."""
        paused = [case for case in self.run.cases if "pause" in case.features]
        others = [case for case in self.run.cases if case not in paused]
        ledger = self.ledger()
        unfinished = self._unfinished(paused)
        firsts = [case.tags[0] for case in paused if SENDERS[case.sender].keeps_order]
        return not self._unfinished(others) and all(tag not in unfinished or ledger.find("end", tag) for tag in firsts)

    def _settle(self, condition, asks_for=None):
        """Returns false after the timeout, so that the rules can say which task is missing."""
        end = time.monotonic() + self.WAIT

        def look():
            self._terminate()
            self._look(asks_for() if asks_for else self._unfinished(self.run.cases))
            return condition() or time.monotonic() > end

        eventually(look, 2 * self.WAIT, 0.2)
        return condition()

    # The end

    def _is_idle(self):
        """A slot that lasts over 10 s is reserved for a parked task. If it has leaked, it outlasts the workers."""
        return not self._messages() and not self.running() and not self._slots(seconds=11)

    def _slots(self, seconds=0):
        end = (time.time() + seconds) * 1000
        return [key for key in self._redis.keys("*chard-flow-*slots:*") if self._redis.zcount(key, end, "+inf")]

    def _check_what_is_held(self):
        self._settle(self._is_idle)
        self._stop_workers()
        if self._messages() and (self.accident.repeats or self.run.has("debounce")):
            # The copy of a task that has finished was on its way, and the shutdown has returned it.
            self.start_worker("last").wait_ready(self.WAIT)
            self._settle(self._is_idle)
            self._stop_workers()
        if self.run.accident == "worker-killed":
            # What a dead worker has held expires.
            self._settle(lambda: not self._holds())
        for what in self._messages() + self._holds():
            self.note("left", what=what)

    def _stop_workers(self):
        running = [worker for worker in self._workers if worker.running]
        for worker in running:
            worker.process.terminate()
        self.wait(lambda: not any(worker.running for worker in running), "the workers to exit")
        for worker in running:
            worker.stop()

    def _queues(self):
        if self._redis_broker:
            return self._proj.bare.queues()
        return [queue["name"] for queue in self._management.call("GET", f"/queues/{self._services.vhost}?columns=name")]

    def _messages(self):
        counts = {queue: self._proj.bare.ready(queue) for queue in filter(QUEUES.fullmatch, self._queues())}
        if self._redis_broker:
            counts["unacked"] = self._proj.bare.unacked()
        return [f"{count} messages in {queue}" for queue, count in counts.items() if count]

    def _holds(self):
        claims = [f"the claim {claim}" for claim in json.loads(self._command("flow", "--json"))["claims"]]
        leases = [key for key in self._redis.keys("*chard-lease-*") if self._redis.hget(key, "state") in HELD]
        return claims + [key.decode() for key in self._slots() + leases]

    def _collect(self):
        self._look([tag for case in self.run.cases for tag in case.tags])
        tags = {line.id: line.tag for line in self.ledger().find("start")}
        stored = {f"the key {key.decode()}": self._value(key) for key in self._redis.keys()}
        for queue in self._queues():
            while queue.endswith(".dead") and self._proj.bare.ready(queue):
                properties, body = self._proj.bare.take(queue)
                headers = properties.headers
                stored[f"the dead letter {headers['id']}"] = headers, body
                if headers["id"] in tags:
                    self.note("dead", tag=tags[headers["id"]], reason=headers.get("x-chard-reason"))
                else:
                    self.note("left", what=f"a dead letter of {headers['task']}: {headers.get('x-chard-error')}")
        for place, value in stored.items() if "encryption" in self.run.features else ():
            if SECRET in repr(value):
                self.note("readable", place=place)
        for case in self.run.cases:
            if "session" in case.features:
                self.note("session", tag=case.key, writes=self._ask("session", self._sessions[case.key]))

    def _value(self, key):
        commands = {b"string": ["GET"], b"hash": ["HGETALL"], b"set": ["SMEMBERS"], b"stream": ["XRANGE", "-", "+"]}
        commands |= {b"list": ["LRANGE", 0, -1], b"zset": ["ZRANGE", 0, -1], b"none": ["EXISTS"]}
        name, *arguments = commands[self._redis.type(key)]
        return self._redis.execute_command(name, key, *arguments)
