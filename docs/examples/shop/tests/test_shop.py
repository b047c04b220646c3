"""Each test fails with one of the mistakes that compose.yaml lists: `pytest --tribunal-set BUG=blind-retry`."""

from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress

from tribunal_pytest import eventually


def test_money_is_paid_in_at_most_once(cluster, shop):
    with cluster.lose_answers("app", "db", to=b"COMMIT", times=1), suppress(OSError):
        shop("top_up/1/10")

    assert shop("balance/1") == 10


def test_every_order_is_paid(cluster, shop):
    shop("top_up/1/1000")
    with cluster.lose_answers("worker", "db", percent=10):
        for _ in range(50):
            assert shop("order/1/1")
            eventually(lambda: shop("unpaid/1") == 0, seconds=20)


def test_a_slow_reader_leaves_no_old_balance(cluster, shop):
    with cluster.delay_answers("app-1", "db", seconds=0.2), ThreadPoolExecutor() as pool:
        for account in range(1, 11):
            reading = pool.submit(shop, f"balance/{account}", node="app-1")
            # Its SELECT runs after one slow answer, and its last step after three.
            wait([reading], timeout=0.35)
            shop(f"top_up/{account}/10", node="app-2")
            reading.result()

            assert shop(f"balance/{account}", node="app-2") == 10
