"""The fixture `cluster`, and the hooks that tie a test's result to its run."""

from __future__ import annotations

import os
import shutil
from collections.abc import Generator, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from tribunal_pytest.cluster import Cluster, explain_check
from tribunal_pytest.options import MARKER_HELP, add_options, up_arguments
from tribunal_pytest.program import Json, TribunalError

# The property of a failed test, also in a JUnit file.
PAGE = "tribunal_page"

# Linux takes 128 KiB for one word of a command line, and a page should stay readable.
FAILURE_LENGTH_MAX = 4000


@dataclass
class ClusterUse:
    """What the tests have done with one cluster."""

    cluster: Cluster
    marker: pytest.Mark | None
    failures: list[str] = field(default_factory=list)
    has_failed_test: bool = False
    is_over: bool = False
    # The faults before this position belong to fixtures, or to earlier tests.
    first_fault: int = 0
    # The crashes that the report of some test has.
    known_crashes: list[str] = field(default_factory=list)


USE = pytest.StashKey[ClusterUse]()


def pytest_addoption(parser: pytest.Parser) -> None:
    add_options(parser)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", MARKER_HELP)


def choose_scope(fixture_name: str, config: pytest.Config) -> Any:
    return config.getini("tribunal_scope")


@pytest.fixture(scope=choose_scope)
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Your Compose file or manifest, started by Tribunal, with methods that inject faults."""
    config, path = request.config, request.node.path
    marker = request.node.get_closest_marker("tribunal")
    started = Cluster(*up_arguments(config, marker, path if path.is_dir() else path.parent))
    use = config.stash[USE] = ClusterUse(started, marker)

    yield started

    use.is_over = True
    report = started.down(use.failures)
    check_verdict(report, use)
    if not use.has_failed_test and not config.getoption("tribunal_keep"):
        remove_run(started.run)


def check_verdict(report: Json, use: ClusterUse) -> None:
    """Fails for what Tribunal has seen and the tests have not, such as a node that has crashed."""
    verdict = report["verdict"]
    # After a failed test, an unknown verdict is no news.
    if verdict == "valid" or verdict == "unknown" and use.has_failed_test:
        return

    reported = ["tests", "crash"] if use.known_crashes else ["tests"]
    checks = [check for check in report["checks"] if check["verdict"] == verdict and check["checker"] not in reported]
    if checks:
        lines = [*map(explain_check, checks), f"page: {use.cluster.page.as_uri()}"]
        pytest.fail("\n".join(lines), pytrace=False)


def remove_run(run: Path) -> None:
    shutil.rmtree(run)

    # With xdist, another process may create or remove a run in the meantime.
    latest = run.with_name("latest")
    with suppress(OSError):
        if latest.resolve() == run:
            latest.unlink()
            finished = sorted(run.parent.glob("*/verdict.json"), key=os.path.getmtime)
            if finished:
                latest.symlink_to(finished[-1].parent.name)


def uses_cluster(item: pytest.Item) -> bool:
    return "cluster" in getattr(item, "fixturenames", ())


def find_use(item: pytest.Item) -> ClusterUse | None:
    return item.config.stash.get(USE, None) if uses_cluster(item) else None


@pytest.hookimpl(trylast=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Runs after the fixtures."""
    __tracebackhide__ = True
    use = find_use(item)
    if use is None:
        if any(marker.name == "tribunal" for marker in item.own_markers):
            raise TribunalError("this test has the marker `tribunal`, but does not use the fixture `cluster`")
        return

    use.first_fault = len(use.cluster.faults)
    if item.get_closest_marker("tribunal") != use.marker:
        scope = item.config.getini("tribunal_scope")
        raise TribunalError(f"this test shares its system (tribunal_scope = {scope}), so it cannot have its own marker")


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Runs after a test that has passed, and fails it for what it has not noticed."""
    __tracebackhide__ = True
    use = find_use(item)
    if use is None:
        return

    left = [fault for fault in use.cluster.faults[use.first_fault :] if fault.is_in_place]
    use.cluster.heal_together(left)
    if new_crashes := use.cluster.crashes()[len(use.known_crashes) :]:
        use.known_crashes += new_crashes
        pytest.fail("\n".join(new_crashes), pytrace=False)
    for fault in left:
        fault.check()


# pytest 7 knows only this style of wrapper. It comes first, so that it sees what `xfail` has decided.
@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    report: pytest.TestReport = (yield).get_result()
    if has_shown_nothing(call) and hasattr(report, "wasxfail"):
        # `xfail` expects a bug of the system, and would hide a test that has never met it.
        report.outcome = "failed"
        del report.wasxfail

    use = item.config.stash.get(USE, None)
    if use is None:
        return

    if report.when == "call" and uses_cluster(item):
        # The next test needs a whole system, and the report needs the evidence.
        with suppress(TribunalError):
            use.cluster.heal_together(use.cluster.faults[use.first_fault :])
            if not report.passed:
                use.known_crashes = use.cluster.crashes()

    # A shared system may end in the teardown of any test.
    has_failed = report.failed or hasattr(report, "wasxfail") and report.skipped
    if has_failed and (uses_cluster(item) or use.is_over) and use.cluster.run.exists():
        record_failure(use, item, call, report)
    if use.is_over:
        del item.config.stash[USE]


def has_shown_nothing(call: pytest.CallInfo[None]) -> bool:
    """A fault without effect, or a wrong name, says nothing about the system."""
    return call.excinfo is not None and call.excinfo.errisinstance(TribunalError)


def record_failure(use: ClusterUse, item: pytest.Item, call: pytest.CallInfo[None], report: pytest.TestReport) -> None:
    use.has_failed_test = True

    if call.excinfo is not None and not has_shown_nothing(call):
        text = f"{item.nodeid}: {call.excinfo.exconly()}".replace("\0", "\\0")
        use.failures.append(text[:FAILURE_LENGTH_MAX].encode(errors="backslashreplace").decode())

    page = use.cluster.page.as_uri()
    faults = use.cluster.faults[use.first_fault :]
    report.sections.append(("Tribunal", "\n".join([*map(str, faults), *use.known_crashes, f"page: {page}"])))
    report.user_properties.append((PAGE, page))
    item.user_properties.append((PAGE, page))


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Reads the reports, because with xdist the tests have run in other processes."""
    reports = [*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")]
    pages = {}
    for report in reports:
        properties = dict(getattr(report, "user_properties", ()))
        if PAGE in properties:
            pages[report.nodeid] = properties[PAGE]

    if pages:
        terminalreporter.section("pages of Tribunal")
        for test, page in pages.items():
            terminalreporter.line(f"{test}: {page}")
