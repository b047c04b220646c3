"""A client of a queue in Redis. Tribunal's key 17 is the stream `queue:17`, which has one consumer group."""

import socket
from typing import Any

import tribunal_driver

PORT = 6379
GROUP = "workers"
MAX_PENDING = 100_000

Json = dict[str, Any]
Command = list[str | int]


class RedisError(Exception):
    pass


def encode(command: Command) -> bytes:
    words = "".join(f"${len(str(word))}\r\n{word}\r\n" for word in command)

    return f"*{len(command)}\r\n{words}".encode("ascii")


def job_of(entry: list[Any]) -> Json:
    job_id, (_field, job) = entry

    return {"id": job_id, "job": job}


class Client:
    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection((address, PORT), timeout=3)
        self.replies = self.socket.makefile("rb")

    def close(self) -> None:
        self.replies.close()
        self.socket.close()

    def perform(self, f: str, key: int, value: Json | None) -> tuple[str, object]:
        return "ok", getattr(self, f)(f"queue:{key}", **(value or {}))

    def add(self, stream: str, job: str) -> Json:
        [job_id] = self.transaction(stream, ["XADD", stream, "*", "job", job])

        return {"id": job_id}

    def take(self, stream: str, worker: str) -> Json | None:
        [reply] = self.transaction(stream, ["XREADGROUP", "GROUP", GROUP, worker, "COUNT", 1, "STREAMS", stream, ">"])
        if reply is None:
            return None

        [(_stream, [entry])] = reply
        return job_of(entry)

    def claim(self, stream: str, worker: str) -> Json | None:
        # A minimum idle time of 0 keeps the clock out of the model.
        [reply] = self.transaction(stream, ["XAUTOCLAIM", stream, GROUP, worker, 0, "0-0", "COUNT", 1])
        entries = reply[1]

        return job_of(entries[0]) if entries else None

    def ack(self, stream: str, job_id: str) -> bool:
        [count] = self.transaction(stream, ["XACK", stream, GROUP, job_id])

        return bool(count)

    def pending(self, stream: str) -> list[Json]:
        [rows] = self.transaction(stream, ["XPENDING", stream, GROUP, "-", "+", MAX_PENDING])

        return [{"id": job_id, "worker": worker, "deliveries": count} for job_id, worker, _idle, count in rows]

    def waiting(self, stream: str) -> list[Json]:
        [group], entries = self.transaction(stream, ["XINFO", "GROUPS", stream], ["XRANGE", stream, "-", "+"])

        jobs = [job_of(entry) for entry in entries]
        ids = ["0-0", *(job["id"] for job in jobs)]
        last_delivered = group[group.index("last-delivered-id") + 1]

        return jobs[ids.index(last_delivered) :]

    def transaction(self, stream: str, *commands: Command) -> list[Any]:
        # Every operation creates the group, so that a lost stream shows as an empty queue instead of an error.
        create: Command = ["XGROUP", "CREATE", stream, GROUP, 0, "MKSTREAM"]
        batch: list[Command] = [["MULTI"], create, *commands, ["EXEC"]]
        self.socket.sendall(b"".join(map(encode, batch)))

        # Redis discards the whole transaction if it refuses a command, as it does while it loads its data.
        replies = [self.receive() for _ in batch]
        if isinstance(replies[-1], RedisError):
            raise tribunal_driver.Failed(str(replies[-1]))

        results: list[Any] = replies[-1][1:]
        for result in results:
            if isinstance(result, RedisError):
                raise result

        return results

    def receive(self) -> Any:
        line = self.receive_line()
        kind, rest = line[0], line[1:]

        match kind:
            case "+":
                return rest
            case ":":
                return int(rest)
            case "$" | "*" if rest == "-1":
                return None
            case "$":
                return self.receive_line()
            case "*":
                return [self.receive() for _ in range(int(rest))]
            case _:
                return RedisError(rest)

    def receive_line(self) -> str:
        line = self.replies.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the node closed the connection")

        return line.decode().removesuffix("\r\n")


tribunal_driver.serve(Client, Client.perform, Client.close)
