"""A worker is killed during a job, and no other job follows."""

import asyncio
import sys

from processes import REDIS, REDIS_URL, is_listening, running, wait_until
from redis import Redis
from taskiq_redis import RedisStreamBroker

store = Redis.from_url(REDIS_URL, decode_responses=True)
broker = RedisStreamBroker(REDIS_URL, idle_timeout=3000, unacknowledged_lock_timeout=3)


async def work(name: str) -> None:
    store.sadd("begun", name)
    await asyncio.sleep(2)
    store.sadd("done", name)


job = broker.register_task(work, "work")


async def main() -> None:
    worker = [sys.executable, "-m", "taskiq", "worker", "taskiq_idle_queue:broker", "--workers=1"]
    await broker.startup()
    with running(*worker):
        await job.kiq("first")
        wait_until(lambda: store.exists("begun"))

    with running(*worker):
        await asyncio.sleep(60)
        print("60 s after the restart:", sorted(store.smembers("done")))
        await job.kiq("second")
        await asyncio.sleep(5)
        print("5 s after another job:", sorted(store.smembers("done")))


if __name__ == "__main__":
    with running(*REDIS):
        wait_until(is_listening)
        asyncio.run(main())
