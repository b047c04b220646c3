"""Turns the options of pytest and the marker of a test into the arguments of `tribunal up`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from tribunal_pytest.program import TribunalError

# A manifest comes first, because it may name the Compose file next to it.
SYSTEM_FILES = ("system.toml", "compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")

MARKER_HELP = (
    "tribunal(system=None, *, set={}, nodes=None, without=[], faults=[], workload=None): "
    "the system of the fixture `cluster`, with the flags of `tribunal up`"
)


def add_options(parser: pytest.Parser) -> None:
    group = parser.getgroup("tribunal", "the fixture `cluster`")
    group.addoption(
        "--tribunal-set",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="change a setting of the system, or a variable of its Compose file",
    )
    group.addoption("--tribunal-out", metavar="DIR", help="folder for the runs (default: tribunal-runs in the rootdir)")
    group.addoption("--tribunal-keep", action="store_true", help="also keep the runs of tests that pass")

    parser.addini("tribunal_system", "the Compose file or manifest (default: the one next to the test, or above it)")
    parser.addini("tribunal_scope", "the tests that share a system: function, module or session", default="function")


def up_arguments(config: pytest.Config, marker: pytest.Mark | None, folder: Path) -> list[str]:
    """`folder` has the test's file."""
    __tracebackhide__ = True
    arguments, keywords = ((), {}) if marker is None else (marker.args, marker.kwargs)
    try:
        system, flags = read_marker(*arguments, **keywords)
    except TypeError as error:
        raise TribunalError(f"expected the marker {MARKER_HELP.partition(':')[0]}: {error}") from None

    # The command line comes last, so it overrides the marker.
    flags += [f"--set={setting}" for setting in config.getoption("tribunal_set")]
    out = config.getoption("tribunal_out")
    flags.append(f"--out={config.invocation_params.dir / out if out else config.rootpath / 'tribunal-runs'}")
    return [*flags, "--", find_system(config, system, folder)]


def read_marker(
    system: str | Path | None = None,
    *,
    set: Mapping[str, object] | None = None,
    nodes: int | str | None = None,
    without: str | Sequence[str] = (),
    faults: str | Sequence[str] = (),
    workload: str | None = None,
) -> tuple[str | Path | None, list[str]]:
    values = {"nodes": nodes, "without": with_commas(without), "faults": with_commas(faults), "workload": workload}
    flags = [f"--{name}={value}" for name, value in values.items() if value not in (None, "")]
    flags += [f"--set={name}={value}" for name, value in dict(set or {}).items()]
    return system, flags


def with_commas(names: str | Sequence[str]) -> str:
    return names if isinstance(names, str) else ",".join(names)


def find_system(config: pytest.Config, named: str | Path | None, folder: Path) -> str:
    __tracebackhide__ = True
    if named is None and (configured := config.getini("tribunal_system")):
        named, folder = configured, config.inipath.parent if config.inipath else config.rootpath

    if named is not None:
        # Anything else may be a system that comes with Tribunal, such as etcd.
        return str(folder / named if (folder / named).exists() else named)

    for place in (folder, *folder.parents):
        for name in SYSTEM_FILES:
            if (place / name).is_file():
                return str(place / name)
        if place == config.rootpath:
            break
    raise TribunalError(
        f"there is no compose.yaml or system.toml in {folder} or above it; name your system with "
        '@pytest.mark.tribunal("FILE"), or with tribunal_system in the configuration of pytest'
    )
