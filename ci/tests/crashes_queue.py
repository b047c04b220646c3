"""Queues for the tests of `tribunal crashes`. The last argument says what the store fails to sync."""
import json
import os
import socketserver
import sys
import threading

address, data, unsynced = sys.argv[1:]
os.chdir(data)
queues: dict[int, list[int]] = {}
lock = threading.Lock()


def change(f: str, key: int, element: int) -> "int | None":
    queue = queues.setdefault(key, [])
    return queue.append(element) if f == "enqueue" else queue.pop(0)


def perform(f: str, key: int, element: int) -> "int | None":
    if f == "dequeue" and not queues.get(key):
        return None
    os.write(log, json.dumps([f, key, element]).encode() + b"\n")
    if f != unsynced:
        os.fsync(log)
    return change(f, key, element)


class Connection(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            with lock:
                answer = perform(*json.loads(line))
            self.wfile.write(json.dumps({"ok": answer}).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
text = os.read(log, 1 << 20)
whole = text[: text.rfind(b"\n") + 1]
os.ftruncate(log, len(whole))
os.fsync(log)
for record in whole.splitlines():
    change(*json.loads(record))
Server((address, 7000), Connection).serve_forever()
