"""Runs users' tests with the installed plugin, against real processes."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from tribunal_pytest import TribunalError, eventually

POWER_LOSS = """
    def test_durable(cluster, ask):
        assert ask("/add/milk") == "milk"
        cluster.power_loss("store")
        assert ask("/read") == "milk"
"""


def runs(project):
    return sorted(project.path.glob("tribunal-runs/notes-*"))


def test_faults_hit_what_they_name_and_a_passing_test_leaves_no_run(project):
    project.makepyfile("""
        import pytest

        def test_faults(cluster, ask):
            assert cluster.nodes() == ["front", "store"]
            with cluster.cut("front", "store") as cut:
                assert ask("/read") == "away"
            assert cut.facts["bytes_held"] > 0
            assert ask("/add/milk") == "milk"

            with cluster.cut("front"), pytest.raises(OSError):
                ask("/read", seconds=0.2)
            with cluster.kill("store", restart=False):
                assert ask("/read") == "away"
            cluster.power_loss("store")
            assert ask("/read") == "milk"
            assert "GET /add/milk" in cluster.log("store")
    """)
    project.runpytest_subprocess().assert_outcomes(passed=1)
    assert list(project.path.glob("tribunal-runs/[!.]*")) == []


def test_a_fault_on_responses_hits_only_its_request(project):
    project.makepyfile("""
        def test_faults(cluster, ask):
            with cluster.lose_answers("front", "store", to=b"/add/b", times=1):
                assert [ask(f"/add/{word}") for word in "abb"] == ["a", "away", "abb"]
            with cluster.delay_answers("front", "store", seconds=50, to="/add/c"):
                assert [ask("/add/c"), ask("/read")] == ["away", "abbc"]
            with cluster.delay_answers("front", "store", seconds=50):
                assert ask("/read") == "away"

            with cluster.lose_answers("store", "front", optional=True) as swapped:
                assert ask("/read") == "abbc"
            assert not swapped.has_effect
    """)
    project.runpytest_subprocess().assert_outcomes(passed=1)


def test_a_failure_has_its_evidence_and_its_page(project):
    project.makepyfile(POWER_LOSS)
    result = project.runpytest_subprocess("--tribunal-set=SYNC=no", "--junit-xml=junit.xml")
    result.assert_outcomes(failed=1)

    [run] = runs(project)
    page = (run / "report.html").as_uri()
    result.stdout.fnmatch_lines(["fault 0 (healed): *store: notes is gone*", f"*::test_durable: {page}"])
    assert page in (project.path / "junit.xml").read_text()
    assert "test_durable" in (run / "report.html").read_text()
    assert json.loads((run / "verdict.json").read_text())["verdict"] == "invalid"

    project.runpytest_subprocess().assert_outcomes(passed=1)
    assert run.with_name("latest").resolve() == run


def test_a_fault_without_effect_fails_its_test_unless_it_is_optional(project):
    project.makepyfile("""
        def test_block(cluster):
            with cluster.cut("front", "store"):
                pass

        def test_left_in_place(cluster):
            cluster.cut("front", "store")

        def test_optional(cluster):
            cluster.cut("front", "store", optional=True)
    """)
    result = project.runpytest_subprocess()
    result.assert_outcomes(failed=2, passed=1)
    result.stdout.fnmatch_lines(["*FaultError: *front did not talk to store*pass optional=True"])
    assert [json.loads((run / "verdict.json").read_text())["verdict"] for run in runs(project)] == ["unknown"] * 2


def test_a_crash_fails_the_test_that_has_caused_it(project):
    project.makepyfile("""
        import pytest
        from tribunal_pytest import eventually

        def test_crash(cluster, ask):
            with pytest.raises(OSError):
                ask("/crash")
            eventually(cluster.crashes)
    """)
    result = project.runpytest_subprocess()
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["front exited with code 3 by itself;*", "I give up", "*::test_crash: file://*"])


def test_a_crash_after_the_test_is_an_error(project):
    project.makepyfile("""
        import pytest

        @pytest.fixture
        def clean_up(ask):
            yield
            with pytest.raises(OSError):
                ask("/crash")

        def test_nothing(clean_up):
            pass
    """)
    result = project.runpytest_subprocess()
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["invalid (crash): front exited*", "*::test_nothing: file://*/report.html"])


def test_xfail_excuses_a_bug_but_not_a_test_that_has_shown_nothing(project):
    project.makepyfile("""
        import pytest

        pytestmark = pytest.mark.xfail(strict=True)

        @pytest.mark.tribunal(set={"SYNC": "no"})
        def test_known_bug(cluster, ask):
            ask("/add/milk")
            cluster.power_loss("store")
            assert ask("/read") == "milk"

        @pytest.mark.tribunal("missing.toml")
        def test_no_system(cluster):
            pass

        def test_no_effect(cluster):
            with cluster.cut("front", "store"):
                assert False
    """)
    project.runpytest_subprocess().assert_outcomes(xfailed=1, errors=1, failed=1)


def test_a_crash_is_an_error_even_if_its_test_is_skipped(project):
    project.makepyfile("""
        import pytest
        from tribunal_pytest import eventually

        def test_skips(cluster, ask):
            with pytest.raises(OSError):
                ask("/crash")
            eventually(cluster.crashes)
            pytest.skip("the service is away")
    """)
    project.runpytest_subprocess().assert_outcomes(skipped=1, errors=1)


def test_the_fault_of_a_fixture_lasts_as_long_as_the_fixture(project):
    project.makeini("[pytest]\ntribunal_scope = session")
    folder = project.mkdir("stack")
    for name in ("system.toml", "notes.py"):
        (project.path / name).rename(folder / name)
    project.makepyfile(**{"stack/test_fixtures": """
        import pytest

        @pytest.fixture
        def paused_for_one(cluster):
            cluster.pause("store")

        @pytest.fixture(scope="module")
        def paused_for_the_rest(cluster):
            cluster.pause("store")

        def test_paused(paused_for_one, ask):
            assert ask("/read") == "away"

        def test_healed(ask):
            assert ask("/read") == ""

        @pytest.mark.parametrize("turn", [1, 2])
        def test_still_paused(paused_for_the_rest, ask, turn):
            assert ask("/read") == "away"
    """})
    project.runpytest_subprocess().assert_outcomes(passed=4)


def test_tests_can_share_a_system_and_each_begins_without_faults(project):
    project.makeini("[pytest]\ntribunal_scope = module")
    project.makepyfile("""
        import pytest

        def test_fails_under_a_fault(cluster, ask):
            ask("/add/milk")
            cluster.pause("store")
            assert ask("/read") == "milk"

        def test_next(ask):
            assert ask("/read") == "milk"

        @pytest.mark.tribunal(set={"SYNC": "no"})
        def test_with_another_system(cluster):
            pass
    """)
    result = project.runpytest_subprocess()
    result.assert_outcomes(failed=1, passed=1, errors=1)
    result.stdout.fnmatch_lines(["*shares its system*"])
    assert len(runs(project)) == 1


def test_mistakes_of_the_user_name_their_remedy(project):
    project.makepyfile("""
        import pytest

        @pytest.mark.tribunal(set={"SYNK": "no"})
        def test_setting(cluster):
            pass

        @pytest.mark.tribunal(node=3)
        def test_marker(cluster):
            pass

        @pytest.mark.tribunal("system.toml")
        def test_without_fixture():
            pass

        def test_name(cluster):
            cluster.kill("stor")

        def test_block(cluster):
            with cluster.kill("store"):
                pass
    """)
    result = project.runpytest_subprocess()
    result.assert_outcomes(errors=3, failed=2)
    remedies = ["SYNK", "expected the marker", "not use the fixture", "did you mean `store`", "pass restart=False"]
    for expected in remedies:
        assert any(line.startswith("E ") and expected in line for line in result.outlines), expected


def test_the_system_ends_when_pytest_is_killed(project):
    project.makepyfile("""
        import os, signal

        def test_dies(cluster):
            cluster.pause("store")
            os.kill(os.getpid(), signal.SIGKILL)
    """)
    assert subprocess.run([sys.executable, "-m", "pytest"], capture_output=True, check=False).returncode == -9

    [run] = runs(project)
    eventually(Path(run, "report.html").exists)
    assert json.loads((run / "verdict.json").read_text())["faults"][0]["healed"]


def test_a_fault_outlasts_a_subtest(project):
    project.makepyfile("""
        def test_cut(cluster, ask, subtests):
            with cluster.cut("front", "store"):
                with subtests.test():
                    assert ask("/read") == "away"
                assert ask("/read") == "away"
    """)
    assert project.runpytest_subprocess().ret == 0


def test_a_shared_system_is_not_given_to_the_test_of_another(project):
    other = project.mkdir("other")
    for name in ("system.toml", "notes.py"):
        (other / name).write_text((project.path / name).read_text())
    project.makepyfile(**dict.fromkeys(["test_a", "other/test_b"], "def test_it(cluster): pass"))

    result = project.runpytest_subprocess("-o", "tribunal_scope=session")
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*this test needs*but shares*"])


def test_eventually_outlasts_the_errors_of_a_library_and_hides_no_mistake():
    responses = iter(["<html>", "7"])
    assert eventually(lambda: json.loads(next(responses))) == 7
    with pytest.raises(KeyError):
        eventually(lambda: {}["typo"])

    async def never():
        return False

    with pytest.raises(TribunalError):
        eventually(never)
