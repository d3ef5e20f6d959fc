"""Performs one history with one kind of worker, and writes what happens into a ledger. It has a process of its own."""

import json
import os
import signal
import time
from dataclasses import asdict
from pathlib import Path

from ..combinations.record import Ledger, note
from ..private_redis import PrivateRedis
from . import table
from .client import Client
from .generator import generate
from .history import Accident, Options
from .launcher import CELERY, Launched
from .network import Network
from .observer import Observer
from .record import Record

#: Seconds for a worker to start or to stop.
WAIT = 90
#: A history ends when no task has started or ended for this many seconds, although some are due.
QUIET = 22
#: A duplicate has this many seconds to appear after the last task, and after the end of an accident.
LINGER = 2
LINGER_AFTER_ACCIDENT = 8
#: Seconds from a worker's start, or from an outage, until it has reported the tasks of a killed one. The lease is 60 s.
REPORT = 80


def main(seed, kind, chard, launcher, virtual_hosts):
    """Runs in the fleet's folder. `virtual_hosts` has a URL for each app, or none if the broker is Redis."""
    Fleet(generate(seed), kind, chard, launcher, virtual_hosts).perform()
    # The launcher and the kernel end the workers and Redis.
    os._exit(0)


class Fleet:
    def __init__(self, history, kind, chard, launcher, virtual_hosts):
        self.history = history
        self.kind = kind
        self.chard = chard
        self.launcher = launcher
        self.folder = Path.cwd()
        self.ledger = Ledger()
        self.options = history.options
        self.is_on_redis = not virtual_hosts
        self.redis = None
        if self.is_on_redis or history.app.results:
            self.redis = PrivateRedis(self.folder / "redis", "appendonly no", "hz 2")
        accident = history.accident
        needs_links = accident and accident.kind != "flush" and not self.stalls_redis(accident)
        self.network = Network() if needs_links else None
        self.client = self.new_client(0, virtual_hosts)
        self.second_client = self.new_client(1, virtual_hosts) if history.app.second_app else None
        #: Every process that was started, and the names of the first app's workers that should be running.
        self.processes = {}
        self.workers = []
        self.batches = []
        self.observer = Observer(history, self.new_client(0, virtual_hosts), self.survey_workers, self.note)

    def new_client(self, number, virtual_hosts):
        has_prefix = self.history.app.second_app == "prefix"
        server = self.redis and self.redis.url.rpartition("/")[0]
        database = 0 if has_prefix else 2 * number
        broker = virtual_hosts[number] if virtual_hosts else f"{server}/{database}"
        backend = f"{server}/{database + 1}" if self.history.app.results else None
        return Client(self.history, broker, backend, f"app{number}:" if has_prefix else "")

    def perform(self):
        if self.second_client:
            self.start_second_app()
        self.start_workers(self.history.app.workers)
        self.observer.start()
        for number, step in enumerate(self.history.steps):
            if isinstance(step.subject, Accident) or step.action == "kill_worker":
                # From now on, the two workers keep and lose tasks in different ways.
                self.observer.stop()
            self.note("step", step=number, action=step.action)
            getattr(self, step.action)(*([step.subject] if step.subject else []))
            time.sleep(step.pause)
        self.wait_for_tasks()
        self.observer.stop()
        self.collect_dead_letters()
        self.note("finish", stored=self.client.with_final_state(list(self.history.tasks)))

    # The ledger

    def note(self, event, **fields):
        note(self.folder, event, **fields)

    def record(self):
        return Record(self.history, self.ledger.read(self.folder).lines)

    def expect(self, condition, what, worker):
        """A worker that does not get there is killed. The rules decide whether that is a finding."""
        process = self.processes[worker]
        deadline = time.monotonic() + WAIT
        while True:
            was_running = process.running
            if condition():
                return
            if not was_running or time.monotonic() > deadline:
                self.note("stuck", worker=worker, what=what)
                process.signal(signal.SIGKILL)
                return
            time.sleep(0.2)

    # Workers

    def launch(self, name, words, client, folder, has_links=False, kind=None):
        options = self.options
        kind = kind or self.kind
        conf = {**client.conf, "task_acks_late": options.acks_late}
        conf["worker_prefetch_multiplier"] = options.prefetch_multiplier
        for server, setting in ("broker", "broker_url"), ("results", "result_backend"):
            if has_links and conf[setting]:
                conf[setting] = self.network.link(name, server, conf[setting])
        settings = {"name": name, "folder": str(folder), "conf": conf, "rate_limit": options.rate_limit}
        variables = {
            "FLEET_WORKER": json.dumps(settings),
            "CELERY_WORKER_REVOKE_EXPIRES": str(self.history.app.revocation_lifetime),
        }
        # gevent must patch the standard library before Celery is imported.
        how = "exec" if kind == "chard" or "gevent" in words else "celery"
        command = [self.chard if kind == "chard" else CELERY, "-A", "support.fleet.app", *words]
        self.processes[name] = Launched(self.launcher, how, command, folder / f"{name}.log", variables, kind)

    def launch_worker(self, name, *arguments, **options):
        words = ["worker", "-n", f"{name}@fleet", "-P", self.options.pool, "-c", str(self.options.concurrency)]
        words += ["-l", "INFO", "--without-mingle", "--without-gossip", "--without-heartbeat"]
        self.launch(name, words, *arguments, **options)

    def start_workers(self, count):
        names = [f"{self.kind}{len(self.processes) + number}" for number in range(count)]
        for name in names:
            self.note("launch", worker=name, options=asdict(self.options))
            self.launch_worker(name, self.client, self.folder, has_links=bool(self.network))
        self.workers += names
        self.wait_until_ready(names)

    def wait_until_ready(self, names):
        """Celery's solo pool can start a task before it sends `worker_ready`."""
        for name in names:

            def is_ready(name=name):
                return self.record().is_ready(name, time.time()) or self.has_held_task(name)

            self.expect(is_ready, "become ready", name)

    def survey_workers(self) -> list[str]:
        """Notes those that have stopped, and returns those that are ready."""
        # The observer's thread calls it too, and must not share `self.ledger`.
        record = Record(self.history, Ledger().read(self.folder).lines)
        for name in record.holders(time.time(), time.time()):
            if name in self.processes and not self.processes[name].running:
                self.note("stopped", worker=name)
        return [name for name in record.workers if record.is_ready(name, time.time())]

    def start_second_app(self):
        folder = self.folder / "second"
        folder.mkdir()
        self.launch_worker("second", self.second_client, folder)
        self.expect((folder / "ledger").exists, "become ready", "second")

    def signal_workers(self, number):
        for name in self.workers:
            self.note("leave", worker=name)
            self.processes[name].signal(number)

    def stop_workers(self, release):
        """A warm shutdown. Without `release`, a worker with a held task stays until a later step releases it."""
        self.signal_workers(signal.SIGTERM)
        names = self.workers
        self.workers = []
        if release:
            time.sleep(1)
            self.release()
        self.wait_until_stopped(names, release)

    def wait_until_stopped(self, names: list[str], release: bool) -> None:
        for name in names:

            def has_stopped(name=name):
                return not self.processes[name].running or not release and self.has_held_task(name)

            self.expect(has_stopped, "stop", name)
        self.survey_workers()

    def busiest_worker(self):
        record = self.record()
        return max(self.workers, key=lambda name: len(record.running(name, time.time())))

    def has_held_task(self, worker):
        return any(self.history.tasks[run.tag].is_held for run in self.record().running(worker, time.time()))

    # The steps that send work

    def send(self, batch):
        """The second app gets the same tasks with the same IDs, like a staging system that replays production."""
        self.batches.append(batch)
        for client in filter(None, (self.client, self.second_client)):
            client.send(batch)
        self.note("accepted", batch=batch.number)

    def release(self):
        for folder in [self.folder, *([self.folder / "second"] if self.second_client else [])]:
            for batch in self.batches:
                (folder / f"released-{batch.number}").touch()

    # The operator's steps

    def add_worker(self):
        self.start_workers(1)

    def kill_worker(self):
        """The busiest worker dies with its children, and another takes its place."""
        name = self.busiest_worker()
        self.workers.remove(name)
        self.note("leave", worker=name)
        self.processes[name].close()
        self.expect(lambda: not self.processes[name].running, "die", name)
        self.note("killed", worker=name)
        self.start_workers(1)

    def scale_to_zero(self):
        self.stop_workers(release=True)

    def scale_from_zero(self):
        self.note("scale_from_zero", queued=self.client.queued())
        self.start_workers(1)

    def deploy(self, options):
        count = len(self.workers)
        self.options = options
        self.stop_workers(release=False)
        self.start_workers(count)

    def restart_all(self, options: Options) -> None:
        """A deploy that stops all workers and starts their successors at the same moment."""
        self.options = options
        self.signal_workers(signal.SIGTERM)
        names = self.workers
        self.workers = []
        self.start_workers(len(names))
        self.wait_until_stopped(names, release=False)

    def roll_back(self):
        """Celery's workers replace the fleet."""
        self.kind = "celery"
        self.deploy(self.options)

    def hup(self):
        self.signal_workers(signal.SIGHUP)
        time.sleep(1)
        self.release()
        self.wait_until_ready(self.workers)

    def revoke(self, tags):
        self.note("revoked", tags=tags, workers=self.client.revoke(tags, len(self.workers)))

    def revoke_in_second_app(self, tags):
        self.second_client.revoke(tags, 1)

    def purge(self):
        self.run_purge(self.client)
        self.note("purged")

    def purge_in_second_app(self):
        self.run_purge(self.second_client)

    def run_purge(self, client):
        name = f"purge{len(self.processes)}"
        kind = "celery" if self.history.app.purge_command == "celery" else self.kind
        self.launch(name, ["purge", "-f"], client, self.folder, kind=kind)
        self.expect(lambda: not self.processes[name].running, "end", name)

    # Accidents

    def flush(self, accident):
        self.note("flushed", queued=self.client.flush(accident.server))

    def stalls_redis(self, accident):
        return accident.kind == "stall" and (self.is_on_redis or accident.server == "results")

    def begin(self, accident):
        """Other tests share RabbitMQ, so its stall is one of all links to it. A cut hits the busiest worker."""
        hit = list(self.processes)
        if accident.kind in ("cut", "broken_link", "lost_reply"):
            hit = [self.busiest_worker()]
        self.note("begin", workers=hit)
        if self.stalls_redis(accident):
            self.redis.freeze()
        elif accident.kind == "slow_link":
            self.network.default = table.SLOW_LINK
            self.network.change(hit, **table.SLOW_LINK)
        else:
            mode = "hang-downstream" if accident.kind == "lost_reply" else "hang"
            self.network.change(hit, accident.server, mode=mode)

    def recover(self):
        accident = self.history.accident
        begin = self.record().last("begin")
        time.sleep(max(0, begin.at + accident.seconds - time.time()))
        if self.stalls_redis(accident):
            self.redis.thaw()
        else:
            if accident.kind in ("broken_link", "lost_reply"):
                self.network.change(begin.workers, reset=True)
            self.network.default = {}
            self.network.change(begin.workers, mode="up", rate=0, latency=0)
        self.note("recovered")

    # The end

    def wait_for_tasks(self):
        record = self.record()
        tasks = self.history.tasks.values()
        accident = self.history.accident
        # A revoked task with a countdown must have had its chance to run.
        earliest = max(
            record.steps[task.step] + task.batch.countdown + 2 * bool(task.batch.countdown) for task in tasks
        )
        if recovered := record.last("recovered"):
            earliest = max(earliest, recovered.at + LINGER_AFTER_ACCIDENT - LINGER)
        time.sleep(max(0, earliest - time.time()))
        quiet = QUIET
        if accident and accident.seconds is None:
            # Celery's worker downloads a message from Redis, and uploads it again. Base64 adds a third.
            quiet += 3 * sum(task.batch.size for task in tasks) / table.SLOW_LINK["rate"]
        if self.kind == "chard" and self.redis and record.last("killed"):
            since = max(line.at for line in record.all("ready") + record.all("recovered"))
            earliest = max(earliest, since + REPORT - quiet)
        while not self.is_complete(record := self.collect_dead_letters()):
            # Repeated starts are no progress, or a task that repeats for ever would keep the history going.
            progress = (runs[0].end or runs[0].start for runs in record.runs.values())
            if time.time() > max([earliest, record.last("step").at, *progress]) + quiet:
                return
            time.sleep(0.5)
        time.sleep(LINGER)

    def collect_dead_letters(self):
        """Notes them, and returns the new record."""
        if ids := self.client.dead_letters():
            self.note("dead_letters", ids=ids)
        return self.record()

    def is_complete(self, record):
        wanted = [task for task in self.history.tasks.values() if task.tag in record.runs or record.is_wanted(task)]
        wanted = [task for task in wanted if not record.follows_dead_letter(task)]
        if not all(record.has_ended(task.tag) or record.is_dead_letter(task) for task in wanted):
            return False
        stored = [task.tag for task in wanted if record.needs_result(task)]
        return len(self.client.with_final_state(stored)) == len(stored)
