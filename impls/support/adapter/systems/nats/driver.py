"""NATS JetStream through nats-py. All logs share one stream, in which each has its own subject."""

import asyncio
import json
import logging
import threading
from collections.abc import Coroutine
from typing import Any

import nats
import tribunal_driver
from nats.js.errors import NoStreamResponseError, NotFoundError

STREAM = "tribunal"
REPLICAS_MAX = 5
ANSWER_SECONDS = 2

# Each message of a poll takes one request.
POLL_MESSAGES_MAX = 10

# JetStream's code for "no message found". The same exception stands for a missing stream.
NO_MESSAGE = 10037

# The stream is created once, so that a cluster that loses it does not get a new one.
has_stream = threading.Event()

loop = asyncio.new_event_loop()


def wait(work: Coroutine[Any, Any, Any]) -> Any:
    return asyncio.run_coroutine_threadsafe(work, loop).result()


async def connect(address: str) -> Any:
    # Without a limit, the library would try to connect for two minutes.
    options = {"connect_timeout": 1, "max_reconnect_attempts": 1, "reconnect_time_wait": 0}
    client = await nats.connect(f"nats://{address}:4222", allow_reconnect=False, **options)
    if not has_stream.is_set():
        replicas = min(len(tribunal_driver.nodes), REPLICAS_MAX)
        try:
            jetstream = client.jetstream(timeout=ANSWER_SECONDS)
            await jetstream.add_stream(
                name=STREAM, subjects=["log.*"], num_replicas=replicas, allow_direct=True
            )
        except Exception:
            await client.close()
            raise
        has_stream.set()
    return client


async def read_next(jetstream: Any, subject: str, offset: int, is_direct: bool) -> Any:
    """Any replica may answer a direct request. Otherwise the leader does."""
    try:
        found = await jetstream.get_msg(STREAM, offset, subject, direct=is_direct, next=True)
    except NotFoundError as error:
        if not is_direct and error.err_code != NO_MESSAGE:
            raise
        return None
    return [found.seq, tribunal_driver.parse_stored(found.data or b"")]


async def poll(jetstream: Any, subject: str, offset: int) -> list[Any]:
    messages: list[Any] = []
    while len(messages) < POLL_MESSAGES_MAX:
        message = await read_next(jetstream, subject, offset, is_direct=True)
        # A replica may be behind, so only the leader can say that there is nothing.
        if message is None and not messages:
            message = await read_next(jetstream, subject, offset, is_direct=False)
        if message is None:
            break
        messages.append(message)
        offset = message[0] + 1
    return messages


async def perform(client: Any, f: str, key: int, value: Any) -> tuple[str, Any]:
    if not client.is_connected:
        raise tribunal_driver.Failed("the connection has ended")

    jetstream, subject = client.jetstream(timeout=ANSWER_SECONDS), f"log.{key}"
    try:
        if f == "poll":
            return "ok", await poll(jetstream, subject, value or 1)
        acknowledged = await jetstream.publish(subject, json.dumps(value).encode())
        return "ok", acknowledged.seq
    except NoStreamResponseError:
        return "fail", "no node listens for the stream"
    except (nats.errors.Error, asyncio.TimeoutError) as error:
        return "info", repr(error)


# Every lost connection would be an error with a traceback.
logging.getLogger("nats").setLevel(logging.CRITICAL)
threading.Thread(target=loop.run_forever, daemon=True).start()
tribunal_driver.serve(
    lambda address: wait(connect(address)),
    lambda *operation: wait(perform(*operation)),
    lambda client: wait(client.close()),
)
