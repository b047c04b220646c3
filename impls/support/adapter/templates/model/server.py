"""NAME: a small service that books rooms, to show how Tribunal tests operations of your own.

n1 keeps the bookings, in memory and in a journal; the other nodes forward requests to it. A request
is a line of JSON, such as ["book", 17, {"room": "red", "guest": "c4"}] for day 17. So is the answer:
{"ok": value}, {"no": why} if the request had no effect, or {"unknown": why} if it may have had one.
"""
from __future__ import annotations

import json
import os
import socket
import socketserver
import sys
import threading
from typing import Any

PORT = 7000

# Remove "cancel", and a restart brings cancelled bookings back.
JOURNALED = ["book", "cancel"]

node, address, peers, data = sys.argv[1:]
first = dict(peer.split("=") for peer in peers.split(","))["n1"]
journal = open(os.path.join(data, "journal"), "a+")
days: dict[int, dict[str, str]] = {}
lock = threading.Lock()


def change(f: str, day: int, booking: dict[str, str]) -> None:
    guests = days.setdefault(day, {})
    if f == "book":
        guests[booking["room"]] = booking["guest"]
    else:
        del guests[booking["room"]]


def perform(f: str, day: int, booking: dict[str, str]) -> Any:
    guests = days.get(day, {})
    if f == "bookings":
        return dict(guests)

    required_guest = None if f == "book" else booking["guest"]
    if guests.get(booking["room"]) != required_guest:
        return False

    if f in JOURNALED:
        journal.write(json.dumps([f, day, booking]) + "\n")
        journal.flush()
        os.fsync(journal.fileno())
    change(f, day, booking)
    return True


def answer(line: bytes) -> Any:
    if node == "n1":
        with lock:
            return {"ok": perform(*json.loads(line))}

    try:
        connection = socket.create_connection((first, PORT), timeout=1)
    except OSError as error:
        return {"no": f"{node} cannot reach n1: {error}"}
    with connection:
        try:
            connection.sendall(line)
            return json.loads(connection.makefile().readline())
        except (OSError, ValueError) as error:
            return {"unknown": f"{node} got no answer from n1: {error}"}


def recover() -> None:
    journal.seek(0)
    text = journal.read().partition("\0")[0]  # a power loss can leave zeros in place of the last write
    whole = text[: text.rfind("\n") + 1]  # an incomplete last line was never confirmed
    journal.truncate(len(whole))
    os.fsync(journal.fileno())  # a kill may have come before the last line was synced
    os.fsync(os.open(data, os.O_RDONLY))  # the name of a new file needs a sync too
    for line in whole.splitlines():
        change(*json.loads(line))


class Connection(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            self.wfile.write(json.dumps(answer(line)).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


recover()
Server((address, PORT), Connection).serve_forever()
