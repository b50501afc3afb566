"""The life of a pod that nothing interrupts: it is created, bound, runs and succeeds without ever being an object.

Anything else, such as an eviction or a nomination, first turns the pods of its job into objects (:meth:`Rows.store`).
From then on they are in :mod:`.store`, and the ledger follows them as it does in the full model.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice
from sys import intern
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.jobs.job import MAX_PODS_PER_SYNC
from ksched.cluster.priorities import END
from ksched.framework.cycle import first_tie_breaks
from ksched.objects import Pod, PodSpec
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.wellknown import COMPLETION_INDEX, RUNNING
from ksched.runs.direct.jobs import Jobs, TraceJob
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.omitted import NeedsFullModel, guarded_pod
from ksched.runs.direct.placement import Placement
from ksched.runs.direct.pod_row import Admitted, PodRow, Submission
from ksched.runs.direct.store import PodStore, StoredPod
from ksched.runs.jobs.ledger import Gang, JobLedger
from ksched.runs.recording.pod_log import PodLog
from ksched.sim.kernel import SECOND
from ksched.tables import compile_spec
from ksched.traces.replay import Arrival, PodRows

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster

_BATCH = 128


class Rows:
    """The pods of a timed replay that are rows."""

    def __init__(
        self, cluster: AssembledCluster, store: PodStore, nodes: Nodes, jobs: Jobs, ledger: JobLedger, log: PodLog
    ) -> None:
        self._kernel, self._clock, self._names = cluster.kernel, cluster.clock, cluster.api.names
        self._admission = cluster.api.admission
        self._events = cluster.scheduler.events
        self._store, self._nodes, self._jobs, self._ledger, self._log = store, nodes, jobs, ledger, log
        self._by_uid: dict[str, PodRow] = {}
        self._gangs: dict[Gang, list[Submission]] = {}
        self._admitted: IdentityCache[PodSpec, dict[bool, Admitted | None]] = IdentityCache()
        """By whether the pods are bare; None if they cannot be rows."""
        self._placement = Placement(cluster.kernel, cluster.scheduler, nodes)
        self._seed = cluster.seed
        self._draws: dict[tuple[str, int], int] = {}
        """The draws that break ties in the first attempts of pods that have yet to arrive."""
        self._overhead = ledger.progress.start_overhead
        store.store_row, nodes.start_row, jobs.create_row = self.store, self._start, self._create_for_job
        store.before_adding = self._placement.enqueue
        store.unfinished.on_row_bound = self._events.row_bound
        ledger.follow_pod, ledger.follow_all = self._store_by_uid, self._store_all

    # -- arrival --------------------------------------------------------------------------------------------

    def prepare(self, arrivals: Iterator[Arrival]) -> Iterator[Arrival]:
        """Pass on the arrivals, after drawing the tie-breaks of their pods a batch at a time."""
        while batch := list(islice(arrivals, _BATCH)):
            pods = [(each.workload, index) for each in batch if each.run_ns[0] is not None for index in each.indexes]
            self._draws.update(zip(pods, first_tie_breaks(self._seed, pods), strict=True))
            yield from batch

    def submit(self, arrival: Arrival) -> bool:
        """Create the pods of an arrival as rows, or return False if they need objects."""
        template, gang = arrival.objects[0], self._ledger.gang_of(arrival)
        admitted = None
        if type(template) is PodRows and arrival.run_ns[0] is not None and not (gang is not None and gang.members):
            admitted = self._admit(template, arrival)
        if admitted is None or POD_GROUP_LABEL in template.metadata.labels or self._store.unfinished.is_behind:
            if gang in self._gangs:
                self._store_together(self._gangs.pop(gang))
            for index in arrival.indexes:
                self._draws.pop((arrival.workload, index), None)
            return False
        submission = Submission(arrival, admitted, self._build, self._ledger.count(arrival), gang)
        if gang is not None:
            self._gangs.setdefault(gang, []).append(submission)
        labels, annotations = template.metadata
        if not template.is_bare:
            self._jobs.create(arrival.workload, template, arrival.run_ns, submission)
        elif template.indexes is None:
            self._create(submission, arrival.workload, 0, labels, annotations)
        else:
            for index in template.indexes:
                own = annotations | {COMPLETION_INDEX: intern(str(index))}
                self._create(submission, f"{arrival.workload}-{index}", index, labels, own)
        return True

    def _admit(self, template: PodRows, arrival: Arrival) -> Admitted | None:
        """Admit the first pod of a spec as an object, which then stands for all."""
        spec, is_bare = template.spec, template.is_bare
        known = self._admitted.get(spec)
        if known is None:
            known = self._admitted.put(spec, {})
        if is_bare not in known:
            known[is_bare] = None
            if not (spec.scheduling_group or spec.workload_ref):
                pod = template.bare_pod(arrival.workload, 0) if is_bare else self._jobs.blank(spec)
                try:
                    pod = self._admission.admit(pod, pod.metadata.replaced(name=arrival.workload, generation=1))
                except ApiError:
                    return None  # the store reports it
                if self._admission.ignores_metadata(spec):
                    known[is_bare] = Admitted(guarded_pod(pod), compile_spec(pod.spec))
        return known[is_bare]

    def _create_for_job(
        self, job: TraceJob, index: int, prefix: str, labels: Mapping[str, str], annotations: Mapping[str, str]
    ) -> bool:
        """Create a Job's pod as a row, or return False if the Job's pods are objects."""
        if job.submission is not None and self._store.unfinished.is_behind:
            self._store_submission(job.submission)  # or the scheduler would see this pod before earlier ones
        if job.submission is None:
            return False
        self._create(job.submission, self._store.unique_name(prefix), index, labels, annotations)
        if index >= MAX_PODS_PER_SYNC and job.submission.gang is not None:
            self._placement.enqueue()  # a sync precedes this instant's exits, which the gang's plugin sees in order
        return True

    def _create(
        self, submission: Submission, name: str, index: int, labels: Mapping[str, str], annotations: Mapping[str, str]
    ) -> None:
        now, store = self._kernel.now, self._store
        if name in store.rows or name in store.by_name:
            raise NeedsFullModel(f"two pods are named {name}")
        uid = self._names.uid()
        store.rows[name] = self._by_uid[uid] = row = PodRow(submission, name, uid, index, labels, annotations, now)
        submission.rows.append(row)
        row.first_tie_break = self._draws.pop((row.workload, index), None)
        row.number = self._log.add(row, now // 1000)
        for listener in self._ledger.on_change:
            listener()
        self._events.row_added(row)

    # -- running --------------------------------------------------------------------------------------------

    def _start(self, row: PodRow) -> None:
        now, submission, ledger = self._kernel.now, row.submission, self._ledger
        self._log.started(row.number, row.node_name, now // 1000)
        ledger.executing += 1
        for listener in ledger.on_change:
            listener()
        run_ns = submission.arrival.run_ns[row.position] or 0
        row.exit = self._kernel.call_at(now + run_ns + self._overhead, self._exit, row, priority=END)

    def _exit(self, row: PodRow) -> None:
        if row.stored is not None:
            self._nodes.exit(row.stored)
            return
        submission, position = row.submission, row.position
        arrival, gang = submission.arrival, submission.gang
        row.is_current, row.exit = False, None
        del self._store.rows[row.name], self._by_uid[row.uid]
        self._log.finished(
            row.number, row.index, self._kernel.now // 1000, arrival.run_ns[position] or 0, self._overhead
        )
        self._ledger.complete(arrival, row.index, submission.first_replica + position, gang)
        if submission.job is None:
            self._log.purged((row.uid,), None)
        else:
            submission.job.pod_succeeded(row.uid)
        submission.unfinished -= 1
        if not submission.unfinished:
            self._release(submission)
        self._events.row_succeeded(row)

    def _release(self, submission: Submission) -> None:
        """Drop the references to a submission that has no rows any more."""
        submission.rows = []
        if submission.job is not None:
            submission.job.submission = None
        if submission.gang is not None and (together := self._gangs.get(submission.gang)) is not None:
            together.remove(submission)
            if not together:
                del self._gangs[submission.gang]

    # -- objects --------------------------------------------------------------------------------------------

    def _build(self, row: PodRow) -> Pod:
        blank, job = row.submission.admitted.pod, row.submission.job
        fields = {
            "name": row.name,
            "uid": row.uid,
            "creation_timestamp": self._clock.format(row.created_ns // SECOND),
            "labels": row.labels,
            "annotations": row.annotations,
        }
        if job is None:
            metadata = blank.metadata.replaced(**fields)
        else:
            metadata = blank.metadata.replaced(
                **fields, generate_name=job.prefix(row.index), owner_references=job.owners
            )
        if not row.node_name:
            return blank.replaced(metadata=metadata)
        status = blank.status.replaced(phase=RUNNING, start_time=self._clock.format(row.started_ns // SECOND))
        spec = self._store.bound_specs.get(blank.spec, row.node_name)
        return blank.replaced(metadata=metadata, spec=spec, status=status)

    def store(self, row: PodRow) -> None:
        """Turn a pod into an object, and with it the others of its arrival and its gang."""
        self._store_submission(row.submission)

    def _store_by_uid(self, uid: str) -> None:
        if uid in self._by_uid:
            self.store(self._by_uid[uid])

    def _store_all(self) -> None:
        for row in list(self._by_uid.values()):
            if row.is_current:
                self.store(row)
        for submission in self._jobs.submissions():  # those whose pods so far have all succeeded
            self._store_submission(submission)

    def _store_submission(self, submission: Submission) -> None:
        if submission.gang is None:
            self._store_together([submission])
        else:
            self._store_together(self._gangs.pop(submission.gang, []))

    def _store_together(self, submissions: list[Submission]) -> None:
        self._placement.enqueue()
        for submission in submissions:
            arrival, rows = submission.arrival, submission.rows
            finished = {row.position for row in rows if not row.is_current}
            self._ledger.follow(arrival, submission.first_replica, finished)
            for row in rows:
                if row.is_current:
                    self._store_row(row, arrival.run_ns[row.position])
            self._release(submission)

    def _store_row(self, row: PodRow, run_ns: int | None) -> None:
        row.is_current = False
        del self._by_uid[row.uid]
        row.stored = stored = StoredPod(row.submission.job, (row.workload, row.index), run_ns)
        self._store.adopt(stored, row.pod)
        self._ledger.adopt(row.pod, row.number)
        if row.exit is not None:
            self._ledger.executing -= 1
            self._ledger.progress.start(row.pod, stored.work, run_ns, since=row.started_ns)
            self._nodes.adopt(stored, row.exit)
            row.exit = None
