"""Compare the choices of a scheduler in shadow mode with the cluster's real placements."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from enum import Enum
from typing import NamedTuple

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.common.nouns import count
from ksched.framework import Decision
from ksched.live.observer import Observer
from ksched.objects import Pod
from ksched.objects.wellknown import DEFAULT_SCHEDULER

_MAX_CANDIDATES = 32
"""Each candidate that a decision keeps costs time, in which the real scheduler may bind the next pod."""


class _Result(Enum):
    SAME = "same node"
    TIED = "another node with the same score"
    DIFFERENT = "a node that the policy ranks lower or rejects"
    REJECTED = "bound, but the policy found no node"
    MISSED = "not compared: bound before the policy decided"
    LARGE_TIE = f"not compared: more than {_MAX_CANDIDATES} nodes had the best score"
    ONLY_POLICY = "not compared: never bound, but the policy found a node"
    NEITHER = "not compared: never bound, and the policy found no node"


_COMPARED = (_Result.SAME, _Result.DIFFERENT, _Result.TIED, _Result.REJECTED)


class _Choice(NamedTuple):
    node: str | None
    best_nodes: Collection[str] = ()
    has_more_ties: bool = False


class ShadowComparison(Observer):
    """Counts each pod once, by the policy's last choice before the real binding. ``log`` receives each difference."""

    def __init__(self, log: Callable[[str], object]) -> None:
        self._log = log
        self._profiles: Collection[str] = ()
        self._results: Counter[_Result] = Counter()
        self._pending: dict[str, _Choice | None] = {}
        """By uid, the pods that are really pending. The value is None until the policy has decided."""

    def attach(self, scheduler: Scheduler) -> None:
        self._profiles = tuple(scheduler.frameworks)
        scheduler.state.candidates = _MAX_CANDIDATES

    def pod_read(self, pod: Pod) -> None:
        if (pod.spec.scheduler_name or DEFAULT_SCHEDULER) not in self._profiles:
            return
        uid = pod.metadata.uid or ""
        node = pod.spec.node_name
        if not node:
            self._pending.setdefault(uid, None)
        elif uid in self._pending:
            choice = self._pending.pop(uid)
            result = _result_of_bound(choice, node)
            self._results[result] += 1
            if choice is not None and result in (_Result.DIFFERENT, _Result.REJECTED):
                self._log(f"{pod.key} was bound to {node}; the policy chose {choice.node or 'no node'}")

    def decided(self, decision: Decision) -> None:
        # Schedulers break ties at random, so any of the best nodes agrees with the policy.
        best_nodes = [candidate.node for candidate in decision.top[: decision.tied]]
        node = decision.node or decision.nominated_node
        self._record(decision, _Choice(node, best_nodes, decision.tied > _MAX_CANDIDATES))

    def failed(self, decision: Decision, message: str) -> None:
        # Reserve or Permit may have refused the chosen node.
        self._record(decision, _Choice(decision.nominated_node))

    def _record(self, decision: Decision, choice: _Choice) -> None:
        if decision.pod.uid in self._pending:
            self._pending[decision.pod.uid] = choice

    def forget(self, uid: str) -> None:
        choice = self._pending.pop(uid, None)
        if choice is not None:
            self._results[_result_of_unbound(choice)] += 1

    def log_summary(self) -> None:
        """Log the share of placements with which the policy agrees, and the number of pods with each result."""
        if not self._profiles:  # the scheduler has not started
            return
        results = self._results.copy()
        results.update(_result_of_unbound(choice) for choice in self._pending.values() if choice is not None)
        compared = sum(results[result] for result in _COMPARED)
        agreed = results[_Result.SAME] + results[_Result.TIED]
        if compared:
            headline = f"the policy agrees with {agreed} of {count(compared, 'placement')} ({agreed / compared:.0%})"
        elif DEFAULT_SCHEDULER in self._profiles:
            headline = "no placement to compare"
        else:
            headline = f"no placement to compare; to shadow kube-scheduler, pass --scheduler-name {DEFAULT_SCHEDULER}"
        rows = [f"{results[result]:>6}  {result.value}" for result in _Result if results[result]]
        self._log("\n".join([f"shadow summary: {headline}", *rows]))


def _result_of_bound(choice: _Choice | None, node: str) -> _Result:
    if choice is None:
        return _Result.MISSED
    if not choice.node:
        return _Result.REJECTED
    if choice.node == node:
        return _Result.SAME
    if node in choice.best_nodes:
        return _Result.TIED
    if choice.has_more_ties:
        return _Result.LARGE_TIE
    return _Result.DIFFERENT


def _result_of_unbound(choice: _Choice) -> _Result:
    return _Result.ONLY_POLICY if choice.node else _Result.NEITHER
