"""A key-value store in which the last write wins: last by the clock of the node that took it.

It is right for as long as all clocks agree. See docs/reference/faults.md, "Clocks". To see it fail:

    tribunal adapter new mykv
    cp docs/examples/last-write-wins.py mykv/server.py
    sed -i 's/, "cas"//' mykv/system.toml
    tribunal run mykv --faults clock

n1 keeps the data, in memory and in a file; the other nodes ask it. A request is a line of JSON,
["read", key, null] or ["write", key, value]; between nodes also with the time of the first one.
"""
import json
import os
import socket
import socketserver
import sys
import threading
import time

PORT = 7000
node, address, peers, data = sys.argv[1:]
first = dict(peer.split("=") for peer in peers.split(","))["n1"]
journal = open(os.path.join(data, "journal"), "a+")
store, lock = {}, threading.Lock()


def perform(f, key, value, now):
    with lock:
        written, held = store.get(key, (0, None))
        if f == "write" and now > written:
            journal.write(json.dumps([key, [now, value]]) + "\n")
            journal.flush()
            os.fsync(journal.fileno())
            store[key] = now, value
        return {"ok": held if f == "read" else value}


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
            f, key, value, *now = json.loads(line)
            request = f, key, value, now[0] if now else time.time_ns()
            answer = perform(*request) if node == "n1" else ask_first(request)
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


journal.seek(0)
text = journal.read()
whole = text[:text.rfind("\n") + 1]  # what was cut off was never answered
journal.truncate(len(whole))
store.update(map(json.loads, whole.splitlines()))
Server((address, PORT), Connection).serve_forever()
