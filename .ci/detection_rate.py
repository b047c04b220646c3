#!/usr/bin/env python3
"""Reads the JSON of a suite, and fails if too few of all its runs have found their mistake."""

import json
import sys

PERCENT_MIN = 95


def main() -> int:
    items = json.load(sys.stdin)["items"]
    for item in items:
        if item["verdict"] != item["expected"]:
            print(f"{item['name']}: {item['verdict']}: {item.get('reason', '')}")

    rates = [item["found"] for item in items if "found" in item]
    found = sum(rate["found"] for rate in rates)
    runs = sum(rate["seeds"] for rate in rates)
    print(f"{found} of {runs} runs found their mistake, and {PERCENT_MIN} % must")
    return int(runs == 0 or 100 * found < PERCENT_MIN * runs)


if __name__ == "__main__":
    sys.exit(main())
