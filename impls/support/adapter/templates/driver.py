"""The driver of NAME: the client that Tribunal tests it with (see docs/own-system.md).

Change `connect`, `perform` and `close` for your system. `tribunal_driver.py` talks to Tribunal.
"""
import json
import socket

import tribunal_driver

PORT = 7000


def connect(address):
    """Opens a connection to the node at `address`, for one client."""
    connection = socket.create_connection((address, PORT), timeout=1)
    connection.settimeout(3)
    return connection


def perform(connection, f, key, value):
    """Sends one operation to the node and returns its outcome:

    ("ok", value)      it took effect; value is what a read returned
    ("fail", why)      it did not take effect, and never will; why is None for a
                       cas that found a different value
    ("info", why)      unknown: it may have taken effect, or may do so later

    An exception, such as a timeout, counts as "info". An answer that cannot be
    parsed makes the run unknown, and so does Unreadable, for one of the wrong shape.
    """
    connection.sendall(json.dumps([f, key, value]).encode() + b"\n")
    line = connection.makefile("rb").readline()
    if not line.endswith(b"\n"):
        raise ConnectionError("the node closed the connection")
    answer = json.loads(line)
    if not isinstance(answer, dict):
        raise tribunal_driver.Unreadable(line)
    if "ok" in answer:
        return "ok", answer["ok"]
    if "no" in answer and is_reason(answer["no"]):
        return "fail", answer["no"]
    if "unknown" in answer and is_reason(answer["unknown"]):
        return "info", answer["unknown"]
    raise tribunal_driver.Unreadable(line)


def is_reason(why):
    return why is None or isinstance(why, str)


def close(connection):
    connection.close()


tribunal_driver.serve(connect, perform, close)
