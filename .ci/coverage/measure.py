#!/usr/bin/env python3
"""Measures which lines of the state machines no `check` or `simulate` executes.

Fails if a state machine is below its share, if such a line is not in unreached.toml, if that list
has a line that is executed, or if the row `not checked` of a report is silent about a listed part.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import profiles
import tomllib
import unreached
from sources import GROUPS, ROOT, Line

TARGET = ROOT / "target/coverage"
PROGRAM = TARGET / "debug/tribunal"
SYSTEMS = list(dict.fromkeys(system for group in GROUPS for system in group.systems))

# With counters and one thread, the default checks of these take more than an hour. So each gets one
# of its searches, and the first of its seeds.
QUICK_SEARCHES = {
    "erasure": "--profile pieces",
    "files": "--profile folders",
    "balancer": "--profile crash",
    # Seeds never keep the log on one node, and a default check tries that with short batches.
    "mvcc": "--profile numbers --set batch-limit=0 --in-flight 3",
    "heartbeat": "--profile late",
    "observer": "--profile observer",
    "accrual": "--profile late",
    "single-decree": "--profile whole",
}
SEEDS = "1..2500"
SEEDS_WITH_BUG = "1..100"

VALID, INVALID = 0, 1


class Command(NamedTuple):
    arguments: list[str]
    exit_codes: set[int]


class Outcome(NamedTuple):
    profile: Path
    report: str


def build() -> None:
    wrapper = ROOT / ".ci/coverage/instrument"
    configs = ["--config", ".ci/quick-models.toml", "--config", ".ci/optimised.toml"]
    subprocess.run(
        ["cargo", "build", "--package", "tribunal", "--target-dir", TARGET, *configs],
        cwd=ROOT,
        env=os.environ | {"RUSTC_WORKSPACE_WRAPPER": str(wrapper)},
        check=True,
    )


def check(system: str) -> Command:
    """A default check ends with simulations."""
    search = QUICK_SEARCHES.get(system, "").split()
    return Command(["check", system, *search, "--format", "json"], {VALID})


def simulations() -> list[Command]:
    return [Command(["simulate", system, "--seeds", SEEDS], {VALID}) for system in QUICK_SEARCHES]


def searches_for_bugs() -> list[Command]:
    """Only these execute the lines that break a rule on purpose."""
    entries = tomllib.loads((ROOT / "ci/suites/bugs.toml").read_text())["entry"]
    commands = []
    for arguments in (entry["command"] for entry in entries if "models" in entry["tags"]):
        system, bug = arguments[1], arguments[arguments.index("--bug") + 1]
        if system in QUICK_SEARCHES:
            # A few seeds execute the lines of a bug, also if they do not show its harm.
            seeds = ["simulate", system, "--bug", bug, "--seeds", SEEDS_WITH_BUG]
            commands.append(Command(seeds, {VALID, INVALID}))
        elif system.removesuffix("-election") in SYSTEMS:
            commands.append(Command(arguments, {INVALID}))
    return commands


def execute(command: Command, folder: Path) -> Outcome:
    raw = Path(tempfile.mkdtemp(dir=folder)) / "counters.profraw"

    # The counters are not atomic, and most counts are differences of two. With several threads, a
    # lost increment would make a line look executed.
    arguments = [*command.arguments, "--threads", "1"]
    ended = subprocess.run(
        [PROGRAM, *arguments],
        cwd=raw.parent,
        env=os.environ | {"LLVM_PROFILE_FILE": str(raw)},
        capture_output=True,
        text=True,
        check=False,
    )
    if ended.returncode not in command.exit_codes:
        raise SystemExit(
            f"{ended.stdout}{ended.stderr}\n"
            f"error: `tribunal {' '.join(arguments)}` exited with {ended.returncode}"
        )

    profile = raw.with_suffix(".proftext")
    profile.write_text(profiles.to_text(raw.read_bytes()))
    raw.unlink()
    return Outcome(profile, ended.stdout)


def execute_all(commands: list[Command], folder: Path) -> list[Outcome]:
    outcomes = []
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        running = pool.map(lambda command: execute(command, folder), commands)
        for command, outcome in zip(commands, running, strict=True):
            print("done: tribunal", *command.arguments, file=sys.stderr)
            outcomes.append(outcome)
    return outcomes


def executed_lines(outcomes: Iterable[Outcome], folder: Path) -> dict[Line, bool]:
    """All lines with code, and whether one of these commands has executed each."""
    merged = folder / "merged.profdata"
    texts = [outcome.profile for outcome in outcomes]
    subprocess.run(["llvm-profdata-22", "merge", "--sparse", "-o", merged, *texts], check=True)

    files = [ROOT / file for group in GROUPS for file in group.files()]
    export = ["llvm-cov-22", "export", "--format=lcov", "--skip-functions"]
    tracefile = subprocess.check_output(
        [*export, f"--instr-profile={merged}", PROGRAM, *files], text=True
    )

    # In geninfo(1), `SF` begins a file, and `DA` has the number and the count of a line.
    lines, file = {}, ""
    for record in tracefile.splitlines():
        kind, _, value = record.partition(":")
        if kind == "SF":
            file = str(Path(value).relative_to(ROOT))
        elif kind == "DA":
            number, count = value.split(",")
            lines[Line(file, int(number))] = int(count) > 0
    return {line: is_executed for line, is_executed in lines.items() if line.is_of_state_machine()}


def print_shares(by_correct: dict[Line, bool], by_any: dict[Line, bool]) -> list[str]:
    """Prints the table, and returns a problem for each state machine below its share."""
    problems = []
    print(f"{'state machine':<15}{'lines':>7}{'executed':>10}{'only with --bug':>17}{'share':>9}")
    for group in GROUPS:
        files = group.files()
        lines = [line for line in by_any if line.file in files]
        executed = sum(by_any[line] for line in lines)
        only_with_bug = executed - sum(by_correct[line] for line in lines)
        share = 100 * executed / len(lines)
        print(f"{group.name:<15}{len(lines):>7}{executed:>10}{only_with_bug:>17}{share:>7.1f} %")
        if share < group.percent_min:
            problems.append(f"{group.name}: {group.percent_min} % of the lines must be executed")
    return problems


def main() -> int:
    build()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        correct = execute_all([*map(check, SYSTEMS), *simulations()], folder)
        with_bugs = execute_all(searches_for_bugs(), folder)
        by_correct = executed_lines(correct, folder)
        by_any = executed_lines(correct + with_bugs, folder)

    reports = {system: json.loads(outcome.report) for system, outcome in zip(SYSTEMS, correct)}
    missed = [line for line, is_executed in by_any.items() if not is_executed]
    problems = print_shares(by_correct, by_any)
    problems += unreached.compare_with_lines(missed)
    problems += unreached.compare_with_reports(reports)

    for problem in problems:
        print("error:", problem)
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
