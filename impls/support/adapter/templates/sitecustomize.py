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
from typing import Any, NoReturn

# EX_SOFTWARE of sysexits.h. The codes 0, 1 and 2 are verdicts.
EXIT_CODE = 70

failed_futures: weakref.WeakSet[Future[Any]] = weakref.WeakSet()


def abort(error: BaseException) -> NoReturn:
    report = traceback.format_exception(type(error), error, error.__traceback__)
    # The script may have replaced sys.stderr.
    os.write(2, "".join(report).encode(errors="replace"))
    os._exit(EXIT_CODE)


def on_lost_exception(report: Any) -> None:
    error = report.exc_value or report.exc_type()
    if not (isinstance(error, SystemExit) and not error.code):
        abort(error)


def abort_if_unread(future: Future[Any]) -> None:
    if hasattr(future, "_tribunal_unread"):
        abort(future._tribunal_unread)


def abort_if_any_unread() -> None:
    for future in list(failed_futures):
        abort_if_unread(future)


def watch_futures() -> None:
    """A pool keeps the exception of a task in its future, and says nothing if nobody asks for it."""
    set_exception = Future.set_exception

    def set_unread_exception(future: Any, error: BaseException) -> None:
        future._tribunal_unread = error
        failed_futures.add(future)
        set_exception(future, error)

    def marking_as_read(method: Any) -> Any:
        def read(future: Future[Any], timeout: float | None = None) -> Any:
            try:
                return method(future, timeout)
            finally:
                vars(future).pop("_tribunal_unread", None)

        return read

    setattr(Future, "set_exception", set_unread_exception)
    setattr(Future, "result", marking_as_read(Future.result))
    setattr(Future, "exception", marking_as_read(Future.exception))
    setattr(Future, "__del__", abort_if_unread)
    atexit.register(abort_if_any_unread)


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
run_hidden_module()
