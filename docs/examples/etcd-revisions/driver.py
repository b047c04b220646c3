"""A client of etcd's JSON gateway. Tribunal's key 17 is the prefix `17/`.

The only argument says how to read: `linearizable` or `serializable`.
"""

import base64
import http.client
import json
import sys
from typing import Any

import tribunal_driver

PORT = 2379
SERIALIZABLE = {"linearizable": False, "serializable": True}[sys.argv[1]]

Json = dict[str, Any]


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decode(text: str) -> str:
    return base64.b64decode(text).decode()


def path(key: int, name: str) -> str:
    return encode(f"{key}/{name}")


def revision(reply: Json) -> int:
    return int(reply["header"]["revision"])


class Client:
    def __init__(self, address: str) -> None:
        self.connection = http.client.HTTPConnection(address, PORT, timeout=3)
        # Connecting here makes a node that is down a `fail`, instead of an unknown outcome.
        self.connection.connect()

    def close(self) -> None:
        self.connection.close()

    def perform(self, f: str, key: int, value: Json | None) -> tuple[str, object]:
        return "ok", getattr(self, f)(key, **(value or {}))

    def put(self, key: int, name: str, value: str) -> Json:
        reply = self.post("put", {"key": path(key, name), "value": encode(value)})

        return {"revision": revision(reply)}

    def compare_and_put(self, key: int, name: str, mod_revision: int, value: str) -> Json:
        compare = {"key": path(key, name), "target": "MOD", "result": "EQUAL", "mod_revision": mod_revision}
        put = {"request_put": {"key": path(key, name), "value": encode(value)}}
        reply = self.post("txn", {"compare": [compare], "success": [put]})

        # The gateway leaves out fields that are false, zero or empty.
        if not reply.get("succeeded"):
            return {"succeeded": False}

        return {"succeeded": True, "revision": revision(reply)}

    def delete(self, key: int, name: str) -> Json:
        return self.remove({"key": path(key, name)})

    def delete_range(self, key: int, start: str, end: str) -> Json:
        return self.remove({"key": path(key, start), "range_end": path(key, end)})

    def range(self, key: int) -> Json:
        reply = self.post("range", {"key": path(key, ""), "range_end": path(key, "~"), "serializable": SERIALIZABLE})

        return {
            decode(entry["key"]).removeprefix(f"{key}/"): {
                "value": decode(entry["value"]),
                "create_revision": int(entry["create_revision"]),
                "mod_revision": int(entry["mod_revision"]),
                "version": int(entry["version"]),
            }
            for entry in reply.get("kvs", [])
        }

    def remove(self, request: Json) -> Json:
        reply = self.post("deleterange", request)

        if not reply.get("deleted"):
            return {"deleted": 0}

        return {"deleted": int(reply["deleted"]), "revision": revision(reply)}

    def post(self, method: str, request: Json) -> Json:
        self.connection.request("POST", f"/v3/kv/{method}", json.dumps(request).encode())
        response = self.connection.getresponse()
        body = response.read()

        # A request that etcd gave up on may still be committed, and an exception counts as unknown.
        if response.status != http.HTTPStatus.OK:
            raise RuntimeError(body.decode(errors="replace"))

        reply: Json = json.loads(body)
        return reply


tribunal_driver.serve(Client, Client.perform, Client.close)
