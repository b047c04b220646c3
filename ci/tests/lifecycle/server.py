"""A register store that exits once after each crash, and expects to be restarted."""

import ctypes
import json
import os
import socketserver
import sys
import threading
import time

IO_URING_SETUP = 425
ENOSYS = 38

address, data, flaw = sys.argv[1:]
os.chdir(data)

if flaw == "needs-io-uring" or flaw == "recovers-with-io-uring" and os.path.exists("journal"):
    ctypes.CDLL(None, use_errno=True).syscall(IO_URING_SETUP, 0, 0)
    # The kernel itself may lack it, so the start after the last refused one takes any answer.
    refused_starts = 6 if flaw == "needs-io-uring" else 1
    if ctypes.get_errno() == ENOSYS and open("../log").read().count("no io_uring") < refused_starts:
        sys.exit("no io_uring")

if flaw == "waits-for-n2":
    if address.endswith(".2"):
        sys.exit("n2 has no licence")
    threading.Event().wait()

if os.path.exists("lock") and flaw != "recovers-with-io-uring":
    while flaw in ("recovers-forever", "hangs-in-recovery"):
        if flaw == "recovers-forever":
            print("replayed", os.urandom(16).hex(), flush=True)
        time.sleep(0.2)
    if flaw != "stays-locked":
        os.remove("lock")
    sys.exit("found the lock of an earlier start")

lock = open("lock", "w")
os.fsync(lock)
journal = open("journal", "a+b", buffering=0)
journal.seek(0)
whole_lines = journal.read().split(b"\0")[0].split(b"\n")[:-1]
values = dict(json.loads(line) for line in whole_lines)
journal.truncate(sum(len(line) + 1 for line in whole_lines))
synced = lock if flaw == "syncs-wrong-file" else journal
os.fsync(synced)
mutex = threading.Lock()


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            f, key, value = json.loads(line)
            with mutex:
                if f == "write":
                    journal.write(json.dumps([key, value]).encode() + b"\n")
                    os.fsync(synced)
                    values[key] = value
                answer = values.get(key)
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


Server(("localhost" if flaw == "on-localhost" else address, 7000), Handler).serve_forever()
