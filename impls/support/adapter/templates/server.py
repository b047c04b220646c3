"""NAME: a small key-value store that shows how Tribunal tests a system.

n1 keeps the data, in memory and in a file; the other nodes forward requests to it.
A request is a line of JSON: ["read", key, null], ["write", key, value] or
["cas", key, [old, new]]. So is the answer: {"ok": value}, {"no": why} if the
request had no effect, or {"unknown": why} if it may have had one.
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


def perform(f, key, value):
    with lock:
        if f == "cas" and store.get(key) != value[0]:
            return {"no": None}
        if f != "read":
            new = value[1] if f == "cas" else value
            journal.write(json.dumps([key, new]) + "\n")
            journal.flush()
            os.fsync(journal.fileno())
            store[key] = new
        return {"ok": store.get(key)}


def ask_first(line):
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


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            answer = perform(*json.loads(line)) if node == "n1" else ask_first(line)
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


journal.seek(0)
text = journal.read().partition("\0")[0]  # a power loss can leave zeros in place of the last write
whole = text[:text.rfind("\n") + 1]  # an incomplete last line was never confirmed
journal.truncate(len(whole))
os.fsync(journal.fileno())
os.fsync(os.open(data, os.O_RDONLY))  # the name of a new file needs a sync too
store.update(map(json.loads, whole.splitlines()))
Server((address, PORT), Connection).serve_forever()
