"""A participant of a two-phase commit, which keeps lists. textbook.toml explains each BUG."""

import os
import sys
import threading
import time
from pathlib import Path
from typing import Any

from journal import Journal
from wire import serve, spawn

BUG = os.environ.get("BUG", "none")
LOCK_WAIT, GIVE_UP = 0.1, 2.0  # seconds

Steps = list[list[Any]]


class Shard:
    def __init__(self, folder: Path) -> None:
        self.changed = threading.Condition()
        self.values: dict[int, Any] = {}
        self.steps: dict[str, Steps] = {}
        self.prepared: dict[str, float] = {}  # since when; these hold the locks of their keys
        self.journal = Journal(folder / "journal")
        for record in self.journal.recovered:
            self.apply(*record)

    def handle(self, kind: str, txn: str = "", steps: Steps | None = None) -> Any:
        with self.changed:
            if kind == "in-doubt":
                return list(self.prepared)
            if kind == "prepare":
                return self.prepare(txn, steps or [])
            self.finish(kind, txn)
            return "done"

    def prepare(self, txn: str, steps: Steps) -> list[Any] | None:
        keys = {step[1] for step in steps}
        if not self.changed.wait_for(lambda: keys.isdisjoint(self.locked_keys()), LOCK_WAIT):
            return None
        if BUG != "prepare-not-logged":
            self.journal.append(["prepare", txn, steps])
        self.apply("prepare", txn, steps)
        return execute(steps, {key: self.values.get(key) for key in keys})

    def finish(self, decision: str, txn: str) -> None:
        if txn in self.steps:  # otherwise the message is a repeat
            self.journal.append([decision, txn, self.steps[txn]])
            self.apply(decision, txn, self.steps[txn])
            self.changed.notify_all()

    def apply(self, kind: str, txn: str, steps: Steps) -> None:
        if kind == "prepare":
            self.steps[txn], self.prepared[txn] = steps, time.monotonic()
            return
        if kind == "commit":
            execute(steps, self.values)
        self.prepared.pop(txn, None)
        if BUG != "commit-not-idempotent":
            self.steps.pop(txn, None)

    def locked_keys(self) -> set[int]:
        return {step[1] for txn in self.prepared for step in self.steps[txn]}

    def abort_old(self) -> None:
        while True:
            time.sleep(0.1)
            with self.changed:
                for txn, since in list(self.prepared.items()):
                    if time.monotonic() - since > GIVE_UP:
                        self.finish("abort", txn)


def execute(steps: Steps, values: dict[int, Any]) -> list[Any]:
    results = []
    for f, key, value in steps:
        if f == "append":
            values[key] = [*(values.get(key) or []), value]
        elif f == "w":
            values[key] = value
        results.append(values.get(key) if f == "r" else value)
    return results


if __name__ == "__main__":
    address, data = sys.argv[1:]
    shard = Shard(Path(data))
    if BUG == "shard-aborts-alone":
        spawn(shard.abort_old)
    serve(address, shard.handle)
