"""Sends all requests to the first node. The others are spares."""

import json
import socket

import tribunal_driver


def connect(address):
    first = tribunal_driver.nodes[min(tribunal_driver.nodes)]
    return socket.create_connection((first, 7000), timeout=1)


def perform(connection, f, key, value):
    connection.sendall(json.dumps([f, key, value]).encode() + b"\n")
    line = connection.makefile("rb").readline()
    if not line.endswith(b"\n"):
        raise ConnectionError("the connection ended")
    return "ok", json.loads(line)


tribunal_driver.serve(connect, perform, socket.socket.close)
