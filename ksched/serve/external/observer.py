"""Derive the decisions of an external scheduler from what it writes to pods."""

from __future__ import annotations

import re
from collections import Counter
from typing import NamedTuple

from ksched.cluster.scheduler.dispatch import Passive
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Decision, Outcome, Rejection
from ksched.objects import Node, Pod
from ksched.objects.machinery.meta import condition_of
from ksched.objects.wellknown import FINISHED
from ksched.runs.builder import AssembledCluster
from ksched.tables import PodView

PLUGIN = "external"
"""The plugin of every rejection: a pod's status does not name the real one."""
_FIT_ERROR = re.compile(r"0/\d+ nodes are available: (.+?)\.(?: (.*))?", re.DOTALL)
_COUNTED_REASON = re.compile(r"(?:^|, )(\d+) ")


class Backlog(NamedTuple):
    """Whether any pending pod passes the default filters on some node, and whether any is not marked unschedulable.

    ``ignored`` is a pod for which both hold.
    """

    has_fitting: bool
    has_unmarked: bool
    ignored: str | None


class DecisionObserver:
    """Reports bindings and failed attempts as decisions of the cluster's passive scheduler.

    A failed attempt is visible only if it changes the pod's status.

    Attributes:
        changes: The number of changes to pods and nodes so far.
        pending: The pods that wait for the scheduler, by uid.
    """

    def __init__(self, cluster: AssembledCluster) -> None:
        self.changes = 0
        self.pending: dict[str, Pod] = {}
        self._attempts: Counter[str] = Counter()
        self._kernel = cluster.kernel
        self._scheduler: Scheduler = cluster.scheduler
        self._scheduler.state.dispatcher = Passive()
        self._checked: tuple[int, Backlog] | None = None
        cluster.pod_observers.added.append(self._changed)
        cluster.pod_observers.changed.append(self._changed)
        cluster.pod_observers.deleted.append(self._deleted)
        cluster.api.observe(Node, self._count)

    def backlog(self) -> Backlog:
        """Classify the pending pods. The answer is computed once for each state of the cluster."""
        if self._checked is None or self._checked[0] != self.changes:
            (framework,) = self._scheduler.frameworks.values()
            fitting = [pod for pod in self.pending.values() if framework.schedule(PodView(pod)).node]
            ignored = next((pod.key for pod in fitting if _failure(pod) is None), None)
            has_unmarked = any(_failure(pod) is None for pod in self.pending.values())
            self._checked = self.changes, Backlog(bool(fitting), has_unmarked, ignored)
        return self._checked[1]

    def _count(self, event: object) -> None:
        self.changes += 1

    def _deleted(self, pod: Pod, t_us: int) -> None:
        self.changes += 1
        self.pending.pop(pod.metadata.uid or "", None)
        del self._attempts[pod.metadata.uid or ""]

    def _changed(self, pod: Pod, t_us: int) -> None:
        self.changes += 1
        uid, spec = pod.metadata.uid or "", pod.spec
        before = self.pending.get(uid)
        if spec.node_name or spec.scheduling_gates or pod.metadata.deletion_timestamp or pod.status.phase in FINISHED:
            self.pending.pop(uid, None)
        else:
            self.pending[uid] = pod
        if before is not None and (spec.node_name or _failure(pod) not in (None, _failure(before))):
            self._attempts[uid] += 1
            decision = self._decision(pod, self._attempts[uid])
            self._scheduler.loop.cycle_began = self._kernel.now
            for listener in self._scheduler.on_decision:
                listener(decision)

    def _decision(self, pod: Pod, attempt: int) -> Decision:
        nodes, node = len(self._scheduler.nodes.store), pod.spec.node_name
        decision = Decision(PodView(pod), Outcome.SCHEDULED, self._kernel.now, attempt, nodes, 0, node=node or None)
        if not node and (failure := _failure(pod)) is not None:
            reason, message, decision.nominated_node = failure
            decision.outcome = Outcome.ERROR if reason == "SchedulerError" else Outcome.UNSCHEDULABLE
            _add_reasons(decision, message)
        return decision


def _failure(pod: Pod) -> tuple[str, str, str | None] | None:
    """Return the reason, message and nominated node of the last failed attempt, if there was one."""
    condition = condition_of(pod.status.conditions, "PodScheduled")
    if condition is None or condition.status != "False" or condition.reason == "SchedulingGated":
        return None
    return condition.reason or "", condition.message or "", pod.status.nominated_node_name or None


def _add_reasons(decision: Decision, message: str) -> None:
    """Parse kube-scheduler's ``0/5 nodes are available: 3 Insufficient cpu, 2 ...``; keep any other message whole."""
    match = _FIT_ERROR.fullmatch(message)
    text, decision.post_filter = (match[1], match[2] or "") if match else (message, "")
    prefix, *parts = _COUNTED_REASON.split(text)
    if match and not prefix:
        counted = zip(parts[::2], parts[1::2], strict=True)
        decision.rejections = tuple(Rejection(PLUGIN, reason, int(nodes), True) for nodes, reason in counted)
        decision.evaluated = decision.nodes
    else:
        decision.rejections = (Rejection(PLUGIN, text, decision.nodes, True),)
        decision.pre_filter_reasons = (text,)
