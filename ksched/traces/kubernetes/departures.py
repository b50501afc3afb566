"""Tell from a node's taints and the ends of its pods whether it crashed, was drained or was scaled down.

Sources: cluster-autoscaler/utils/taints, Karpenter's pkg/apis/v1/taints.go and node/termination, and Kubernetes'
pkg/controller/podgc. docs/reference/rules/history-conversion.md states the rules.
"""

from __future__ import annotations

import json
import math
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from ksched.objects import Pod
from ksched.objects.protection import REMOVAL_TAINTS, WAS_BARE, outlasts_scale_down
from ksched.objects.wellknown import UNREACHABLE_TAINT
from ksched.traces.kubernetes.cluster_record import RecordedPod
from ksched.traces.kubernetes.reduction import Json, picked
from ksched.traces.kubernetes.states import RESOLUTION_S
from ksched.traces.replaying.nodes import CORDON_TAINT, EVICTION_US, NOT_READY_TAINT
from ksched.traces.schema import Departure, NodeEventKind

_FAILURE_TAINTS = (
    NOT_READY_TAINT,
    UNREACHABLE_TAINT,
    "node.kubernetes.io/out-of-service",
    "node.cloudprovider.kubernetes.io/shutdown",
    "cloud.google.com/impending-node-termination",
)
EVICTED = "EvictionByEvictionAPI"
_LOST = ("DeletionByTaintManager", "DeletionByPodGC", "TerminationByKubelet")
_TOLERATION_S = EVICTION_US / 1e6
_CLEANUP_S = 120
"""The time in which a kubelet that has returned, or the garbage collector, reports the pods that were lost."""
DRAIN_S = 600
"""The longest time that cluster-autoscaler gives a pod to terminate."""
_PROVISION_S = 900
"""The longest time that cluster-autoscaler waits for a node."""


class _Period(NamedTuple):
    begin: float
    end: float


class NodeLife:
    """A node from its creation to its deletion, in Unix seconds; infinite where they were not observed.

    Args:
        specs: Its ``spec`` from each time on.
        pods: The pods that were bound to it, without those of DaemonSets and static pods.
        observed_until: The last time that is known of the cluster.
    """

    def __init__(
        self,
        begin: float,
        end: float,
        specs: Sequence[tuple[float, Json]],
        pods: Sequence[RecordedPod],
        observed_until: float,
    ) -> None:
        self._begin = begin
        self._end = end
        self._observed_until = observed_until
        self._pods = pods
        self._taints = [(time, _taint_keys(spec)) for time, spec in specs]
        self._removals = self._periods(REMOVAL_TAINTS)
        self._cordons = self._periods((CORDON_TAINT, *REMOVAL_TAINTS))
        # A node registers as not ready.
        self._outages = [period for period in self._periods(_FAILURE_TAINTS) if period.begin > begin + RESOLUTION_S]

    def events(self) -> Iterator[Json]:
        """Yield its crashes and drains, as rows of ``node_events`` with a Unix ``time``."""
        for outage in self._outages:
            time = self._crash_time(outage)
            if time is not None and time < self._end:
                yield {"time": time, "kind": NodeEventKind.CRASH}
        for cordon in self._cordons:
            if evicted := self._evicted(cordon):
                # A node may be cordoned long before it is drained.
                time = max(min(map(_end_of, evicted)), cordon.begin)
                if time >= cordon.end:
                    time = cordon.begin
                yield {"time": time, "kind": NodeEventKind.DRAIN, "value": self._drain_kind(cordon, evicted).value}

    def departure(self) -> Departure:
        """Classify the deletion of the node."""
        if any(outage.end == self._end and self._crash_time(outage) is not None for outage in self._outages):
            return Departure.CRASH
        cordon = next((period for period in self._cordons if period.end == self._end), None)
        if self._has_orphans(cordon):
            return Departure.CRASH
        if cordon is not None:
            return self._drain_kind(cordon, self._evicted(cordon))
        if any(pod.disruption == EVICTED for pod in self._running(self._end - _CLEANUP_S, self._end)):
            return Departure.DRAIN
        return Departure.SCALE_DOWN

    def provisioning(self) -> Json:
        """Return the details that say how long the pod which caused the order waited for the Node, and for its place.

        That is the pod which waited longest: later ones came while the machine was starting.
        """
        waits = [(pod.submit, pod.start) for pod in self._pods if pod.start and pod.submit < self._begin]
        waits = [(submit, start) for submit, start in waits if start - submit <= _PROVISION_S]
        if not waits:
            return {}
        submit, start = min(waits)
        return {"joinSeconds": round(self._begin - submit), "startUpSeconds": round(start - submit)}

    def _periods(self, keys: Collection[str]) -> list[_Period]:
        """List the periods in which the node had one of these taints."""
        periods = []
        since = None
        for time, taints in (*self._taints, (self._end, set[str]())):
            is_tainted = not taints.isdisjoint(keys)
            if is_tainted and since is None:
                since = time
            elif not is_tainted and since is not None:
                periods.append(_Period(since, time))
                since = None
        return periods

    def _running(self, begin: float, end: float) -> list[RecordedPod]:
        """List the pods that were on the node at some time from ``begin`` to ``end``."""
        return [pod for pod in self._pods if pod.start is not None and pod.start < end and _end_of(pod) >= begin]

    def _crash_time(self, outage: _Period) -> float | None:
        """Return when the cluster gave up the pods of a node that was not ready; None if it did not."""
        pods = self._running(outage.begin - RESOLUTION_S, outage.end)
        given_up = min(outage.begin + _TOLERATION_S, outage.end)
        if ends := [_end_of(pod) for pod in pods if _is_lost(pod, outage)]:
            # Without a kubelet, a deleted pod remains until the node returns or is deleted.
            return max(min(ends), outage.begin) if min(ends) < outage.end else given_up
        if any(cordon.begin <= outage.begin < cordon.end for cordon in self._cordons):
            return None  # the machine was shut down on purpose
        if given_up > self._observed_until:
            return None
        is_final = outage.end == self._end and math.isfinite(self._end)
        has_survivors = any(_end_of(pod) > given_up for pod in pods)
        if is_final:
            return self._end if has_survivors else given_up
        return given_up if given_up < outage.end and not has_survivors else None

    def _has_orphans(self, cordon: _Period | None) -> bool:
        """Return whether pods were lost because their node was deleted under them."""
        for pod in self._running(self._end - RESOLUTION_S, self._end):
            if pod.state == "finished" or pod.disruption not in (None, *_LOST):
                continue
            if cordon is None:
                return True
            # Autoscalers leave behind the agents that tolerate their taints.
            is_agent = pod.restarts and self._is_by_autoscaler(cordon)
            if not is_agent and (pod.disruption or _end_of(pod) > self._end + RESOLUTION_S):
                return True
        return False

    def _evicted(self, cordon: _Period) -> list[RecordedPod]:
        """List the pods that were evicted while the node was closed to new ones."""
        pods = self._running(cordon.begin - RESOLUTION_S, cordon.end)
        last = math.inf if cordon.end == self._end else cordon.end + RESOLUTION_S
        ended = [pod for pod in pods if pod.end is not None and pod.end <= last]
        if evicted := [pod for pod in ended if pod.disruption == EVICTED]:
            return evicted
        # No reason was recorded. Unlike users and rollouts, a drain deletes all pods within a short time.
        emptied = max(map(_end_of, pods), default=math.inf)
        is_prompt = emptied <= cordon.begin + DRAIN_S or emptied >= cordon.end - DRAIN_S
        if not is_prompt or emptied > min(cordon.end, self._observed_until) + RESOLUTION_S:
            return []
        deleted = [pod for pod in ended if pod.state == "killed" and pod.disruption is None]
        return [pod for pod in deleted if _end_of(pod) >= emptied - DRAIN_S]

    def _is_by_autoscaler(self, cordon: _Period) -> bool:
        return any(cordon.begin <= removal.begin <= cordon.end for removal in self._removals)

    def _drain_kind(self, cordon: _Period, evicted: Sequence[RecordedPod]) -> Departure:
        """Choose the mildest departure that evicts these pods."""
        if not evicted:
            return Departure.SCALE_DOWN
        if not self._is_by_autoscaler(cordon) or any(map(_is_protected, evicted)):
            return Departure.DRAIN
        if all(pod.restarts for pod in evicted):
            return Departure.SCALE_DOWN
        return Departure.CONSOLIDATION


def _taint_keys(spec: Json) -> set[str]:
    keys = {taint.get("key") for taint in spec.get("taints", ())}
    if spec.get("unschedulable"):
        keys.add(CORDON_TAINT)
    return keys


def _end_of(pod: RecordedPod) -> float:
    return math.inf if pod.end is None else pod.end


def _is_lost(pod: RecordedPod, outage: _Period) -> bool:
    if pod.end is None or pod.end > outage.end + _CLEANUP_S:
        return False
    if pod.disruption is not None:
        return pod.disruption in _LOST
    is_overdue = min(pod.end, outage.end) >= outage.begin + _TOLERATION_S - RESOLUTION_S
    return pod.state == "failed" or (pod.state == "killed" and is_overdue)


def _is_protected(pod: RecordedPod) -> bool:
    metadata = json.loads(pod.metadata)
    if "owner" not in metadata:
        metadata.setdefault("annotations", {})[WAS_BARE] = "true"
    parsed = Pod.model_validate({"metadata": picked(metadata, ["annotations"]), "spec": pod.spec})
    return outlasts_scale_down(parsed, is_job=not pod.restarts)
