"""Compares the list in unreached.toml with a measurement, and with the reports of `check`."""

from collections import Counter
from pathlib import Path
from typing import Any, NamedTuple

import tomllib
from sources import Line

LIST = Path(__file__).with_suffix(".toml")


class ListedLine(NamedTuple):
    """A line without its number, which most edits would change."""

    # The file below `impls/`, and the function.
    place: str
    code: str

    @classmethod
    def of(cls, line: Line) -> "ListedLine":
        return cls(f"{line.file.removeprefix('impls/')} {line.function()}", line.code())


def gaps() -> list[dict[str, Any]]:
    return list(tomllib.loads(LIST.read_text())["gap"])


def compare_with_lines(missed: list[Line]) -> list[str]:
    """Returns a problem for each missed line that is not listed, and the other way round."""
    listed = Counter(
        ListedLine(place, code)
        for gap in gaps()
        for place, codes in gap.get("lines", {}).items()
        for code in codes
    )

    problems = []
    for line in missed:
        entry = ListedLine.of(line)
        if listed[entry] == 0:
            problems.append(
                f"{line.file}:{line.number}: no check or seed executes `{entry.code}`. Reach it, "
                f'remove it, or list it under "{entry.place}" in {LIST.name}'
            )
        else:
            listed[entry] -= 1

    for place, code in listed.elements():
        problems.append(f'{LIST.name}: `{code}` of "{place}" is executed or gone; remove the entry')
    return problems


def compare_with_reports(reports: dict[str, dict[str, Any]]) -> list[str]:
    """Returns a problem for each system whose row `not checked` has other parts than the list."""
    problems = []
    for system, report in reports.items():
        row = report.get("unsearched")
        reported = set(row.split(", ") if row else [])
        listed = {gap["not-checked"] for gap in gaps() if system in gap.get("systems", [])}

        for part in sorted(listed - reported):
            problems.append(f"{system}: the row `not checked` lacks `{part}`; see `UNSEARCHED`")
        for part in sorted(reported - listed):
            problems.append(f"{system}: {LIST.name} has no reason for `{part}` in `not checked`")
    return problems
