"""How many nodes of a NodePool may be disrupted at a time (pkg/apis/v1/nodepool.go)."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta

from ksched.cluster.controllers.jobs.cronjob import parse_timetable
from ksched.runs.scaler_options.karpenter import Budget, NodePool, Reason

_MICROSECOND = timedelta(microseconds=1)
_NEVER = 1 << 62


class Budgets:
    """The disruption budgets of some pools. Their schedules are in UTC, and virtual time starts at ``origin``."""

    def __init__(self, pools: Iterable[NodePool], origin: datetime) -> None:
        self._origin = origin
        self._windows = {budget: (-1, -1) for pool in pools for budget in pool.budgets if budget.schedule}

    def allowed(self, pool: NodePool, nodes: int, reason: Reason, now: int) -> int:
        """Return how many of a pool's ``nodes`` may go for a reason. The smallest active budget applies."""
        most = nodes
        for budget in pool.budgets:
            if budget.reasons and reason not in budget.reasons:
                continue
            if budget.schedule and now < self._window(budget, now)[0]:
                continue
            most = min(most, budget.of(nodes))
        return most

    def next_end(self, now: int) -> int | None:
        """Return when a scheduled budget next stops applying."""
        ends = (self._window(budget, now)[1] for budget in self._windows)
        return min((end for end in ends if end < _NEVER), default=None)

    def _window(self, budget: Budget, now: int) -> tuple[int, int]:
        """Return the present or next period in which a budget applies."""
        assert budget.schedule and budget.duration
        if self._windows[budget][1] <= now:
            earliest = self._origin + (now - budget.duration) // 1000 * _MICROSECOND
            due = parse_timetable(budget.schedule).after(earliest)
            begin = _NEVER if due is None else (due - self._origin) // _MICROSECOND * 1000
            self._windows[budget] = (begin, begin + budget.duration)
        return self._windows[budget]
