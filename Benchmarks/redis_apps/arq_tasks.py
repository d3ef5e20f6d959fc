"""arq without results. As a program it sends as many tasks as its argument says."""

import asyncio
import os
import sys

import uvloop
from arq.connections import RedisSettings, create_pool

asyncio.set_event_loop(uvloop.new_event_loop())


async def add(context: object, x: int, y: int) -> int:
    return x + y


class Settings:
    functions = (add,)
    redis_settings = RedisSettings.from_dsn(os.environ["BENCH_REDIS"])
    queue_name = "bench"
    max_jobs = 500
    keep_result = 0
    poll_delay = 0.01


async def send(count: int) -> None:
    pool = await create_pool(Settings.redis_settings, default_queue_name="bench")
    for _ in range(count):
        await pool.enqueue_job("add", 1, 2)
    await pool.aclose()


if __name__ == "__main__":
    asyncio.run(send(int(sys.argv[1])))
