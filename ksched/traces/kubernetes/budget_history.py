"""Follow the disruption budgets of a history.

The table ``objects`` has a row for each spec that a budget had. Its absences say when it applies, as those of a queue
do (:mod:`ksched.traces.kubernetes.queue_lifetimes`), so edits move both alike.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from copy import deepcopy
from typing import Any, NamedTuple

from ksched.traces.kubernetes.queue_lifetimes import set_absences
from ksched.traces.kubernetes.reduction import Json, at, namespace_of, reduced_object

Manifest = Mapping[str, Any]
_TOGETHER_S = 30
"""Pods that are deleted together with their budget outlast it by their grace period. This is its default."""


class _State(NamedTuple):
    since: float
    budget: Json | None


class BudgetHistory:
    """The states of each budget. Times are Unix seconds, and NaN if they are unknown."""

    def __init__(self) -> None:
        self._states: dict[tuple[str, str], list[_State]] = {}
        self._of_snapshot: dict[tuple[str, str], _State] = {}

    def add_from_snapshot(self, manifest: Manifest, created: float) -> None:
        """Add a state that applies from a budget's creation until its first observed change."""
        self._of_snapshot[_key(manifest)] = _first_state(manifest, created)

    def update(self, time: float, manifest: Manifest, created: float) -> None:
        """Apply a state of a budget. ``created`` equals ``time`` if this is its creation."""
        if created == time:
            self._of_snapshot.pop(_key(manifest), None)  # the snapshot is younger
        states = self._states_of(manifest, time)
        budget = reduced_object(manifest)
        if not states:
            states.append(_first_state(manifest, created))
        elif at(states[-1].budget, "spec") == budget.get("spec"):
            states[-1] = _State(states[-1].since, budget)
        else:
            states.append(_State(max(time, states[-1].since), budget))

    def delete(self, time: float, manifest: Manifest) -> None:
        """Note that a budget is gone. Only its namespace and name are read."""
        states = self._states_of(manifest, time)
        if states and states[-1].budget is not None:
            states.append(_State(max(time, states[-1].since), None))

    def _states_of(self, manifest: Manifest, time: float) -> list[_State]:
        states = self._states.setdefault(_key(manifest), [])
        initial = self._of_snapshot.get(_key(manifest))
        if not states and initial is not None and initial.since < time:
            states.append(initial)
        return states

    def rows(self, last: Json, zero: float, pod_span: Callable[[Json], tuple[float, float]]) -> Iterator[Json]:
        """Yield a manifest for each spec of a budget.

        A budget that came or went with its pods gets no such bound, since a draw or a policy may move the pods.

        Args:
            last: Its last state.
            zero: The zero of the trace's clock.
            pod_span: Returns the first submission and the last end of the pods that a budget selects.
        """
        states = self._states_of(last, math.inf) or [_State(-math.inf, last)]
        ends = [*(state.since for state in states[1:]), math.inf]
        periods = [(begin, end, budget) for (begin, budget), end in zip(states, ends, strict=True) if budget]
        for number, (begin, end, budget) in enumerate(periods):
            if begin <= zero or (number == 0 and begin <= pod_span(budget)[0] + _TOGETHER_S):
                begin = -math.inf
            if number == len(periods) - 1 and math.isfinite(end) and pod_span(budget)[1] <= end + _TOGETHER_S:
                end = math.inf
            row = deepcopy({**budget, "metadata": last["metadata"]})
            if math.isfinite(begin) or math.isfinite(end):
                set_absences(row, (-math.inf, begin - zero, end - zero))
            yield row


def _first_state(manifest: Manifest, created: float) -> _State:
    return _State(-math.inf if math.isnan(created) else created, reduced_object(manifest))


def _key(manifest: Manifest) -> tuple[str, str]:
    return namespace_of(manifest), at(manifest, "metadata.name") or ""
