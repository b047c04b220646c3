"""A queue in a folder, with its worker. Each mistake shows after a restart."""

import socket
import sys
import threading
import time
from pathlib import Path

address, data, bug = sys.argv[1:]
waiting, done = Path(data, "waiting"), Path(data, "done")
is_restart = waiting.exists()
waiting.mkdir(parents=True, exist_ok=True)
done.mkdir(exist_ok=True)

if bug == "loses":
    for job in waiting.iterdir():
        job.unlink()


def work():
    # Until the restart, only the job of the trial runs. So the kill always meets waiting ones.
    while not (is_restart and bug == "stalls"):
        for job in waiting.glob("*" if is_restart else "1"):
            job.rename(done / job.name)
        time.sleep(0.01)


threading.Thread(target=work, daemon=True).start()
with socket.create_server((address, 7000)) as server:
    while True:
        with server.accept()[0] as client:
            f, _, job = client.recv(100).decode().partition(" ")
            if f == "submit":
                (waiting / job).touch()
            if f:
                client.sendall(b"%d" % ((done / job).exists() * (2 if bug == "repeats" else 1)))
