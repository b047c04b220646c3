"""Runs a model and its clients for Tribunal, which talks to it in lines of JSON.

Tribunal puts this file on Python's path, so a model needs no copy of it. The manual describes the
functions (docs/own-model.md) and the protocol (docs/reference/drivers-and-models.md).
"""
from __future__ import annotations

import base64
import collections
import copyreg
import enum
import inspect
import io
import json
import marshal
import numbers
import os
import pickle
import random
import re
import signal
import sys
import types
import zlib
from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from operator import attrgetter
from typing import Any, Dict, NamedTuple, TypeVar, cast, overload

__all__ = ["Operation", "answered", "choose", "eventually", "operations", "read", "require", "serve"]

T = TypeVar("T")
Method = TypeVar("Method", bound=Callable[..., Any])
Message = Dict[str, Any]

# Tribunal ends a model that is silent for 15 s. Giving up before that tells the user the line.
HANG_SECONDS = 10

# Tribunal follows at most 2,000 states, and refused choices lead to none.
CHOICES_MAX = 20_000

_QUOTED_NUMBER = re.compile('"\ufdd0(NaN|-?Infinity|-?[0-9]+)"')

# A server may answer with a number of any size.
if hasattr(sys, "set_int_max_str_digits"):
    sys.set_int_max_str_digits(0)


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


def eventually(method: Method) -> Method:
    """Marks a read that is sent only after the heal, and repeated until it is right or `limits.settle` has passed."""
    cast(Any, method).tribunal_access = "eventually"
    return method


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
        events = [_parse_event(line) for line in file if line.strip()][1:]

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


def _parse_event(line: str) -> Any:
    """JSON has no NaN, no infinity and no huge number, so a history has them in quotes, after a mark."""
    return json.loads(_QUOTED_NUMBER.sub(r"\1", line))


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


def _to_number(value: Any) -> int | float:
    """Converts a Decimal or a Fraction, which JSON does not know."""
    number = float(value)
    return int(value) if number.is_integer() and value == int(value) else number


_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False, default=_to_number).encode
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
            _find_sentinels(type(initial))
            reply["operations"] = _list_operations(initial)
            reply.update(_capture(initial, None))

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
    """The user's own modules, which the folder of a run keeps with the model."""
    folders = {os.path.dirname(os.__file__), os.path.dirname(__file__)} - {sys.path[0]}
    foreign = tuple(os.path.join(folder, "") for folder in folders)
    files = [getattr(module, "__file__", None) for module in list(sys.modules.values())]
    is_installed = re.compile(r"\b(site|dist)-packages\b").search
    return [file for file in files if file and not file.startswith(foreign) and not is_installed(file)]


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

    _calls[request["f"]] += 1
    is_thorough = _calls[request["f"]] <= _THOROUGH_CALLS
    shared = _describe_shared(type(state), is_thorough)
    method, value = getattr(state, request["f"]), request.get("value")
    if isinstance(value, dict):
        answer = method(**value)
    elif value is None:
        answer = _call_without_argument(method)
    else:
        answer = method(value)

    for name, text in _describe_shared(type(state), is_thorough).items():
        if text != shared.get(name):
            raise _Mistake(f"it changed {name}, which all keys share; create it in __init__", None)

    outcome: Message = {"answer": answer}
    if isinstance(answer, (set, frozenset)):
        outcome = {"answer": list(answer), "unordered": True}
    _check_value(outcome["answer"], None)

    outcome.update(_capture(state, request["state"]))
    return outcome


def _call_without_argument(method: Any) -> Any:
    """Nil is no argument, unless the method needs exactly one, as in write(None)."""
    function = getattr(method, "__func__", None)
    if function is not None and function.__code__.co_argcount == 2 and not function.__defaults__:
        return method(None)
    return method()


def _check_value(value: object, place: str | None) -> None:
    if value is None or isinstance(value, (int, str, float, numbers.Number)) and not isinstance(value, complex):
        return
    if isinstance(value, (list, tuple, dict)):
        for part in value.values() if isinstance(value, dict) else value:
            _check_value(part, place)
        return

    expected = "None, True, False, numbers, strings, lists and dicts"
    raise _Mistake(f"a history cannot hold {value!r}; it holds {expected}", place)


# States

_PLAIN_TYPES = {type(None), bool, int, float, str, bytes}

# The built-in classes whose content this file reads and restores itself. A subclass may have given
# `append` or `__init__` another meaning, and `pickle` would call them.
_SCALARS = (int, float, str, bytes)
_DICTS = (dict, collections.OrderedDict, collections.defaultdict)
_BASES = {*_SCALARS, *_DICTS, list, tuple, set, frozenset, collections.deque}

# The classes of these modules are immutable, and their `repr` is complete.
_VALUE_MODULES = {"datetime", "decimal", "fractions", "ipaddress", "pathlib", "uuid", "zoneinfo"}

_PICKLE_METHODS = ("__reduce__", "__reduce_ex__", "__getstate__", "__setstate__", "__getnewargs__")

# Flags of a class, from CPython's object.h.
_IMMUTABLE_TYPE = 1 << 8
_HEAP_TYPE = 1 << 9

# A place in a state: None for the state itself, or the place around it, a format and a label.
Place = Any


class _Layout(NamedTuple):
    """The parts of the instances of a class."""

    base: Any  # `object`, one of _BASES, or None if only `pickle` can look inside
    slots: dict[str, Any]
    has_own_pickling: bool
    is_ordinary: bool  # whether it has only fields or only content, which `pickle` restores by itself


_layouts: dict[type, _Layout] = {}


def _layout(kind: type) -> _Layout:
    layout = _layouts.get(kind)
    if layout is None:
        layout = _layouts[kind] = _find_layout(kind)
    return layout


def _find_layout(kind: type) -> _Layout:
    base = next(it for it in kind.__mro__ if it in _BASES or _is_native(it))
    own_classes = kind.__mro__[: kind.__mro__.index(base)]
    if base is types.SimpleNamespace:
        base = object

    pickling = [it for it in own_classes if any(name in vars(it) for name in _PICKLE_METHODS)]
    if base not in _BASES and (base is not object or any(map(_is_from_library, pickling))):
        return _Layout(None, {}, False, False)

    slots = {}
    for owner in kind.__mro__:
        if "__slots__" in vars(owner):
            slots.update({name: it for name, it in vars(owner).items() if inspect.ismemberdescriptor(it)})

    is_object = base is object and not _is_value_class(kind)
    is_ordinary = is_object and not pickling or kind is base
    return _Layout(base, slots, base is object and bool(pickling), is_ordinary)


def _is_value_class(kind: type) -> bool:
    return kind is complex or kind is range or kind.__module__.partition(".")[0] in _VALUE_MODULES


def _is_native(kind: type) -> bool:
    """Whether the class is written in C, so that its instances have more than their fields."""
    is_like_python_class = kind.__flags__ & (_HEAP_TYPE | _IMMUTABLE_TYPE) == _HEAP_TYPE
    return not is_like_python_class or isinstance(vars(kind).get("__new__"), types.BuiltinFunctionType)


def _is_from_library(kind: type) -> bool:
    file = getattr(sys.modules.get(kind.__module__), "__file__", None) or ""
    return file.startswith(os.path.dirname(os.__file__)) and "-packages" not in file


def _fields(value: Any, layout: _Layout | None = None) -> dict[str, Any]:
    fields: dict[str, Any] = value.__dict__ if type(value).__dictoffset__ else {}
    for name, slot in (layout or _layout(type(value))).slots.items():
        try:
            fields = {**fields, name: slot.__get__(value)}
        except AttributeError:
            pass  # the slot is empty
    return fields


def _describe_state(state: object) -> str:
    """The state as a text. Tribunal shows it to the user, and takes equal texts for equal states."""
    return _Describer().describe_state(state)


class _Describer:
    """Describes one state. An object that occurs again is described by its first place."""

    def __init__(self) -> None:
        # It keeps each object alive, so that no other gets the same id.
        self.seen: dict[int, tuple[object, Place]] = {}
        self.is_sorting = False
        # Whether plain `pickle`, which is faster, can save everything so far.
        self.is_ordinary = True

    def describe_state(self, state: object) -> str:
        layout = _layout(type(state))
        if layout.base is not object:
            return self.describe(state, None)

        self.seen[id(state)] = (state, None)
        self.is_ordinary = layout.is_ordinary
        return self.describe_fields(state, layout, None) or "(empty)"

    def describe(self, value: Any, place: Place) -> str:
        kind = type(value)
        if kind in _PLAIN_TYPES:
            return repr(value)
        if kind is tuple:
            return f"({self.describe_sequence(value, place)})"
        if kind is frozenset:
            return f"frozenset({self.describe_set(value, place)})"

        identity = id(value)
        if identity in self.seen:
            return f"<same as {_place_text(self.seen[identity][1])}>"
        self.seen[identity] = (value, place)

        if kind is dict:
            return "{" + self.describe_dict(value, place) + "}"
        if kind is list:
            return f"[{self.describe_sequence(value, place)}]"
        if kind is set:
            return "{" + self.describe_set(value, place) + "}" if value else "set()"

        layout = _layout(kind)
        if not layout.is_ordinary or identity in _sentinel_names:
            self.is_ordinary = self.is_ordinary and isinstance(value, enum.Enum)
            name = _name_of_constant(value)
            if name is not None:
                del self.seen[identity]
                return name

        if layout.base is object:
            return f"{kind.__name__}({self.describe_fields(value, layout, place)})"
        return f"{kind.__name__}({self.describe_object(value, layout, place)})"

    def describe_sequence(self, values: Iterable[Any], place: Place) -> str:
        texts: list[str] = []
        for value in values:
            is_plain = type(value) in _PLAIN_TYPES
            texts.append(repr(value) if is_plain else self.describe(value, (place, "[{}]", len(texts))))
        return ", ".join(texts)

    def describe_set(self, values: Collection[Any], place: Place) -> str:
        if _PLAIN_TYPES.issuperset(map(type, values)):
            return ", ".join(sorted(map(repr, values)))
        inner = (place, "{{{}}}", "…")
        return ", ".join([self.describe(value, inner) for value in self.sort(list(values), inner)])

    def describe_dict(self, items: dict[Any, Any], place: Place) -> str:
        texts = []
        for key, value in dict.items(items):
            if type(key) not in _PLAIN_TYPES or type(value) not in _PLAIN_TYPES:
                return self.describe_items(items, self.sort(list(dict.keys(items)), place), place)
            texts.append(f"{key!r}: {value!r}")
        return ", ".join(sorted(texts))

    def describe_items(self, items: dict[Any, Any], keys: Iterable[Any], place: Place) -> str:
        texts = []
        for key in keys:
            label = repr(key) if type(key) in _PLAIN_TYPES else self.describe(key, (place, "{{{}}}", "…"))
            texts.append(f"{label}: {self.describe(dict.__getitem__(items, key), (place, '[{}]', label))}")
        return ", ".join(texts)

    def sort(self, values: list[Any], place: Place) -> list[Any]:
        """Orders values before they are described, because the first place of an object depends on that."""
        if _PLAIN_TYPES.issuperset(map(type, values)):
            return sorted(values, key=repr)
        if self.is_sorting:
            # Following these values too would take exponential time in a graph.
            return sorted(values, key=lambda it: repr(it) if _is_plain(it) else "")

        def text_of(value: object) -> str:
            if _is_plain(value):
                return repr(value)
            trial = _Describer()
            trial.seen, trial.is_sorting = dict(self.seen), True
            return trial.describe(value, place)

        return sorted(values, key=text_of)

    def describe_fields(self, value: object, layout: _Layout, place: Place) -> str:
        texts = []
        for name, field in sorted(_fields(value, layout).items()):
            try:
                text = repr(field) if type(field) in _PLAIN_TYPES else self.describe(field, (place, ".{}", name))
            except RecursionError:
                if place is not None:
                    raise
                raise _uncapturable(name, "it is nested too deeply") from None
            texts.append(f"{name}={text}")
        return ", ".join(texts)

    def describe_object(self, value: Any, layout: _Layout, place: Place) -> str:
        if layout.base is None:
            return self.describe_opaque(value, place)

        content = self.describe_content(value, layout.base, place)
        fields = self.describe_fields(value, layout, place)
        return f"{content}; {fields}" if fields else content

    def describe_content(self, value: Any, base: Any, place: Place) -> str:
        """The part of an object that its built-in base class holds."""
        if base in _SCALARS:
            return str(base.__repr__(value))
        if base is collections.OrderedDict:
            return self.describe_items(value, base.keys(value), place)
        if base is dict:
            return self.describe_dict(value, place)
        if base is collections.defaultdict:
            factory = self.describe(value.default_factory, (place, ".{}", "default_factory"))
            return f"{factory}, {{{self.describe_dict(value, place)}}}"
        if base is set or base is frozenset:
            return self.describe_set(list(base.__iter__(value)), place)

        content = self.describe_sequence(base.__iter__(value), place)
        if base is collections.deque and value.maxlen is not None:
            return f"{content}; maxlen={value.maxlen}"
        return content

    def describe_opaque(self, value: Any, place: Place) -> str:
        """An object whose content only `pickle` can see, such as an array or a random generator."""
        fields = dict(_fields(value))
        reduce = copyreg.dispatch_table.get(type(value))
        try:
            reduced = reduce(value) if reduce else value.__reduce_ex__(4)
        except Exception as error:
            raise _uncapturable(_place_text(place), str(error)) from None
        if isinstance(reduced, str):
            return reduced

        parts = [list(part) if isinstance(part, Iterator) else part for part in reduced[1:]]
        parts.append(fields or None)
        return ", ".join([self.describe(part, place) for part in parts if part is not None])


def _is_plain(value: Any) -> bool:
    return type(value) in _PLAIN_TYPES or type(value) is tuple and all(map(_is_plain, value))


def _place_text(place: Place) -> str:
    text = ""
    while place is not None:
        place, form, label = place
        text = form.format(label) + text
    return text[1:] if text.startswith(".") else f"self{text}"


def _uncapturable(field: str, why: str) -> _Mistake:
    advice = "keep only data in a model's fields"
    return _Mistake(f"the state in `{field}` cannot be captured: {why}; {advice}", None)


def _name_of_constant(value: Any) -> str | None:
    """The description of a value that no operation can change, or None for any other value."""
    kind = type(value)
    if isinstance(value, enum.Enum):
        return f"{kind.__name__}.{value.name or value.value}"
    if isinstance(value, type):
        return value.__qualname__
    if kind is types.FunctionType:
        return _name_of_function(value)
    if _is_value_class(kind):
        return repr(value) if " at 0x" not in repr(value) else None
    return _sentinel_names.get(id(value))


def _name_of_function(function: types.FunctionType) -> str:
    if "<" not in function.__qualname__:
        return function.__qualname__

    # Several lambdas have the same name, and may be on the same line.
    code = function.__code__
    constants = [it for it in code.co_consts if not inspect.iscode(it)]
    source = repr((code.co_code, constants, code.co_names, function.__defaults__, function.__kwdefaults__))
    return f"{function.__qualname__}#{zlib.crc32(source.encode()):08x}"


_sentinels: dict[str, object] = {}
_sentinel_names: dict[int, str] = {}


def _find_sentinels(model: type) -> None:
    """Finds constants such as `EMPTY = object()`. A copy of one would be equal to nothing."""
    scopes = [vars(sys.modules[kind.__module__]) for kind in model.__mro__ if kind.__module__ in sys.modules]
    classes = [it for scope in scopes for it in scope.values() if isinstance(it, type)]
    for scope in [*scopes, *map(vars, classes)]:
        for name, value in scope.items():
            if id(value) not in _sentinel_names and _is_sentinel(value):
                name += "'" * sum(it.rstrip("'") == name for it in _sentinels)
                _sentinels[name], _sentinel_names[id(value)] = value, name


def _is_sentinel(value: Any) -> bool:
    kind: Any = type(value)
    return kind.__eq__ is object.__eq__ and _layout(kind).base is object and not _fields(value)


_CONTAINERS = (dict, list, set, collections.deque)

# A module may have large tables, so its variables are compared only in the first calls of a method.
_THOROUGH_CALLS = 50

_calls: collections.Counter[str] = collections.Counter()
_shared_names: dict[type, list[str]] = {}


def _describe_shared(kind: type, is_thorough: bool) -> dict[str, str]:
    """The data outside of the instance. It is no part of a state, so it must not change."""
    if kind not in _shared_names or is_thorough:
        names = [name for name in dir(kind) if not name.startswith("__")]
        _shared_names[kind] = [name for name in names if _is_data(getattr(kind, name, len))]

    shared = {f"`{name}` of the class": getattr(kind, name) for name in _shared_names[kind]}
    texts = {name: _Describer().describe(value, (None, "{}", name)) for name, value in shared.items()}
    for name, sentinel in _sentinels.items():
        texts[f"the global `{name}`"] = repr(list(_fields(sentinel)))
    if is_thorough:
        texts.update(_describe_globals(kind))
    return texts


def _describe_globals(kind: type) -> dict[str, str]:
    module = sys.modules.get(kind.__module__)
    texts = {}
    for name, value in vars(module).items() if module else ():
        if name.startswith("__") or not _is_data(value):
            continue
        try:
            texts[f"the global `{name}`"] = _Describer().describe(value, (None, "{}", name))
        except (_Mistake, RecursionError):
            pass  # a table of modules or locks, for example, is no state
    return texts


def _is_data(value: Any) -> bool:
    return _is_plain(value) or isinstance(value, _CONTAINERS)


def _reverse_dicts(value: Any, visited: set[int]) -> None:
    """Dicts with equal items are one state, so a model must behave the same if their order differs."""
    if type(value) in _PLAIN_TYPES or id(value) in visited or callable(value):
        return
    visited.add(id(value))

    if isinstance(value, dict) and not isinstance(value, collections.OrderedDict):
        for key in reversed(list(dict.keys(value))):
            dict.__setitem__(value, key, dict.pop(value, key))
    for part in _parts(value):
        _reverse_dicts(part, visited)


def _parts(value: Any) -> Iterator[Any]:
    base = _layout(type(value)).base
    if base in _DICTS:
        yield from dict.values(value)
    elif base in (list, tuple, collections.deque):
        yield from base.__iter__(value)
    if base is not None and not isinstance(value, enum.Enum):
        yield from _fields(value).values()


# Saving and restoring


def _capture(state: object, text_before: str | None) -> Message:
    """The fields of a reply that carry a state. There are none if it has not changed."""
    describer = _Describer()
    text = describer.describe_state(state)
    if text == text_before:
        return {}
    return {"state": text, "saved": base64.b64encode(_save(state, text, describer.is_ordinary)).decode()}


def _save(state: object, text: str, is_ordinary: bool) -> bytes:
    try:
        if is_ordinary:
            return pickle.dumps(state, pickle.HIGHEST_PROTOCOL)
        data, has_own_pickling = _pickle(state)
        # Only a class that saves itself can leave something out.
        is_complete = not has_own_pickling or _describe_state(pickle.loads(data)) == text
    except Exception as error:
        raise _uncapturable(_find_unsaved_field(state), str(error)) from None

    if not is_complete:
        raise _uncapturable(_find_unsaved_field(state), "`pickle` does not restore it as it was")
    return data


def _pickle(state: object) -> tuple[bytes, bool]:
    file = io.BytesIO()
    pickler = _StatePickler(file, pickle.HIGHEST_PROTOCOL)
    pickler.dump(state)
    return file.getvalue(), pickler.has_own_pickling


def _find_unsaved_field(state: object) -> str:
    fields = _fields(state)
    for name, field in fields.items():
        if not _survives_saving(field, lambda copy: copy, field):
            return name
    for name, field in fields.items():
        if _layout(type(state)).has_own_pickling and not _survives_saving(state, attrgetter(name), field):
            return name
    return "self"


def _survives_saving(whole: object, select: Callable[[Any], Any], part: object) -> bool:
    try:
        return _describe_state(select(pickle.loads(_pickle(whole)[0]))) == _describe_state(part)
    except Exception:
        return False


class _StatePickler(pickle.Pickler):
    """Also saves sentinels, subclasses of built-in classes, and functions without a name."""

    has_own_pickling = False

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if isinstance(value, (type, enum.Enum)):
            return NotImplemented
        if kind is types.FunctionType:
            return _reduce_function(value)
        if id(value) in _sentinel_names:
            return _restore_sentinel, (_sentinel_names[id(value)],)

        layout = _layout(kind)
        if layout.base in _BASES and kind is not layout.base:
            return _reduce_subclass(value, layout.base)
        if layout.has_own_pickling or layout.base is None and not _is_standard(kind):
            self.has_own_pickling = True
        return NotImplemented


def _is_standard(kind: type) -> bool:
    return kind.__module__ == "builtins" or _is_from_library(kind)


def _reduce_function(function: types.FunctionType) -> Any:
    if "<" not in function.__qualname__ or function.__closure__:
        return NotImplemented
    defaults = (function.__defaults__, function.__kwdefaults__)
    return _restore_function, (marshal.dumps(function.__code__), function.__module__, function.__qualname__, defaults)


def _restore_function(code: bytes, module: str, name: str, defaults: tuple[Any, Any]) -> types.FunctionType:
    function = types.FunctionType(marshal.loads(code), vars(sys.modules[module]))
    function.__qualname__ = name
    function.__defaults__, function.__kwdefaults__ = defaults
    return function


def _restore_sentinel(name: str) -> object:
    return _sentinels[name]


def _reduce_subclass(value: Any, base: Any) -> Any:
    """Saves an object so that restoring it runs no method of its class."""
    fixed: tuple[Any, ...] = ()
    content: Any = None
    if base in _SCALARS:
        fixed = base.__getnewargs__(value)
    elif base is tuple or base is frozenset:
        fixed = (list(base.__iter__(value)),)
    elif base in _DICTS:
        content = list(base.items(value))
    else:
        content = list(base.__iter__(value))

    option = value.maxlen if base is collections.deque else None
    if base is collections.defaultdict:
        option = value.default_factory
    return _create_instance, (type(value), fixed), (content, option, _fields(value)), None, None, _fill_instance


def _create_instance(kind: type, fixed: tuple[Any, ...]) -> Any:
    return _layout(kind).base.__new__(kind, *fixed)


def _fill_instance(value: Any, saved: tuple[Any, Any, dict[str, Any]]) -> None:
    content, option, fields = saved
    base, slots, *_ = _layout(type(value))
    if base is collections.deque:
        base.__init__(value, content, option)
    elif base is list or base is set:
        base.__init__(value, content)
    elif base in _DICTS:
        for key, item in content:
            base.__setitem__(value, key, item)
    if base is collections.defaultdict:
        base.__init__(value, option)

    for name, field in fields.items():
        if name in slots:
            slots[name].__set__(value, field)
        else:
            vars(value)[name] = field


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
