"""Loads a Python program once, and forks a copy of it for each start. See template.rs.

The arguments are those of the program: a script or `-m MODULE`, and then its own. The standard
input is a socket. The harness asks for a copy with its own id, and a line with the copy's id
replies. This process ends in silence if it cannot make faithful copies.
"""

import ast
import contextlib
import ctypes
import gc
import importlib
import itertools
import os
import runpy
import sys
import types
from collections.abc import Iterator
from importlib.machinery import SourceFileLoader

# From linux/prctl.h.
PR_SET_CHILD_SUBREAPER = 36


def list_imports(path: str, seen: set[str]) -> Iterator[str]:
    """Yields the imports of a file in order. A neighbouring file stands for its own imports."""
    seen.add(path)
    with open(path, "rb") as file:
        tree = ast.parse(file.read())
    imports = [it for it in ast.walk(tree) if isinstance(it, (ast.Import, ast.ImportFrom))]

    for statement in sorted(imports, key=lambda it: it.lineno):
        names = [it.name for it in statement.names]
        if isinstance(statement, ast.ImportFrom):
            names = ["." * statement.level + (statement.module or "")]
        for name in names:
            neighbour = os.path.join(os.path.dirname(path), f"{name}.py")
            if not os.path.isfile(neighbour):
                yield name
            elif neighbour not in seen:
                yield from list_imports(neighbour, seen)


def is_standard(name: str) -> bool:
    return name.partition(".")[0] in sys.stdlib_module_names


def load(script: str) -> types.CodeType:
    """Compiles a script, and imports the standard modules that it will need."""
    path = os.path.realpath(script)
    sys.path[0] = os.path.dirname(path)
    if any(is_standard(name) for name in os.listdir(sys.path[0])):
        raise ImportError("a file of the program hides a standard module")

    # Any other module may want to patch the standard ones before their import, as gevent does.
    for name in itertools.takewhile(is_standard, list_imports(path, set())):
        with contextlib.suppress(ImportError):
            importlib.import_module(name)
    with open(path, "rb") as file:
        return compile(file.read(), script, "exec", dont_inherit=True)


def await_copy() -> None:
    """Serves the requests of the harness. Returns only in a copy."""
    prctl = ctypes.CDLL(None).prctl
    # Each copy becomes an orphan, and the harness must be the one that adopts it.
    prctl(PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)
    node_input, input_holder = os.pipe()
    # A collection would write to every object, and so make the kernel copy its page.
    gc.freeze()

    # A wrapper between the harness and this process would adopt the copies.
    while os.read(0, 64) == b"%d" % os.getppid():
        # The process in the middle ends at once, which makes the copy an orphan.
        if os.fork() == 0:
            if copy := os.fork():
                os.setpgid(copy, copy)
                os.write(0, b"%d" % copy)
                os._exit(0)
            prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
            os.dup2(node_input, 0)
            os.close(node_input)
            os.close(input_holder)
            return

        # The reply ends only now, when the harness has adopted the copy.
        os.wait()
        os.write(0, b"\n")
    os._exit(0)


def main() -> None:
    del sys.argv[0]
    script = os.path.abspath(sys.argv[0])
    # This comes first, because multiprocessing notes the main module when it is imported.
    program = sys.modules["__main__"] = types.ModuleType("__main__")
    try:
        code = None if sys.argv[0] == "-m" else load(script)
        # A fork copies only one thread.
        if len(os.listdir("/proc/self/task")) > 1:
            raise RuntimeError("a module has started a thread")
    except Exception:
        os._exit(0)

    await_copy()
    if code is None:
        sys.path[0] = os.getcwd()
        # The interpreter calls this too. `run_module` would undo its changes when it returns.
        runpy._run_module_as_main(sys.argv.pop(1))  # type: ignore[attr-defined]
    else:
        program.__file__ = script
        program.__loader__ = SourceFileLoader("__main__", script)
        exec(code, vars(program))


main()
