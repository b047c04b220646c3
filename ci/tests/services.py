"""The programs of a small stack: a store of counters, an application in front of it, and a driver."""
import contextlib
import os
import socket
import socketserver
import sys
import threading
import uuid

ROLE = sys.argv[1]
BUG = os.environ.get("BUG")


class Link:
    def __init__(self, host, port):
        self.socket = socket.create_connection((host, port), timeout=1)
        self.lines = self.socket.makefile()

    def ask(self, line):
        self.socket.sendall(f"{line}\n".encode())
        answer = self.lines.readline()
        if not answer:
            raise ConnectionError("closed")
        return answer.strip()


def serve(port, answer):
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                for line in self.rfile:
                    self.wfile.write(f"{answer(*line.decode().split())}\n".encode())

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.daemon_threads = True
    socketserver.ThreadingTCPServer.request_queue_size = 128
    socketserver.ThreadingTCPServer(("0.0.0.0", port), Handler).serve_forever()


def append(file, *words):
    try:
        print(*words, file=file, flush=True)
    except OSError:
        # Like a database that waits for its children, it ends long after it has given up.
        threading.Event().wait(5)
        os._exit(1)


def store():
    lock, requests = threading.Lock(), {}
    with open("data/requests", "a+") as file:
        file.seek(0)
        for key, request in map(str.split, file):
            requests.setdefault(key, []).append(request)

        def answer(f, key, request):
            with lock:
                known = requests.setdefault(key, [])
                if f == "read":
                    return len(known)
                if request not in known:
                    append(file, key, request)
                    known.append(request)
                return known.index(request) + 1

        serve(6000, answer)


def app():
    lock, links = threading.Lock(), [Link("store", 6000)]

    def attempt(line):
        if not links and BUG == "never-reconnects":
            raise ConnectionError("the pool is empty")
        link = links.pop() if links else Link("store", 6000)
        answer = link.ask(line)
        links.append(link)
        return answer

    def answer(f, key):
        request = uuid.uuid4().hex
        with lock:
            for _ in range(3):
                with contextlib.suppress(OSError):
                    return attempt(f"{f} {key} {request}")
                if BUG == "blind-retry":
                    request = uuid.uuid4().hex
        return "unknown"

    serve(7000, answer)


def worker():
    """It has no port, and ends as soon as the store is away."""
    link = Link("store", 6000)
    while True:
        link.ask("read of-worker -")
        threading.Event().wait(0.05)


def greet():
    print("the store says", Link("store", 6000).ask("increment of-greeting once"))


def driver():
    import tribunal_driver

    def perform(link, f, key, _):
        answer = link.ask(f"{f} {key}")
        return ("info", answer) if answer == "unknown" else ("ok", int(answer))

    tribunal_driver.serve(lambda address: Link(address, 7000), perform, lambda link: link.socket.close())


globals()[ROLE]()
