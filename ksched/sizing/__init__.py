"""Capacity planning: the fewest nodes, or the highest load, at which a policy meets a target."""

from ksched.sizing.pool_result import PoolAnswer, PoolCapacity, PoolSize
from ksched.sizing.result import Answer, Capacity
from ksched.sizing.run import capacity

__all__ = ["Answer", "Capacity", "PoolAnswer", "PoolCapacity", "PoolSize", "capacity"]
