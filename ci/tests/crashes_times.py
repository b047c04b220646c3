"""A store with two snapshots, of which the newer wins. Its last argument says how it marks that one."""
import json
import os
import socketserver
import sys
import time

address, data, way = sys.argv[1:]
os.chdir(data)


def stamp(slot):
    return os.stat(slot).st_mode if way == "permissions" else os.stat(slot).st_mtime_ns


def save():
    store["version"] += 1
    slot = "ba"[store["version"] % 2]
    with open("new", "w") as new:
        json.dump(store, new)
        new.flush()
        if way == "descriptor":
            os.utime(new.fileno(), (0, store["version"]))
        elif way == "path":
            os.utime("new", (0, store["version"]))
        elif way == "permissions":
            os.chmod("new", 0o600 + store["version"] % 64)
        os.fsync(new.fileno())
    os.rename("new", slot)
    os.fsync(folder)
    # The kernel's clock for files moves in ticks of up to 10 ms.
    while time.time_ns() < stamp(slot) + 20_000_000:
        pass


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            f, key, value = json.loads(line)
            if f == "write":
                store[str(key)] = value
                save()
            self.wfile.write(json.dumps({"ok": store.get(str(key))}).encode() + b"\n")


folder = os.open(".", os.O_RDONLY)
slots = [slot for slot in "ab" if os.path.exists(slot)]
store = json.load(open(max(slots, key=stamp))) if slots else {"version": 0}
socketserver.ThreadingTCPServer.allow_reuse_address = socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer((address, 7000), Connection).serve_forever()
