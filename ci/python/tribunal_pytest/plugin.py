"""The fixture `cluster`, and the hooks that tie a test's result to its run.

The wrappers of hooks are in the old style, because pytest 7 knows no other.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Generator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from tribunal_pytest.cluster import Cluster
from tribunal_pytest.options import MARKER_HELP, add_options, up_arguments
from tribunal_pytest.program import TribunalError
from tribunal_pytest.use import ClusterUse

# The property of a failed test, also in a JUnit file.
PAGE = "tribunal_page"

USE = pytest.StashKey[ClusterUse]()
CURRENT_TEST = pytest.StashKey[pytest.Item]()
IS_IN_BODY = pytest.StashKey[bool]()


def pytest_addoption(parser: pytest.Parser) -> None:
    add_options(parser)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", MARKER_HELP)


def choose_scope(fixture_name: str, config: pytest.Config) -> Any:
    return config.getini("tribunal_scope")


@pytest.fixture(scope=choose_scope)
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Your Compose file or manifest, started by Tribunal, with methods that inject faults."""
    # With a wider scope, the first test that needs the system chooses it.
    config = request.config
    test = config.stash[CURRENT_TEST]
    marker = test.get_closest_marker("tribunal")
    arguments = up_arguments(config, marker, test.path.parent)
    started = Cluster(*arguments)
    use = config.stash[USE] = ClusterUse(started, marker, system=arguments[-1])

    yield started

    end_run(use)
    if not use.has_failed_test and not config.getoption("tribunal_keep"):
        remove_run(started.run)


def end_run(use: ClusterUse) -> None:
    use.is_over = True
    has_new_crashes = True
    with suppress(TribunalError):
        has_new_crashes = bool(use.new_crashes())

    report = use.cluster.down(use.failures)
    if lines := use.unreported_checks(report, has_new_crashes):
        pytest.fail("\n".join([*lines, f"report: {use.cluster.page.as_uri()}"]), pytrace=False)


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


def find_use(item: pytest.Item) -> ClusterUse | None:
    """`None` unless the test uses the cluster. It can also ask for its own one by `getfixturevalue`."""
    is_shared = item.config.getini("tribunal_scope") != "function"
    if is_shared and "cluster" not in getattr(item, "fixturenames", ()):
        return None
    return item.config.stash.get(USE, None)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> None:
    """Runs before a test's fixtures."""
    item.config.stash[CURRENT_TEST] = item
    if use := item.config.stash.get(USE, None):
        use.setup_start = use.body_start = len(use.cluster.faults)


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: Any, request: pytest.FixtureRequest) -> Generator[None, Any, None]:
    use = request.config.stash.get(USE, None)
    first_fault = len(use.cluster.faults) if use else 0
    yield

    use = request.config.stash.get(USE, None)
    if use and fixturedef.scope != "function":
        use.lasting_faults += use.cluster.faults[first_fault:]


@pytest.hookimpl(trylast=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Runs after a test's fixtures."""
    __tracebackhide__ = True
    use = find_use(item)
    if use is None:
        if any(marker.name == "tribunal" for marker in item.own_markers):
            raise TribunalError("this test has the marker `tribunal`, but does not use the fixture `cluster`")
        return

    use.body_start = len(use.cluster.faults)
    if item.get_closest_marker("tribunal") != use.marker:
        raise TribunalError("this test shares its system with an earlier one, so both need the same marker `tribunal`")

    # A test without a system of its own takes the shared one.
    system = use.system
    with suppress(TribunalError):
        system = up_arguments(item.config, use.marker, item.path.parent)[-1]
    if Path(system).exists() and Path(system).resolve() != Path(use.system).resolve():
        raise TribunalError(
            f"this test needs {system}, but shares {use.system} with an earlier one; set tribunal_scope = module"
        )


@pytest.hookimpl(hookwrapper=True, specname="pytest_runtest_call")
def pytest_runtest_call_body(item: pytest.Item) -> Generator[None, Any, None]:
    """A report that comes during the body is that of a subtest, and the test still needs its faults."""
    item.stash[IS_IN_BODY] = True
    yield
    item.stash[IS_IN_BODY] = False


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Runs after a test that has passed, and fails it for what it has not noticed."""
    __tracebackhide__ = True
    use = find_use(item)
    if use is None:
        return

    left = [fault for fault in use.faults_of_body() if fault.is_in_place]
    use.cluster.heal_together(left)
    if crashes := use.new_crashes():
        pytest.fail("\n".join(crashes), pytrace=False)
    for fault in left:
        fault.check()


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    """It comes first, so it sees what `xfail` has decided."""
    report: pytest.TestReport = (yield).get_result()

    # A shared system may end in the teardown of any test.
    use = item.config.stash.get(USE, None)
    if use and use.is_over:
        del item.config.stash[USE]
    else:
        use = find_use(item)
        if use and report.when != "setup" and not item.stash.get(IS_IN_BODY, False):
            heal_after(use, report.when)

    has_shown_nothing = call.excinfo is not None and call.excinfo.errisinstance(TribunalError)
    is_expected_failure = report.skipped and hasattr(report, "wasxfail")
    if is_expected_failure and use and report.when == "call":
        has_shown_nothing |= any(fault.has_missed for fault in use.faults_of_body())
    if is_expected_failure and has_shown_nothing:
        # `xfail` expects a bug of the system, and would hide a test that has never met it.
        report.outcome = "failed"
        del report.wasxfail

    if use and (report.failed or is_expected_failure) and use.cluster.run.exists():
        if not has_shown_nothing:
            blame_system(use, item, call)
        add_evidence(use, item, report)


def heal_after(use: ClusterUse, phase: str) -> None:
    """A report needs the evidence of its faults, and the next test needs a whole system."""
    with suppress(TribunalError):
        use.cluster.heal_together(use.faults_of_body() if phase == "call" else use.faults_of_test())


def blame_system(use: ClusterUse, item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    # Any other error of a fixture is more likely a mistake in that fixture.
    if call.excinfo is not None and (call.when == "call" or call.excinfo.errisinstance(AssertionError)):
        use.add_failure(f"{item.nodeid}: {call.excinfo.exconly()}")


def add_evidence(use: ClusterUse, item: pytest.Item, report: pytest.TestReport) -> None:
    use.has_failed_test = True
    if not use.is_over:
        with suppress(TribunalError):
            use.reported_crashes += use.new_crashes()

    report.sections.append(("Tribunal", use.describe_test()))
    page = (PAGE, use.cluster.page.as_uri())
    report.user_properties.append(page)
    item.user_properties.append(page)


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Reads the reports, because with xdist the tests have run in other processes."""
    reports = [*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")]
    pages = {}
    for report in reports:
        properties = dict(getattr(report, "user_properties", ()))
        if PAGE in properties:
            pages[report.nodeid] = properties[PAGE]

    if pages:
        terminalreporter.section("Tribunal's HTML reports")
        for test, page in pages.items():
            terminalreporter.line(f"{test}: {page}")
