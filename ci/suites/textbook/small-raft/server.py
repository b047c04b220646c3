"""A key-value store on Raft. Reads go through the log, and followers forward to the leader.

textbook.toml explains each BUG but the four that need a race, which witnesses.py shows.
"""

import os
import random
import sys
import threading
import time
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any

from journal import Journal
from wire import Link, NotSent, serve, spawn

BUG = os.environ.get("BUG", "none")
HEARTBEAT, ELECTION, TIMEOUT = 0.1, 0.4, 1.0  # seconds
BATCH = 1000

Answer = tuple[str, Any]
Entry = tuple[int, Any]  # a term, and a command or None


class Session(threading.local):
    """The link on which one client's requests are forwarded."""

    link: Link | None = None


class Raft:
    def __init__(self, name: str, peers: dict[str, str], folder: Path) -> None:
        self.name, self.peers = name, peers
        self.majority = (len(peers) + 1) // 2 + 1
        self.changed = threading.Condition()
        self.session = Session()

        self.term = 0
        self.voted: str | None = None
        self.term_file, self.log_file = Journal(folder / "term"), Journal(folder / "log")
        if self.term_file.recovered:
            self.term, self.voted = self.term_file.recovered[-1]
        self.log: list[Entry] = [(0, None)]
        for index, term, command in self.log_file.recovered:
            self.log[index:] = [(term, command)]
        self.saved = len(self.log)

        self.role = "follower"
        self.leader: str | None = None
        self.votes: dict[str, bool] = {}
        self.next: dict[str, int] = {}
        self.matched: dict[str, int] = {}
        self.applied = 0
        self.values: dict[int, Any] = {}
        self.waiting: dict[tuple[int, int], SimpleQueue[Answer]] = {}
        self.postpone_election()

    def handle(self, kind: str, *arguments: Any) -> Any:
        if kind == "role":
            return self.role
        if kind in ("vote", "append"):
            with self.changed:
                self.see_term(arguments[0])
                result = self.on_vote(*arguments) if kind == "vote" else self.on_append(*arguments)
                return self.term, result
        if kind == "forwarded":
            return self.propose(*arguments)

        if kind == "read" and BUG == "follower-read":
            return "ok", self.values.get(arguments[0])
        outcome, said = self.route(kind, *arguments)
        if outcome == "info" and BUG == "blind-retry":
            again = self.route(kind, *arguments)
            if again[0] == "ok" or again[1] is None:
                return again
        if outcome == "info" and BUG == "timeout-is-failure":
            return "fail", "the request failed"
        return outcome, said

    # Clients

    def route(self, *command: Any) -> Answer:
        address = self.peers.get(self.leader or "")
        if address is None:
            return self.propose(*command)
        if self.session.link is None or self.session.link.address != address:
            self.session.link = Link(address, TIMEOUT)
        try:
            outcome, said = self.session.link.call("forwarded", *command)
        except OSError as error:
            return "fail" if isinstance(error, NotSent) else "info", str(error)
        return outcome, said

    def propose(self, f: str, key: int, value: Any) -> Answer:
        with self.changed:
            if self.role != "leader":
                return "fail", "no leader"
            if f == "read" and BUG == "deposed-leader-read" and self.log[self.applied][0] == self.term:
                return "ok", self.values.get(key)
            place = len(self.log), self.term
            self.log.append((self.term, (f, key, value)))
            self.changed.notify_all()
            if f == "write" and BUG == "ack-before-replication":
                self.save_log()
                return "ok", None
            self.waiting[place] = SimpleQueue()
        try:
            return self.waiting[place].get(timeout=TIMEOUT)
        except Empty:
            return "info", "not committed in time"
        finally:
            del self.waiting[place]

    def apply_until(self, index: int) -> None:
        while self.applied < index:
            self.applied += 1
            term, command = self.log[self.applied]
            if command is not None:
                answer = self.execute(*command)
                if client := self.waiting.get((self.applied, term)):
                    client.put(answer)

    def execute(self, f: str, key: int, value: Any) -> Answer:
        if f == "read":
            return "ok", self.values.get(key)
        if f == "cas" and self.values.get(key) != value[0]:
            return "fail", None
        self.values[key] = value[1] if f == "cas" else value
        return "ok", None

    # The disk

    def save_term(self, term: int, voted: str | None) -> None:
        self.term, self.voted = term, voted
        if BUG != "term-not-saved":
            self.term_file.append([term, None if BUG == "vote-not-saved" else voted])

    def save_log(self) -> None:
        if records := [(index, *self.log[index]) for index in range(self.saved, len(self.log))]:
            self.log_file.append(*records, sync=BUG != "log-not-synced")
        self.saved = len(self.log)

    # Elections

    def postpone_election(self) -> None:
        self.deadline = time.monotonic() + random.uniform(ELECTION, 2 * ELECTION)

    def see_term(self, term: int) -> None:
        if term > self.term:
            if self.role == "leader":
                self.postpone_election()
            self.role, self.leader = "follower", None
            self.save_term(term, None)

    def hold_elections(self) -> None:
        while True:
            time.sleep(0.02)
            with self.changed:
                if self.role != "leader" and time.monotonic() > self.deadline:
                    self.become_candidate()

    def become_candidate(self) -> None:
        self.role, self.leader, self.votes = "candidate", None, {self.name: True}
        self.save_term(self.term + 1, self.name)
        self.postpone_election()
        self.changed.notify_all()

    def on_vote(self, term: int, candidate: str, last_term: int, length: int) -> bool:
        is_behind = (last_term, length) < (self.log[-1][0], len(self.log)) and BUG != "no-up-to-date-check"
        if BUG == "longest-log-wins":
            is_behind = length < len(self.log)
        if term < self.term or self.voted not in (None, candidate) or is_behind:
            return False
        self.save_term(term, candidate)
        self.postpone_election()
        return True

    def on_voted(self, peer: str, is_granted: bool) -> None:
        self.votes[peer] = is_granted
        if self.role == "candidate" and sum(self.votes.values()) >= self.majority:
            print(f"leading in term {self.term}", flush=True)
            self.role, self.leader = "leader", self.name
            self.next = dict.fromkeys(self.peers, len(self.log))
            self.matched = dict.fromkeys(self.peers, 0)
            self.log.append((self.term, None))
            self.changed.notify_all()

    # Replication

    def on_append(
        self, term: int, leader: str, start: int, term_before: int, entries: list[Entry], commit: int
    ) -> tuple[bool, int]:
        """Returns whether the entries fit, and the index that the leader should send next."""
        if term < self.term:
            return False, start
        self.role, self.leader = "follower", leader
        self.postpone_election()
        if start > len(self.log) or self.log[start - 1][0] != term_before:
            return False, max(1, min(len(self.log), start - 100))
        for index, entry in enumerate(entries, start):
            if index == len(self.log) or self.log[index][0] != entry[0]:
                self.log[index:] = [entry]
                self.saved = min(self.saved, index)
        if BUG == "append-always-truncates":
            del self.log[start + len(entries) :]
        self.save_log()
        self.apply_until(min(commit, start + len(entries) - 1))
        return True, start + len(entries)

    def on_appended(self, peer: str, fits: bool, wanted: int) -> None:
        self.next[peer] = wanted
        if fits and self.role == "leader":
            self.matched[peer] = wanted - 1
            index = sorted([self.saved - 1, *self.matched.values()])[-self.majority]
            if self.log[index][0] == self.term:
                self.apply_until(index)

    def has_news_for(self, peer: str) -> bool:
        if self.role == "leader":
            return self.next[peer] < len(self.log)
        return self.role == "candidate" and peer not in self.votes

    def next_request(self, peer: str) -> tuple[Any, ...]:
        with self.changed:
            while not self.changed.wait_for(lambda: self.has_news_for(peer), HEARTBEAT) and self.role != "leader":
                pass
            self.save_log()
            if self.role == "candidate":
                return "vote", self.term, self.name, self.log[-1][0], len(self.log)
            start = self.next[peer]
            entries = self.log[start : start + BATCH]
            return "append", self.term, self.name, start, self.log[start - 1][0], entries, self.applied

    def talk_to(self, peer: str) -> None:
        link = Link(self.peers[peer], TIMEOUT)
        while True:
            request = self.next_request(peer)
            try:
                term, result = link.call(*request)
            except OSError as error:
                if isinstance(error, ConnectionError) and BUG == "never-reconnects":
                    return
                time.sleep(HEARTBEAT)
                continue
            self.on_response(peer, request, term, result)

    def on_response(self, peer: str, request: tuple[Any, ...], term: int, result: Any) -> None:
        with self.changed:
            self.see_term(term)
            if request[0] == "vote" and (request[1] == self.term or BUG == "late-vote-counted"):
                self.on_voted(peer, result)
            elif request[:2] == ("append", self.term):
                self.on_appended(peer, *result)


if __name__ == "__main__":
    node, own_address, members, data = sys.argv[1:]
    others = dict(member.split("=") for member in members.split(","))
    del others[node]
    raft = Raft(node, others, Path(data))
    spawn(raft.hold_elections)
    for other in others:
        spawn(raft.talk_to, other)
    serve(own_address, raft.handle)
