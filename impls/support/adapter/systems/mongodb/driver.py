"""MongoDB through PyMongo. Each key is a document.

A client goes to the primary that its own node names. So a primary that is cut off keeps its clients,
as it would if they were cut off with it.
"""

import functools
import sys
import threading
from typing import Any

import tribunal_driver
from pymongo import MongoClient, WriteConcern
from pymongo.errors import DuplicateKeyError, OperationFailure, PyMongoError
from pymongo.read_concern import ReadConcern

WRITE_CONCERN = WriteConcern(w=int(sys.argv[1]) if sys.argv[1].isdigit() else sys.argv[1])
ANSWER_MS = 4000
ALREADY_INITIALIZED = 23

# The usual ten seconds until an election would outlast most faults.
ELECTION_SETTINGS = {"heartbeatIntervalMillis": 250, "electionTimeoutMillis": 1500}

has_replica_set = threading.Event()


def initiate_replica_set(client: Any) -> None:
    addresses = enumerate(tribunal_driver.nodes.values())
    members = [{"_id": number, "host": address} for number, address in addresses]
    try:
        config = {"_id": "tribunal", "members": members, "settings": ELECTION_SETTINGS}
        client.admin.command("replSetInitiate", config)
    except OperationFailure as error:
        if error.code != ALREADY_INITIALIZED:
            raise
    has_replica_set.set()


@functools.cache
def client_of(address: str) -> Any:
    """PyMongo is thread-safe, and has a pool of connections."""
    return MongoClient(
        address,
        directConnection=True,
        retryWrites=False,
        retryReads=False,
        serverSelectionTimeoutMS=1000,
        socketTimeoutMS=ANSWER_MS,
    )


def connect(address: str) -> Any:
    if not has_replica_set.is_set():
        initiate_replica_set(client_of(address))
    return client_of(address)


def change_to(value: Any) -> dict[str, Any]:
    """An update that changes nothing would not be replicated, so each one also counts itself."""
    return {"$set": {"value": value}, "$inc": {"updates": 1}}


def read(documents: Any, key: int) -> Any:
    found = documents.find_one({"_id": key}, max_time_ms=ANSWER_MS)
    return found and found["value"]


def compare_and_set(documents: Any, key: int, old: Any, new: Any) -> bool:
    if old is not None:
        changed = documents.update_one({"_id": key, "value": old}, change_to(new))
        return bool(changed.matched_count)
    try:
        documents.insert_one({"_id": key, "value": new})
    except DuplicateKeyError:
        return False
    return True


def perform(client: Any, f: str, key: int, value: Any) -> tuple[str, Any]:
    try:
        primary = client.admin.command("isMaster").get("primary")
    except PyMongoError as error:
        return "fail", f"no connection: {error}"
    if primary is None:
        return "fail", "the node knows no primary"

    documents = client_of(primary).tribunal.get_collection(
        "registers", write_concern=WRITE_CONCERN, read_concern=ReadConcern("linearizable")
    )
    try:
        if f == "read":
            return "ok", read(documents, key)
        if f == "cas":
            if compare_and_set(documents, key, *value):
                return "ok", None
            # A deposed primary also finds no match, so only a linearizable read shows another value.
            return "fail", "the value changed meanwhile" if read(documents, key) == value[0] else None
        documents.update_one({"_id": key}, change_to(value), upsert=True)
        return "ok", None
    except PyMongoError as error:
        # "Not primary" also comes from a node that has stopped leading after the write.
        return "info", f"{type(error).__name__}: {error}"


tribunal_driver.serve(connect, perform, lambda client: None)
