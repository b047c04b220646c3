#!/usr/bin/env python3
"""Shows that clients can see the four mistakes of server.py that need a race. A run that misses one is at fault.

Each witness delivers the messages of three servers by hand. It ends with a read that must return the value of an
earlier write. That read is stale with the mistake, and is refused or right without it.
"""

import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import server
from server import Answer, Raft

NAMES = ("a", "b", "c")
KEY, VALUE = 1, 7
STALE: Answer = ("ok", None)


class Cluster:
    """Servers without their threads: a timer fires, and a message arrives, only when a witness says so."""

    def __init__(self, folder: Path, clients: ThreadPoolExecutor) -> None:
        self.folder, self.clients = folder, clients
        self.nodes: dict[str, Raft] = {}
        for name in NAMES:
            (folder / name).mkdir()
            self.restart(name)

    def restart(self, name: str) -> None:
        self.nodes[name] = Raft(name, {peer: "" for peer in NAMES if peer != name}, self.folder / name)

    def time_out(self, name: str) -> None:
        with self.nodes[name].changed:
            self.nodes[name].become_candidate()

    def exchange(self, sender: str, receiver: str) -> None:
        request = self.nodes[sender].next_request(receiver)
        self.nodes[sender].on_response(receiver, request, *self.nodes[receiver].handle(*request))

    def replicate(self, leader: str, follower: str) -> None:
        while self.nodes[leader].role == "leader" and self.nodes[leader].has_news_for(follower):
            self.exchange(leader, follower)

    def submit(self, leader: str, f: str, value: Any) -> Future[Answer]:
        """Returns when the leader has the request in its log."""
        node = self.nodes[leader]
        with node.changed:
            length = len(node.log)
            answer = self.clients.submit(node.propose, f, KEY, value)
            node.changed.wait_for(lambda: len(node.log) > length)
        return answer

    def perform(self, leader: str, follower: str, f: str, value: Any) -> Answer:
        if self.nodes[leader].role != "leader":
            return "fail", "no leader"
        answer = self.submit(leader, f, value)
        self.replicate(leader, follower)
        return answer.result()

    def write(self, leader: str, follower: str) -> None:
        answer = self.perform(leader, follower, "write", VALUE)
        assert answer[0] == "ok", answer

    def read(self, leader: str, follower: str) -> Answer:
        return self.perform(leader, follower, "read", None)


def vote_not_saved(cluster: Cluster) -> Answer:
    """A voter restarts between the requests of two candidates, so both lead in one term."""
    cluster.time_out("b")
    cluster.time_out("c")
    cluster.exchange("b", "a")
    cluster.restart("a")
    cluster.exchange("c", "a")

    cluster.write("b", "a")
    return cluster.read("c", "a")


def late_vote_counted(cluster: Cluster) -> Answer:
    """A vote arrives in the next term, in which its voter has elected another node."""
    cluster.time_out("b")
    request = cluster.nodes["b"].next_request("a")
    vote = cluster.nodes["a"].handle(*request)
    cluster.time_out("b")

    cluster.time_out("c")
    cluster.time_out("c")
    cluster.exchange("c", "a")
    cluster.nodes["b"].on_response("a", request, *vote)

    cluster.write("c", "a")
    return cluster.read("b", "a")


def longest_log_wins(cluster: Cluster) -> Answer:
    """A deposed leader has more entries than its successor, but none of them is committed."""
    cluster.time_out("a")
    cluster.exchange("a", "c")
    for _ in range(3):
        cluster.submit("a", "read", None)

    cluster.time_out("b")
    cluster.time_out("b")
    cluster.exchange("b", "c")
    cluster.write("b", "c")

    cluster.time_out("a")
    cluster.time_out("a")
    cluster.exchange("a", "c")
    return cluster.read("a", "c")


def append_always_truncates(cluster: Cluster) -> Answer:
    """A heartbeat that its sender has given up arrives behind a write, and the leader is lost just then."""
    cluster.time_out("a")
    cluster.exchange("a", "b")
    cluster.replicate("a", "b")
    cluster.replicate("a", "c")

    heartbeat = cluster.nodes["a"].next_request("b")
    cluster.write("a", "b")
    cluster.nodes["b"].handle(*heartbeat)

    cluster.time_out("c")
    cluster.exchange("c", "b")
    return cluster.read("c", "b")


WITNESSES = {
    "vote-not-saved": vote_not_saved,
    "late-vote-counted": late_vote_counted,
    "longest-log-wins": longest_log_wins,
    "append-always-truncates": append_always_truncates,
}


def reads_stale(witness: Callable[[Cluster], Answer], bug: str) -> bool:
    server.BUG = bug
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(max_workers=8) as clients:
        return witness(Cluster(Path(folder), clients)) == STALE


def main() -> int:
    failures = 0
    for bug, witness in WITNESSES.items():
        is_shown = reads_stale(witness, bug) and not reads_stale(witness, "none")
        print(f"{bug}: {'a stale read, and none without the mistake' if is_shown else 'NOT SHOWN'}")
        failures += not is_shown
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
