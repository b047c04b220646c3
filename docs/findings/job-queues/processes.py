"""Starts the servers and workers of the three programs."""

import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

PORT = int(os.environ.get("PORT", "16379"))
REDIS = ["redis-server", "--bind", "127.0.0.1", "--port", str(PORT), "--save", ""]
REDIS_URL = f"redis://127.0.0.1:{PORT}"


@contextmanager
def running(*command: str) -> Iterator[subprocess.Popen[bytes]]:
    """Kills the command and its children at the end."""
    with subprocess.Popen(command, start_new_session=True, stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "the set-up did not get ready"
        time.sleep(0.05)


def is_listening() -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", PORT)) == 0
