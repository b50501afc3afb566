"""Word what a history from Prometheus lacks. Every answer about the trace repeats these warnings."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from ksched.common import nouns
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.prometheus.node_series import ALLOCATABLE
from ksched.traces.prometheus.pod_series import REQUESTS, SeenPod

_NAMED = 3
_OF_SPECS = "affinities, spread constraints, host ports, volumes and pod-level requests"


@dataclass
class NodeGuesses:
    """The names of the nodes that the snapshot lacks, by what was guessed of them.

    Attributes:
        copied: Those that got the labels of a node of their size and purpose.
        unmatched: The others.
        capacity: The CPU of every node, times the length of its life.
        has_types: Whether any node has an instance type.
    """

    copied: list[str] = field(default_factory=list)
    unmatched: list[str] = field(default_factory=list)
    of_type: list[str] = field(default_factory=list)
    without_type: list[str] = field(default_factory=list)
    of_capacity_type: list[str] = field(default_factory=list)
    capacity: dict[str, float] = field(default_factory=dict)
    has_types: bool = False


def warn_of_pods(
    record: ClusterRecord, pods: Sequence[SeenPod], unmatched: Sequence[SeenPod], *, has_snapshot: bool
) -> None:
    """Count the pods whose specs are unknown."""
    if not has_snapshot:
        text = (
            f"there was no snapshot, so all {len(pods):,} pods lack their {_OF_SPECS}. Priorities and disruption "
            "budgets are missing, and so are labels and node selectors unless kube-state-metrics exports them"
        )
        hint = "run `ksched snapshot -o cluster.json`, and convert again with --initial cluster.json"
        record.warn("no-initial-state", text, count=len(pods), hint=hint)
    elif unmatched:
        by_namespace = Counter(pod.namespace for pod in unmatched)
        most = [f"{count:,} in {namespace}" for namespace, count in by_namespace.most_common()]
        text = (
            f"{len(unmatched):,} of {len(pods):,} pods have no match in the snapshot ({nouns.first_of(most, _NAMED)}), "
            f"and lack their {_OF_SPECS}"
        )
        names = [f"{pod.namespace}/{pod.name}" for pod in unmatched]
        record.warn("unmatched-pods", text, count=len(unmatched), names=names)
    if record.objects.every("ClusterQueue"):
        text = "Prometheus has no Workloads of Kueue, so jobs arrive with their first pods, after their wait for quota"
        record.warn("no-submissions", text, hint="use `ksched record`")


def warn_of_nodes(record: ClusterRecord, guesses: NodeGuesses) -> None:
    """Count the nodes that the snapshot lacks."""
    if copied := guesses.copied:
        text = (
            f"nodes that are not in the snapshot ({len(copied):,}, such as {copied[0]}) get the labels of similar ones"
        )
        record.warn("copied-nodes", text, count=len(copied), names=copied)
    if unmatched := guesses.unmatched:
        text = (
            f"nodes that resemble none in the snapshot ({len(unmatched):,}, such as {unmatched[0]}) have only the "
            "labels that the series show, that their pods required, or that nodes of other sizes or pools suggest"
        )
        record.warn("unmatched-nodes", text, count=len(unmatched), names=unmatched)


def warn_of_types(record: ClusterRecord, guesses: NodeGuesses) -> None:
    """State the share of the capacity whose price rests on a guess."""
    total = sum(guesses.capacity.values())
    if not (guesses.has_types and total):
        return
    subjects = {
        "the instance type is a guess": guesses.of_type,
        "the instance type is unknown": guesses.without_type,
        "spot or on-demand is a guess": guesses.of_capacity_type,
    }
    parts = []
    for subject, names in subjects.items():
        if names:
            share = sum(guesses.capacity[name] for name in names) / total
            parts.append(f"{subject} for {share:.1%} of the core-hours ({nouns.count(len(names), 'node', ',')})")
    if parts:
        names = sorted({name for own in subjects.values() for name in own})
        text = (
            f"{'; '.join(parts)}. To keep the labels of nodes that leave, start kube-state-metrics with "
            "--metric-labels-allowlist=nodes=[*], or scrape Karpenter's metrics"
        )
        record.warn("guessed-instance-types", text, count=len(names), names=names)


def warn_of_metrics(
    record: ClusterRecord, present: Collection[str], pods: Sequence[SeenPod], unmatched: Sequence[SeenPod]
) -> None:
    """Name the metrics that had no sample, although these pods must have had one."""
    effects = {
        "kube_pod_created": "pods arrive when they were first seen or bound, which hides waits",
        "kube_pod_status_phase": "a pod that does not restart ends with its completion time, or when it vanished",
        REQUESTS: "pods have the requests in the snapshot, or none",
        ALLOCATABLE: "nodes have their size in the snapshot, or their capacity",
        "kube_node_created": "nodes join when they were first seen",
    }
    if any(pod.node for pod in pods):
        effects["kube_pod_status_scheduled_time"] = "pods are bound at their start time, or else at once"
    if any(pod.phase for pod in pods):
        effects["kube_pod_completion_time"] = "pods end when their phase changed, to within a scrape"
    if unmatched:
        effects["kube_pod_tolerations"] = "a pod without a match tolerates only what its node required"
    kinds = {pod.owner.kind for pod in pods if pod.owner is not None}
    if "ReplicaSet" in kinds:
        effects["kube_replicaset_owner"] = "Deployments are guessed from names"
    if "Job" in kinds:
        effects["kube_job_owner"] = "CronJobs are guessed from names"
    missing = [metric for metric in effects if metric not in present]
    if missing:
        listed = "; ".join(f"{metric} ({effects[metric]})" for metric in missing)
        text = f"Prometheus lacks {nouns.count(len(missing), 'metric')}: {listed}"
        record.warn("missing-metrics", text, count=len(missing), names=missing)
