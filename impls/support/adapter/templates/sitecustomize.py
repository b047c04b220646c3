"""Ends a model or a checker after an exception that Python would only print, or drop.

A checker whose thread has died may have missed a violation, and would still exit with 0. Tribunal
puts this file on Python's path, and Python runs it before the script.
"""
from __future__ import annotations

import atexit
import importlib.machinery
import importlib.util
import os
import sys
import threading
import traceback
import weakref
from concurrent.futures import Future
from multiprocessing.pool import ApplyResult, MapResult
from typing import Any, NoReturn

# EX_SOFTWARE of sysexits.h. The codes 0, 1 and 2 are verdicts.
EXIT_CODE = 70

failed_tasks: weakref.WeakSet[Any] = weakref.WeakSet()

# The classes of the exceptions that the script has taken from a task.
known_errors: set[type] = set()


def abort(error: BaseException) -> NoReturn:
    report = traceback.format_exception(type(error), error, error.__traceback__)
    # The script may have replaced sys.stderr.
    os.write(2, "".join(report).encode(errors="replace"))
    os._exit(EXIT_CODE)


def on_lost_exception(report: Any) -> None:
    error = report.exc_value or report.exc_type()
    if not (isinstance(error, SystemExit) and not error.code):
        abort(error)


def mark_as_unread(task: Any, error: BaseException) -> None:
    task._tribunal_unread = error
    failed_tasks.add(task)


def marking_as_read(method: Any) -> Any:
    def read(task: Any, *arguments: Any, **named: Any) -> Any:
        try:
            return method(task, *arguments, **named)
        finally:
            error = vars(task).pop("_tribunal_unread", None)
            if error is not None:
                known_errors.add(type(error))

    return read


def abort_if_unread(task: Any) -> None:
    # A checker that stops at its first violation leaves the others of that kind unread.
    error = vars(task).get("_tribunal_unread")
    if error is not None and type(error) not in known_errors:
        abort(error)


def abort_if_any_unread() -> None:
    for task in list(failed_tasks):
        abort_if_unread(task)


def watch_futures() -> None:
    """A pool keeps the exception of a task in its future, and says nothing if nobody asks for it."""
    set_exception = Future.set_exception

    def set_unread_exception(future: Any, error: BaseException) -> None:
        mark_as_unread(future, error)
        set_exception(future, error)

    setattr(Future, "set_exception", set_unread_exception)
    setattr(Future, "result", marking_as_read(Future.result))
    setattr(Future, "exception", marking_as_read(Future.exception))
    setattr(Future, "__del__", abort_if_unread)


def watch_pool_results() -> None:
    """So do the pools of `multiprocessing`, unless the task has a callback for errors."""

    def marking_failures(set_outcome: Any) -> Any:
        def set_unread_outcome(result: Any, index: int, outcome: tuple[bool, Any]) -> None:
            has_succeeded, value = outcome
            if not has_succeeded and result._error_callback is None:
                mark_as_unread(result, value)
            set_outcome(result, index, outcome)

        return set_unread_outcome

    for kind in (ApplyResult, MapResult):
        setattr(kind, "_set", marking_failures(getattr(kind, "_set")))
    setattr(ApplyResult, "get", marking_as_read(ApplyResult.get))
    setattr(ApplyResult, "successful", marking_as_read(ApplyResult.successful))
    setattr(ApplyResult, "__del__", abort_if_unread)


def run_hidden_module() -> None:
    """Runs the installation's own module of this name, if it has one."""
    # Only later folders count, so that two copies of this file cannot run each other forever.
    others = sys.path[sys.path.index(os.path.dirname(__file__)) + 1 :]
    spec = importlib.machinery.PathFinder.find_spec("sitecustomize", others)
    if spec is not None and spec.loader is not None:
        spec.loader.exec_module(importlib.util.module_from_spec(spec))


threading.excepthook = on_lost_exception
sys.unraisablehook = on_lost_exception
watch_futures()
watch_pool_results()
atexit.register(abort_if_any_unread)
run_hidden_module()
