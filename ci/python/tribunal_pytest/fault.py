"""A fault that a test has injected."""

from __future__ import annotations

from collections.abc import Callable
from types import TracebackType

from tribunal_pytest.program import Json, TribunalError

HINTS = {
    "no-effect": "so the test has not met it. If that is what you expect, pass optional=True",
    "not-healed": "so the system has not recovered",
    "skipped": "so the test has not met it",
}


class FaultError(TribunalError):
    """A fault could not be injected, had no effect, or was not healed."""


class Fault:
    """It stays in place until `heal()`, the end of its `with` block, or the end of the test."""

    def __init__(self, report: Json, heal: Callable[[int], Json]) -> None:
        self.report = report
        """Its latest entry in the JSON of `tribunal fault`. The evidence is complete after the heal."""
        self._heal = heal

    @property
    def id(self) -> int:
        return int(self.report["id"])

    @property
    def is_in_place(self) -> bool:
        return bool(self.report["in_place"])

    @property
    def has_effect(self) -> bool:
        """Whether Tribunal has seen an effect, such as held bytes or a dead process."""
        return bool(self.report["effective"])

    @property
    def facts(self) -> Json:
        """The evidence by name, such as `bytes_held`."""
        return dict(self.report["evidence"]["facts"])

    def heal(self) -> None:
        """Returns when Tribunal has verified the heal. Raises `FaultError` if the fault had no effect."""
        __tracebackhide__ = True
        self.heal_unchecked()
        self.check()

    def heal_unchecked(self) -> None:
        """Like `heal()`, without a `FaultError`."""
        if self.is_in_place:
            self.report = self._heal(self.id)

    def check(self) -> None:
        """Raises `FaultError` if the fault is over, and did not do its job."""
        __tracebackhide__ = True
        if problem := self.report.get("problem"):
            raise FaultError(f"{self}, {HINTS[problem]}")

    def __enter__(self) -> Fault:
        __tracebackhide__ = True
        if not self.is_in_place:
            raise TribunalError(f"{self}; it is over before its block. To keep a node down, pass restart=False")
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        __tracebackhide__ = True
        self.heal_unchecked()
        # The test's own failure says more.
        if error is None:
            self.check()

    def __str__(self) -> str:
        return str(self.report["says"])

    def __repr__(self) -> str:
        return f"<{self}>"
