"""The measurements that the parts of bench.py share: throughput, latency and memory of one worker."""
import contextlib
import json
import os
import subprocess
import sys
import time

import report
from observe import Observer, memory_mb
from workers import ALL, running

SOAK_TASKS, SOAK_PART, SOAK_EARLY = 1_000_000, 100_000, 200_000


def progress(text):
    print(text, file=sys.stderr, flush=True)


class Bench:
    def __init__(self, options, servers):
        self.options, self.servers = options, servers
        self.workers = [worker for worker in ALL if worker.name in options.workers]
        self.found = {"machine": report.machine(), "options": vars(options), "throughput": [], "latency": [],
                      "discarded": []}

    def worker(self, name):
        return next((worker for worker in self.workers if worker.name == name), None)

    def tasks_workers(self):
        """Those that run real tasks."""
        return [worker for worker in self.workers if worker.name != "yardstick"]

    # --- throughput, CPU, peak memory ---------------------------------------------------------------------------------

    def order(self):
        """Yardstick first and after each Chard run; Celery, which is far slower, after every yardstick."""
        yardstick, chard, celery = map(self.worker, ("yardstick", "chard", "celery"))
        runs = [yardstick]
        for _ in range(self.options.runs):
            runs += [chard, yardstick, celery] if chard else [celery, yardstick]
        return [worker for worker in runs if worker]

    def throughput(self, type):
        order = self.order()
        for number, worker in enumerate(order, 1):
            found = self.one_throughput(worker, type)
            self.found["throughput"].append(found)
            progress(f"throughput, {type} queue, {number} of {len(order)}: {report.run_line(worker, found)}")

    def one_throughput(self, worker, type, options=(), beside=contextlib.nullcontext(), tasks=None):
        """`options` of the worker's command line; `beside` is entered before it starts, and left after its end."""
        servers, queue = self.servers, f"bench-{type}"
        tasks = tasks or (self.options.celery_tasks if worker.is_python else self.options.tasks)
        servers.delete_all()
        servers.results.clear()
        ids = worker.fill(servers, queue, type, tasks)
        settled = servers.settle()
        found = {"worker": worker.name, "queue": type, "tasks": tasks, "settled_s": settled, "load": os.getloadavg()[0]}
        with beside, running(worker, servers, queue, type, options=options) as process:
            observer = worker.observer(servers.results, [process.pid], servers.broker_pids, servers.redis_pid)
            try:
                observer.watch(tasks, 30 + tasks / 500, process.alive)
                last = observer.samples[-1]
                found |= {"life_s": last.at - process.begun, "life_cpu_s": last.worker}
                time.sleep(0.3)                              # the last acknowledgements
                found["peak_mb"] = memory_mb(process.pid)
                problem = process.end()
            except (RuntimeError, TimeoutError) as error:
                problem = f"{error}: {process.end() or ''}"
        return self.judge(found, problem, queue, ids, observer, worker)

    def judge(self, found, problem, queue, ids, observer, worker):
        """Adds the figures, or the reason why they do not count."""
        missing, left = worker.missing(self.servers.results, ids), self.servers.waiting(queue)
        if not problem and (missing or left):
            problem = f"{missing} of {len(ids)} results are not there, {left} messages are left in the queue"
        if problem:
            found["problem"] = problem
            self.found["discarded"].append(f"{found['worker']}, {found['queue']} queue: {problem}")
            return found
        return found | observer.between(len(ids))

    # --- latency ------------------------------------------------------------------------------------------------------

    def latency(self, type):
        for round in range(self.options.latency_runs):
            for worker in self.workers:
                found = {"worker": worker.name, "queue": type} | self.one_latency(worker, type)
                self.found["latency"].append(found)
                progress(f"latency, {type} queue, round {round + 1}: {report.latency_line(worker, found)}")

    def one_latency(self, worker, type):
        servers, queue = self.servers, f"bench-{type}"
        servers.delete_all()
        servers.results.clear()
        servers.fill(queue, type, 50)                        # its answers say that the worker is ready
        with running(worker, servers, queue, type, latency=True) as process:
            try:
                Observer(servers.results, [process.pid], servers.broker_pids, servers.redis_pid).watch(50, 60, process.alive)
                servers.settle(10)
                client = subprocess.run([servers.bin / "latency", "-q", queue, "-n", str(self.options.latency_tasks),
                                         "-r", str(servers.next_run()), str(servers.amqp_port), str(servers.redis_port)],
                                        check=True, capture_output=True, text=True)
                found = json.loads(client.stdout)
                problem = process.end()
            except (RuntimeError, TimeoutError, subprocess.CalledProcessError) as error:
                return self.no_latency(worker, type, str(error))
        if not problem and found["seen"] < found["sent"]:
            problem = f"{found['sent'] - found['seen']} of {found['sent']} results were never announced"
        return self.no_latency(worker, type, problem) if problem else found

    def no_latency(self, worker, type, problem):
        self.found["discarded"].append(f"{worker.name}, latency, {type} queue: {problem}")
        return {"problem": problem}

    # --- memory -------------------------------------------------------------------------------------------------------

    def memory(self):
        """A million tasks through one Chard worker, in parts, because the backlog and the results need room too."""
        servers, queue, chard = self.servers, "bench-classic", self.worker("chard")
        servers.delete_all()
        servers.results.clear()
        tasks, done, found = self.options.soak_tasks, 0, {"tasks": self.options.soak_tasks}
        early = min(SOAK_EARLY, tasks // 5)
        first = servers.fill(queue, "classic", 1)
        with running(chard, servers, queue, "classic") as process:
            try:
                self.wait_for(first, process)
                time.sleep(7)                                # each periodic job has run by then
                found["idle_mb"] = memory_mb(process.pid, "VmRSS")
                while done < tasks:
                    part = min(SOAK_PART, tasks - done, early - done if done < early else tasks)
                    servers.results.clear()
                    ids = servers.fill(queue, "classic", part)
                    self.wait_for(ids, process)
                    done += part
                    resident = memory_mb(process.pid, "VmRSS")
                    found.setdefault("resident_mb", []).append([done, round(resident, 2)])
                    progress(f"memory: {done:,} tasks done, {resident:.1f} MB resident")
                found |= {"early_mb": dict(found["resident_mb"])[early], "late_mb": resident,
                          "peak_mb": memory_mb(process.pid), "early_tasks": early}
                found["problem"] = process.end()
            except (RuntimeError, TimeoutError) as error:
                found["problem"] = str(error)
        if found["problem"]:
            self.found["discarded"].append(f"chard, memory: {found['problem']}")
        self.found["memory"] = found

    def wait_for(self, ids, process):
        deadline = time.monotonic() + 60 + len(ids) / 2000
        while lacking := self.servers.results.missing(ids) if self.servers.results.count() >= len(ids) else len(ids):
            if not process.alive() or time.monotonic() > deadline:
                raise RuntimeError(f"up to {lacking} of {len(ids)} results did not come")
            time.sleep(0.2)
