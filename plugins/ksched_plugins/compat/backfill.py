"""``Backfill.place``, for subclasses that override it.

In ksched 0.2.0 it backfilled pod by pod. In 0.3.0 it packed the pods of the jobs that ``plan_jobs`` had started. One
subclass can be valid for both, so ``places_planned_jobs`` has to say which is meant.
"""

from __future__ import annotations

from typing import Any

from ksched._compat.deprecation import added_to, warn
from ksched.framework import Batch, Cycle
from ksched.framework.protocols import has_method, retired
from ksched.tables import NodeView
from ksched.tables.arrays import IntArray
from ksched_plugins.backfilling.backfill import Backfill
from ksched_plugins.batches.best_fit_decreasing import BestFitDecreasing, BestFitDecreasingArgs
from ksched_plugins.compat.reservations import backfill_pods


@added_to(Backfill)
class _Backfill(Backfill):
    places_planned_jobs: bool | None = None

    def __init_subclass__(cls) -> None:
        """Disable the inherited ``plan_jobs`` in a subclass that decides pod by pod."""
        policy: Any = cls
        if cls.places_planned_jobs:
            policy.plan_jobs = policy.plan_jobs or Backfill.plan_jobs
        elif cls.plan_jobs is Backfill.plan_jobs and not hasattr(cls.place, "is_retired"):
            if cls.places_planned_jobs is None:
                if hasattr(cls, "__snapshot__"):  # a class that 0.3.0 stored records what that release decided
                    return
                warn(
                    f"overriding Backfill.place in {cls.__name__} without setting places_planned_jobs",
                    "places_planned_jobs = True to let plan_jobs start the jobs, as in 0.3.0, "
                    "or False to go on deciding pod by pod, as in 0.2.0",
                )
            policy.plan_jobs = None

    @retired
    def place(self, cycle: Cycle, pods: Batch, nodes: NodeView) -> IntArray:
        """Pack the pods of the jobs that the plan has started; without ``plan_jobs``, backfill pod by pod."""
        if not has_method(self, "plan_jobs"):
            return backfill_pods(cycle, pods, nodes, self._reservations)
        return BestFitDecreasing(BestFitDecreasingArgs()).place(cycle, pods, nodes)
