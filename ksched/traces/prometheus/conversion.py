"""Read the series of a cluster, and turn them into the changes that a history is built from.

A pod ends when its containers completed, even if it lingered. A pod that vanished ends half an interval after its last
scrape. A pod in the last scrape still runs.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from ksched.common import nouns
from ksched.common.times import unix_timestamp
from ksched.errors import InputError
from ksched.objects.manifests import no_collections
from ksched.objects.wellknown import DISRUPTION_TARGET, FAILED, SUCCEEDED
from ksched.traces.formats.raw_files import provenance
from ksched.traces.kubernetes.cluster_record import NODE_BOUND, ClusterRecord, RecordedPod
from ksched.traces.kubernetes.departures import EVICTED
from ksched.traces.kubernetes.history import History, gap_warning
from ksched.traces.kubernetes.initial_state import read_snapshot
from ksched.traces.kubernetes.reduction import Json
from ksched.traces.kubernetes.states import RESOLUTION_S
from ksched.traces.prometheus.client import Access, Client
from ksched.traces.prometheus.coverage import Coverage, find_coverage
from ksched.traces.prometheus.evictions import Disruption, Evictions, Life
from ksched.traces.prometheus.losses import warn_of_metrics, warn_of_nodes, warn_of_pods, warn_of_types
from ksched.traces.prometheus.measuring import Measuring
from ksched.traces.prometheus.names import Names
from ksched.traces.prometheus.node_manifests import NodeManifests
from ksched.traces.prometheus.node_series import NodeSeries
from ksched.traces.prometheus.pod_manifests import PodManifests
from ksched.traces.prometheus.pod_series import DELETIONS, REQUESTS, PodSeries, SeenPod, SeriesOwner
from ksched.traces.prometheus.queries import Queries
from ksched.traces.prometheus.spelling import Spelling
from ksched.traces.prometheus.workload_series import AutoscalerSeries, deployment_specs
from ksched.traces.schema import PROMETHEUS_SOURCE
from ksched.traces.trace import Trace

_DEFAULT_GRACE_S = 30


def _ignore(text: str) -> None:
    pass


class Progress(NamedTuple):
    """Receives what was found on the server, and how far the conversion is."""

    found: Callable[[str], object] = _ignore
    step: Callable[[str], object] = _ignore


def read_prometheus(
    url: str,
    *,
    initial: Path | None = None,
    since: str | None = None,
    until: str | None = None,
    selectors: Sequence[str] = (),
    access: Access | None = None,
    usage: bool = True,
    name: str = "history",
    progress: Progress | None = None,
) -> Trace:
    """Build the history of a cluster from a server. :func:`find_coverage` describes ``since`` and ``until``.

    Raises:
        InputError: The snapshot is invalid, or the server gives no complete history of one cluster.
    """
    progress = progress or Progress()
    record = ClusterRecord()
    with closing(Client(url, access or Access(), progress.step)) as client:
        snapshot = [] if initial is None else read_snapshot(initial, record)
        queries = Queries(client, selectors, Spelling(snapshot))
        names = Names(snapshot, record.objects.node_pools.label_keys())
        progress.step(f"looking for kube-state-metrics at {client.address}")
        coverage = find_coverage(queries, since, until)
        progress.found(f"found {coverage}")
        pods = PodSeries(queries, coverage)
        nodes = NodeSeries(queries, coverage, names)
        autoscalers = AutoscalerSeries(queries)
        measuring = Measuring(queries, coverage, reads_usage=usage)
        pieces = coverage.span.pieces()
        for number, piece in enumerate(pieces, 1):
            with no_collections():
                pods.read(piece)  # first, since they identify the answers that were kept
                nodes.read(piece)
                autoscalers.read(piece)
                measuring.read(piece)
            counts = f"{nouns.count(len(pods.pods), 'pod', ',')}, {nouns.count(len(nodes.nodes), 'node', ',')}"
            progress.step(f"read {number} of {len(pieces)}, until {unix_timestamp(piece.end)}: {counts}")
        nodes.finish()
        if usage:
            record.deployment_specs = deployment_specs(queries, coverage)
    if queries.resumed:
        progress.found(f"resumed with {nouns.count(queries.resumed, 'answer', ',')} of an earlier attempt")
    queries.forget()
    if REQUESTS not in pods.metrics and not snapshot:
        hint = "give a snapshot with --initial, or let Prometheus keep this metric"
        raise InputError(f"has no samples of {REQUESTS}", where=client.address, hint=hint)
    record.autoscaled = autoscalers.autoscaled()
    history = _HistoryOfSeries(record, coverage, pods, nodes, snapshot, names).build(measuring)
    if not record.pods:
        raise InputError("has no pod that ran or waited in this range", where=client.address)
    sources = provenance(__name__, *filter(None, [initial]))
    record.changes[f"read {coverage}"] = 1
    return history.trace(name, {"source": PROMETHEUS_SOURCE, **sources})


@dataclass(slots=True, eq=False)
class _Job:
    """A Job, as its pods show it. ``newest_pod`` is when the last of them was created."""

    owner: SeriesOwner
    uid: str
    newest_pod: float = -math.inf
    exists_until: float = -math.inf
    lives: list[Life] = field(default_factory=list)


class _HistoryOfSeries:
    """Adds the pods and nodes of the series to a history."""

    def __init__(
        self,
        record: ClusterRecord,
        coverage: Coverage,
        pods: PodSeries,
        nodes: NodeSeries,
        snapshot: Sequence[Json],
        names: Names,
    ) -> None:
        self._history = History(coverage.begin, record)
        self._history.end = coverage.end
        self._coverage = coverage
        self._pods = pods
        self._metrics = pods.metrics | nodes.metrics
        self._has_snapshot = bool(snapshot)
        self._nodes = nodes
        self._pod_manifests = PodManifests(pods, snapshot, names)
        self._node_manifests = NodeManifests(nodes, snapshot, names, coverage)
        self._job_of: dict[str, _Job] = {}
        """By the uid of a pod."""
        self._rows: list[tuple[SeenPod, RecordedPod]] = []

    def build(self, measuring: Measuring) -> History:
        """Add everything, and warn of what is missing."""
        record = self._history.record
        # A name is free for the next pod only when the last one has ended, so the order matters.
        pods = sorted(self._pods.pods.values(), key=lambda pod: (self._created(pod), pod.namespace, pod.name, pod.uid))
        self._find_jobs(pods)
        lives = [(pod, self._life(pod)) for pod in pods]
        disruptions = Evictions(lives, self._nodes, self._coverage).find()
        measuring.match(lives)
        kept = []
        unmatched = []
        for pod, life in lives:
            if life.end is not None and life.end <= self._coverage.begin:
                continue
            kept.append(pod)
            pod.containers = pod.containers or measuring.containers(pod)
            manifest, is_matched = self._pod_manifests.manifest(pod)
            if not is_matched:
                unmatched.append(pod)
                self._infer_tolerations(pod, manifest, life)
            with record.reading_pod(pod.namespace, pod.name):
                self._add_pod(pod, manifest, life, disruptions.get(pod.uid))
        for pod, row in self._rows:
            measuring.attach(pod, row)
        self._add_owners(kept)
        self._node_manifests.add_to(self._history.nodes)
        warn_of_pods(record, kept, unmatched, has_snapshot=self._has_snapshot)
        if self._has_snapshot:
            warn_of_nodes(record, self._node_manifests.guesses)
        warn_of_types(record, self._node_manifests.guesses)
        warn_of_metrics(record, self._metrics, kept, unmatched)
        measuring.report(record)
        if gaps := self._coverage.gaps:
            record.warn("recording-gaps", gap_warning("the scrapes have", gaps), count=len(gaps))
        return self._history

    # -- times ------------------------------------------------------------------------------------------------

    def _created(self, pod: SeenPod) -> float:
        if pod.created is not None:
            return pod.created
        appeared = min(pod.first_seen, self._coverage.end) - self._coverage.interval_s / 2
        if self._coverage.is_first(pod.first_seen):
            appeared = self._coverage.begin - RESOLUTION_S
        # Most pods are bound at once, so an earlier estimate would invent waits.
        bound = pod.scheduled or pod.started
        if bound is not None and bound < pod.first_seen + RESOLUTION_S:
            return bound
        return appeared

    def _bound(self, pod: SeenPod) -> float | None:
        if not pod.node:
            return None
        if self._metrics.isdisjoint(("kube_pod_status_scheduled_time", "kube_pod_start_time")):
            return self._created(pod)
        return pod.scheduled or pod.started

    def _life(self, pod: SeenPod) -> Life:
        restarts = self._pod_manifests.restart_policy(pod) == "Always"
        created = self._created(pod)
        bound = self._bound(pod)
        half = self._coverage.interval_s / 2
        phase = pod.phase
        if "kube_pod_status_phase" not in self._metrics and pod.completed and not restarts:
            phase = SUCCEEDED
        if phase:
            end = pod.completed or min(pod.first_seen_ended, self._coverage.end) - half
            end = max(end, bound or created)
            # The containers of a service end only when they are stopped. A pod that lingered was not deleted then.
            is_stopped = restarts or (phase == FAILED and pod.deadline is not None)
            if is_stopped and pod.last_seen < end + self._coverage.interval_s:
                return Life(created, bound, end, phase, min(self._stopped_after(pod), end))
            return Life(created, bound, end, phase)
        last_seen = max(pod.last_seen, bound or created)
        if self._coverage.is_last(last_seen):
            return Life(created, bound, None, "")
        end = last_seen + half
        if pod.deadline is not None and pod.deadline > last_seen:
            end = min(end, (last_seen + pod.deadline) / 2)
        # A Job keeps its finished pods until it ends, so one that vanished before a later one came was deleted.
        job = self._job_of.get(pod.uid)
        is_replaced = job is not None and job.newest_pod > last_seen
        is_deleted = restarts or bound is None or pod.deadline is not None or is_replaced
        if is_deleted:
            return Life(created, bound, end, "", self._stopped_after(pod))
        return Life(created, bound, end, SUCCEEDED)

    def _stopped_after(self, pod: SeenPod) -> float:
        """Return the earliest time at which the deletion of a pod may have begun."""
        if DELETIONS in self._metrics:
            return min(pod.first_seen_deleted - self._coverage.interval_s, pod.last_seen)
        grace_s = self._pod_manifests.example_field(pod, "terminationGracePeriodSeconds")
        return pod.last_seen - float(grace_s or _DEFAULT_GRACE_S)

    def _find_jobs(self, pods: Sequence[SeenPod]) -> None:
        """Tell apart the Jobs of one name, whose series have no uid: the pods of the earlier one are gone."""
        latest: dict[SeriesOwner, _Job] = {}
        for pod in pods:
            if pod.owner is None or pod.owner.kind != "Job":
                continue
            created = self._created(pod)
            job = latest.get(pod.owner)
            if job is None or job.exists_until < created:
                job = latest[pod.owner] = _Job(pod.owner, uid=f"job-of-{pod.uid}")
            job.newest_pod = created
            # A pod that vanished before its end may have been deleted, and is then replaced.
            delay = 0 if pod.phase else 2 * self._coverage.interval_s
            job.exists_until = max(job.exists_until, pod.last_seen + delay)
            self._job_of[pod.uid] = job

    # -- objects ----------------------------------------------------------------------------------------------

    def _infer_tolerations(self, pod: SeenPod, manifest: Json, life: Life) -> None:
        """Without the metric, a pod tolerates at least the taints that would have kept it off its node."""
        if "kube_pod_tolerations" not in self._metrics and life.bound is not None:
            taints = [
                taint for taint in self._node_manifests.lasting_taints(pod.node) if taint.effect != "PreferNoSchedule"
            ]
            manifest["spec"]["tolerations"] = [{"key": taint.key, "operator": "Exists"} for taint in taints]

    def _add_pod(self, pod: SeenPod, manifest: Json, life: Life, disruption: Disruption | None) -> None:
        history = self._history
        metadata = manifest["metadata"]
        metadata["creationTimestamp"] = unix_timestamp(life.created, micro=True)
        if job := self._job_of.get(pod.uid):
            metadata["ownerReferences"][0]["uid"] = job.uid
            job.lives.append(life)
        if pod.owner is not None and pod.owner.kind in NODE_BOUND:
            if life.bound is None:  # the series do not say which node it is for
                history.drops["pods of DaemonSets that never got their node"] += 1
                return
            manifest["spec"]["nodeName"] = pod.node
        if life.created > history.begin:
            history.create_pod(life.created, manifest)
        else:
            history.find_pod(history.begin, manifest)
        self._rows.append((pod, history.record.pods[-1]))
        identity = {"metadata": {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid}}
        if life.bound is not None:
            history.bind_pod(life.bound, identity, pod.node)
            self._node_manifests.note_pod(pod.node, manifest, pod.last_seen)
        self._end_pod(pod, identity, life, disruption)

    def _end_pod(self, pod: SeenPod, identity: Json, life: Life, disruption: Disruption | None) -> None:
        end = life.end
        if end is None:
            return
        reason = pod.disruption
        # Its deletion may have begun right after its last scrape, and its replacement too.
        stopped = min(pod.last_seen, end)
        if disruption is not None:
            reason = disruption.reason
            stopped = min(stopped, disruption.replaced)
            if not life.phase:  # it was there until it was replaced
                end = max(end, min(disruption.replaced, self._coverage.scrape_after(pod.last_seen) - RESOLUTION_S))
        if reason == EVICTED and not pod.disruption:
            self._history.record.changes["taken as evicted: deleted from a node that was drained, and replaced"] += 1
            self._node_manifests.note_drain(pod.node, stopped)
        status: Json = {}
        if reason:
            status["conditions"] = [{"type": DISRUPTION_TARGET, "status": "True", "reason": reason}]
        is_stopped = pod.deadline is not None and life.phase == FAILED
        if not life.phase or is_stopped or disruption is not None:
            self._history.update_pod(stopped, {**identity, "status": status}, is_deletion=True)
        self._history.update_pod(end, {**identity, "status": {**status, "phase": life.phase or FAILED}})

    def _add_owners(self, pods: Sequence[SeenPod]) -> None:
        """Add the ReplicaSets that are gone, and the Jobs. A Job arrives with its first pod."""
        objects = self._history.record.objects
        for owner in dict.fromkeys(pod.owner for pod in pods if pod.owner and pod.owner.kind == "ReplicaSet"):
            parent = self._pod_manifests.parent(owner)
            if parent is not None and objects.get(*owner) is None:
                metadata = {"name": owner.name, "namespace": owner.namespace}
                references = [self._pod_manifests.reference(parent)]
                objects.add(
                    {
                        "apiVersion": "apps/v1",
                        "kind": owner.kind,
                        "metadata": {**metadata, "ownerReferences": references},
                    }
                )
        for job in dict.fromkeys(self._job_of.values()):
            parent = self._pod_manifests.parent(job.owner)
            if parent is not None and parent.kind == "CronJob":
                self._history.record.cron_jobs[job.owner.namespace, job.owner.name] = parent.name
            if job.lives and job.owner in self._pods.parallelism:
                self._add_job(job)

    def _add_job(self, job: _Job) -> None:
        created = job.lives[0].created
        metadata = {"name": job.owner.name, "namespace": job.owner.namespace, "uid": job.uid}
        metadata["creationTimestamp"] = unix_timestamp(created, micro=True)
        spec = {"parallelism": self._pods.parallelism[job.owner]}
        manifest = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}
        self._history.submissions.update(created, manifest)
        ended = max(life.end or math.inf for life in job.lives)
        if math.isfinite(ended):
            self._history.submissions.delete(ended, manifest)
