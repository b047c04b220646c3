"""A small key-value store that can make one mistake that real servers have made.

It is correct unless the setting `mistake` adds a bug. Most bugs appear only under certain faults, which
ci/suites/detection.toml lists. This run is invalid, but valid with `--faults kill`:

    tribunal run ci/suites/slips --set mistake=snapshot-before-last-answers --faults terminate --targets leader

n1 keeps the data, in memory and in a journal. The other nodes forward requests to it, and cache
what they read until its lease ends. A request is a line of JSON: ["read", key, null] or
["write", key, value]. So is the answer: {"ok": value}, {"no": why} if the request had no effect,
or {"unknown": why} if it may have had one.
"""
import errno
import json
import os
import signal
import socket
import sys
import threading
import time

PORT = 7000
LEASE = 0.1  # seconds
MARGIN = 0.1  # n1 waits this much longer before it changes a key with a lease
TICK = 0.01
PATIENCE = 0.3  # how late a sync or a tick may be

node, address, peers, data, mistake = sys.argv[1:]
first = dict(peer.split("=") for peer in peers.split(","))["n1"]
journal = open(os.path.join(data, "journal"), "ab+", buffering=0)
store, lock = {}, threading.Condition()
lent = {}  # n1: when the lease of each key ends
copies = {}  # other nodes: the values that they read, and when each lease ends
counted = 0, time.monotonic()  # the sum of all ticks, and the time of the last one


def makes(name):
    return name == mistake


# n1: the data


def record(key, value):
    return json.dumps([key, value]).encode() + b"\n"


def append(key, value):
    """Returns whether the record is in the journal and on the disk."""
    line, length = record(key, value), journal.seek(0, os.SEEK_END)
    try:
        is_whole = journal.write(line) == len(line)
    except OSError:
        is_whole = False
    if not is_whole:
        journal.truncate(length)
        # Wrong: the client is told that the write succeeded, but a restart loses it.
        return makes("full-disk-told-ok")
    try:
        os.fsync(journal.fileno())
    except OSError:
        # Wrong: the client is told that the write failed, but it is still in the journal and takes
        # effect after a restart.
        if makes("failed-sync-stays-in-journal"):
            return False
        os._exit(1)  # Only a restart can tell what is on the disk.
    return True


def save(snapshot):
    """Replaces the journal with a snapshot. If that fails, the journal stays."""
    new = os.path.join(data, "new")
    try:
        with open(new, "wb") as file:
            file.writelines(record(*item) for item in snapshot.items())
            file.flush()
            os.fsync(file.fileno())
        os.replace(new, journal.name)
        folder = os.open(data, os.O_RDONLY)
        os.fsync(folder)  # so that the new name is durable, too
        os.close(folder)
    except OSError as error:
        print(f"the journal was not compacted: {error}", flush=True)


def load():
    global journal
    journal.seek(0)
    text = journal.read()
    whole = text[:text.rfind(b"\n") + 1]  # an incomplete last line was never confirmed
    journal.truncate(len(whole))
    store.update(map(json.loads, whole.splitlines()))
    if makes("journal-emptied-before-snapshot"):
        # Wrong: a node that is killed now has neither the journal nor the snapshot.
        journal.truncate(0)
    time.sleep(LEASE + MARGIN)  # Leases from before the restart are not known.
    save(store)
    journal = open(journal.name, "ab+", buffering=0)


def write(key, value):
    with lock:
        while (left := lent.get(key, 0) + MARGIN - time.monotonic()) > 0:
            lock.wait(left)
        began = time.monotonic()
        if not append(key, value):
            return {"no": "the write to the disk failed"}
        store[key] = value
        # Wrong: the sync was late, but the write did take effect.
        if makes("late-sync-told-failed") and time.monotonic() - began > PATIENCE:
            return {"no": "the disk took too long"}
        return {"ok": value}


def read(key):
    with lock:
        now, until = time.monotonic(), lent.get(key, 0)
        if now > until + 2 * MARGIN:  # leaves time for writes between two leases
            until = lent[key] = now + LEASE
        return {"ok": store.get(key), "lease": max(0, until - now)}


# The other nodes: copies


def ask_first(request):
    try:
        connection = socket.create_connection((first, PORT), timeout=1)
    except OSError as error:
        # Wrong: an unexpected error is answered as if the key did not exist.
        if makes("out-of-files-means-nothing-there") and error.errno == errno.EMFILE:
            return {"ok": None, "lease": 0}
        return {"no": f"{node} cannot reach n1: {error}"}
    with connection:
        try:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(connection.makefile().readline())
        except (OSError, ValueError) as error:
            return {"unknown": f"{node} got no answer from n1: {error}"}


def clock():
    now = time.monotonic()
    if not makes("lease-counts-ticks"):
        return now
    # Wrong: a starved node counts too few ticks, so its clock is slow. It only notices long
    # stalls.
    ticks, last = counted
    return ticks + (now - last if now - last > PATIENCE else 0)


def tick():
    global counted
    while True:
        time.sleep(TICK)
        counted = max(clock(), counted[0] + TICK), time.monotonic()


def read_copy(key):
    asked = clock()
    value, until = copies.get(key, (None, 0))
    if asked < until:
        return {"ok": value}
    answer = ask_first(["read", key, None])
    if "ok" in answer:
        copies[key] = answer["ok"], asked + answer["lease"]
    return answer


# Connections


def perform(f, key, value):
    if node == "n1":
        return write(key, value) if f == "write" else read(key)
    return ask_first([f, key, value]) if f == "write" else read_copy(key)


def answer(connection):
    with connection, connection.makefile("rwb", buffering=0) as lines:
        try:
            for line in lines:
                lines.write(json.dumps(perform(*json.loads(line))).encode() + b"\n")
        except OSError:
            pass  # The client has disconnected.


def accept(listener):
    while True:
        try:
            connection, _ = listener.accept()
        except OSError:
            time.sleep(TICK)  # Too many files are open at the moment.
            continue
        threading.Thread(target=answer, args=[connection], daemon=True).start()


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
if node == "n1":
    load()
if makes("lease-counts-ticks"):
    threading.Thread(target=tick, daemon=True).start()
listener = socket.create_server((address, PORT), backlog=128)
threading.Thread(target=accept, args=[listener], daemon=True).start()

signal.sigwait([signal.SIGTERM])
# Wrong: the copy lacks writes that arrive while the last requests are answered.
snapshot = dict(store) if makes("snapshot-before-last-answers") else store
time.sleep(0.2)  # to answer the last requests
lock.acquire()
if node == "n1":
    save(snapshot)
os._exit(0)
