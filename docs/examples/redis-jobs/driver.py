"""Submits jobs, and reads how often each has run."""

import redis
import tribunal_driver


def connect(address: str) -> redis.Redis:
    return redis.Redis(address, socket_timeout=5)


def perform(queue: redis.Redis, f: str, key: object, job: int) -> tuple[str, object]:
    if f == "submit":
        queue.rpush("jobs", job)
        return "ok", None
    return "ok", int(queue.hget("runs", job) or 0)


tribunal_driver.serve(connect, perform, redis.Redis.close)
