"""A store with the habits of a small Raft, and its driver. The node with --lead serves while it reaches a peer."""
import argparse
import json
import socket
import socketserver
import threading
import time

parser = argparse.ArgumentParser()
parser.add_argument("--me", help="without it, this is the driver")
parser.add_argument("--peer", action="append", default=[])
parser.add_argument("--lead", action="store_true")
parser.add_argument("--create", action="store_true")
args = parser.parse_args()
peers, lock = {}, threading.Lock()


def endpoint(address):
    host, _, port = address.partition(":")
    return host, int(port or 7001)


def watch(peer):
    while True:
        try:
            with socket.create_connection(endpoint(peer), timeout=0.5) as link:
                name = perform(link.makefile("rw"), "name", None, None)[1]
            state = "is up" if name == peer else "is unknown"
        except OSError as error:
            state = "refuses" if isinstance(error, ConnectionRefusedError) else "is silent"
        if peers[peer] != state:
            print(f"{peer} {state}", flush=True)
        peers[peer] = state
        time.sleep(0.05)


def execute(f, key, value):
    if f == "name":
        return "ok", args.me
    if not args.lead or "is up" not in peers.values():
        return "fail", "not the leader"
    if f == "write":
        print(json.dumps([key, value]), file=journal, flush=True)
        store[key] = value
    return "ok", store.get(key)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with lock:
                response = execute(*json.loads(line))
            self.wfile.write(json.dumps(response).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


def connect(address):
    return socket.create_connection(endpoint(address), timeout=5).makefile("rw")


def perform(stream, *request):
    print(json.dumps(request), file=stream, flush=True)
    line = stream.readline()
    return tuple(json.loads(line)) if line else ("info", "the connection ended")


if args.me:
    # Either mode fails at the wrong start.
    journal = open("data/journal", "x+" if args.create else "r+")
    store = dict(map(json.loads, journal))
    peers = dict.fromkeys(args.peer)
    for peer in peers:
        threading.Thread(target=watch, args=[peer], daemon=True).start()
    Server(endpoint(args.me), Handler).serve_forever()
else:
    import tribunal_driver

    tribunal_driver.serve(connect, perform, lambda stream: stream.close())
