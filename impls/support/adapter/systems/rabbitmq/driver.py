"""RabbitMQ through pika. Each key is a durable queue.

RabbitMQ promises to deliver a message at least once. So, like its users, the driver skips a message
that it has already returned.
"""

import hashlib
import json
import logging
import sys
import threading
import time
from typing import Any

import pika
import tribunal_driver

QUEUE_TYPE = sys.argv[1]
PERSISTENT = pika.BasicProperties(delivery_mode=2)

# Tribunal may have stopped waiting for a later delivery, which would then be missing in the history.
DELIVERY_SECONDS = 1.5

# Each queue is declared once, so that a cluster that loses it does not get a new one.
declared: set[str] = set()

returned: set[tuple[str, bytes]] = set()
returned_lock = threading.Lock()


def connect(address: str) -> Any:
    parameters = pika.ConnectionParameters(address, socket_timeout=1, stack_timeout=3, heartbeat=0)
    try:
        channel = pika.BlockingConnection(parameters).channel()
    except pika.exceptions.AMQPError as error:
        raise ConnectionError(repr(error)) from None
    channel.confirm_delivery()
    return channel


def is_new(queue: str, body: bytes) -> bool:
    message = (queue, hashlib.sha256(body).digest())
    with returned_lock:
        is_known = message in returned
        returned.add(message)
    return not is_known


def dequeue(channel: Any, queue: str) -> Any:
    deadline = time.monotonic() + DELIVERY_SECONDS
    while True:
        delivery, _, body = channel.basic_get(queue)
        if delivery is None:
            return None
        if time.monotonic() > deadline:
            raise TimeoutError("timed out; the message returns to its queue")
        channel.basic_ack(delivery.delivery_tag)
        if is_new(queue, body):
            return tribunal_driver.parse_stored(body)


def perform(channel: Any, f: str, key: int, value: Any) -> tuple[str, Any]:
    queue = f"{QUEUE_TYPE}-{key}"
    try:
        if queue not in declared:
            channel.queue_declare(queue, durable=True, arguments={"x-queue-type": QUEUE_TYPE})
            declared.add(queue)
        if f == "dequeue":
            return "ok", dequeue(channel, queue)
        channel.basic_publish("", queue, json.dumps(value), PERSISTENT, mandatory=True)
        return "ok", None
    except pika.exceptions.AMQPError as error:
        return "info", repr(error)


def close(channel: Any) -> None:
    if channel.connection.is_open:
        channel.connection.close()


# Every lost connection would be an error with a traceback.
logging.getLogger("pika").setLevel(logging.CRITICAL)
tribunal_driver.serve(connect, perform, close)
