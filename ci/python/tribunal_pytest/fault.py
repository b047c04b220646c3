"""A fault that a test has injected."""

from __future__ import annotations

from collections.abc import Callable
from types import TracebackType

from tribunal_pytest.program import Json, TribunalError


class FaultError(TribunalError):
    """A fault could not be injected or had no effect, so the test has shown nothing."""


class HealError(AssertionError):
    """The system has not recovered from a fault. Like a failed assertion, that counts against the system."""


class Fault:
    """It stays in place until `heal()`, the end of its `with` block, or the end of the test."""

    def __init__(self, report: Json, heal_together: Callable[[list[Fault]], None]) -> None:
        self.report = report
        """Its latest entry in the JSON of `tribunal fault`. The evidence is complete after the heal."""
        self._heal_together = heal_together

    @property
    def id(self) -> int:
        return int(self.report["id"])

    @property
    def targets(self) -> list[str]:
        """The nodes or the edge that it has hit, such as the node that was the leader."""
        return list(self.report["targets"])

    @property
    def is_in_place(self) -> bool:
        return bool(self.report["in_place"])

    @property
    def has_effect(self) -> bool:
        """Whether Tribunal has seen an effect, such as held bytes or a dead process."""
        return bool(self.report["effective"])

    @property
    def has_missed(self) -> bool:
        """Whether it was skipped, or is over without an effect that it needed."""
        return self.report.get("problem") in ("skipped", "no-effect")

    @property
    def facts(self) -> Json:
        """The evidence by name, such as `bytes_held`."""
        return dict(self.report["evidence"]["facts"])

    def heal(self) -> None:
        """Returns when Tribunal has verified the heal. Raises `FaultError` if the fault had no effect."""
        __tracebackhide__ = True
        self._heal_together([self])
        self.check()

    def check(self) -> None:
        """Raises an error if the fault is over, and did not do its job."""
        __tracebackhide__ = True
        problem = self.report.get("problem")
        if problem == "not-healed":
            raise HealError(str(self))
        if problem == "no-effect":
            raise FaultError(f"{self}. If that is what you expect, pass optional=True")
        if problem is not None:
            raise FaultError(str(self))

    def __enter__(self) -> Fault:
        __tracebackhide__ = True
        if not self.is_in_place:
            raise TribunalError(f"{self}; it is over before its block. To keep a node down, pass restart=False")
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        __tracebackhide__ = True
        self._heal_together([self])
        # The test's own failure says more.
        if error is None:
            self.check()

    def __str__(self) -> str:
        return str(self.report["says"])

    def __repr__(self) -> str:
        return f"<{self}>"
