#!/usr/bin/env python3
"""A node for `maelstrom.rs`: echoes, and a store of its own. With "broken" in its name, it writes a log line to its output, and with "wrong" it echoes something else. With "hub" n0 answers for all, and with "flood" it passes every message on. With "ahead" it lists the end of a log as committed."""

import json
import sys

me, store, committed = None, {}, {}
if "broken" in sys.argv[0]:
    print("starting up", flush=True)
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    if "flood" in sys.argv[0] and body["type"] in ("echo", "gossip"):
        for peer in 4 * [it for it in nodes if it != me]:
            print(json.dumps({"src": me, "dest": peer, "body": {"type": "gossip"}}), flush=True)
    if body["type"] == "gossip":
        continue
    if "hub" in sys.argv[0] and me not in (None, "n0"):
        print(json.dumps(dict(message, dest="n0")), flush=True)
        continue
    reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "init":
        me, nodes = body["node_id"], body["node_ids"]
    elif body["type"] == "echo":
        reply["echo"] = "other" if "wrong" in sys.argv[0] else body["echo"]
        gossip = {"src": me, "dest": next(it for it in nodes if it != me), "body": {"type": "gossip"}}
        print(json.dumps(gossip), flush=True)
    elif body["type"] == "read" and body["key"] in store:
        reply["value"] = store[body["key"]]
    elif body["type"] == "write":
        store[body["key"]] = body["value"]
    elif body["type"] == "cas" and store.get(body["key"]) == int(body["from"]):
        store[body["key"]] = body["to"]
    elif body["type"] == "cas" and body["key"] in store:
        reply.update(type="error", code=22, text="another value")
    elif body["type"] in ("read", "cas"):
        reply.update(type="error", code=20, text="key does not exist")
    elif body["type"] == "send":
        store.setdefault(body["key"], []).append(body["msg"])
        reply["offset"] = len(store[body["key"]]) - 1
    elif body["type"] == "poll":
        reply["msgs"] = {key: list(enumerate(store.get(key, [])))[start:] for key, start in body["offsets"].items()}
    elif body["type"] == "commit_offsets":
        committed.update(body["offsets"])
    elif body["type"] == "list_committed_offsets":
        known = {key: len(log) for key, log in store.items()} if "ahead" in sys.argv[0] else committed
        reply["offsets"] = {key: known[key] for key in body["keys"] if key in known}
    print(json.dumps({"src": me, "dest": message["src"], "body": reply}), flush=True)
