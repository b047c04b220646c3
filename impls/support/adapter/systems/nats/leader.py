"""Succeeds if a server says that it leads a stream."""

import sys

from digest import fetch_streams


def is_leader(address: str, name: str) -> bool:
    streams = fetch_streams(address).values()
    # A single server has no cluster, and leads all its streams.
    return any(stream.get("cluster", {"leader": name}).get("leader") == name for stream in streams)


if __name__ == "__main__":
    sys.exit(0 if is_leader(*sys.argv[1:]) else 1)
