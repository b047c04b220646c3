"""Lets a test inject faults into a system that `tribunal up` keeps running. See docs/reference/faults.md."""

from tribunal_pytest.cluster import Address, Cluster
from tribunal_pytest.fault import Fault, FaultError, HealError
from tribunal_pytest.program import TribunalError
from tribunal_pytest.waiting import eventually

__all__ = ["Address", "Cluster", "Fault", "FaultError", "HealError", "TribunalError", "eventually"]
