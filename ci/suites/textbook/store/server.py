"""A durable key-value store on one node, with a log and a snapshot. textbook.toml explains each BUG."""

import json
import os
import sys
import threading
import time
from pathlib import Path
from typing import Any

from wire import encode, serve, spawn

BUG = os.environ.get("BUG", "none")
SNAPSHOT_EVERY = 1000  # records


class Store:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.lock = threading.Lock()
        self.values: dict[str, Any] = {}
        self.records = 0
        self.snapshot_is_due = threading.Event()
        self.backlog: list[bytes] = []
        self.has_backlog = threading.Event()
        self.log_lock = threading.Lock()
        self.log = (folder / "log").open("ab")
        self.recover()

    def recover(self) -> None:
        if (self.folder / "snapshot").exists():
            self.values = json.loads((self.folder / "snapshot").read_bytes())
        content = (self.folder / "log").read_bytes()
        if BUG != "torn-tail":
            content = content.split(b"\0")[0]
            content = content[: content.rfind(b"\n") + 1]
        self.values.update(map(json.loads, content.splitlines()))
        if BUG == "log-emptied-at-start":
            content = b""
        self.records = content.count(b"\n")
        self.cut_log(len(content))
        self.sync_folder()

    def handle(self, f: str, number: int, value: Any) -> tuple[str, Any]:
        key = str(number)
        with self.lock:
            if f == "read":
                return "ok", self.values.get(key)
            if f == "cas":
                expected, value = value
                if self.values.get(key) != expected:
                    return "fail", None
            if not (f == "cas" and BUG == "cas-not-logged"):
                self.record(encode([key, value]))
            self.values[key] = value
            return "ok", None

    def record(self, line: bytes) -> None:
        if BUG in ("ack-before-write", "flush-every-100ms"):
            self.backlog.append(line)
            self.has_backlog.set()
        else:
            self.write(line)
        self.records += 1
        if self.records >= SNAPSHOT_EVERY:
            self.snapshot_is_due.set()

    def write(self, lines: bytes) -> None:
        self.log.write(lines)
        self.log.flush()
        if BUG != "no-fsync":
            os.fsync(self.log.fileno())

    def write_backlog(self) -> None:
        while self.has_backlog.wait():
            if BUG == "flush-every-100ms":
                time.sleep(0.1)
            with self.log_lock:
                with self.lock:
                    lines, self.backlog = self.backlog, []
                    self.has_backlog.clear()
                self.write(b"".join(lines))

    def take_snapshots(self) -> None:
        while self.snapshot_is_due.wait():
            if BUG == "snapshot-races-writes":
                self.save(dict(self.values))
            with self.log_lock, self.lock:
                if BUG != "snapshot-races-writes":
                    self.save(self.values)
                self.cut_log(0)
                self.records = 0
                self.snapshot_is_due.clear()

    def save(self, values: dict[str, Any]) -> None:
        final = self.folder / "snapshot"
        path = final if BUG == "snapshot-in-place" else self.folder / "snapshot.new"
        with path.open("wb") as file:
            file.write(encode(values))
            file.flush()
            if BUG != "snapshot-not-synced":
                os.fsync(file.fileno())
        if path != final:
            path.replace(final)
        self.sync_folder()

    def cut_log(self, length: int) -> None:
        self.log.truncate(length)
        os.fsync(self.log.fileno())

    def sync_folder(self) -> None:
        folder = os.open(self.folder, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)


if __name__ == "__main__":
    address, data = sys.argv[1:]
    store = Store(Path(data))
    spawn(store.write_backlog)
    spawn(store.take_snapshots)
    serve(address, store.handle)
