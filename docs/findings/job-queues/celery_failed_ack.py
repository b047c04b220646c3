"""Redis closes one connection of a worker while an acknowledgement waits on it."""

import sys
import time

from celery import Celery
from processes import REDIS, REDIS_URL, is_listening, running, wait_until
from redis import Redis

store = Redis.from_url(REDIS_URL)
app = Celery("jobs", broker=REDIS_URL, task_acks_late=True, broker_transport_options={"visibility_timeout": 5})


def work(number: int) -> None:
    if store.sadd("done", number) and number == 0:
        # The acknowledgement is the next write.
        store.client_pause(30_000, all=False)


def waiting_acks() -> list[str]:
    return [client["id"] for client in store.client_list() if {"b", "x"} <= set(client["flags"])]


job = app.task(work, name="work")

if __name__ == "__main__":
    worker = [sys.executable, "-m", "celery", "-A", "celery_failed_ack", "worker", "-c1", "--prefetch-multiplier=1"]
    with running(*REDIS):
        wait_until(is_listening)
        for number in range(10):
            job.delay(number)

        with running(*worker, "--without-heartbeat"):
            wait_until(waiting_acks)
            store.client_kill_filter(_id=waiting_acks()[0])
            store.client_unpause()

            time.sleep(120)
            print(f"after 120 s: {store.scard('done')} of 10 jobs ran; the worker answers: {bool(app.control.ping())}")
