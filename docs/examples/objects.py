"""Counters, locks, ids and logs, for the workloads `counter`, `lock`, `unique-ids` and `log`.

It replaces server.py of `tribunal adapter new`; see docs/reference/drivers-and-models.md, "Workloads".

n1 keeps the data, in memory and in a file; the other nodes ask it. A request is a line of JSON,
[operation, key, value]; between nodes also with the client, because a lock belongs to its client.
"""
import json
import os
import socket
import socketserver
import sys
import threading

PORT = 7000
node, address, peers, data = sys.argv[1:]
first = dict(peer.split("=") for peer in peers.split(","))["n1"]
journal = open(os.path.join(data, "journal"), "a+")
store, lock = {}, threading.Lock()


def perform(f, key, value, client):
    with lock:
        held = store.get(key)
        if f == "read":  # a counter
            return held
        if f == "poll":
            return [[offset, message] for offset, message in enumerate(held or [])][value:]
        if f == "send":
            new, answer = (held or []) + [value], len(held or [])
        elif f in ("increment", "generate"):
            new = answer = (held or 0) + 1
        elif f == ("release" if held == client else "acquire" if held is None else None):
            new, answer = client if f == "acquire" else None, True
        else:
            return False  # another client holds the lock
        journal.write(json.dumps([key, new]) + "\n")
        journal.flush()
        os.fsync(journal.fileno())
        store[key] = new
        return answer


def ask_first(request):
    try:
        connection = socket.create_connection((first, PORT), timeout=1)
    except OSError as error:
        return {"no": f"{node} cannot reach n1: {error}"}
    with connection:
        try:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(connection.makefile().readline())
        except (OSError, ValueError) as error:
            return {"unknown": f"{node} got no answer from n1: {error}"}


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            f, key, value, *client = json.loads(line)
            request = f, key, value, client[0] if client else f"{node} {self.client_address}"
            answer = {"ok": perform(*request)} if node == "n1" else ask_first(request)
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


journal.seek(0)
text = journal.read()
whole = text[:text.rfind("\n") + 1]  # what was cut off was never answered
journal.truncate(len(whole))
store.update(map(json.loads, whole.splitlines()))
Server((address, PORT), Connection).serve_forever()
