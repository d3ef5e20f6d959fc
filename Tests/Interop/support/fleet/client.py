"""An app's settings, and its side outside the workers: it sends tasks, revokes them and reads their results."""

import json
from contextlib import closing

from celery import Celery, chain, chord

from ..combinations.record import FINAL
from ..redis_bare import Bare, RedisBare, is_redis
from .history import task_id, tasks_of

#: Celery's default of 120 s would outlast every accident.
HEARTBEAT = 10


class Client:
    def __init__(self, history, broker, backend, prefix=""):
        self.broker = broker
        self.backend = backend
        self.prefix = prefix
        self.queues = [f"queue-{number}" for number in range(history.app.queues)]
        self.conf = {
            "broker_url": broker,
            "result_backend": backend,
            "task_default_queue": self.queues[0],
            # In reverse, so that the strategies "priority" and "sorted" differ.
            "task_queues": {name: {"exchange": name, "routing_key": name} for name in reversed(self.queues)},
            "broker_heartbeat": HEARTBEAT,
            "broker_connection_retry_on_startup": True,
        }
        if prefix:
            self.conf["result_backend_transport_options"] = {"global_keyprefix": prefix}
        if is_redis(broker):
            options = {"global_keyprefix": prefix, "queue_order_strategy": history.app.queue_order}
            self.conf["broker_transport_options"] = options
        if not is_redis(broker) and any(task.priority is not None for task in history.tasks.values()):
            self.conf["task_queue_max_priority"] = 9
        self.app = Celery(set_as_current=False)
        self.app.conf.update(self.conf, broker_heartbeat=0)
        if backend:
            # Nothing waits for a result, so a subscription would only be one more connection for an accident to hit.
            self.app.backend.result_consumer.consume_from = lambda task_id: None
        if not is_redis(broker):
            self.app.conf.broker_transport_options = {"confirm_publish": True}

    def send(self, batch):
        self.app.set_current()
        tasks = {task.tag: task for task in tasks_of(batch, 0)}

        def signature(tag, name="plain"):
            task = tasks[tag]
            arguments = [tag] if task.after else [tag, batch.length, "x" * batch.size]
            options = {"priority": task.priority, "countdown": task.countdown or None, "expires": batch.expires}
            options = {option: value for option, value in options.items() if value is not None}
            options |= {"task_id": task.id, "queue": self.queues[task.queue]}
            return self.app.signature(name, arguments, immutable=True, **options)

        for tag in (f"{batch.number}.{number}" for number in range(batch.count)):
            if batch.shape == "chain":
                work = chain(signature(tag), signature(f"{tag}/next"), app=self.app)
            elif batch.shape == "chord":
                work = chord([signature(f"{tag}/a"), signature(f"{tag}/b")], signature(f"{tag}/body"), app=self.app)
            else:
                work = signature(tag, "limited" if batch.limited else batch.shape)
            work.apply_async()

    def revoke(self, tags, workers):
        """Returns the names of the workers that have confirmed it."""
        replies = self.app.control.revoke(list(map(task_id, tags)), reply=True, limit=workers, timeout=5)
        return [name.partition("@")[0] for reply in replies for name in reply]

    def bare(self) -> Bare | RedisBare:
        return RedisBare(self.broker, self.prefix) if is_redis(self.broker) else Bare(self.broker)

    def queued(self):
        """The number of messages that an autoscaler sees."""
        with closing(self.bare()) as bare:
            return sum(bare.ready(queue) or 0 for queue in self.queues)

    def dead_letters(self):
        """Removes the dead letters, and returns the IDs of their tasks."""
        with closing(self.bare()) as bare:
            queues = [f"{name}.dead" for name in self.queues]
            return [bare.take(name)[0].headers["id"] for name in queues for _ in range(bare.ready(name) or 0)]

    def flush(self, server):
        """Flushes the broker's database, or else that of the results. Returns the IDs of the tasks that were queued."""
        if server == "broker" and is_redis(self.broker):
            with closing(RedisBare(self.broker, self.prefix)) as bare, bare.client.pipeline() as transaction:
                for key in (key for queue in self.queues for key in bare.lists(queue)):
                    transaction.lrange(key, 0, -1)
                lists = transaction.flushdb().execute()[:-1]
            return [json.loads(entry)["headers"]["id"] for entries in lists for entry in entries]
        if self.backend:
            self.app.backend.client.flushdb()
        return []

    def with_final_state(self, tags):
        if not self.backend or not tags:
            return []
        values = self.app.backend.mget([self.app.backend.get_key_for_task(task_id(tag)) for tag in tags])
        return [tag for tag, value in zip(tags, values, strict=True) if value and json.loads(value)["status"] in FINAL]
