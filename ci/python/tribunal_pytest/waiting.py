"""Waits for work that a system does in the background."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

Value = TypeVar("Value")

POLL_SECONDS = 0.05


def eventually(condition: Callable[[], Value], seconds: float = 30) -> Value:
    """Calls `condition` until it returns something true, and returns that.

    An `OSError` counts as not yet, because a node may be starting. After `seconds`, the test fails.
    """
    __tracebackhide__ = True
    deadline = time.monotonic() + seconds
    while True:
        try:
            if value := condition():
                return value
            last = f"returned {value!r}"
        except OSError as error:
            last = f"raised {error!r}"

        if time.monotonic() >= deadline:
            raise AssertionError(f"the condition did not hold within {seconds} s; its last call {last}")
        time.sleep(POLL_SECONDS)
