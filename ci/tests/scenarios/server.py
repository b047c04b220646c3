"""Registers in a folder that all nodes share. The flaw begins with a node's second start."""

import json
import os
import socketserver
import sys
import time
from pathlib import Path

address, data, flaw = sys.argv[1:]
mark = Path(data, "started")
if not mark.exists():
    flaw = "none"
mark.touch()

while flaw in ("hangs", "recovers-slowly"):
    if flaw == "recovers-slowly":
        print("replayed", time.monotonic_ns(), flush=True)
    time.sleep(0.2)

registers = Path(data).parent.parent / "registers"
registers.mkdir(exist_ok=True)


def perform(f, key, value):
    if flaw == "refuses" and address.endswith(".2") or flaw == "only-reads" and f == "write":
        return "fail", "not after a restart"

    file = registers / str(key)
    if f == "read":
        return "ok", json.loads(file.read_text()) if file.exists() else None
    new = registers / os.urandom(8).hex()
    new.write_text(json.dumps(value))
    new.rename(file)
    return "ok", value


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(json.dumps(perform(*json.loads(line))).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


Server((address, 7000), Handler).serve_forever()
