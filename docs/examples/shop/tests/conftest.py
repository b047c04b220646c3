import json
from urllib.request import urlopen

import pytest


@pytest.fixture
def shop(cluster):
    """`shop("top_up/7/10")` sends that request, and returns its answer. An error raises `OSError`."""

    def ask(path, node="app-1"):
        with urlopen(f"{cluster.url(node, 3000)}/{path}", data=b"", timeout=30) as response:
            return json.load(response)

    return ask
