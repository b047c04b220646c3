"""Registers at n1, which every node asks in datagrams. Without arguments, this is their driver."""

import ctypes
import gc
import json
import os
import random
import socket
import socketserver
import sys
import threading
import time

PORT = 7000
IO_URING_SETUP = 425
STARTED = time.monotonic()


def drive():
    import tribunal_driver

    def connect(address):
        return socket.create_connection((address, PORT), 5).makefile("rw")

    def perform(link, f, key, value):
        print(json.dumps([f, key, value]), file=link, flush=True)
        return tuple(json.loads(link.readline()))

    tribunal_driver.serve(connect, perform, lambda link: link.close())


def keep_registers(inbox):
    values = {}
    while True:
        request, sender = inbox.recvfrom(1000)
        f, key, value = json.loads(request)
        if f == "write":
            values[key] = value
        inbox.sendto(json.dumps(values.get(key)).encode(), sender)


def serve(quirk, address, keeper):
    if quirk == "io-uring":
        ctypes.CDLL(None).syscall(IO_URING_SETUP, 1, ctypes.create_string_buffer(120))

    if quirk == "notes-starts":
        start = [random.random(), STARTED, os.getpgrp() == os.getpid(), gc.get_freeze_count() > 1000]
        with open(os.path.join(os.path.dirname(__file__), "starts"), "a") as starts:
            print(json.dumps([address, *start]), file=starts)

    class Front(socketserver.StreamRequestHandler):
        def handle(self):
            for request in self.rfile:
                until = time.monotonic() + 0.002
                while quirk == "spins" and time.monotonic() < until:
                    pass
                self.wfile.write(json.dumps(ask_keeper(request)).encode() + b"\n")

    def ask_keeper(request):
        with socket.socket(type=socket.SOCK_DGRAM) as link:
            link.settimeout(0.3)
            link.sendto(request, (keeper, PORT))
            try:
                return "ok", json.loads(link.recv(1000))
            except OSError:
                return "fail" if quirk == "timeout-is-failure" else "info", "no response"

    inbox = socket.socket(type=socket.SOCK_DGRAM)
    inbox.bind((address, PORT))
    threading.Thread(target=keep_registers, args=[inbox], daemon=True).start()
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.request_queue_size = 100
    socketserver.ThreadingTCPServer((address, PORT), Front).serve_forever()


if len(sys.argv) > 1:
    serve(*sys.argv[1:])
else:
    drive()
