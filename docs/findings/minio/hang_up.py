"""Stores objects in four MinIO nodes, hangs up during an overwrite of each, and reads them.

Each must have its old or its new value. Needs `minio` and `curl`; exits with 1 if one is gone.
"""

import collections
import http.client
import json
import os
import random
import subprocess
import sys
import tempfile
import time

# Within a container, MinIO refuses a loopback address.
HOST = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1"
PORTS = range(19001, 19005)
OBJECTS = 300
USER, PASSWORD = "tester", "testtest"


def start_node(port: int, folder: str) -> subprocess.Popen[bytes]:
    disks = [f"http://{HOST}:{other}{folder}/{other}" for other in PORTS]
    settings = {
        "HOME": folder,
        "MINIO_ROOT_USER": USER,
        "MINIO_ROOT_PASSWORD": PASSWORD,
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
        # Allows disks on the root file system.
        "MINIO_CI_CD": "1",
    }
    return subprocess.Popen(
        ["minio", "server", "--address", f"{HOST}:{port}", *disks],
        env=os.environ | settings,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )


def create_open_bucket() -> None:
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:*",
        "Resource": ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"],
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})

    put = ["curl", "--silent", "--fail", "--noproxy", "*", "--request", "PUT"]
    put += ["--retry", "60", "--retry-delay", "1", "--retry-all-errors"]
    put += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{USER}:{PASSWORD}"]
    put += ["--header", "x-amz-content-sha256:UNSIGNED-PAYLOAD"]
    bucket = f"http://{HOST}:{PORTS[0]}/bucket"
    subprocess.run([*put, bucket], check=True)
    subprocess.run([*put, f"{bucket}?policy=", "--data", policy], check=True)


def send(method: str, key: int, body: str | None) -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection(HOST, PORTS[0], timeout=20)
    connection.request(method, f"/bucket/{key}", body)
    return connection


def read(key: int) -> str:
    response = send("GET", key, None).getresponse()
    return response.read().decode() if response.status == 200 else str(response.status)


def overwrite_and_hang_up() -> list[int]:
    """Returns the keys whose first write was acknowledged."""
    stored = []
    for key in range(OBJECTS):
        began = time.monotonic()
        if send("PUT", key, "old").getresponse().status != 200:
            continue
        stored.append(key)

        write_time = time.monotonic() - began
        overwrite = send("PUT", key, "new")
        time.sleep(random.uniform(0, write_time))
        overwrite.close()
    return stored


def main() -> int:
    with tempfile.TemporaryDirectory() as folder:
        nodes = [start_node(port, folder) for port in PORTS]
        try:
            create_open_bucket()
            stored = overwrite_and_hang_up()
            # No overwrite is still under way after this.
            time.sleep(5)
            found = collections.Counter(map(read, stored))
        finally:
            for node in nodes:
                node.kill()
                node.wait()

    print(dict(found))
    return int("404" in found)


if __name__ == "__main__":
    sys.exit(main())
