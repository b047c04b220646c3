"""The model of the benchmark: four seats of a show, which customers hold, and then buy or give back."""
from __future__ import annotations

from tribunal_model import read, serve


class Show:
    def __init__(self) -> None:
        self.held: dict[int, str] = {}
        self.sold: dict[int, str] = {}

    def hold(self, seat: int, customer: str) -> bool:
        if seat in self.held or seat in self.sold:
            return False
        self.held[seat] = customer
        return True

    def confirm(self, seat: int, customer: str) -> bool:
        if self.held.get(seat) != customer:
            return False
        self.sold[seat] = self.held.pop(seat)
        return True

    def cancel(self, seat: int, customer: str) -> bool:
        if self.held.get(seat) != customer:
            return False
        del self.held[seat]
        return True

    @read(stale=True)
    def free(self) -> list[int]:
        return [seat for seat in range(4) if seat not in self.held and seat not in self.sold]


serve(Show)
