"""Dramatiq on Redis. As a program it sends as many tasks as its argument says."""

import os
import sys

import dramatiq
from dramatiq.brokers.redis import RedisBroker

dramatiq.set_broker(RedisBroker(url=os.environ["BENCH_REDIS"]))


@dramatiq.actor(actor_name="add", queue_name="bench")
def add(x: int, y: int) -> int:
    return x + y


if __name__ == "__main__":
    for _ in range(int(sys.argv[1])):
        add.send(1, 2)
