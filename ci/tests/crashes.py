"""A store for the tests of `tribunal crashes`. Its last argument says how it keeps its data."""
import json
import mmap
import os
import socketserver
import sys

address, data, way = sys.argv[1:]
os.chdir(data)
SIZE = 4096


def sync_folder():
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def save(page):
    if way.startswith("map"):
        mapped[:] = page
        if way == "map":
            mapped.flush()
    elif way in ("dsync", "late"):
        os.pwritev(file, [page[:9], page[9:]], 0)
    elif way == "unseen":
        # The harness does not record mknod.
        os.pwrite(file, page, 0)
        if not os.path.exists("copy"):
            os.mknod("copy")
    elif way == "moved-in":
        with open("../new", "wb") as new:
            new.write(page)
        os.rename("../new", "db")
    elif way == "unlinked":
        new = os.open("first", os.O_WRONLY | os.O_CREAT)
        os.write(new, page)
        os.link("first", "new")
        os.unlink("first")
        os.fsync(new)
        os.close(new)
        os.rename("new", "db")
        sync_folder()
    elif way != "memory":
        with open("new", "wb") as new:
            new.write(page)
            new.flush()
            if way != "rename-before-data":
                os.fsync(new.fileno())
        os.rename("new", "db")
        if way != "rename-without-folder":
            sync_folder()


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            f, key, value = json.loads(line)
            if f == "txn":
                for step in value:
                    if step[0] == "r":
                        step[2] = list(store.get(str(step[1]), []))
                    else:
                        store.setdefault(str(step[1]), []).append(step[2])
            elif f == "write":
                store[str(key)] = value
            else:
                value = store.get(str(key))
            answer = json.dumps({"ok": value}).encode() + b"\n"
            if way == "late":
                self.wfile.write(answer)
            if f == "write" or f == "txn" and any(step[0] != "r" for step in value):
                save(json.dumps(store).encode().ljust(SIZE))
            if way != "late":
                self.wfile.write(answer)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


for leftover in filter(os.path.exists, ["first", "new"]):
    os.unlink(leftover)
is_new = not os.path.exists("db")
file = os.open("db", os.O_RDWR | os.O_CREAT | (os.O_DSYNC if way == "dsync" else 0), 0o600)
if is_new:
    os.pwrite(file, b"{}".ljust(SIZE), 0)
    os.fsync(file)
    sync_folder()
store = json.loads(os.pread(file, SIZE, 0))
if way.startswith("map"):
    mapped = mmap.mmap(file, SIZE)
Server((address, 7000), Connection).serve_forever()
