"""DefaultPreemption: evict lower-priority pods so that a pod fits.

Upstream, v1.30: pkg/scheduler/framework/plugins/defaultpreemption/default_preemption.go (which pods, in which order)
and pkg/scheduler/framework/preemption/preemption.go (which node).
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from typing import NamedTuple

import numpy as np
from pydantic import Field, model_validator

from ksched.framework import (
    DEFAULT_FEATURES,
    Code,
    Cycle,
    EventToRegister,
    Features,
    PostFilterResult,
    Status,
)
from ksched.framework.eviction_order import EvictionOrder, padded
from ksched.framework.extensions.extender_transport import ExtenderError
from ksched.framework.preempt.budgets import DisruptionBudgets
from ksched.framework.protocols import PreemptionHelper, Victims
from ksched.objects import Pod, PodDisruptionBudget
from ksched.objects.wellknown import PREEMPTION_BY_SCHEDULER
from ksched.tables import Interner, PlacedPod, PodView
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched.units import SECOND
from ksched_plugins.plugin_args import PluginArgs

_NEVER = "Never"
_NOT_STARTED = np.iinfo(np.int64).max
"""Start of a pod that has not started: upstream takes the present moment, later than any start."""
_NO_PRIORITY = np.iinfo(np.int64).min
_OFFSET = 1 << 31
"""Added to each victim's priority, so that few victims of negative priority are not worse than many."""

_NOT_HELPFUL = Status.unschedulable("Preemption is not helpful for scheduling", resolvable=False)
_NEEDLESS = Status.error("expected at least one victim pod on the node")
_NO_VICTIMS = Status.unschedulable("No preemption victims found for incoming pod", resolvable=False)


class DefaultPreemptionArgs(PluginArgs):
    """The minimum number of candidates; the larger of the two values applies.

    ``minCandidateNodesPercentage``: candidates to find, in percent of the nodes where preemption might help.
    ``minCandidateNodesAbsolute``: candidates to find, in nodes.
    """

    min_candidate_nodes_percentage: int = Field(default=10, ge=0, le=100)
    min_candidate_nodes_absolute: int = Field(default=100, ge=0)

    @model_validator(mode="after")
    def _not_none(self) -> DefaultPreemptionArgs:
        if not self.min_candidate_nodes_percentage and not self.min_candidate_nodes_absolute:
            raise ValueError("minCandidateNodesPercentage and minCandidateNodesAbsolute cannot both be zero")
        return self


class Candidate(NamedTuple):
    """A node that fits the pod after evicting ``victims``, of which ``violations`` break a disruption budget."""

    row: int
    victims: tuple[PodView, ...]
    violations: int


@dataclass(frozen=True)
class Analysis:
    """The preemption options for a pod.

    ``ineligible`` says why it may not preempt at all. ``rows`` are those where it might have helped, ``statuses`` say
    for rows that are no candidates why, ``best`` are the best candidates' rows and ``decided_by`` is the number of the
    criterion (1 to 5) after which one was left, 6 if several are, 0 without candidates.
    """

    ineligible: str | None = None
    rows: tuple[int, ...] = ()
    candidates: tuple[Candidate, ...] = ()
    statuses: tuple[tuple[int, Status], ...] = ()
    best: tuple[int, ...] = ()
    decided_by: int = 0


class _Potential:
    """Potential victims per row for one preemptor priority, in reprieve order.

    ``breaking`` int64[n] is how many of them, the first ones, would break a disruption budget; ``priority`` and
    ``start`` int64[n, width] are theirs.
    """

    def __init__(self, n: int, order: EvictionOrder) -> None:
        self.order = order
        self.breaking: Int64Array = np.zeros(n, dtype=np.int64)
        self.priority: Int64Array = np.zeros((n, 0), dtype=np.int64)
        self.start: Int64Array = np.zeros((n, 0), dtype=np.int64)

    def evaluate_rows(
        self, rows: IntArray, helper: PreemptionHelper, priority: int, budgets: DisruptionBudgets
    ) -> None:
        """Order the lower-priority pods on ``rows``: budget violations first, then by importance."""
        for row in rows.tolist():
            lower = [placed for placed in helper.pods_on(row) if placed.pod.priority < priority]
            lower = [placed for placed in lower if placed.pod.preemptible]  # upstream has no such protection
            lower.sort(key=_importance)
            first, others = budgets.split(lower)
            line = [*first, *others]
            self.order.set(row, line)
            self.breaking[row] = len(first)
            if len(line) > self.priority.shape[1]:
                self.priority = padded(self.priority, 1, len(line))
                self.start = padded(self.start, 1, len(line))
            self.priority[row, : len(line)] = [placed.pod.priority for placed in line]
            self.start[row, : len(line)] = [start_time(placed.pod.pod) for placed in line]

    def victims(self, row: int, evicted: BoolArray) -> tuple[PodView, ...]:
        """Return the pods at the ``evicted`` positions of a row, most important first."""
        line = self.order.pods[row]
        chosen = [placed for placed, goes in zip(line, evicted.tolist(), strict=False) if goes]
        if 0 < self.breaking[row] < len(line):
            chosen.sort(key=_importance)
        return tuple(placed.pod for placed in chosen)


class _Findings:
    """Dry-run results per row: a candidate's statistics, or a ``reason`` that indexes ``statuses``."""

    def __init__(self, n: int) -> None:
        self.fits: BoolArray = np.zeros(n, dtype=np.bool_)
        self.evicted: BoolArray = np.zeros((n, 0), dtype=np.bool_)
        self.violations: Int64Array = np.zeros(n, dtype=np.int64)
        self.top: Int64Array = np.zeros(n, dtype=np.int64)
        self.total: Int64Array = np.zeros(n, dtype=np.int64)
        self.count: Int64Array = np.zeros(n, dtype=np.int64)
        self.start: Int64Array = np.zeros(n, dtype=np.int64)
        self.statuses: Interner[Status] = Interner([_NO_VICTIMS])
        self.reason: Int64Array = np.zeros(n, dtype=np.int64)

    def reject(self, rows: IntArray, status: Status) -> None:
        """Mark ``rows`` as not being candidates."""
        self.fits[rows] = False
        self.reason[rows] = self.statuses.id(status)

    def accept(self, rows: IntArray, evicted: BoolArray, potential: _Potential) -> None:
        """Record candidates and the positions of their victims (at least one each)."""
        priority, start = potential.priority[rows], potential.start[rows]
        top = np.where(evicted, priority, _NO_PRIORITY).max(axis=1)
        self.fits[rows] = True
        self.evicted = padded(self.evicted, 1, evicted.shape[1])
        self.evicted[rows] = False
        self.evicted[rows, : evicted.shape[1]] = evicted
        self.violations[rows] = (evicted & (np.arange(evicted.shape[1]) < potential.breaking[rows, None])).sum(axis=1)
        self.top[rows] = top
        self.total[rows] = np.where(evicted, priority + _OFFSET, 0).sum(axis=1)
        self.count[rows] = evicted.sum(axis=1)
        most_important = evicted & (priority == top[:, None])
        self.start[rows] = np.where(most_important, start, _NOT_STARTED).min(axis=1)

    def revise(self, row: int, victims: Victims) -> None:
        """Replace a candidate's victims with an extender's, whose first counts as the most important."""
        priorities = [victim.priority for victim in victims.pods]
        starts = [start_time(victim.pod) for victim in victims.pods if victim.priority == max(priorities)]
        self.violations[row] = victims.violations
        self.top[row] = priorities[0]
        self.total[row] = sum(priority + _OFFSET for priority in priorities)
        self.count[row] = len(priorities)
        self.start[row] = min(starts)

    def status(self, row: int) -> Status:
        """Return why ``row`` is not a candidate."""
        return self.statuses.values[int(self.reason[row])]


@dataclass(frozen=True, slots=True)
class _Search:
    """``rows`` where eviction might help, those ``looked_at`` in order, the candidates among them."""

    potential: _Potential
    findings: _Findings
    rows: IntArray
    looked_at: IntArray
    candidates: IntArray

    def best(self) -> tuple[IntArray, int]:
        """Return the best candidates and the deciding criterion (upstream: pickOneNodeForPreemption)."""
        found, rows = self.findings, self.candidates
        criteria = (found.violations, found.top, found.total, found.count, -found.start)
        for number, criterion in enumerate(criteria, start=1):
            values = criterion[rows]
            rows = rows[values == values.min()]
            if len(rows) == 1:
                return rows, number
        return rows, len(criteria) + 1

    def candidate(self, row: int) -> Candidate:
        victims = self.potential.victims(row, self.findings.evicted[row])
        return Candidate(row, victims, int(self.findings.violations[row]))

    def failures(self) -> IntArray:
        """Return the examined rows that are not candidates."""
        return self.looked_at[~self.findings.fits[self.looked_at]]

    def message(self, n: int) -> str:
        """Summarize by reason why none of ``n`` nodes is a candidate."""
        numbers = np.bincount(self.findings.reason[self.failures()]).tolist()
        found = [(self.findings.statuses.values[reason], count) for reason, count in enumerate(numbers)]
        return _message(n, (*found, (_NOT_HELPFUL, n - len(self.rows))))


class DefaultPreemption:
    """Preempts lower-priority pods on the node where that causes the least disruption."""

    name = "DefaultPreemption"
    Args = DefaultPreemptionArgs
    skips_hopeless_groups = True

    def __init__(self, args: DefaultPreemptionArgs, features: Features = DEFAULT_FEATURES) -> None:
        self._message_format = features.texts.preempting
        self._percentage = args.min_candidate_nodes_percentage
        self._absolute = args.min_candidate_nodes_absolute

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        """Sign all pods: a search that fails visits every node, whatever its random start."""
        return ()

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Register no events: the rejecting filters register their own."""
        return ()

    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult:
        """Return the best node and its victims; otherwise clear an earlier nomination unless it is still valid."""
        ineligible = _ineligible(pod, helper)
        if ineligible is not None:
            return PostFilterResult(Status.unschedulable(f"preemption: {ineligible}"))
        if not helper.lower_priority_anywhere(pod.priority):
            # No pod can be evicted, as where all have one priority: no dry run is needed.
            return _no_victims(helper.n, helper.row_count)
        search = self._search(cycle, pod, helper)
        if not len(search.candidates):
            message = search.message(helper.n)
            return PostFilterResult(Status.unschedulable(f"preemption: {message}"), nominated_node="")
        if helper.has_extenders:
            return self._success(_with_extenders(helper, search))
        row = _pick(search, helper)
        return self._success(PostFilterResult(nominated_node=helper.name(row), victims=search.candidate(row).victims))

    def _success(self, result: PostFilterResult) -> PostFilterResult:
        """Return a success with its status message, which is empty before v1.37."""
        if result.status is not None or not self._message_format:
            return result
        return replace(
            result, message=self._message_format.format(node=result.nominated_node, victims=len(result.victims))
        )

    def analyse(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> Analysis:
        """Return the data that :meth:`post_filter` examines for ``pod``, and the best candidates."""
        ineligible = _ineligible(pod, helper)
        if ineligible is not None:
            return Analysis(ineligible)
        search = self._search(cycle, pod, helper)
        found = search.findings
        best, decided_by = search.best() if len(search.candidates) else (search.candidates, 0)
        hopeless = np.setdiff1d(np.arange(helper.n), search.rows)
        statuses = [(row, found.status(row)) for row in search.failures().tolist()]
        return Analysis(
            rows=tuple(search.rows.tolist()),
            candidates=tuple(search.candidate(row) for row in search.candidates.tolist()),
            statuses=(*statuses, *((row, _NOT_HELPFUL) for row in hopeless.tolist())),
            best=tuple(best.tolist()),
            decided_by=decided_by,
        )

    def _search(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> _Search:
        """Dry-run from a random offset until there are enough candidates."""
        version = cycle.objects.version(PodDisruptionBudget)
        memory = helper.memory
        memory.refresh(version, _Findings)
        lines = helper.shared_memory((self.name, pod.priority))
        lines.refresh(version, lambda n: _Potential(n, helper.eviction_order(n)))
        findings: _Findings = memory.found
        potential: _Potential = lines.found
        rows = helper.rows
        if not len(rows):
            return _Search(potential, findings, rows, rows, rows)
        budgets = DisruptionBudgets(cycle.objects.list(PodDisruptionBudget))
        order = np.roll(rows, -(cycle.random() % len(rows)))
        wanted = self._wanted(len(rows))
        end = 0
        while True:
            start, end = end, min(end + wanted, len(order))
            new = order[start:end]
            new = new[~memory.known[new]]
            unseen = new[~lines.known[new]]
            potential.evaluate_rows(unseen, helper, pod.priority, budgets)
            lines.known[unseen] = True
            _try(helper, new, potential, findings)
            memory.known[new] = True
            stop = _enough(findings.fits[order[:end]], findings.violations[order[:end]], wanted)
            if stop is not None or end == len(order):
                break
        looked_at = order[:stop]
        fitting = looked_at[findings.fits[looked_at]]
        harmless = findings.violations[fitting] == 0
        # Each list holds as many as are wanted, no more (upstream: candidateList).
        candidates = np.concatenate([fitting[harmless][:wanted], fitting[~harmless][:wanted]])
        return _Search(potential, findings, rows, looked_at, candidates)

    def _wanted(self, rows: int) -> int:
        return min(max(rows * self._percentage // 100, self._absolute), rows)


@lru_cache(maxsize=1024)
def _no_victims(n: int, helpful: int) -> PostFilterResult:
    """Report that no pod has a lower priority; ``helpful`` of ``n`` nodes were resolvable."""
    message = _message(n, ((_NO_VICTIMS, helpful), (_NOT_HELPFUL, n - helpful)))
    return PostFilterResult(Status.unschedulable(f"preemption: {message}"), nominated_node="")


def _message(n: int, counted: Iterable[tuple[Status, int]]) -> str:
    """Summarize by reason why none of ``n`` nodes is a candidate (upstream: framework.FitError)."""
    counts: dict[str, int] = {}
    for status, count in counted:
        for reason in status.reasons:
            counts[reason] = counts.get(reason, 0) + count
    reasons = ", ".join(sorted([f"{count} {reason}" for reason, count in counts.items() if count]))
    return f"0/{n} nodes are available: {reasons}."


def _pick(search: _Search, helper: PreemptionHelper) -> int:
    """Return the best candidate's row, breaking ties."""
    best, _ = search.best()
    return int(best[0]) if len(best) == 1 else helper.choose(best)


def _with_extenders(helper: PreemptionHelper, search: _Search) -> PostFilterResult:
    """Pick the best candidate after the extenders, which may change victims and nodes."""
    candidates = [search.candidate(row) for row in search.candidates.tolist()]
    offered = {helper.name(c.row): Victims(c.victims, c.violations) for c in candidates}
    try:
        left = helper.ask_extenders(offered)
    except ExtenderError as error:
        return PostFilterResult(Status.error(f"preemption: {error}"))
    if not left:
        return PostFilterResult(Status.unschedulable("preemption: no candidate node for preemption"))
    findings = _Findings(helper.n)
    victims = {row: left[name] for name in left if (row := helper.row(name)) is not None}
    for row, named in victims.items():
        findings.revise(row, named)
    rows = np.array(sorted(victims), dtype=np.intp)
    row = _pick(_Search(search.potential, findings, rows, rows, rows), helper)
    return PostFilterResult(nominated_node=helper.name(row), victims=victims[row].pods)


def _enough(fits: BoolArray, violations: Int64Array, wanted: int) -> int | None:
    """Count the rows needed for ``wanted`` candidates, one without budget violations; None if too few."""
    enough = (np.cumsum(fits & (violations == 0)) > 0) & (np.cumsum(fits) >= wanted)
    return int(enough.argmax()) + 1 if enough.any() else None


def _try(helper: PreemptionHelper, rows: IntArray, potential: _Potential, findings: _Findings) -> None:
    """Dry-run preemption on ``rows``."""
    empty = potential.order.count[rows] == 0
    findings.reject(rows[empty], _NO_VICTIMS)
    rows = rows[~empty]
    if not len(rows):
        return
    verdicts, evicted = helper.dry_run(rows, potential.order)
    for verdict in np.unique(verdicts[verdicts != 0]).tolist():
        findings.reject(rows[verdicts == verdict], helper.status_of(verdict))
    fitting = verdicts == 0
    # Fits without evicting a pod: possible with filters that read more than the node.
    needless = fitting & ~evicted.any(axis=1)
    findings.reject(rows[needless], _NEEDLESS)
    fitting &= ~needless
    if fitting.any():
        findings.accept(rows[fitting], evicted[fitting], potential)


def _ineligible(pod: PodView, helper: PreemptionHelper) -> str | None:
    """Return why ``pod`` may not preempt (upstream: PodEligibleToPreemptOthers)."""
    if pod.spec.preemption_policy == _NEVER:
        return "not eligible due to preemptionPolicy=Never."
    row = helper.row(pod.nominated_node)
    if row is None or helper.status(row).code is Code.UNSCHEDULABLE_AND_UNRESOLVABLE:
        return None
    for placed in helper.pods_on(row):
        if placed.pod.priority < pod.priority and _is_leaving_for_another(placed.pod.pod):
            return "not eligible due to a terminating pod on the nominated node."
    return None


def _is_leaving_for_another(pod: Pod) -> bool:
    """Return whether a pod is terminating because of preemption."""
    if pod.metadata.deletion_timestamp is None:
        return False
    target = pod.status.disruption
    return target is not None and target.status == "True" and target.reason == PREEMPTION_BY_SCHEDULER


def _importance(placed: PlacedPod) -> tuple[int, int]:
    """Return the sort key: highest priority first, then earliest start (upstream: MoreImportantPod)."""
    return (-placed.pod.priority, start_time(placed.pod.pod))


def start_time(pod: Pod) -> int:
    """Return status.startTime in ns; later than any other for a pod that has not started."""
    text = pod.status.start_time
    return _NOT_STARTED if text is None else _nanoseconds(text)


@lru_cache(maxsize=1 << 14)
def _nanoseconds(text: str) -> int:
    return int(datetime.fromisoformat(text).timestamp() * SECOND)
