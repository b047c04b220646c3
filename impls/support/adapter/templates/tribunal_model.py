"""Runs a model and its clients for Tribunal, which talks to it in lines of JSON.

Tribunal puts this file on Python's path, so a model needs no copy of it. The manual describes the
functions (docs/own-model.md) and the protocol (docs/model-reference.md).
"""
from __future__ import annotations

import base64
import collections
import enum
import inspect
import io
import json
import marshal
import os
import pickle
import random
import signal
import sys
import types
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, Dict, NamedTuple, TypeVar, cast, overload

__all__ = ["Operation", "answered", "choose", "operations", "read", "require", "serve"]

T = TypeVar("T")
Method = TypeVar("Method", bound=Callable[..., Any])
Message = Dict[str, Any]

# Tribunal ends a model that is silent for 15 s. Giving up before that tells the user the line.
HANG_SECONDS = 10

# Tribunal follows at most 2,000 states, and refused choices lead to none.
CHOICES_MAX = 20_000


@overload
def read(method: Method) -> Method: ...
@overload
def read(*, stale: bool = False) -> Callable[[Method], Method]: ...
def read(method: Any = None, *, stale: bool = False) -> Any:
    """Marks a method that changes nothing. With stale=True, an earlier state may answer it."""

    def mark(marked: Any) -> Any:
        marked.tribunal_access = "stale-read" if stale else "read"
        return marked

    return mark if method is None else mark(method)


def choose(options: Iterable[T]) -> T:
    """Returns any one of the options. The method runs once for each of them."""
    return _current_run().choose(list(options))


def answered(*path: str | int) -> Any:
    """Returns the server's answer, or the part with this path: answered("id"), answered("jobs", 0).

    A part that does not exist is None. If the outcome is unknown, Tribunal tries possible values.
    """
    return _current_run().answered(list(path))


def require(condition: object) -> None:
    """Refuses the answer, or the choice, unless the condition holds."""
    if not condition:
        raise _Refused


class Operation(NamedTuple):
    """An operation of a history. `start` and `end` are positions in the order of all events."""

    f: str
    key: Any
    value: Any
    outcome: str  # "ok", "fail" or "info"
    answer: Any
    start: int
    end: int | None  # None if the outcome is unknown
    process: int
    node: str | None
    final: bool


def operations(path: str) -> list[Operation]:
    """Reads a history for a checker, and returns its operations in the order of their starts."""
    with open(path, encoding="utf-8") as file:
        events = [json.loads(line) for line in file if line.strip()][1:]

    found: list[Operation] = []
    open_places: dict[int, int] = {}
    for event in events:
        process = event["process"]
        if process == "nemesis":
            continue
        if event["type"] == "invoke":
            open_places[process] = len(found)
            found.append(_begun_operation(event))
            continue

        place = open_places.pop(process)
        if event["type"] != "info":
            answer = event.get("value") if event["type"] == "ok" else None
            found[place] = found[place]._replace(outcome=event["type"], answer=answer, end=event["index"])
    return found


def _begun_operation(event: Message) -> Operation:
    return Operation(
        f=event["f"],
        key=event.get("key"),
        value=event.get("value"),
        outcome="info",
        answer=None,
        start=event["index"],
        end=None,
        process=event["process"],
        node=event.get("node"),
        final=event.get("final", False),
    )


def serve(
    model: Callable[[], Any] | None = None,
    client: Callable[[random.Random, str], Generator[Any, Any, Any]] | None = None,
    final_reads: Iterable[str] = (),
) -> None:
    """Answers Tribunal's requests until there are no more.

    model()            returns one key in its initial state; its public methods are the operations
    client(rng, name)  yields the operations of one visit, each as (name, value)
    final_reads        the operations that read every key at the end, if there is no model
    """
    if sys.stdin.isatty():
        sys.exit("This is a model for Tribunal. Name it in system.toml, or pass it to `tribunal verify --model`.")

    if isinstance(final_reads, str):
        final_reads = [final_reads]

    output = sys.stdout.buffer
    sys.stdout = sys.stderr  # so that print() cannot disturb the replies
    server = _Server(model, client, list(final_reads))
    watchdog = _Watchdog()

    for line in sys.stdin.buffer:
        watchdog.seconds = 0
        try:
            reply = _encode(server.handle(line.decode()))
        except Exception as error:
            reply = _encode(_error_reply(error))
        watchdog.seconds = None

        output.write(reply.encode() + b"\n")
        output.flush()


_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
_decode = json.JSONDecoder().raw_decode


class _Server:
    def __init__(self, model: Any, client: Any, final_reads: list[str]) -> None:
        self.model = model
        self.client = client
        self.final_reads = final_reads
        self.visits: dict[int, Generator[Any, Any, Any]] = {}

    def handle(self, line: str) -> Message:
        request = _decode(line)[0]
        kind = request["type"]
        if kind == "step":
            return _step(request, line)
        if kind == "hello":
            return self.hello()
        if kind == "visit":
            return self.begin_visit(request)
        if kind == "resume":
            return self.resume_visit(request["visit"], request.get("answer"))

        self.visits.pop(request["visit"]).close()
        return {"type": "end"}

    def hello(self) -> Message:
        reply: Message = {"type": "hello_ok", "version": 1, "client": self.client is not None}
        if self.model is None:
            reply["operations"] = [{"name": name, "access": "read"} for name in self.final_reads]
        else:
            initial = self.model()
            reply["operations"] = _list_operations(initial)
            reply["state"] = _describe_state(initial)
            reply["saved"] = _save(initial)

        reply["files"] = _imported_files()
        return reply

    def begin_visit(self, request: Message) -> Message:
        visit = self.client(random.Random(request["seed"]), request["name"])
        if not inspect.isgenerator(visit):
            raise _Mistake("expected the client to `yield` its operations", _place_of(self.client))
        self.visits[request["visit"]] = visit
        return self.resume_visit(request["visit"], None)

    def resume_visit(self, number: int, answer: Any) -> Message:
        visit = self.visits[number]
        try:
            yielded = visit.send(answer)
        except StopIteration:
            del self.visits[number]
            return {"type": "end"}

        frame = cast(Any, visit).gi_frame
        place = f"{frame.f_code.co_filename}:{frame.f_lineno}"
        if isinstance(yielded, str):
            yielded = (yielded, None)
        if not (isinstance(yielded, (tuple, list)) and len(yielded) == 2 and isinstance(yielded[0], str)):
            raise _Mistake(f'expected `yield "name", value`, not {yielded!r}', place)

        _check_value(yielded[1], place)
        return {"type": "invoke", "f": yielded[0], "value": yielded[1], "place": place}


def _list_operations(initial: object) -> list[Message]:
    found = []
    for name in dir(type(initial)):
        if name.startswith("_") or not inspect.isfunction(getattr(type(initial), name)):
            continue
        method = getattr(initial, name)
        found.append({
            "name": name,
            "access": getattr(method, "tribunal_access", "change"),
            "parameters": list(inspect.signature(method).parameters),
            "place": _place_of(method),
        })
    return found


def _imported_files() -> list[str]:
    """The modules from the model's own folder, which the folder of a run keeps with it."""
    folder = os.path.join(sys.path[0], "")
    files = [getattr(module, "__file__", None) for module in list(sys.modules.values())]
    return [file for file in files if file and file.startswith(folder) and "site-packages" not in file]


# Steps


class _Refused(BaseException):
    """Ends a run of a method without an outcome. `except Exception` in a model must not catch it."""


class _NeedsPart(BaseException):
    """Ends a step that needs a part of the answer. Tribunal sends the step again with that part."""


class _Run:
    """One run of a method, which repeats the choices of `script` and takes the first of later ones."""

    current: _Run | None = None

    def __init__(self, script: list[int], parts: list[Message]) -> None:
        self.script = script
        self.parts = parts
        self.counts: list[int] = []

    def choose(self, options: list[T]) -> T:
        require(options)
        if len(self.counts) == len(self.script):
            self.script.append(0)
        self.counts.append(len(options))
        return options[self.script[len(self.counts) - 1]]

    def answered(self, path: list[str | int]) -> Any:
        for part in self.parts:
            if part["path"] == path:
                return part["value"]
        raise _NeedsPart(path)

    def next_script(self) -> list[int] | None:
        """The choices of the next run: the last one that has options left moves on."""
        for place in reversed(range(len(self.counts))):
            if self.script[place] + 1 < self.counts[place]:
                return [*self.script[:place], self.script[place] + 1]
        return None


def _current_run() -> _Run:
    if _Run.current is None:
        raise RuntimeError("choose() and answered() work only in the operations of a model")
    return _Run.current


def _step(request: Message, line: str) -> Message:
    outcomes = []
    script: list[int] = []
    for _ in range(CHOICES_MAX):
        run = _Run.current = _Run(script, request.get("parts", []))
        try:
            outcomes.append(_run_method(request))
        except _Refused:
            pass
        except _NeedsPart as needed:
            return {"type": "ask", "path": needed.args[0]}
        finally:
            _Run.current = None

        next_script = run.next_script()
        if next_script is None:
            return {"type": "step_ok", "outcomes": outcomes}
        # The method may have changed its arguments.
        script, request = next_script, _decode(line)[0]

    raise _Mistake(f"it makes more than {CHOICES_MAX:,} different choices", None)


def _run_method(request: Message) -> Message:
    state = pickle.loads(base64.b64decode(request["saved"]))
    if "again" in request:
        _reverse_dicts(state, set())

    shared = _describe_shared(type(state))
    method, value = getattr(state, request["f"]), request.get("value")
    if isinstance(value, dict):
        answer = method(**value)
    elif value is None:
        answer = _call_without_argument(method)
    else:
        answer = method(value)

    for name, text in _describe_shared(type(state)).items():
        if text != shared[name]:
            raise _Mistake(f"it changed `{name}` of the class, which all keys share; create it in __init__", None)

    outcome: Message = {"answer": answer}
    if isinstance(answer, (set, frozenset)):
        outcome = {"answer": list(answer), "unordered": True}
    _check_value(outcome["answer"], None)

    text = _describe_state(state)
    if text != request["state"]:
        outcome["state"] = text
        outcome["saved"] = _save(state)
    return outcome


def _call_without_argument(method: Any) -> Any:
    """Nil is no argument, unless the method needs exactly one, as in write(None)."""
    function = getattr(method, "__func__", None)
    if function is not None and function.__code__.co_argcount == 2 and not function.__defaults__:
        return method(None)
    return method()


def _check_value(value: object, place: str | None) -> None:
    if value is None or isinstance(value, (int, str)):
        return
    if isinstance(value, (list, tuple, dict)):
        for part in value.values() if isinstance(value, dict) else value:
            _check_value(part, place)
        return

    expected = "None, True, False, whole numbers, strings, lists and dicts"
    raise _Mistake(f"a history cannot hold {value!r}; it holds {expected}", place)


# States

_PLAIN_TYPES = {type(None), bool, int, float, str, bytes}


def _describe_state(state: object) -> str:
    """The state as a text. Tribunal shows it to the user, and takes equal texts for equal states."""
    if isinstance(state, (dict, list, set)):
        return _describe(state)
    return _describe_fields(state) or "(empty)"


_shared_names: dict[type, list[str]] = {}


def _describe_shared(kind: type) -> dict[str, str]:
    """The containers that belong to a class. They are no part of a state, so they must not change."""
    if kind not in _shared_names:
        containers = (dict, list, set, collections.deque)
        names = [name for name in dir(kind) if not name.startswith("__")]
        _shared_names[kind] = [name for name in names if isinstance(getattr(kind, name), containers)]
    return {name: _describe(getattr(kind, name)) for name in _shared_names[kind]}


def _describe(value: Any) -> str:
    kind = type(value)
    if kind in _PLAIN_TYPES:
        return repr(value)
    if kind is dict:
        return "{" + ", ".join(sorted(_describe_items(value))) + "}"
    if kind is list:
        return "[" + ", ".join(map(_describe, value)) + "]"
    if kind is tuple:
        return "(" + ", ".join(map(_describe, value)) + ")"
    if kind is set or kind is frozenset:
        return "{" + ", ".join(sorted(map(_describe, value))) + "}" if value else "set()"

    if isinstance(value, collections.OrderedDict):
        content = ", ".join(_describe_items(value))
    elif isinstance(value, dict):
        content = ", ".join(sorted(_describe_items(value)))
    elif isinstance(value, (list, tuple, collections.deque)):
        content = ", ".join(map(_describe, value))
    elif isinstance(value, (set, frozenset)):
        content = ", ".join(sorted(map(_describe, value)))
    elif isinstance(value, (type, types.FunctionType)):
        return value.__qualname__
    elif isinstance(value, enum.Enum):
        return f"{kind.__name__}.{value.name}"
    elif _has_fields(value):
        content = _describe_fields(value)
    elif " at 0x" not in repr(value):
        return repr(value)
    else:
        content = _describe(value.__reduce_ex__(2)[1:])

    # A subclass of a container can have fields too.
    if isinstance(value, (dict, list, tuple, set, frozenset, collections.deque)) and _fields(value):
        content += f"; {_describe_fields(value)}"
    return f"{kind.__name__}({content})"


def _describe_items(items: dict[Any, Any]) -> list[str]:
    return [f"{_describe(key)}: {_describe(value)}" for key, value in items.items()]


def _describe_fields(value: object) -> str:
    return ", ".join([f"{name}={_describe(field)}" for name, field in sorted(_fields(value).items())])


def _has_fields(value: object) -> bool:
    return hasattr(value, "__dict__") or hasattr(value, "__slots__")


def _fields(value: Any) -> dict[str, Any]:
    fields: dict[str, Any] = getattr(value, "__dict__", {})
    if not hasattr(value, "__slots__"):
        return fields
    slots = [name for kind in type(value).__mro__ for name in getattr(kind, "__slots__", ())]
    return {**fields, **{name: getattr(value, name) for name in slots if hasattr(value, name)}}


def _reverse_dicts(value: Any, visited: set[int]) -> None:
    """Dicts with equal items are one state, so a model must behave the same if their order differs."""
    if type(value) in _PLAIN_TYPES or id(value) in visited or callable(value):
        return
    visited.add(id(value))

    if isinstance(value, dict) and not isinstance(value, collections.OrderedDict):
        for key in reversed(list(value)):
            value[key] = value.pop(key)
    for part in _parts(value):
        _reverse_dicts(part, visited)


def _parts(value: Any) -> Iterator[Any]:
    if isinstance(value, dict):
        yield from value.values()
    elif isinstance(value, (list, tuple, collections.deque)):
        yield from value
    elif not isinstance(value, enum.Enum):
        yield from _fields(value).values()


def _save(state: object) -> str:
    try:
        data = pickle.dumps(state, pickle.HIGHEST_PROTOCOL)
    except (pickle.PicklingError, AttributeError):
        file = io.BytesIO()
        _LambdaPickler(file, pickle.HIGHEST_PROTOCOL).dump(state)
        data = file.getvalue()
    return base64.b64encode(data).decode()


class _LambdaPickler(pickle.Pickler):
    """Also saves functions without a name, as in defaultdict(lambda: 0)."""

    def reducer_override(self, value: object) -> Any:
        if isinstance(value, types.FunctionType) and "<" in value.__qualname__ and not value.__closure__:
            return _restore_function, (marshal.dumps(value.__code__), value.__module__, value.__qualname__)
        return NotImplemented


def _restore_function(code: bytes, module: str, name: str) -> types.FunctionType:
    function = types.FunctionType(marshal.loads(code), vars(sys.modules[module]))
    function.__qualname__ = name
    return function


# Errors


class _Mistake(Exception):
    """A mistake of the user that this file has found, with its place if that is known."""


def _error_reply(error: Exception) -> Message:
    if isinstance(error, _Mistake):
        return {"type": "error", "error": error.args[0], "place": error.args[1]}

    frames = []
    traceback = error.__traceback__
    while traceback is not None:
        frames.append((traceback.tb_frame, traceback.tb_lineno))
        traceback = traceback.tb_next
    return {"type": "error", "error": f"{type(error).__name__}: {error}", "place": _users_place(frames)}


def _users_place(frames: list[tuple[types.FrameType, int]]) -> str | None:
    """The innermost line that is neither in this file nor in Python's library."""
    library = os.path.dirname(os.__file__)
    for frame, line in reversed(frames):
        file = frame.f_code.co_filename
        if file != __file__ and not file.startswith((library, "<")):
            return f"{file}:{line}"
    return None


def _place_of(function: Any) -> str | None:
    code = getattr(inspect.unwrap(function), "__code__", None)
    return None if code is None else f"{code.co_filename}:{code.co_firstlineno}"


class _Watchdog:
    """Ends the program with the current line if one request takes too long."""

    def __init__(self) -> None:
        self.seconds: int | None = None  # None between requests
        if hasattr(signal, "setitimer"):
            signal.signal(signal.SIGALRM, self.tick)
            signal.setitimer(signal.ITIMER_REAL, 1, 1)

    def tick(self, _signal: int, frame: types.FrameType | None) -> None:
        if self.seconds is None:
            return
        self.seconds += 1
        if self.seconds <= HANG_SECONDS:
            return

        frames: list[tuple[types.FrameType, int]] = []
        while frame is not None:
            frames.insert(0, (frame, frame.f_lineno))
            frame = frame.f_back
        print(f"{_users_place(frames)}: still here after {HANG_SECONDS} s", file=sys.stderr, flush=True)
        os._exit(1)
