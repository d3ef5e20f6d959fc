"""taskiq on a Redis stream, which has acknowledgements. As a program it sends as many tasks as its argument says."""

import asyncio
import os
import sys

from taskiq.serializers import ORJSONSerializer
from taskiq_redis import RedisStreamBroker

broker = RedisStreamBroker(os.environ["BENCH_REDIS"], queue_name="bench", consumer_id="0", xread_count=500)
broker = broker.with_serializer(ORJSONSerializer())


@broker.task(task_name="add")
async def add(x: int, y: int) -> int:
    return x + y


async def send(count: int) -> None:
    await broker.startup()
    for _ in range(count):
        await add.kiq(1, 2)
    await broker.shutdown()


if __name__ == "__main__":
    asyncio.run(send(int(sys.argv[1])))
