"""After a nack, every publisher sends again as soon as the queue accepts messages.

RabbitMQ keeps rejecting on the old channel if a quorum queue's limit ends with a change of policy.
"""

import pika.exceptions
import pytest
from support.broker import Bare
from support.gateway import KEY, digest, running_gateway
from support.management import quoted
from support.waiting import eventually

pytestmark = pytest.mark.chard


class Limited:
    """The quorum queue `orders`, which rejects messages between `fill` and `free`."""

    def __init__(self, url, management):
        self.url = url
        self.management = management
        self.bare = Bare(url)
        self.bare.declare("orders", **{"x-queue-type": "quorum"})

    def _limit(self, definition):
        policy = {"pattern": "^orders$", "apply-to": "queues", "priority": 100, "definition": definition}
        self.management.call("PUT", f"/policies/{quoted(self.url.rpartition('/')[2])}/limit", policy)

    def _accepts_on_a_new_channel(self):
        self.bare.channel.close()
        try:
            self.bare.publish("orders", "{}")
        except pika.exceptions.NackError:
            return False
        return True

    def fill(self):
        self._limit({"max-length": 1, "overflow": "reject-publish"})
        eventually(lambda: not self._accepts_on_a_new_channel(), what="the queue to reject messages")

    def free(self):
        self._limit({"max-length": 100_000})
        eventually(self._accepts_on_a_new_channel, what="the queue to accept messages")


@pytest.fixture
def orders(vhost, management):
    queue = Limited(vhost, management)
    yield queue
    queue.bare.close()


def test_the_gateway_sends_again(orders, backend_url, tmp_path):
    """The worker, the client, beat, the monitor and the relay have the same publisher."""
    settings = {
        "queues": {"orders": {"replication": "quorum", "routes": ["orders.*"]}, "other": {"routes": ["other.*"]}},
        "gateway": {"check_task_names": False, "clients": {"shop": {"tasks": ["*"], "token": digest(KEY)}}},
    }
    servers = {"CELERY_BROKER_URL": orders.url, "CELERY_RESULT_BACKEND": backend_url}
    with running_gateway(tmp_path, settings, servers) as gateway:

        def send(*tasks):
            connections = [gateway.request("POST", "/v1/tasks", {"task": task}) for task in tasks]
            statuses = [connection.getresponse().status for connection in connections]
            for connection in connections:
                connection.close()
            return statuses

        assert send("orders.pack", "other.pack") == [202, 202]
        orders.fill()
        eventually(lambda: send("orders.pack") == [503], what="a nack")
        # Replacing the channel neither loses nor repeats the messages that are sent meanwhile.
        assert send(*["orders.pack", "other.pack"] * 10) == [503, 202] * 10
        assert orders.bare.ready("other") == 11
        assert send("orders.pack") == [503]
        orders.free()
        assert send("orders.pack") == [202]


def test_a_python_task_sends_again(proj, orders):
    source = """
        @app.task(name="forward", bind=True)
        def forward(self):
            # With its own ID it continues the task, so the worker publishes it.
            try:
                app.send_task(
                    "pack", task_id=self.request.id, exchange="", routing_key="orders", exchange_type="topic",
                    declare=[], ignore_result=True,
                )
            except Exception as error:
                return type(error.__cause__ or error).__name__
            return "sent"
    """
    proj.write(source).start("-P", "solo")
    orders.fill()
    assert proj.call("forward") == "MessageNacked"
    orders.free()
    assert proj.call("forward") == "sent"


def test_the_monitor_sends_control_commands_again(orders, new_monitor):
    monitor = new_monitor(broker=orders.url, env={"FLOWER_UNAUTHENTICATED_API": "true"})

    def revoke():
        return monitor.post("/api/task/revoke/some-id", data={}, status=None).status

    assert revoke() == 200
    orders.bare.channel.queue_bind("orders", "celery.pidbox")
    orders.fill()
    eventually(lambda: revoke() != 200, what="a nack")
    orders.free()
    assert revoke() == 200
