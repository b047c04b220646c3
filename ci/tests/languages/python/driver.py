"""The driver that `drivers.rs` describes, in Python."""
from __future__ import annotations

import itertools
import json
import threading
from typing import Any

import tribunal_driver

connections = itertools.count(1)
gate = threading.Event()


def connect(address: str) -> int:
    if address == "nowhere":
        raise ConnectionRefusedError(address)
    return next(connections)


def perform(connection: int, f: str, key: Any, value: Any) -> Any:
    if f in ("fail", "info"):
        return f, value
    if f == "failed":
        raise tribunal_driver.Failed(value)
    if f in ("error", "panic"):
        raise RuntimeError(value)
    if f == "no-outcome":
        return value

    if f == "wait":
        gate.wait()
    if f == "open-gate":
        gate.set()
    if f == "print":
        print(value)
    if f == "parse":
        value = tribunal_driver.parse_json(value)
    if f == "parse-stored":
        value = tribunal_driver.parse_stored(value)
    if f == "parse-as-usual":
        return "ok", json.loads(value)["count"]
    if f == "parse-integer":
        return "ok", int(value)
    if f == "parse-latin-1":
        return "ok", value.encode("latin-1").decode()
    answers = {"connection": connection, "nodes": tribunal_driver.nodes, "unsendable": gate}
    return "ok", answers.get(f, [key, value])


tribunal_driver.serve(connect, perform, lambda _: None)
