"""The coordinator of a two-phase commit with presumed abort. textbook.toml explains each BUG."""

import itertools
import os
import sys
import threading
import time
from pathlib import Path
from typing import Any

from journal import Journal
from wire import Link, serve, spawn

BUG = os.environ.get("BUG", "none")
TIMEOUT, SWEEP = 1.0, 0.2  # seconds


class Session(threading.local):
    """Each thread has its own links to the shards."""

    def __init__(self, addresses: list[str]) -> None:
        self.links = [Link(address, TIMEOUT) for address in addresses]


class Coordinator:
    def __init__(self, shards: list[str], folder: Path) -> None:
        self.session = Session(shards)
        self.lock = threading.Lock()
        self.journal = Journal(folder / "decisions")
        self.committed: set[str] = set(self.journal.recovered)
        self.active: set[str] = set()
        self.incarnation, self.numbers = os.urandom(6).hex(), itertools.count()

    def handle(self, _f: str, _key: None, steps: list[list[Any]]) -> tuple[str, Any]:
        txn = f"{self.incarnation}-{next(self.numbers)}"
        self.active.add(txn)
        links = self.session.links
        prepared: list[Link] = []
        try:
            for shard, link in enumerate(links):  # a fixed order avoids deadlocks
                if part := [step for step in steps if step[1] % len(links) == shard]:
                    try:
                        results = link.call("prepare", txn, part)
                    except OSError:
                        return "fail", "aborted: a shard did not vote"
                    if results is None:
                        return "fail", "aborted: a key is locked"
                    prepared.append(link)
                    for step, result in zip(part, results):
                        step[2] = result
            with self.lock:
                if BUG != "decision-not-logged":
                    self.journal.append(txn)
                self.committed.add(txn)
            return "ok", steps
        finally:
            for link in prepared:
                self.announce(link, txn)
            self.active.remove(txn)

    def announce(self, link: Link, txn: str) -> None:
        """Tries twice, and leaves the rest to `sweep`."""
        for _ in range(2):
            try:
                link.call("commit" if txn in self.committed else "abort", txn)
                return
            except OSError as error:
                print(f"cannot announce {txn}: {error}", flush=True)

    def sweep(self, shard: int) -> None:
        """Ends the transactions that stay prepared at a shard."""
        link = self.session.links[shard]
        before: set[str] = set()
        while True:
            time.sleep(SWEEP)
            try:
                now = set(link.call("in-doubt"))
            except OSError:
                continue
            for txn in (now & before) - self.active:
                if BUG != "no-recovery" or txn.startswith(self.incarnation):
                    self.announce(link, txn)
            before = now


if __name__ == "__main__":
    own_address, members, data = sys.argv[1:]
    coordinator = Coordinator(members.split(","), Path(data))
    for number in range(len(coordinator.session.links)):
        spawn(coordinator.sweep, number)
    serve(own_address, coordinator.handle)
