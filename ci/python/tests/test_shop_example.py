"""Each test of the example fails with its bug, and passes without it.

The shop runs as processes here, because its images come from a registry.
"""

import shutil
from pathlib import Path

import pytest

HERE = Path(__file__).parent
SHOP = HERE.parents[2] / "docs/examples/shop"


@pytest.fixture
def shop(pytester):
    shutil.copytree(SHOP, pytester.path, dirs_exist_ok=True)
    shutil.copy(HERE / "shop.toml", pytester.path / "system.toml")
    return pytester


def test_the_correct_shop_passes(shop):
    shop.runpytest_subprocess("tests").assert_outcomes(passed=3)


@pytest.mark.parametrize(
    ("bug", "test"),
    [
        ("blind-retry", "test_money_is_paid_in_at_most_once"),
        ("acknowledge-first", "test_every_order_is_paid"),
        ("stale-cache", "test_a_slow_reader_leaves_no_old_balance"),
    ],
)
def test_a_bug_fails_its_test(shop, bug, test):
    result = shop.runpytest_subprocess(f"tests/test_shop.py::{test}", f"--tribunal-set=BUG={bug}")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["tests/test_shop.py:*: AssertionError"])
