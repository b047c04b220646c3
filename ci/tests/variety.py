"""A store with one node, for variety.rs. The setting `mistake` adds a bug that small runs miss."""
import json
import os
import socketserver
import sys
import threading

address, data, mistake = sys.argv[1:]
path = os.path.join(data, "journal")
store, changes, oldest, lock = {}, [], 1, threading.Lock()


def write(key, value):
    if mistake == "cuts-values" and isinstance(value, str):
        value = value[:512]
    with open(path, "a") as journal:
        print(json.dumps([key, value]), file=journal, flush=True)
        os.fsync(journal.fileno())
    store[key] = value
    changes.append((key, value))
    return len(changes)


def rewrite_journal():
    with open(path + ".new", "w") as journal:
        journal.writelines(json.dumps(pair) + "\n" for pair in store.items())
        journal.flush()
        if mistake != "rewrites-without-sync":
            os.fsync(journal.fileno())
    os.rename(path + ".new", path)


def watch(key, start):
    if start < oldest:
        return oldest
    found = [[n, v] for n, (k, v) in enumerate(changes[start - 1:], start) if k == key]
    return [it for it in found if not (mistake == "drops-erasures" and it[1] is None)][:20]


def perform(f, key, value):
    global oldest
    if f == "compact":
        oldest = max(oldest, value)
    elif f == "rewrite":
        rewrite_journal()
    elif f == "watch":
        return watch(key, value)
    elif f == "read":
        return store.get(key)
    elif f != "erase" or store.get(key) is not None:
        return write(key, value)
    return None


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with lock:
                answer = {"ok": perform(*json.loads(line))}
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


with open(path, "a+") as journal:
    journal.seek(0)
    lines = [line for line in journal if line.endswith("\n") and "\0" not in line]
    journal.truncate(len("".join(lines)))
    store.update(map(json.loads, lines))
Server((address, 7000), Connection).serve_forever()
