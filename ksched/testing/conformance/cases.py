"""Evaluate conformance cases in the format of kube-scheduler's recorded answers.

A case is one cluster and one pod (``evaluate_case``) or one cluster and many pods, one after another
(``evaluate_trajectory``); the form of both is in tests/conformance/data/FORMAT.md. Every plugin is asked through the
framework, on every node, without stopping at the first rejection.
"""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from ksched.errors import InputError
from ksched.framework import Cycle, Framework, TieBreak, load_configuration
from ksched.framework.cache import node_table
from ksched.framework.explain.explain import Explanation, explain
from ksched.framework.listers import Listers
from ksched.framework.status import Code, Status
from ksched.objects import KINDS, Pod, default, parse
from ksched.objects.core.label_keys import merge_label_keys
from ksched.objects.wellknown import FINISHED
from ksched.tables import PodView
from ksched.testing.conformance.agreement import PREEMPTION_PLUGIN

SCHEDULING_GATES = "SchedulingGates"
Case = Mapping[str, Any]

OTHERS = {
    "services": "Service",
    "replicaSets": "ReplicaSet",
    "replicationControllers": "ReplicationController",
    "statefulSets": "StatefulSet",
    "pvs": "PersistentVolume",
    "pvcs": "PersistentVolumeClaim",
    "storageClasses": "StorageClass",
    "csiNodes": "CSINode",
    "csiDrivers": "CSIDriver",
    "csiStorageCapacities": "CSIStorageCapacity",
    "volumeAttachments": "VolumeAttachment",
    "pdbs": "PodDisruptionBudget",
    "resourceClaims": "ResourceClaim",
    "resourceSlices": "ResourceSlice",
    "deviceClasses": "DeviceClass",
}
"""Keys of a case that hold objects beside nodes, pods and namespaces, and their kinds."""


def read_cases(path: Path) -> Iterator[dict[str, Any]]:
    """Read {"case": ..., "expect": ...} lines from a ``.jsonl.gz`` file; raise InputError for a bad line."""
    try:
        with gzip.open(path, "rt", encoding="utf-8-sig") as lines:
            for number, line in enumerate(lines, start=1):
                try:
                    yield json.loads(line)
                except ValueError as error:
                    raise InputError(f"not a JSON object: {error}", where=f"{path}:{number}") from None
    except (OSError, EOFError, UnicodeDecodeError) as error:
        raise InputError(f"cannot be read as gzipped JSON lines: {error}", where=str(path)) from None


class CaseScheduler:
    """The framework of a case's profile over a table of its cluster.

    ``kubernetes`` is the version that is asked.
    """

    def __init__(self, case: Case, *, kubernetes: str | None = None) -> None:
        profile = dict(case.get("profile") or {})
        configuration = load_configuration(
            {"profiles": [profile]}, where=f"case {case.get('id')}: profile", kubernetes=kubernetes
        )
        self._features = configuration.kubernetes.features
        self.table = node_table(self._features)
        self._by_spec: dict[str, Pod] = {}
        for node in case.get("nodes", ()):
            self.table.add_node(_object("Node", node))
        for namespace in case.get("namespaces", ()):
            parsed = _object("Namespace", namespace)
            self.table.namespaces.put(parsed.name, parsed.metadata.labels)
        self.objects = Listers(
            _object(kind, manifest) for key, kind in OTHERS.items() for manifest in case.get(key, ())
        )
        for pod in case.get("pods", ()):
            if pod.get("status", {}).get("phase") not in FINISHED:
                self.place(self.pod(pod), pod["spec"]["nodeName"])
        self.framework = Framework(configuration.profiles[0], self.table, tie_break=TieBreak.NAME, objects=self.objects)
        for pod in case.get("nominatedPods", ()):
            self.framework.nominator.add(self.pod(pod))

    def pod(self, manifest: Mapping[str, Any]) -> PodView:
        """Parse a pod of the case as the api-server would store it."""
        labels = json.dumps(manifest.get("metadata", {}).get("labels")) if "LabelKeys" in str(manifest["spec"]) else ""
        spec = json.dumps(manifest["spec"], sort_keys=True) + labels
        pod = self._by_spec.get(spec)
        if pod is None:
            pod = self._by_spec[spec] = merge_label_keys(_object("Pod", manifest), **self._features.merged_label_keys)
        else:
            # Pods of one template share their spec, as they do in a cluster: signatures go by it.
            bare = _object("Pod", {**manifest, "spec": {}})
            pod = pod.replaced(metadata=bare.metadata, status=bare.status)
        return PodView(pod)

    def place(self, pod: PodView, node: str) -> None:
        """Count ``pod`` on ``node``."""
        self.table.add_pod(pod, node)

    def answer(self, manifest: Mapping[str, Any]) -> dict[str, Any]:
        """Evaluate the pod of ``manifest``, in the form of ``expect``."""
        pod = self.pod(manifest)
        gated = self.framework.pre_enqueue(pod)
        if gated is not None and gated.plugin == SCHEDULING_GATES:
            return {"gated": gated.reasons[0], "feasible": [], "best": [], "preemption": None}
        cycle = self.framework.new_cycle(pod)
        explanation = explain(self.framework, pod, cycle)
        answer: dict[str, Any] = {"preFilter": _pre_filter(explanation)}
        if explanation.pre_filter.status is None:
            answer["filter"] = _filters(explanation)
        rejected = _rejected_by(explanation)
        if rejected:
            answer["rejectedBy"] = rejected
        if explanation.via_nominated:
            answer["viaNominatedNode"] = True
        elif blocked := _blocked(explanation):
            answer["blockedByNominatedPods"] = blocked
        feasible = [explanation.nodes[row] for row in np.flatnonzero(explanation.feasible)]
        answer["feasible"] = sorted(feasible)
        if feasible:
            answer |= _scores(explanation, feasible)
            answer["weights"] = self.weights()
        else:
            self.framework.post_filter(cycle, pod, explanation.decision)
            answer["message"] = explanation.decision.message()
        answer["best"] = _best(answer.get("total", {}))
        answer["preemption"] = None if feasible else self._preemption(cycle, pod)
        return answer

    def _preemption(self, cycle: Cycle, pod: PodView) -> dict[str, Any] | None:
        """Analyse preemption for an unschedulable pod; return None without the plugin."""
        if not any(enabled.plugin.name == PREEMPTION_PLUGIN for enabled in self.framework.profile.points["postFilter"]):
            return None
        helper = self.framework.preemption_helper(cycle, pod)
        cycle.plugin = PREEMPTION_PLUGIN
        analysis = self.framework.plugins[PREEMPTION_PLUGIN].analyse(cycle, pod, helper)
        best = sorted(helper.name(row) for row in analysis.best)
        answer = {
            "eligible": analysis.ineligible is None,
            "potentialNodes": sorted(helper.name(row) for row in analysis.rows),
            "candidates": sorted(
                (
                    {
                        "node": helper.name(candidate.row),
                        "victims": [_victim(victim, pod) for victim in candidate.victims],
                        "numPDBViolations": candidate.violations,
                    }
                    for candidate in analysis.candidates
                ),
                key=lambda candidate: str(candidate["node"]),
            ),
            "nodeStatus": {helper.name(row): _verdict(status) for row, status in sorted(analysis.statuses)},
            "bestNodes": best,
            "nominatedNode": best[0] if best else None,
        }
        if analysis.ineligible is not None:
            answer["ineligibleReason"] = analysis.ineligible
        if analysis.decided_by:
            answer["decidedBy"] = analysis.decided_by
        return answer

    def weights(self) -> dict[str, int]:
        """Weight of every enabled Score plugin."""
        points = self.framework.profile.points["score"]
        return {enabled.plugin.name: enabled.weight for enabled in sorted(points, key=lambda e: e.plugin.name)}


def evaluate_case(case: Case, *, kubernetes: str | None = None) -> dict[str, Any]:
    """Evaluate a single decision, in the form of ``expect``."""
    return {"id": case.get("id"), **CaseScheduler(case, kubernetes=kubernetes).answer(case["pod"])}


def evaluate_trajectory(case: Case, *, kubernetes: str | None = None) -> Iterator[dict[str, Any]]:
    """Place the pods of ``case["sequence"]`` in turn, and yield the answers in the form of ``expect["steps"]``."""
    scheduler = CaseScheduler(case, kubernetes=kubernetes)
    for manifest in case["sequence"]:
        pod = scheduler.pod(manifest)
        decision = scheduler.framework.schedule(pod, top=scheduler.table.n)
        step: dict[str, Any] = {"pod": pod.name, "feasible": decision.feasible, "best": [], "node": decision.node}
        if decision.score is not None:
            step["best"] = sorted(c.node for c in decision.top if c.total == decision.score)
            step["total"] = decision.score
        yield step
        if decision.node is not None:
            scheduler.place(pod, decision.node)


def _object(kind: str, manifest: Mapping[str, Any]) -> Any:
    return default(parse({**manifest, "apiVersion": KINDS[kind].API_VERSION, "kind": kind}, where=kind))


def _pre_filter(explanation: Explanation) -> dict[str, Any]:
    outcome = explanation.pre_filter
    names = None if outcome.node_names is None else sorted(outcome.node_names)
    answer: dict[str, Any] = {"code": Code.SUCCESS.value, "nodeNames": names, "skipped": sorted(outcome.skipped)}
    if outcome.status is not None:
        answer |= {
            "code": outcome.status.code.value,
            "reason": ", ".join(outcome.status.reasons),
            "plugin": outcome.status.plugin,
        }
    return answer


def _filters(explanation: Explanation) -> dict[str, dict[str, Any]]:
    return {
        plugin: {
            explanation.nodes[row]: _verdict(statuses[row]) for row in np.flatnonzero(explanation.considered).tolist()
        }
        for plugin, statuses in sorted(explanation.statuses.items())
    }


def _verdict(status: Status | None) -> dict[str, Any] | None:
    return None if status is None else {"code": status.code.value, "reasons": sorted(status.reasons)}


def _rejected_by(explanation: Explanation) -> dict[str, str]:
    """Return the first plugin, in the order filters run, that rejects each node."""
    if explanation.pre_filter.status is not None:
        return dict.fromkeys(sorted(explanation.nodes), explanation.pre_filter.status.plugin)
    if explanation.via_nominated:
        return {}
    rejected = {}
    for row in np.flatnonzero(explanation.considered & ~explanation.feasible).tolist():
        blocked = explanation.blocked.get(row)
        rejected[explanation.nodes[row]] = (
            blocked.plugin
            if blocked is not None
            else next(name for name, statuses in explanation.statuses.items() if statuses[row])
        )
    if explanation.nominated_status is not None:
        rejected[explanation.pod.pod.status.nominated_node_name or ""] = explanation.nominated_status.plugin
    return dict(sorted(rejected.items()))


def _blocked(explanation: Explanation) -> list[str]:
    """List the nodes that are infeasible only because of nominated pods."""
    return sorted(
        explanation.nodes[row]
        for row in explanation.blocked
        if explanation.considered[row] and not any(statuses[row] for statuses in explanation.statuses.values())
    )


def _victim(victim: PodView, preemptor: PodView) -> str:
    return victim.name if victim.namespace == preemptor.namespace else victim.key


def _scores(explanation: Explanation, feasible: Sequence[str]) -> dict[str, Any]:
    def by_node(values: Any) -> dict[str, int]:
        return dict(sorted(zip(feasible, values.tolist(), strict=True)))

    return {
        "scoreSkipped": sorted(explanation.skipped_scores),
        "scoreRaw": {detail.plugin: by_node(detail.raw) for detail in explanation.scores},
        "scoreNormalized": {detail.plugin: by_node(detail.normalized) for detail in explanation.scores},
        "total": by_node(explanation.totals),
    }


def _best(total: Mapping[str, int]) -> list[str]:
    return sorted(node for node, points in total.items() if points == max(total.values()))
