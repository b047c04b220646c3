"""A queue with acknowledgements: a job waits, is taken by a worker, and stays pending until it is acknowledged.

Redis makes ids such as `1700000000000-3` from its clock. The model cannot predict one, and only requires that it grows.
"""

from collections.abc import Generator
from random import Random
from typing import Any

from tribunal_model import answered, read, require, serve

WORKERS = ["ann", "bob", "eve"]

Json = dict[str, Any]


def position(job_id: str) -> tuple[int, int]:
    milliseconds, sequence = job_id.split("-")

    return int(milliseconds), int(sequence)


class Queue:
    def __init__(self) -> None:
        self.last_id = "0-0"
        self.new: list[Json] = []
        self.taken: list[Json] = []

    def add(self, job: str) -> Json:
        job_id = answered("id")
        require(position(job_id) > position(self.last_id))

        self.last_id = job_id
        self.new.append({"id": job_id, "job": job})

        return {"id": job_id}

    def take(self, worker: str) -> Json | None:
        if not self.new:
            return None

        entry = self.new.pop(0)
        self.taken.append({**entry, "worker": worker, "deliveries": 1})

        return entry

    def claim(self, worker: str) -> Json | None:
        if not self.taken:
            return None

        oldest = self.taken[0]
        oldest["worker"] = worker
        oldest["deliveries"] += 1

        return {"id": oldest["id"], "job": oldest["job"]}

    def ack(self, job_id: str) -> bool:
        for entry in self.taken:
            if entry["id"] == job_id:
                self.taken.remove(entry)
                return True

        return False

    @read
    def pending(self) -> list[Json]:
        return [{field: entry[field] for field in ("id", "worker", "deliveries")} for entry in self.taken]

    @read
    def waiting(self) -> list[Json]:
        return self.new


def client(rng: Random, visit: str) -> Generator[tuple[str, Json | None], Any, None]:
    yield rng.choice(["pending", "waiting"]), None

    if rng.random() < 0.4:
        yield "add", {"job": visit}
        return

    entry = yield rng.choice(["take", "take", "claim"]), {"worker": rng.choice(WORKERS)}

    # Some workers abandon their job, so that others have something to claim.
    if entry and rng.random() < 0.7:
        yield "ack", {"job_id": entry["id"]}


serve(Queue, client)
