"""Takes jobs from a list, and counts each execution."""

import time

import redis

queue = redis.Redis("queue")
while True:
    # The bug: from here on, only this process knows the job.
    _, job = queue.blpop("jobs")
    time.sleep(0.05)
    queue.hincrby("runs", job)
