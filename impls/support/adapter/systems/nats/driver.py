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


async def poll(jetstream: Any, subject: str, offset: int) -> list[Any]:
    """Any replica may answer a direct request, and usually the client's own node does."""
    messages: list[Any] = []
    while len(messages) < POLL_MESSAGES_MAX:
        try:
            message = await jetstream.get_msg(STREAM, max(offset, 1), subject, direct=True, next=True)
        except NotFoundError:
            break
        messages.append([message.seq, json.loads(message.data)])
        offset = message.seq + 1
    return messages


async def perform(client: Any, f: str, key: int, value: Any) -> tuple[str, Any]:
    if not client.is_connected:
        raise tribunal_driver.Failed("the connection has ended")

    jetstream, subject = client.jetstream(timeout=ANSWER_SECONDS), f"log.{key}"
    try:
        if f == "poll":
            return "ok", await poll(jetstream, subject, value or 0)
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
