"""A driver for `thin_runs.rs` that keeps all data itself. Its argument names a flaw."""

import json
import os
import sys
import time

flaw, here = sys.argv[1], os.path.dirname(__file__)
nodes, logs, registers = {}, {}, {}
served = 0


def is_napping():
    """Whether the fault `nap` keeps the system from serving. Its commands wait for `seen`."""
    try:
        with open(f"{here}/nap") as file:
            naps = int(file.read() or 1)
    except FileNotFoundError:
        return False
    is_awake = flaw == "first-nap" and naps > 1
    open(f"{here}/seen", "w").close()
    return not is_awake


def poll(key, start):
    entries = list(enumerate(logs.get(key, [])))
    # Clients poll near the end, so only final reads come here.
    is_old = len(entries) > 25
    if flaw == "hole" and is_old:
        del entries[5]
    return [entry for entry in entries if entry[0] >= start][:3]


def step(f, key, value):
    if f == "append":
        logs.setdefault(key, []).append(value)
        return [f, key, value]
    return [f, key, None if flaw == "forgets" else logs.get(key)]


def perform(node, f, key, value):
    global served
    if is_napping():
        return {"type": "fail", "error": "napping"}
    # The outage begins with the load, however long the fault takes to begin. Probes use key 0.
    if flaw == "dozes" and key != 0 and not os.path.exists(f"{here}/healed"):
        return {"type": "fail", "error": "dozing"}
    if flaw == "down" and key != 0:
        return {"type": "fail", "error": "down"}
    if node == "n3" and flaw == "hangs":
        served += 1
        if served > 5:
            time.sleep(0.11)
            return {"type": "fail", "error": "the login timed out"}

    if f == "send":
        logs.setdefault(key, []).append(value)
        return {"type": "ok", "value": len(logs[key]) - 1}
    if f == "poll":
        return {"type": "ok", "value": poll(key, value)}
    if f == "txn":
        return {"type": "ok", "value": [step(*it) for it in value]}
    if f == "cas":
        if flaw == "refuses" or registers.get(key) != value[0]:
            return {"type": "fail"}
        registers[key] = value[1]
    if f == "write":
        registers[key] = value
    return {"type": "ok", "value": registers.get(key)}


for line in map(json.loads, sys.stdin):
    if line["type"] == "hello":
        answer = {"type": "hello_ok", "version": 1}
    elif line["type"] == "open":
        nodes[line["client"]] = line["node"]
        answer = {"type": "open_ok", "client": line["client"]}
    elif line["type"] == "invoke":
        answer = perform(nodes[line["client"]], line["f"], line.get("key"), line.get("value"))
        answer["id"] = line["id"]
    else:
        continue
    print(json.dumps(answer), flush=True)
