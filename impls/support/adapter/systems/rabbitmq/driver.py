"""RabbitMQ through pika. Each key is a durable queue.

RabbitMQ promises to deliver a message at least once. So, like its users, the driver skips a message
that it has already returned.
"""

import contextlib
import hashlib
import json
import logging
import sys
import threading
import time
from concurrent import futures
from typing import Any

import pika
import tribunal_driver

QUEUE_TYPE = sys.argv[1]
PERSISTENT = pika.BasicProperties(delivery_mode=2)

# Tribunal may have stopped waiting for a later delivery, which would then be missing in the history.
DELIVERY_SECONDS = 1.5

ARGUMENTS: dict[str, Any] = {"x-queue-type": QUEUE_TYPE}
if QUEUE_TYPE == "quorum":
    # RabbitMQ 4 drops a message after 20 deliveries, and older versions have no value for "never".
    ARGUMENTS["x-delivery-limit"] = 1_000_000

# Each queue is declared once, so that a cluster that loses it does not get a new one.
declared: set[str] = set()

# Pika's calls have no time limit, so each connection has a thread that waits in them.
threads: dict[Any, futures.ThreadPoolExecutor] = {}

returned: set[tuple[str, bytes]] = set()
returned_lock = threading.Lock()


def connect(address: str) -> Any:
    parameters = pika.ConnectionParameters(address, socket_timeout=1, stack_timeout=3, heartbeat=0)
    try:
        channel = pika.BlockingConnection(parameters).channel()
    except pika.exceptions.AMQPError as error:
        raise ConnectionError(repr(error)) from None
    channel.confirm_delivery()
    threads[channel] = futures.ThreadPoolExecutor(1)
    return channel


def is_new(queue: str, body: bytes) -> bool:
    message = (queue, hashlib.sha256(body).digest())
    with returned_lock:
        is_known = message in returned
        returned.add(message)
    return not is_known


def declare(channel: Any, queue: str) -> None:
    if queue not in declared:
        channel.queue_declare(queue, durable=True, arguments=ARGUMENTS)
        declared.add(queue)


def fetch(channel: Any, queue: str) -> Any:
    declare(channel, queue)
    return channel.basic_get(queue)


def dequeue(channel: Any, queue: str) -> Any:
    """Its outcome is always known: a message that is not acknowledged returns to its queue."""
    deadline = time.monotonic() + DELIVERY_SECONDS
    while True:
        fetching = threads[channel].submit(fetch, channel, queue)
        try:
            delivery, _, body = fetching.result(deadline - time.monotonic())
        except futures.TimeoutError:
            raise tribunal_driver.Failed("timed out; a message returns to its queue") from None
        except pika.exceptions.AMQPError as error:
            raise tribunal_driver.Failed(repr(error)) from None
        if delivery is None:
            return None

        # If the acknowledgement is lost, the next delivery is skipped.
        with contextlib.suppress(pika.exceptions.AMQPError):
            channel.basic_ack(delivery.delivery_tag)
        if is_new(queue, body):
            return tribunal_driver.parse_stored(body)


def perform(channel: Any, f: str, key: int, value: Any) -> tuple[str, Any]:
    queue = f"{QUEUE_TYPE}-{key}"
    if f == "dequeue":
        return "ok", dequeue(channel, queue)
    try:
        declare(channel, queue)
        channel.basic_publish("", queue, json.dumps(value), PERSISTENT, mandatory=True)
        return "ok", None
    except pika.exceptions.AMQPError as error:
        return "info", repr(error)


def close(channel: Any) -> None:
    # This follows a call that is still waiting. Nobody looks at its error if the connection is gone.
    thread = threads.pop(channel)
    thread.submit(channel.connection.close)
    thread.shutdown(wait=False)


# Every lost connection would be an error with a traceback.
logging.getLogger("pika").setLevel(logging.CRITICAL)
tribunal_driver.serve(connect, perform, close)
