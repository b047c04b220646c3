"""What the tests have done with one cluster."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest

from tribunal_pytest.cluster import Cluster, explain_check
from tribunal_pytest.fault import Fault
from tribunal_pytest.program import Json

# Linux takes 128 KiB for one word of a command line, and a page should stay readable.
FAILURE_LENGTH_MAX = 4000


@dataclass
class ClusterUse:
    cluster: Cluster
    marker: pytest.Mark | None
    system: str

    # Positions in `cluster.faults`, at the beginning of the current test's set-up and of its body.
    setup_start: int = 0
    body_start: int = 0
    # The faults of fixtures that outlast a test.
    lasting_faults: list[Fault] = field(default_factory=list)

    # For the run's page.
    failures: list[str] = field(default_factory=list)
    # The crashes that the report of a failed test has.
    reported_crashes: list[str] = field(default_factory=list)
    has_failed_test: bool = False
    is_over: bool = False

    def faults_of_body(self) -> list[Fault]:
        return self.cluster.faults[self.body_start :]

    def faults_of_test(self) -> list[Fault]:
        """Those of its body, and of the fixtures that end with it."""
        return [fault for fault in self.cluster.faults[self.setup_start :] if fault not in self.lasting_faults]

    def new_crashes(self) -> list[str]:
        return self.cluster.crashes()[len(self.reported_crashes) :]

    def add_failure(self, text: str) -> None:
        # A command line takes neither NUL nor half a surrogate pair.
        text = text[:FAILURE_LENGTH_MAX].replace("\0", "\\0")
        self.failures.append(text.encode(errors="backslashreplace").decode())

    def describe_test(self) -> str:
        """The faults and crashes that the current test has met, and the page."""
        faults = self.cluster.faults
        met = [fault for fault in faults[: self.setup_start] if fault.is_in_place] + faults[self.setup_start :]
        return "\n".join([*map(str, met), *self.reported_crashes, f"report: {self.cluster.page.as_uri()}"])

    def unreported_checks(self, report: Json, has_new_crashes: bool) -> list[str]:
        """What Tribunal has seen and no test has failed for, such as a forbidden line in a log."""
        verdict = report["verdict"]
        # After a failed test, an unknown verdict is no news.
        if verdict == "valid" or (verdict == "unknown" and self.has_failed_test):
            return []

        reported = ["tests"]
        if self.reported_crashes and not has_new_crashes:
            reported.append("crash")
        checks = [check for check in report["checks"] if check["verdict"] == verdict]
        return [explain_check(check) for check in checks if check["checker"] not in reported]
