"""Finds the program `tribunal`, and runs its commands."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sysconfig
from typing import Any

Json = dict[str, Any]


class TribunalError(Exception):
    """Tribunal could not do what the test has asked for."""


def command_line(*words: str) -> list[str]:
    """The command line for these words, with output in JSON."""
    return [find_program(), "--format", "json", *words]


def find_program() -> str:
    """`$TRIBUNAL_BIN`, or else the program of this wheel, or else the one on the `PATH`."""
    if chosen := os.environ.get("TRIBUNAL_BIN"):
        found = shutil.which(chosen)
        if found is None:
            raise TribunalError(f"TRIBUNAL_BIN is {chosen}, which is no program")
        return os.path.abspath(found)

    # A virtual environment need not be activated, so its folder may be missing from the PATH.
    found = shutil.which("tribunal", path=sysconfig.get_path("scripts")) or shutil.which("tribunal")
    if found is None:
        raise TribunalError("the program `tribunal` is not on the PATH; TRIBUNAL_BIN can name it")
    return found


def run_command(*words: str) -> Json:
    """Runs a command to its end. Only a command without a verdict raises an error."""
    __tracebackhide__ = True
    done = subprocess.run(command_line(*words), stdin=subprocess.DEVNULL, capture_output=True, check=False)
    said = done.stderr.decode(errors="replace")
    return parse_answer(done.stdout, f"`tribunal {words[0]}` ended with {done.returncode}: {said}")


def parse_answer(line: bytes, if_empty: str) -> Json:
    __tracebackhide__ = True
    if not line.strip():
        raise TribunalError(if_empty)

    answer: Json = json.loads(line)
    if "error" in answer:
        raise TribunalError(answer["error"])
    return answer
