"""The etcd keys under one prefix, with their revisions and versions.

All prefixes share one counter of revisions. So the model cannot predict a revision, and only requires that it grows.
"""

from collections.abc import Generator
from random import Random
from typing import Any

from tribunal_model import answered, read, require, serve

NAMES = ["a", "b", "c"]
RANGES = [("a", "c"), ("b", "d"), ("a", "d")]

Json = dict[str, Any]


class Prefix:
    def __init__(self) -> None:
        self.entries: dict[str, Json] = {}
        self.revision = 0

    def put(self, name: str, value: str) -> Json:
        revision = self._next_revision()

        old = self.entries.get(name)
        self.entries[name] = {
            "value": value,
            "create_revision": old["create_revision"] if old else revision,
            "mod_revision": revision,
            "version": old["version"] + 1 if old else 1,
        }

        return {"revision": revision}

    def compare_and_put(self, name: str, mod_revision: int, value: str) -> Json:
        if mod_revision_of(self.entries, name) != mod_revision:
            return {"succeeded": False}

        return {"succeeded": True, **self.put(name, value)}

    def delete(self, name: str) -> Json:
        return self._remove([name] if name in self.entries else [])

    def delete_range(self, start: str, end: str) -> Json:
        return self._remove([name for name in self.entries if start <= name < end])

    @read
    def range(self) -> dict[str, Json]:
        return self.entries

    def _remove(self, names: list[str]) -> Json:
        # etcd spends no revision on a request that changes nothing.
        if not names:
            return {"deleted": 0}

        for name in names:
            del self.entries[name]

        return {"deleted": len(names), "revision": self._next_revision()}

    def _next_revision(self) -> int:
        # The answer has no revision if etcd changed nothing.
        revision = answered("revision")
        require(revision is not None and revision > self.revision)

        self.revision = revision
        return self.revision


def mod_revision_of(entries: dict[str, Json], name: str) -> int:
    return int(entries[name]["mod_revision"]) if name in entries else 0


def client(rng: Random, visit: str) -> Generator[tuple[str, Json | None], Any, None]:
    entries = yield "range", None
    if entries is None:
        return

    name = rng.choice(NAMES)
    draw = rng.random()

    if draw < 0.4:
        yield "put", {"name": name, "value": visit}
    elif draw < 0.8:
        yield "compare_and_put", {"name": name, "mod_revision": mod_revision_of(entries, name), "value": visit}
    elif draw < 0.9:
        yield "delete", {"name": name}
    else:
        start, end = rng.choice(RANGES)
        yield "delete_range", {"start": start, "end": end}


serve(Prefix, client)
