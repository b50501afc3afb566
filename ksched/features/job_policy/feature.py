"""Connect the schedulers' job level to a replay, and record the table ``job_events``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, cast

import pyarrow as pa
from pydantic import Field

from ksched.cluster.cluster import Cluster
from ksched.cluster.controllers.jobs.failures import is_suspended
from ksched.cluster.scheduler.job_level import JobLevel
from ksched.cluster.scheduler.job_reports import JobEvent
from ksched.cluster.scheduler.workloads import LostPods
from ksched.common.options import Options
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError, nearest
from ksched.framework.jobs.store import Job, JobStore
from ksched.framework.plugin_record import PluginRecord
from ksched.objects import Deployment, ObjectMeta, Pod
from ksched.objects.scaling import SCALING, SUBMITTED_SIZE, WORKER_OF, WORKER_SUFFIX
from ksched.objects.wellknown import JOB_ANNOTATION, MODEL, WORKLOAD_ANNOTATION
from ksched.runs.feature import Feature
from ksched.runs.jobs.interruptions import Interruption
from ksched.runs.jobs.ledger import Attempt, JobLedger, Replica
from ksched.runs.recording.pod_log import FinalPods
from ksched.runs.recording.recorder import Recorder
from ksched.runs.workloads import WorkloadClient
from ksched.sim.delays import Duration
from ksched.tables import PodView
from ksched.traces.replaying.pod_metadata import LABELS
from ksched.traces.replaying.replay import Arrival
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster

_SCHEMA = pa.schema(
    {"t_us": pa.int64(), "job": pa.string(), "pod": pa.string(), "action": pa.string(), "size": pa.int32()}
    | {"plugin": pa.string(), "reason": pa.string()}
)
_BATCH_ROWS = 4096


class JobOverheads(Options):
    """Run time that pods spend on their nodes without progress. Unless ``on_preemption`` is set, this key also lets a
    job that a job policy stops keep all its work."""

    start: Duration = Field(0, description="overhead when a job starts without saved work, under any policy")
    suspend: Duration = Field(0, description="overhead when a suspended or preempted job resumes")
    migrate: Duration = Field(0, description="overhead when a job moves to other nodes")
    resize: Duration = Field(0, description="overhead when a job restarts at another size")


class LedgerLostPods(LostPods):
    """The lost pods of a ledger's open replicas. ``replan`` is called when such a replica ends.

    It tells job policies which of them will be replaced. In a cluster, they would read that from the Jobs.
    """

    def __init__(self, ledger: JobLedger, replan: Callable[[], object]) -> None:
        self._ledger = ledger
        self._replan = replan
        self._uids: set[str] = set()
        self._by_workload: dict[int, dict[Replica, list[str]]] = {}
        ledger.on_interrupted.append(self._interrupted)
        ledger.on_closed.append(self._closed)

    def will_be_replaced(self, uid: str) -> bool:
        return uid in self._uids

    def predecessors(self, uid: str) -> Sequence[str]:
        attempt = self._ledger.attempts.get(uid)
        if attempt is None or attempt.replica is None:
            return ()
        lost = self._by_workload.get(attempt.replica.arrival.workload_id, {}).get(attempt.replica, [])
        # A scheduler may hear of a pod only after it was lost too.
        return lost[: lost.index(uid)] if uid in lost else lost

    def _interrupted(self, replica: Replica, attempt: Attempt, cause: Interruption) -> None:
        if is_suspended(attempt.pod) or not replica.is_open:
            return
        if type(replica.arrival.objects[0]) is Deployment:  # its pods have no identity to pass on
            return
        if attempt.pod.metadata.controller is None and replica.gang is None:  # its user submits a new one
            return
        self._uids.add(attempt.uid)
        replicas = self._by_workload.setdefault(replica.arrival.workload_id, {})
        replicas.setdefault(replica, []).append(attempt.uid)

    def _closed(self, arrival: Arrival) -> None:
        replicas = self._by_workload.get(arrival.workload_id)
        if replicas is None:
            return
        for replica in [replica for replica in replicas if not replica.is_open]:
            self._uids.difference_update(replicas.pop(replica))
            self._replan()
        if not replicas:
            del self._by_workload[arrival.workload_id]


class JobPolicyFeature(Feature[JobOverheads | None]):
    """Takes part in timed replays with a job policy or with overheads."""

    key, options_type = "job_overheads", JobOverheads | None
    description = "the time lost when a job starts, resumes, migrates or resizes"

    @property
    def is_enabled(self) -> bool:
        profiles = self.setup.scheduler.profiles if self.setup.scheduler and self.setup.is_timed else ()
        return self.options is not None or any(profile.points["jobs"] for profile in profiles)

    def check(self, replay: Mapping[str, Any]) -> None:
        self.require_timed_replay(replay)

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        """Allow the overheads of stopped jobs: the loop ends when a job policy stops one."""
        return f"{self.key}.start is set" if self.options is not None and self.options.start else None

    def attach(self, cluster: Cluster) -> None:
        if not self.setup.is_timed:
            where = self.setup.where((self.key,))
            raise InputError("this key applies only to a trace in mode timestamp", where=where, hint="remove it")
        self._levels: list[JobLevel] = [each.jobs for each in cluster.schedulers if each.jobs is not None]
        for level in self._levels:  # the pods of DaemonSets cause plans even before the replay begins
            level.planner.can_reject = True

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        assert recorder.ledger is not None
        self._recorder, self._ledger = recorder, recorder.ledger
        self._kernel, self._has_shrunk = cluster.kernel, False
        self._has_speeds = cluster.processes.work is not None
        self._rows: list[tuple[Any, ...]] = []
        self._batches: list[pa.RecordBatch] = []
        self._policies = {policy.name: policy for level in self._levels for policy in level.planner.policies}
        self._ledger.progress.start_overhead = self.options.start if self.options else 0
        workers = _Workers(cast("AssembledCluster", cluster).workload_client(cluster.api.client("trace")))
        for level in self._levels:
            self._ledger.on_pod_completed.append(level.planner.store.mark_succeeded)
            level.reports.as_attempts = False
            level.reports.on_event.append(partial(self._decided, level.planner.store))
            level.planner.store.start_overhead_s = self._ledger.progress.start_overhead / SECOND
            if self.options is not None:
                level.planner.store.suspend_overhead_s = self.options.suspend / SECOND
            level.planner.resubmits = self._resubmits
            level.planner.store.follow(self._ledger, lambda: cluster.kernel.now)
            if cluster.processes.work is not None:
                cluster.processes.work.on_signal.append(level.trigger.replan)
            level.workers.operator = workers
            level.planner.store.can_grow = True
            for workloads in level.workloads:
                workloads.lost_pods = LedgerLostPods(self._ledger, level.trigger.replan)

    def _decided(self, store: JobStore, event: JobEvent) -> None:
        job, action, size, plugin, reason, pods = event
        self._rows.append((self._recorder.now_us, job, pods[0].key, action, size, plugin, reason or None))
        if len(self._rows) == _BATCH_ROWS:
            self._flush()
        if action == "wait":
            self._recorder.pods.held_back(pods, f"{plugin}: {reason}")
            return
        if action == "reject":
            self._recorder.pods.held_back(pods, f"{plugin}: {reason or 'rejected'}")
            return
        record = store.by_pod[pods[0].uid]
        self._has_shrunk |= 0 < size < record.submitted
        if action != "start":
            self._stopped(store, record, event)

    def _stopped(self, store: JobStore, job: Job, event: JobEvent) -> None:
        """Settle what a job keeps that a job policy stops, and show that in its row."""
        rule, now = self.setup.options.on_preemption, self._kernel.now
        work_s = partial(self._work_s, job, event.pods[0])
        if rule == "restart":
            checkpoints = self._ledger.progress.rule_of(event.pods[0].pod)
            if checkpoints is None:
                store.charge_restart(job, now, 0, inf)
            else:
                store.charge_restart(job, now, work_s(checkpoints.restart), work_s(checkpoints.every))
        elif self._resubmits(self._policies[event.plugin]):
            overhead = getattr(self.options, event.action, 0 if rule else None)
            self._ledger.suspend([pod.uid for pod in event.pods], overhead)
            if overhead is not None:
                store.charge_restart(job, now, work_s(overhead))
            elif not self._ledger.progress.rules:  # it keeps all its work
                job.is_charged = True

    def _work_s(self, job: Job, pod: PodView, duration_ns: int) -> float:
        """Convert an overhead or a checkpoint interval to seconds of work on a pod's present node."""
        if duration_ns and self._has_speeds:
            duration_ns = self._ledger.progress.as_work(pod.on_node(job.nodes[pod.uid]).pod, duration_ns)
        return duration_ns / SECOND

    def _resubmits(self, policy: PluginRecord) -> bool:
        """Return whether the replay itself brings back the pods that a policy stops."""
        return bool(self.setup.options.on_preemption or self.options or policy.saves_work)

    def fill(self, pods: FinalPods) -> None:
        if pods.job_events is not None:
            self._batches = pods.job_events.cast(_SCHEMA).to_batches()

    def _flush(self) -> None:
        if self._rows:
            self._batches.append(pa.record_batch(list(zip(*self._rows, strict=True)), schema=_SCHEMA))
            self._rows = []

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        found = [warning for level in self._levels for warning in level.planner.warnings]
        found += [warning for level in self._levels for warning in level.planner.confirmed.warnings()]
        if self._has_shrunk:
            text = "the wait of an elastic job below its submitted size includes the time that its pods take turns"
            found.append(WarningRecord("shrunk-jobs", text, rank=Rank.DECISIVE))
        for policy in self._policies.values():
            for column, name in policy.named_owners:
                known = {text for level in self._levels for text in level.planner.store.texts[column]} - {""}
                if name not in known:
                    hint = f"; did you mean {guess!r}?" if (guess := nearest(name, known)) else ""
                    text = f"{policy.name} names the {column} {name!r}, which no job has{hint}"
                    found.append(WarningRecord("unknown-owner", text, policy.name, Rank.DECISIVE))
        return found

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        self._flush()
        return {"job_events": pa.Table.from_batches(self._batches, _SCHEMA)} if self._levels else {}


FEATURE = JobPolicyFeature


class _Workers:
    """Creates the additional pods of elastic jobs. They speed up the job's own pods, which carry all its work."""

    def __init__(self, client: WorkloadClient) -> None:
        self._client = client
        self._created: Counter[str] = Counter()

    def create(self, job: Job, count: int) -> None:
        like = job.template
        spec = like.info.spec  # as submitted, without the node that the pod has got since
        workload = f"{like.workload}{WORKER_SUFFIX}"
        if spec.scheduling_group or spec.workload_ref:
            spec = spec.replaced(scheduling_group=None, workload_ref=None)
        labels = {key: like.labels[key] for key in LABELS.values() if key in like.labels}
        copied = (SCALING, SUBMITTED_SIZE, MODEL, *labels)
        written = {key: like.annotations[key] for key in copied if key in like.annotations}
        written |= {WORKER_OF: str(job.id), JOB_ANNOTATION: like.job}
        for _ in range(count):
            self._created[workload] += 1
            name = f"{workload}-{self._created[workload]}"
            own = written | {WORKLOAD_ANNOTATION: name}
            pod = Pod(metadata=ObjectMeta(name=name, namespace=like.namespace, labels=labels, annotations=own))
            self._client.submit(Arrival(0, (pod.replaced(spec=spec),), (None,), None, name), _ignore)

    def delete(self, pod: PodView) -> None:
        self._client.delete(Pod, pod.namespace, pod.name, uid=pod.uid)


def _ignore(result: object, error: Exception | None) -> None:
    """Accept any response: a start whose pods do not appear expires."""
