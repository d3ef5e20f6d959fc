"""Outbox tasks and durable processes that are written all the while, with a record of the acknowledged ones."""

import contextlib
import itertools
import threading

from support.waiting import eventually

#: Commits one outbox task at a time through HAProxy, and prints its number and the time after each commit.
ENQUEUE = """
import itertools, json, select, sys, time, uuid, psycopg2
url, tenant, connection = sys.argv[1], int(sys.argv[2]), None
for number in itertools.count():
    if select.select([sys.stdin], [], [], 0.1)[0]:
        break
    try:
        connection = connection or psycopg2.connect(url, connect_timeout=3, sslrootcert="/run/secrets/ca.crt",
                                                    sslcert="/run/secrets/tls.pem", sslkey="/run/secrets/tls.pem")
        arguments = [tenant, [{"agent_id": str(uuid.uuid4()), "data": {"number": number}}]]
        statement = "select chard.enqueue('data.processing.ingest', null, %s::jsonb)"
        connection.cursor().execute(statement, [json.dumps(arguments)])
        connection.commit()
        print(number, time.monotonic(), flush=True)
    except psycopg2.Error:
        connection = None
"""
PROCESS = """
process: twice
version: 1.0.0
steps:
  first: {task: ai.inference.echo, args: [1]}
  second: {task: ai.inference.echo, args: [2], after: first}
"""
#: Prints the number of each process whose start was acknowledged. It ends when its input does.
START = """
until read -rt 0.5; [ $? = 1 ]; do
  number=$((number + 1))
  chard process start twice --id "twice-$number" >/dev/null 2>&1 && echo "$number $SECONDS"
done
"""


@contextlib.contextmanager
def admin_container(stack):
    """Runs the `admin` service. Programs that were started in it end with it."""
    stack.scale("admin", 1)
    try:
        eventually(lambda: stack.containers("admin"), 120, 1, what="the admin container")
        yield
    finally:
        stack.scale("admin", 0)
        eventually(lambda: not stack.containers("admin"), 120, 1, what="the end of the admin container")


class Writer:
    """Runs a program that prints a number and a time for each acknowledged write, until its input ends."""

    def __init__(self, stack):
        self.stack = stack
        self.acknowledged = {}
        self.url = f"postgres://admin:{stack.secret('postgres_admin')}@postgres:5432/chard?sslmode=verify-full"

    def admin(self, *words):
        done = self.stack.command("admin", *words)
        assert done.returncode == 0, done.stdout + done.stderr

    def background(self, *words):
        self.stack.docker("exec", "-d", self.stack.containers("admin")[0], "env", "CHARD_HEALTH_PORT=0", *words)

    def read(self):
        for line in self.program.stdout:
            number, moment = line.split()
            self.acknowledged[int(number)] = float(moment)

    def wait_for_more(self, count=5):
        wanted = len(self.acknowledged) + count
        eventually(lambda: len(self.acknowledged) >= wanted, 120, what=f"acknowledged writes of {type(self).__name__}")

    @property
    def longest_pause(self):
        return max(later - earlier for earlier, later in itertools.pairwise(self.acknowledged.values()))

    def __enter__(self):
        self.program = self.start()
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        self.wait_for_more()
        return self

    def __exit__(self, *_):
        self.program.stdin.close()
        self.reader.join(120)
        self.program.wait(120)

    def wait_until_all_are_in(self, query, what):
        def missing():
            return sorted(set(self.acknowledged) - {int(number) for number in self.stack.sql(query).split()})

        try:
            eventually(lambda: not missing(), 180, 2, what=what)
        except AssertionError as error:
            raise AssertionError(f"{error}: {missing()} are missing") from None


class OutboxWriter(Writer):
    """`service` is a PostgreSQL node that stays up. Its image has a Python client."""

    def __init__(self, stack, service, tenant):
        super().__init__(stack)
        self.service = service
        self.tenant = tenant

    def start(self):
        self.admin("env", f"CHARD_RELAY_URL={self.url}", "chard", "relay", "install")
        self.background(f"CHARD_RELAY_URL={self.url}", "chard", "relay")
        return self.stack.start(
            self.service,
            "setpriv",
            "--reuid=postgres",
            "env",
            "HOME=/tmp",
            "python3",
            "-c",
            ENQUEUE,
            self.url,
            str(self.tenant),
        )

    def check(self):
        rows = f"from agent_data where tenant_id = {self.tenant}"
        self.wait_until_all_are_in(f"select data->>'number' {rows}", "a row for each outbox task")
        assert self.stack.sql(f"select count(*) - count(distinct data->>'number') {rows}") == "0"


class ProcessStarter(Writer):
    def start(self):
        setting = f"CHARD_PROCESSES_URL={self.url}"
        self.admin("sh", "-c", 'echo "$0" >/tmp/twice.yaml', PROCESS)
        self.admin("env", setting, "chard", "process", "publish", "/tmp/twice.yaml")
        self.background(setting, "chard", "worker", "-Q", "chard.process", "-n", "driver@admin")
        return self.stack.start("admin", "env", setting, "bash", "-c", START)

    def check(self):
        self.wait_until_all_are_in(
            "select substr(label, 7) from chard.processes where status = 'completed'", "completed processes"
        )
