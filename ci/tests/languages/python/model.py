"""The model that `models.rs` describes, in Python."""
from __future__ import annotations

from collections import deque
from collections.abc import Generator
from random import Random
from typing import Any

from tribunal_model import answered, choose, eventually, read, require, serve


class Cents(int):
    pass


class Model:
    def __init__(self) -> None:
        self.queue: deque[Any] = deque()
        self.total = Cents(0)
        self.a: list[Any] = []
        self.b: list[Any] = []
        self.best: float | None = None
        self.jobs: dict[int, str] = {}

    def put(self, job: Any) -> bool:
        self.queue.append(job)
        return True

    def take(self) -> Any:
        return self.queue.popleft() if self.queue else None

    def deposit(self, amount: int) -> int:
        self.total = Cents(self.total + amount)
        return self.total

    def link(self) -> bool:
        self.b = self.a
        return True

    def add(self, item: Any) -> bool:
        self.a.append(item)
        return True

    def bid(self, amount: float) -> bool:
        if self.best is not None and amount <= self.best:
            return False
        self.best = amount
        return True

    def submit(self, owner: str, job: str) -> dict[str, int]:
        number = answered("id")
        require(isinstance(number, int) and number not in self.jobs)
        self.jobs[number] = f"{job} of {owner}"
        return {"id": number}

    def claim(self) -> str:
        return self.jobs.pop(choose(self.jobs))

    def shout(self) -> None:
        print("{}")

    def crash(self) -> None:
        raise RuntimeError("on purpose")

    @read
    def other(self) -> list[Any]:
        return self.b

    @read
    def ids(self) -> set[int]:
        return set(self.jobs)

    @read(stale=True)
    def balance(self) -> int:
        return self.total

    @eventually
    def backlog(self) -> int:
        return 0


def client(rng: Random, name: str) -> Generator[tuple[str, Any], Any, None]:
    answer = yield "put", [name, rng.randrange(1_000_000)]
    yield "put", answer


serve(Model, client)
