"""Capacity planning: the fewest nodes, or the highest load, at which a policy meets a target.

``run.py`` chooses one of two independent searches. They share ``targets.py`` and the base classes in ``result.py``.

- ``replays`` replays a trace at several sizes or loads.
- ``pools`` packs the pods of a cluster's snapshot on fewer nodes, and plans the drains.
"""

from ksched.sizing.pools.result import PoolAnswer, PoolCapacity, PoolSize
from ksched.sizing.result import Answer, Capacity
from ksched.sizing.run import capacity

__all__ = ["Answer", "Capacity", "PoolAnswer", "PoolCapacity", "PoolSize", "capacity"]
