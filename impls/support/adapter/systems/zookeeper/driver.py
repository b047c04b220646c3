"""ZooKeeper through kazoo. Each key is a znode, which holds its value as JSON."""

import json
import logging
import sys
from typing import Any

import tribunal_driver
from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, KazooException, NodeExistsError, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError

READS = sys.argv[1]
CONNECT_SECONDS = 1
ANSWER_SECONDS = 4

# The znode whose writes bring a session up to date, and give out ids.
CLOCK = "/clock"


def connect(address: str) -> KazooClient:
    client = KazooClient(f"{address}:2181")
    try:
        client.start(timeout=CONNECT_SECONDS)
    except KazooTimeoutError:
        raise TimeoutError("timed out") from None
    return client


def wait(request: Any) -> Any:
    return request.get(timeout=ANSWER_SECONDS)


def write(client: KazooClient, path: str, value: Any) -> Any:
    """Returns the status of the znode after the write."""
    data = json.dumps(value).encode()
    while True:
        try:
            return wait(client.set_async(path, data))
        except NoNodeError:
            pass
        try:
            return wait(client.create_async(path, data, include_data=True))[1]
        except NodeExistsError:
            pass


def read_locally(client: KazooClient, path: str) -> tuple[Any, int]:
    """Returns the value and the version that the client's own node has."""
    try:
        data, status = wait(client.get_async(path))
    except NoNodeError:
        return None, -1
    return tribunal_driver.parse_stored(data), status.version


def read(client: KazooClient, path: str) -> Any:
    if READS == "after-write":
        write(client, CLOCK, None)
    elif READS == "after-sync":
        wait(client.sync_async(path))
    return read_locally(client, path)[0]


def compare_and_set(client: KazooClient, path: str, old: Any, new: Any) -> bool:
    data = json.dumps(new).encode()
    try:
        if old is None:
            wait(client.create_async(path, data))
            return True

        found, version = read_locally(client, path)
        if found != old:
            return False
        wait(client.set_async(path, data, version))
        return True
    except (NodeExistsError, BadVersionError):
        return False


def perform(client: KazooClient, f: str, key: Any, value: Any) -> tuple[str, Any]:
    if not client.connected:
        raise tribunal_driver.Failed("the session has no connection")

    path = f"/{key}"
    try:
        if f == "read":
            return "ok", read(client, path)
        if f == "write":
            write(client, path, value)
            return "ok", None
        if f == "cas":
            return "ok" if compare_and_set(client, path, *value) else "fail", None
        return "ok", write(client, CLOCK, None).mzxid
    except (KazooException, KazooTimeoutError) as error:
        return "info", repr(error)


def close(client: KazooClient) -> None:
    client.stop()
    client.close()


if READS not in ("after-write", "after-sync", "local"):
    sys.exit(f"expected the setting `reads` to be after-write, after-sync or local, not {READS}")

# Every lost connection would be a warning.
logging.getLogger("kazoo").setLevel(logging.ERROR)
tribunal_driver.serve(connect, perform, close)
