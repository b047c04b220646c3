import shutil
from pathlib import Path

import pytest

pytest_plugins = ["pytester"]

HERE = Path(__file__).parent


@pytest.fixture
def project(pytester):
    """A user's folder with a manifest, in which `runpytest_subprocess` runs their tests."""
    for name in ("system.toml", "notes.py"):
        shutil.copy(HERE / "notes" / name, pytester.path)
    pytester.makeconftest("""
        from urllib.request import urlopen
        import pytest

        @pytest.fixture
        def ask(cluster):
            return lambda path, seconds=30: urlopen(cluster.url("front") + path, timeout=seconds).read().decode()
    """)
    return pytester
