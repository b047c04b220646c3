"""Runs a driver for Tribunal, which talks to it in lines of JSON (see docs/own-system.md).

Each client has its own thread and connection, so a slow request does not delay other clients.
"""

from collections.abc import Callable
from typing import Any, TypeVar

_Connection = TypeVar("_Connection")

nodes: dict[str, str]
"""The addresses of all nodes by their names, from the first `connect` on."""

class Failed(Exception):
    """`perform` raises this if the operation never takes effect, and the connection is useless now.

    The next operation opens a new connection. Example: `raise Failed("not the leader")`.
    """

class Unreadable(Exception):
    """`perform` raises this for a whole answer of the wrong shape. The run is then unknown.

    As "info", such an answer would hide the server's mistake.
    """

    def __init__(self, answer: object) -> None: ...

def parse_json(data: str | bytes | bytearray) -> Any:
    """Like `json.loads`, for an answer that has arrived in full, such as the body of a response.

    If the JSON ends early, the run is unknown. With `json.loads`, that counts as "info", because a
    kill can cut an answer short.
    """

def parse_stored(data: str | bytes | bytearray) -> Any:
    """Parses a value that the system has stored as JSON.

    A damaged one becomes a text that no client wrote, so that the checker sees it.
    """

def serve(
    connect: Callable[[str], _Connection],
    perform: Callable[[_Connection, str, Any, Any], tuple[str, object] | list[Any]],
    close: Callable[[_Connection], object],
) -> None:
    """Answers Tribunal's requests until there are no more.

    `connect(address)` returns a connection to the node, for one client. An exception counts as
    "fail", since nothing was sent.

    `perform(connection, f, key, value)` sends one operation, once, and returns its outcome:

    - `("ok", value)`: it took effect. The value is what a read returned.
    - `("fail", why)`: it never takes effect. The reason is `None` for a normal answer, such as a
      cas that found another value.
    - `("info", why)`: unknown. It may have taken effect, or may do so later.

    An exception in `perform` counts as "info", except `Failed`. If it is `Unreadable` or comes from
    parsing an answer, the run is unknown, so return "info" for an error page before you parse it.

    `close(connection)` is also called after every "info" and `Failed`.
    """
