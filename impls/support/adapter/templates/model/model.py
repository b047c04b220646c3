"""The model of NAME: what one correct copy of the service answers, and what its clients ask.

docs/own-model.md explains it. Tribunal supplies the module `tribunal_model`.
"""
from __future__ import annotations

from collections.abc import Generator
from random import Random
from typing import Any

from tribunal_model import read, serve

ROOMS = ["red", "green", "blue"]


class Day:
    """The bookings of one day, which is one key. Each public method is an operation."""

    def __init__(self) -> None:
        self.guests: dict[str, str] = {}

    def book(self, room: str, guest: str) -> bool:
        if room in self.guests:
            return False
        self.guests[room] = guest
        return True

    def cancel(self, room: str, guest: str) -> bool:
        if self.guests.get(room) != guest:
            return False
        del self.guests[room]
        return True

    @read
    def bookings(self) -> dict[str, str]:
        return self.guests


def client(rng: Random, name: str) -> Generator[tuple[str, Any], Any, None]:
    """One visit of a client to one day. `yield` returns the answer, or None if there was none."""
    booking = {"room": rng.choice(ROOMS), "guest": name}
    is_booked = yield "book", booking
    yield "bookings", None
    if is_booked and rng.random() < 0.9:
        yield "cancel", booking


serve(Day, client)
