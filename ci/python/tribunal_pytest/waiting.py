"""Waits for work that a system does in the background."""

from __future__ import annotations

import inspect
import time
from collections.abc import Callable
from typing import TypeVar

from tribunal_pytest.program import TribunalError

Value = TypeVar("Value")

POLL_SECONDS = 0.05


def eventually(condition: Callable[[], Value], seconds: float = 30) -> Value:
    """Calls `condition` until it returns something true, and returns that.

    An `OSError` or the error of a library counts as not yet, because a node may be starting.
    After `seconds`, the test fails.
    """
    __tracebackhide__ = True
    deadline = time.monotonic() + seconds
    while True:
        try:
            value = condition()
        except Exception as error:
            if not may_pass(error):
                raise
            last = f"raised {error!r}"
        else:
            refuse_awaitable(value)
            if value:
                return value
            last = f"returned {value!r}"

        if time.monotonic() >= deadline:
            raise AssertionError(f"the condition did not hold within {seconds} s; its last call {last}")
        time.sleep(POLL_SECONDS)


def may_pass(error: Exception) -> bool:
    """Clients such as httpx and psycopg have errors of their own. Python's others are mistakes in the test."""
    if isinstance(error, (TribunalError, AssertionError)):
        return False
    return isinstance(error, OSError) or type(error).__module__.partition(".")[0] not in ("builtins", "_pytest")


def refuse_awaitable(value: object) -> None:
    """It is true, whatever it would return."""
    __tracebackhide__ = True
    if inspect.iscoroutine(value):
        value.close()
    if inspect.isawaitable(value):
        raise TribunalError("`eventually` cannot await its condition; pass `lambda: asyncio.run(condition())`")
