"""PostgreSQL restarts under an idle worker. Needs `pg_ctl` on PATH, and an ordinary user."""

import subprocess
import sys
import tempfile
import time

import procrastinate
import psycopg
from processes import PORT, running, wait_until

URL = f"postgres://postgres@127.0.0.1:{PORT}/postgres"
app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=URL))


def count_listeners() -> int:
    with psycopg.connect(URL) as connection:
        return int(connection.execute("SELECT FROM pg_stat_activity WHERE query LIKE '%LISTEN \"%' AND state = 'idle'").rowcount)


def control(folder: str, action: str, options: str) -> None:
    subprocess.run(["pg_ctl", action, "--silent", "-D", folder, "-o", options], check=True, stdout=subprocess.DEVNULL)


if __name__ == "__main__":
    command = [sys.executable, "-m", "procrastinate", "--app=procrastinate_listener.app"]
    with tempfile.TemporaryDirectory() as folder:
        options = f"-h 127.0.0.1 -p {PORT} -k {folder}"
        control(folder, "init", "-N -A trust -U postgres -E UTF8")
        control(folder, "start", options)
        try:
            subprocess.run([*command, "schema", "--apply"], check=True, stdout=subprocess.DEVNULL)
            with running(*command, "worker") as worker:
                wait_until(count_listeners)
                control(folder, "restart", options)
                time.sleep(20)
                print(f"20 s after the restart: {count_listeners()} listeners; the worker runs: {worker.poll() is None}")
        finally:
            control(folder, "stop", options)
