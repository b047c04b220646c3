"""A store of notes, and a front that passes requests on to it: /add/WORD, /read and /crash."""

import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen


def front(path):
    if path == "/crash":
        print("I give up", flush=True)
        os._exit(3)
    try:
        return urlopen(f"http://store:8000{path}", timeout=1).read()
    except OSError:
        return b"away"


def store(path):
    file, sync = sys.argv[2:]
    with open(file, "ab+", buffering=0) as notes:
        if path.startswith("/add/"):
            notes.write(path.removeprefix("/add/").encode())
            if sync == "yes":
                os.fsync(notes.fileno())
        notes.seek(0)
        return notes.read()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = globals()[sys.argv[1]](self.path)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
