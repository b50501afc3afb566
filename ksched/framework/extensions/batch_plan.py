"""Batch placement: plans that a profile's Place plugin makes for several pending pods.

A plan replaces only the node search. Each pod has its own scheduling cycle, with every filter, reservation and permit;
the filters run only on the planned node. If they reject it, a new plan is made.
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ksched.errors import PluginError
from ksched.framework.decide.evaluation import Filtered
from ksched.framework.decide.plain import Evaluation
from ksched.framework.decide.verdicts import PASSES, Verdict
from ksched.framework.events import NODE, POD, Action, ClusterEvent, EventToRegister
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.pod_groups import GroupName
from ksched.framework.queue import Place, QueuedPod
from ksched.framework.queue_view import Batch
from ksched.framework.status import Code
from ksched.tables import GROUPS, USAGE, NodeView, PodView
from ksched.tables.arrays import BoolArray

if TYPE_CHECKING:
    from ksched.framework.framework import Framework


ROOM = (
    EventToRegister(ClusterEvent(POD, Action.DELETE | Action.UPDATE_POD_SCALE_DOWN)),
    EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE_NODE)),
)
"""Default requeueing events for a pod that a plan left out: those that free capacity."""


class _StateVersion(NamedTuple):
    """The version of a plan's inputs; equal versions give equal plans."""

    now: int
    structure: int
    nodes: int
    usage: int


class BatchPlan:
    """The latest plan of a framework, followed pod by pod."""

    def __init__(self, framework: Framework, plugin: PluginRecord) -> None:
        self._framework = framework
        self.plugin = plugin
        """The Place plugin."""
        self._nodes: dict[str, str] = {}
        """Planned node name by uid for pods not yet attempted; "" for none yet."""
        self._left_out: set[str] = set()
        """Pods that wait for no other reason than that a plan left them out: they are in every later one."""
        self._version: _StateVersion | None = None
        """State version of the latest plan, including the pods it has placed since."""

    def resume(self, other: BatchPlan) -> None:
        """Continue with a copy of another framework's plan."""
        self._nodes, self._left_out, self._version = dict(other._nodes), set(other._left_out), other._version

    def search(self, evaluation: Evaluation) -> Filtered:
        """Filter the pod's planned node; no node is feasible if the plan leaves the pod out."""
        uid = evaluation.pod.uid
        self._left_out.discard(uid)
        node_name, misfit = self._nodes.pop(uid, None), False
        if node_name:
            found = self._filter_node(evaluation, node_name)
            if found is not None:
                return found
            misfit = True
        if node_name is None or misfit or not self._is_current(evaluation):
            node_name = self._make(evaluation)
            found = self._filter_node(evaluation, node_name) if node_name else None
            if found is not None:
                return found
            misfit = misfit or bool(node_name)
        return self._without_node(evaluation, misfit)

    def _filter_node(self, evaluation: Evaluation, node_name: str) -> Filtered | None:
        """Filter only the planned node; return None if it is infeasible."""
        table, allowed = self._framework.table, evaluation.outcome.node_names
        if node_name not in table.index or (allowed is not None and node_name not in allowed):
            return None
        found = self._framework.filter_rows(evaluation, table.row(node_name))
        if not found.count:
            return None
        if self._version is not None:
            self._version = self._version._replace(usage=self._version.usage + 1)  # once the pod is placed
        return found

    def _without_node(self, evaluation: Evaluation, misfit: bool) -> Filtered:
        """Determine why the pod gets no node: the filters reject all, or else the plan leaves it out.

        ``misfit``: the filters rejected the planned node. Such a pod waits for an event like any other; in a later plan
        it would only be planned and rejected again.
        """
        framework = self._framework
        found = framework.search(evaluation)
        if not found.count:
            return found
        if not misfit:
            self._left_out.add(evaluation.pod.uid)
        reason = f"node(s) were left out by the plan of {self.plugin.name}"
        order = len(framework.deciding.filters)
        left_out = framework.verdicts.id(
            Verdict(self.plugin.name, Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,), order)
        )
        numbers = {left_out if verdict == PASSES else verdict: n for verdict, n in found.nodes_by_verdict.items() if n}
        # Exclude all nodes from PostFilter: a feasible pod that must wait triggers no preemption.
        n = framework.table.n
        nowhere = np.full(n, left_out, dtype=np.int32)
        return Filtered(np.arange(n), nowhere, np.zeros(n, dtype=np.bool_), 0, numbers)

    def events(self) -> dict[str, list[EventToRegister]]:
        """Return requeueing events for left-out pods, unless the plugin also rejects pods elsewhere."""
        rejecting = ("pre_enqueue", "pre_filter", "filter", "reserve", "permit")
        return {} if self.plugin.hooks.intersection(rejecting) else {self.plugin.name: [*ROOM]}

    # -- making a plan --------------------------------------------------------------------------------------

    def _current_version(self, evaluation: Evaluation) -> _StateVersion:
        table = self._framework.table
        nodes = sum(table.logs[group].position for group in GROUPS if group != USAGE)
        return _StateVersion(evaluation.cycle.time_ns, table.structure, nodes, table.logs[USAGE].position)

    def _is_current(self, evaluation: Evaluation) -> bool:
        """Return whether the plan still holds. Time alone does not outdate it while pods await their planned nodes.

        Otherwise, if cycles take time, each pod that is left out could make a plan that leaves out the next one.
        """
        version, queue = self._current_version(evaluation), self._framework.pods.queue
        if self._version is None or queue is None or version.now == self._version.now:
            return version == self._version
        planned = (queue.find(uid) for uid, name in self._nodes.items() if name)
        is_under_way = any(queued is not None and queued.place is Place.ACTIVE for queued in planned)
        return is_under_way and version._replace(now=self._version.now) == self._version

    def _make(self, evaluation: Evaluation) -> str:
        """Request a new plan and return the current pod's node."""
        cycle, table = evaluation.cycle, self._framework.table
        waiting = self._batch(evaluation)
        pods = Batch(waiting, cycle.time_ns, lambda pod: self._query_fitting(evaluation, pod))
        cycle.plugin = self.plugin.name
        result = self.plugin.call("place", cycle, pods, NodeView(table))
        rows = checked_rows(self.plugin, result, len(pods), table.n)
        names = [table.nodes[row].name if row >= 0 else "" for row in rows]
        self._nodes = {pod.uid: name for pod, name in zip(pods.pods[1:], names[1:], strict=True)}
        self._version = self._current_version(evaluation)
        cycle.activate(
            [
                queued.pod.uid
                for (_, queued), name in zip(waiting[1:], names[1:], strict=True)
                if name and queued.place is not Place.ACTIVE
            ]
        )
        return names[0]

    def _batch(self, evaluation: Evaluation) -> list[tuple[str, QueuedPod]]:
        pod, cycle, queue = evaluation.pod, evaluation.cycle, self._framework.pods.queue
        if queue is not None:
            self._left_out = {uid for uid in self._left_out if queue.find(uid) is not None}
        queued = queue.find(pod.uid) if queue is not None else None
        if queued is None:
            queued = QueuedPod(pod, cycle.time_ns)
            queued.attempts = cycle.attempt
        # A pod group is scheduled together, outside the queue: planning with other pods would split it.
        size = 1 if GroupName.of(pod) is not None else self.plugin.batch_size
        others = (one for one in queue.waiting() if self._may_be_placed(one[1], pod)) if queue is not None else ()
        return [("next", queued), *islice(others, max(size - 1, 0))]

    def _may_be_placed(self, queued: QueuedPod, first: PodView) -> bool:
        """Return whether a pod can be planned: it has this scheduler and awaits no gate, event or error back-off."""
        if queued.pod.scheduler_name != first.scheduler_name or queued.pod.uid == first.uid:
            return False
        if queued.place is Place.BACKOFF:
            return bool(queued.plugins)
        return queued.place is Place.ACTIVE or (
            queued.place is Place.UNSCHEDULABLE and queued.pod.uid in self._left_out
        )

    def _query_fitting(self, current: Evaluation, pod: PodView) -> BoolArray:
        """Answer the Place plugin's query, and hand the cycle back to it from the filters."""
        with self._framework.objects.plugin_values.paused():
            passes = self._fitting(current, pod)
        current.cycle.plugin = self.plugin.name
        return passes

    def _fitting(self, current: Evaluation, pod: PodView) -> BoolArray:
        """Return the nodes that are currently feasible for a pod, bool[n]."""
        framework, evaluation = self._framework, current
        if pod.uid != current.pod.uid:
            evaluation = framework.evaluation(pod, framework.new_cycle(pod, now=current.cycle.time_ns))
            evaluation.pre_filter()
        outcome = evaluation.outcome
        if outcome.status is not None:
            return np.zeros(framework.table.n, dtype=np.bool_)
        passes: BoolArray = evaluation.filter().first == PASSES
        if framework.nominator.concerns(pod):
            passes &= framework.nominated_verdicts(evaluation) == PASSES
        if outcome.node_names is not None:
            passes &= np.isin(framework.table.names(), list(outcome.node_names))
        return passes


def checked_rows(plugin: PluginRecord, answer: Any, pods: int, nodes: int) -> list[int]:
    """Validate a Place result; raise PluginError unless it has one valid row per pod."""
    rows = np.asarray(answer)
    if rows.shape != (pods,) or rows.dtype.kind not in "iu":
        got = type(answer).__name__ if rows.dtype == np.object_ else f"{rows.dtype}{list(rows.shape)}"
        raise PluginError(
            f"plugin {plugin.name}: place returned {got}, expected int64[{pods}]",
            hint="return a row of nodes for each pod, -1 for none yet: np.full(len(pods), -1) to begin with",
        )
    if pods and (rows.min() < -1 or rows.max() >= nodes):
        invalid = int(rows[(rows < -1) | (rows >= nodes)][0])
        raise PluginError(
            f"plugin {plugin.name}: place returned the row {invalid}, and there are {nodes} nodes",
            hint=f"rows are 0 to {nodes - 1}, and -1 is for a pod that gets no node yet",
        )
    return [int(row) for row in rows]
