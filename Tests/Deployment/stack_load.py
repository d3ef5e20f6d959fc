"""Tasks that write rows, sent all the while: who wrote how often can be counted afterwards."""
import threading
import time
import uuid

from amqp.exceptions import AMQPError
from kombu.exceptions import OperationalError
from redis import RedisError
from support.waiting import eventually


class Load:
    """Sends `rate` tasks a second from a thread while its block runs. Each writes one row of `tenant`."""

    def __init__(self, client, stack, tenant, rate=20):
        self.client, self.stack, self.tenant, self.rate = client, stack, tenant, rate
        self.results, self.failures, self.ended = [], [], threading.Event()
        self.thread = threading.Thread(target=self.send, daemon=True)

    @property
    def sent(self):
        return len(self.results)

    def send(self):
        agent = str(uuid.uuid4())
        while not self.ended.wait(1 / self.rate):
            arguments = [self.tenant, [{"agent_id": agent, "data": {"number": self.sent}}]]
            self.results.append(self.accepted(arguments))

    def accepted(self, arguments):
        """Sends until the broker has confirmed it, under one id: what arrives twice is one task."""
        name = str(uuid.uuid4())
        while True:
            try:
                return self.client.send_task("data.processing.ingest", arguments, task_id=name)
            except (OSError, OperationalError, AMQPError, RedisError) as error:
                self.failures.append(repr(error))
                time.sleep(0.2)

    def __enter__(self):
        self.thread.start()
        eventually(lambda: self.sent > 20 or not self.thread.is_alive(), 60, what="tasks on their way")
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.thread.join(60)

    def check(self):
        """Every task has succeeded, and there is one row of each."""
        for result in self.results:
            result.get(timeout=120)
        numbers = f"select count(*) || ' ' || count(distinct data->>'number') from agent_data where tenant_id = {self.tenant}"
        assert self.stack.sql(numbers) == f"{self.sent} {self.sent}"
