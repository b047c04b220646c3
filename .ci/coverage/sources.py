"""The source files of the state machines, and the share of their lines that must be executed."""

import functools
import re
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]

# These files of a system's crate describe its server, its properties or its seeded bugs. So does the
# folder `model`. Any other file counts, also a new one.
NO_STATE_MACHINE = {"bugs.rs", "properties.rs", "server.rs"}

# With these functions of `Protocol` and `Object`, a type describes its searches and its properties.
MODEL_FUNCTIONS = {"change", "goals", "left_behind", "must_progress", "profiles", "properties"}

FUNCTION = re.compile(r"\bfn (\w+)")


class Group(NamedTuple):
    name: str
    percent_min: int
    # The systems that run this code.
    systems: list[str]
    # Patterns below `impls/`.
    patterns: list[str]

    def files(self) -> set[str]:
        found = (path for pattern in self.patterns for path in (ROOT / "impls").glob(pattern))
        return {str(path.relative_to(ROOT)) for path in found if path.name not in NO_STATE_MACHINE}


def crate(system: str, percent_min: int) -> Group:
    return Group(system, percent_min, [system], [f"{system}/src/*.rs"])


SHARED_BY_LOGS = ["activity", "compaction", "limits", "object", "quorum", "snapshot", "weight"]

GROUPS = [
    crate("raft", 98),
    crate("paxos", 98),
    crate("zab", 98),
    crate("two-phase", 98),
    Group(
        "their library",
        95,
        ["raft", "paxos", "zab"],
        [f"support/machine/src/{module}.rs" for module in SHARED_BY_LOGS],
    ),
    crate("erasure", 95),
    crate("files", 95),
    crate("balancer", 95),
    crate("mvcc", 95),
    Group(
        "Replicated",
        95,
        ["mvcc", "balancer", "files"],
        ["support/own/src/replicated/*.rs", "support/own/src/limits.rs"],
    ),
    Group("detectors", 95, ["heartbeat", "observer", "accrual"], ["detectors/src/*.rs"]),
    crate("single-decree", 95),
]


class Line(NamedTuple):
    file: str
    number: int

    def code(self) -> str:
        return lines_of(self.file)[self.number - 1].strip()

    def function(self) -> str:
        """The name of the last function that begins at this line or before it."""
        return str(FUNCTION.findall("\n".join(lines_of(self.file)[: self.number]))[-1])

    def is_of_state_machine(self) -> bool:
        return self.function() not in MODEL_FUNCTIONS


@functools.cache
def lines_of(file: str) -> list[str]:
    return (ROOT / file).read_text().splitlines()
