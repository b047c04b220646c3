"""Times the catch-up of a deposed leader of a NATS stream. Needs only `nats-server` on PATH.

usage: slow_catch_up.py NUMBER-OF-UNCOMMITTED-MESSAGES
"""

import contextlib
import http.client
import json
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

HOSTS = ["127.42.0.1", "127.42.0.2", "127.42.0.3"]
LIMIT_SECONDS = 120
WARNING = "Expected first catchup entry to be a snapshot"

Servers = dict[str, subprocess.Popen[bytes]]


def start(host: str, folder: Path) -> subprocess.Popen[bytes]:
    routes = ",".join(f"nats://{other}:6222" for other in HOSTS if other != host)
    return subprocess.Popen(
        [
            *["nats-server", "--name", host, "--addr", host, "--http_port", "8222"],
            *["--cluster_name", "test", "--cluster", f"nats://{host}:6222", "--routes", routes],
            *["--jetstream", "--store_dir", f"{folder}/{host}", "--log", f"{folder}/{host}.log"],
        ]
    )


def request(host: str, subject: str, body: str, seconds: float) -> Any:
    """Returns None unless the request succeeds in time."""
    with contextlib.suppress(OSError), socket.create_connection((host, 4222), seconds) as link:
        inbox = f"inbox.{time.monotonic_ns()}"
        link.sendall(f"CONNECT {{}}\r\nSUB {inbox} 1\r\nPUB {subject} {inbox} {len(body)}\r\n{body}\r\n".encode())
        for line in link.makefile():
            if line.startswith("{"):
                response = json.loads(line)
                return None if "error" in response else response
    return None


def insist(host: str, subject: str, body: str) -> Any:
    deadline = time.monotonic() + LIMIT_SECONDS
    while time.monotonic() < deadline:
        if response := request(host, subject, body, 2):
            return response
        time.sleep(0.2)
    sys.exit(f"{host} does not answer {subject}")


def last_stored(host: str) -> int:
    connection = http.client.HTTPConnection(host, 8222, timeout=10)
    connection.request("GET", "/jsz?accounts=true&streams=true")
    account = json.load(connection.getresponse())["account_details"][0]
    return int(account["stream_detail"][0]["state"]["last_seq"])


def depose_leader(servers: Servers, folder: Path, uncommitted: int) -> tuple[str, int]:
    """Returns the old leader, and the last message of its successor."""
    insist(HOSTS[0], "$JS.API.STREAM.CREATE.log", json.dumps({"name": "log", "num_replicas": 3}))
    insist(HOSTS[0], "log", "committed")
    leader = insist(HOSTS[0], "$JS.API.STREAM.INFO.log", "")["cluster"]["leader"]
    followers = [host for host in HOSTS if host != leader]

    for host in followers:
        servers[host].kill()
        servers[host].wait()
    for _ in range(uncommitted):
        request(leader, "log", "uncommitted", 0.03)

    servers[leader].send_signal(signal.SIGSTOP)
    for host in followers:
        servers[host] = start(host, folder)
    for _ in range(100):
        last = insist(followers[0], "log", "new")["seq"]
    servers[leader].send_signal(signal.SIGCONT)
    return leader, last


def main(folder: Path, uncommitted: int) -> None:
    servers = {host: start(host, folder) for host in HOSTS}
    try:
        leader, last = depose_leader(servers, folder, uncommitted)
        began = time.monotonic()
        while last_stored(leader) < last and time.monotonic() - began < LIMIT_SECONDS:
            time.sleep(0.2)

        seconds = time.monotonic() - began
        warnings = (folder / f"{leader}.log").read_text().count(WARNING)
        print(f"{last_stored(leader)} of {last} messages after {seconds:.0f} s, with {warnings} warnings")
    finally:
        for server in servers.values():
            server.kill()
            server.wait()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(scratch), int(sys.argv[1]))
