"""The life of a pod that is never an object: it is created, bound and runs, until it succeeds or is suspended.

Anything else, such as a preemption or a nomination, first turns the pods of its job into objects
(:meth:`Rows.store_pod`). From then on they are in :mod:`.store`, and the ledger follows them as in the full model.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from operator import attrgetter
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.jobs.job import MAX_PODS_PER_SYNC
from ksched.cluster.controllers.jobs.tracking import MAX_UNCOUNTED
from ksched.cluster.priorities import END, KUBELET, SUBMIT
from ksched.framework.cycle import first_tie_breaks
from ksched.objects import Pod, PodSpec
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.wellknown import GANG_MIN, RUNNING
from ksched.runs.direct.bypass.dispatcher import QueueBypass
from ksched.runs.direct.jobs import Jobs, TraceJob
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.omitted import NeedsFullModel, guarded_pod
from ksched.runs.direct.pod_row import Admitted, PodRow, Submission
from ksched.runs.direct.store import PodStore, RowOwner, StoredPod
from ksched.runs.jobs.ledger import Gang, JobLedger
from ksched.runs.recording.recorder import Recorder
from ksched.sim.kernel import SECOND
from ksched.tables import compile_spec
from ksched.traces.replay import Arrival, PodRows
from ksched.traces.trace import Trace, per_trace

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster

_BATCH = 256
_MAX_FUTILE = 10
"""Suspensions without progress after which pods become objects, since only those can end a run that is stuck."""
_NUMBER = attrgetter("number")


@per_trace
def _admitted_specs(trace: Trace, options: str) -> tuple[IdentityCache[PodSpec, Admitted | bool], ...]:
    """Return the admitted specs of Jobs' pods and of bare ones; False stands for pods that cannot be rows.

    Runs share them: admission reads only the cluster's options and the trace's priority classes.
    """
    return IdentityCache(), IdentityCache()


class Rows(RowOwner):
    """The pods of a timed replay that are rows."""

    def __init__(
        self,
        cluster: AssembledCluster,
        store: PodStore,
        nodes: Nodes,
        jobs: Jobs,
        ledger: JobLedger,
        recorder: Recorder,
    ) -> None:
        self._kernel, self._clock, self._names = cluster.kernel, cluster.clock, cluster.api.names
        self._admission = cluster.api.admission
        self._events, self._client = cluster.scheduler.events, cluster.workload_client(cluster.api.client("trace"))
        self._store, self._nodes, self._jobs, self._ledger, self._log = store, nodes, jobs, ledger, recorder.pods
        self._by_uid: dict[str, PodRow] = {}
        self._gangs: dict[Gang, list[Submission]] = {}
        self._admitted = _admitted_specs(cluster.setup.trace(), cluster.config.model_dump_json())
        self._bypass = QueueBypass(cluster.kernel, cluster.scheduler, recorder, self)
        self.proceed: Callable[[], None] = self._bypass.proceed
        self._seed = cluster.seed
        self._outcomes = store.everything
        """The watch of the plugins that see how each pod ends. They see it before the next pod ends."""
        self._overhead = ledger.progress.start_overhead
        store.row_owner = ledger.counted_pods = self

    # -- arrival --------------------------------------------------------------------------------------------

    def prepare(self, arrivals: Iterator[Arrival]) -> Iterator[list[Arrival]]:
        """Pass on the arrivals in batches, after drawing the tie-breaks of their pods."""
        while batch := list(islice(arrivals, _BATCH)):
            numbers = [arrival.indexes for arrival in batch]
            draws, end = first_tie_breaks(self._seed, [arrival.workload for arrival in batch], numbers), 0
            for arrival, count in zip(batch, map(len, numbers), strict=True):
                arrival.tie_breaks = draws[end : (end := end + count)]
            yield batch

    def submit(self, arrival: Arrival, proceeds: bool) -> bool:
        """Create the pods of an arrival as rows, or return False if they need objects."""
        self._bypass.is_called_next = proceeds
        template = arrival.objects[0]
        is_rows = type(template) is PodRows
        gang = None
        if not is_rows or GANG_MIN in template.metadata.annotations:
            gang = self._ledger.gang_of(arrival)
        # A gang's pods are either all rows or all objects.
        gang_has_objects = gang is not None and gang.members
        admitted = None
        if is_rows and arrival.run_ns[0] is not None and not gang_has_objects:
            admitted = self._admitted[template.is_bare].get(template.spec)
            if admitted is None:
                admitted = self._admit(template, arrival)
        if (
            type(admitted) is not Admitted
            or POD_GROUP_LABEL in template.metadata.labels
            or self._store.unfinished.is_behind
        ):
            if gang in self._gangs:
                self._store_together(self._gangs.pop(gang))
            return False
        submission = Submission(arrival, template, admitted, self._build, gang)
        indexes = template.indexes or range(submission.unfinished)
        submission.first_replica = self._ledger.count(arrival, submission.name, admitted.submitted, indexes)
        if gang is not None:
            self._gangs.setdefault(gang, []).append(submission)
        if not template.is_bare:
            self._jobs.create(arrival.workload, template, arrival.run_ns, submission)
        elif template.indexes is None:
            self._create(submission, [arrival.workload], range(1))
        else:
            names = [f"{arrival.workload}-{index}" for index in indexes]
            self._create(submission, names, range(len(names)))
        return True

    def _admit(self, template: PodRows, arrival: Arrival) -> Admitted | bool:
        """Admit the first pod of a spec as an object, which then stands for all. Return False if it cannot."""
        spec, admitted = template.spec, None
        if not (spec.scheduling_group or spec.workload_ref):
            pod = template.bare_pod(arrival.workload, 0) if template.is_bare else self._jobs.blank(spec)
            with suppress(ApiError):  # the store reports it
                pod = self._admission.admit(pod, pod.metadata.replaced(name=arrival.workload, generation=1))
                if self._admission.ignores_metadata(spec):
                    admitted = Admitted(guarded_pod(pod), compile_spec(pod.spec), compile_spec(spec))
        return self._admitted[template.is_bare].put(spec, admitted or False)

    def create(self, job: TraceJob, indexes: Sequence[int]) -> bool:
        if job.submission is not None and self._store.unfinished.is_behind:
            self._store_submission(job.submission)  # or the scheduler would see these pods before earlier ones
        if job.submission is None:
            return False
        self._create(job.submission, map(self._store.unique_name, map(job.prefix, indexes)), indexes)
        if indexes[0] >= MAX_PODS_PER_SYNC and job.submission.gang is not None:
            self.enqueue()  # a sync precedes this instant's exits, which the gang's plugin sees in order
        return True

    def _create(self, submission: Submission, names: Iterable[str], positions: Sequence[int]) -> None:
        """Create rows of one submission, and offer them to the scheduler."""
        by_name, by_uid, objects, new_uid = self._store.rows, self._by_uid, self._store.by_name, self._names.uid
        now, indexes, number, rows = self._kernel.now, submission.arrival.indexes, len(self._log), []
        for name, position in zip(names, positions, strict=True):
            if name in by_name or name in objects:
                raise NeedsFullModel(f"two pods are named {name}")
            row = PodRow(submission, name, new_uid(), indexes[position], position, number, now)
            by_name[name] = by_uid[row.uid] = submission.rows[position] = row
            rows.append(row)
            number += 1
        if submission.vacant:
            submission.vacant.difference_update(positions)
        else:
            submission.created += len(rows)
        self._log.add(rows, now // 1000)
        for listener in self._ledger.on_change:
            listener()
        self._events.rows_added(rows)

    def enqueue(self) -> None:
        self._bypass.enqueue()

    # -- running --------------------------------------------------------------------------------------------

    def confirm(self, row: PodRow) -> None:
        self._events.rows_bound([row])

    def purge(self, numbers: Iterable[int], t_us: int) -> None:
        self._log.purged_rows(numbers, t_us)

    def start(self, rows: list[PodRow]) -> None:
        """Start pods that have just been bound. Neighbours that end together share a timer until they are suspended."""
        now = self._kernel.now
        self._log.started(rows, now // 1000)
        self._ledger.start(len(rows))
        submission = None
        run_ns = None
        timer = None
        for row in rows:
            if timer and row.submission is submission and submission.arrival.run_ns[row.position] == run_ns:
                timer.args[0].append(row)
            else:
                submission = row.submission
                run_ns = submission.arrival.run_ns[row.position]
                # With saved work, equal run times no longer mean equal ends.
                if submission.saved or self._outcomes is not None:
                    run_ns = None
                end = now + sum(self._work_of(row))
                timer = self._kernel.call_at(end, self._exit, [row], priority=END)
            row.exit = timer

    def head_start(self, uid: str) -> int | None:
        row = self._by_uid.get(uid)
        if row is None:
            return None
        saved, overhead = row.submission.saved.get(row.position, (0, self._overhead))
        return saved - overhead

    def _work_of(self, row: PodRow) -> tuple[int, int]:
        """Return the work that is left for a pod, and the overhead of its start (ns)."""
        run_ns, saved = row.submission.arrival.run_ns[row.position] or 0, row.submission.saved.get(row.position)
        return (run_ns, self._overhead) if saved is None else (run_ns - saved[0], saved[1])

    def _exit(self, rows: list[PodRow]) -> None:
        if rows[0].stored is not None:
            self._nodes.exit(rows[0].stored)
            return
        submission = rows[0].submission
        for row in rows:
            row.is_current = False
            row.exit = None
            del self._store.rows[row.name]
            del self._by_uid[row.uid]
            del submission.rows[row.position]
        positions = [row.position for row in rows]
        self._log.finished(rows, self._kernel.now // 1000, *self._work_of(rows[-1]))
        self._ledger.complete(submission.arrival, submission.first_replica, positions, submission.gang)
        if submission.job is not None:
            submission.job.rows_succeeded(map(_NUMBER, rows))
        submission.unfinished -= len(positions)
        if not submission.unfinished and (submission.job or submission.gang):
            self._release(submission)
        if self._outcomes is not None:
            self._outcomes.send_success(rows[0].pod)
        self._events.rows_gone(rows, succeeded=True)

    def _release(self, submission: Submission) -> None:
        """Drop the references to a submission that has no rows any more."""
        submission.rows, submission.vacant = {}, set()
        if submission.job is not None:
            submission.job.submission = None
        if submission.gang is not None and (together := self._gangs.get(submission.gang)) is not None:
            together.remove(submission)
            if not together:
                del self._gangs[submission.gang]

    # -- suspension -----------------------------------------------------------------------------------------

    def suspend(self, uids: Sequence[str], overhead: int) -> bool:
        rows = [row for uid in uids if (row := self._by_uid.get(uid)) is not None and row.exit is not None]
        if len(rows) < len(uids) or self._events.reads_leaving_pods or self._outcomes is not None:
            return False
        submission = rows[0].submission
        gang, futile = submission.gang, self._ledger.futile_restarts
        if submission.job is not None and len(submission.arrival.run_ns) >= MAX_UNCOUNTED:
            return False
        if submission.admitted.info.spec.termination_grace_period_seconds == 0:
            return False  # they are removed before their kubelets stop them
        if futile and any(futile[submission.first_replica + row.position] >= _MAX_FUTILE for row in rows):
            return False
        if gang is not None and (self._gangs[gang] != [submission] or len(rows) < submission.unfinished):
            return False  # the rest of the gang may have to restart
        for row in rows:
            row.resume_overhead = overhead
        return True

    def evict(self, row: PodRow) -> None:
        # Like an object, the row is updated twice, and its kubelet takes both changes in batches with others.
        if (job := row.submission.job) is not None:
            job.controller.note_event(job)
        self._store.on_bound_pod(row, row.node_name)
        self._kernel.post(self._terminate, row)

    def _terminate(self, row: PodRow) -> None:
        row.terminating = row.is_leaving = True
        if (job := row.submission.job) is not None:
            job.row_suspended(row.index, row.number)
        self._store.on_bound_pod(row, row.node_name)

    def sync(self, row: PodRow) -> None:
        if row.resume_overhead is None:
            self.start([row])
        elif row.terminating and row.exit is not None:
            row.exit.args[0].remove(row)
            if not row.exit.args[0]:
                row.exit.cancel()
            row.exit = None
            self._kernel.call_at(self._kernel.now, self._stopped, row, row.resume_overhead, priority=KUBELET)

    def _stopped(self, row: PodRow, resume_overhead: int) -> None:
        submission, position, now = row.submission, row.position, self._kernel.now
        elapsed, row.is_current = now - row.started_ns, False
        worked = max(elapsed - self._work_of(row)[1], 0)
        del self._store.rows[row.name], self._by_uid[row.uid], submission.rows[position]
        if saved := worked + submission.saved.get(position, (0, 0))[0]:
            submission.saved[position] = saved, resume_overhead
        submission.vacant.add(position)
        self._log.suspended(row, now // 1000, worked, elapsed - worked)
        replica = submission.first_replica + position
        self._ledger.record_suspension(row, replica, self._work_of(row)[1], has_worked=worked > 0)
        self._events.rows_gone([row], succeeded=False)
        if submission.job is None:
            self._log.purged_rows([row.number], now // 1000)
            self._kernel.call_at(now, self._resubmit, submission, row.name, position, priority=SUBMIT)

    def _resubmit(self, submission: Submission, name: str, position: int) -> None:
        if submission.vacant:
            self._create(submission, [name], [position])
        else:  # its pods have become objects
            self._client.resubmit(submission.arrival, position, lambda result, error: None)

    # -- objects --------------------------------------------------------------------------------------------

    def _build(self, row: PodRow) -> Pod:
        blank, job = row.submission.admitted.pod, row.submission.job
        fields = {
            "name": row.name,
            "uid": row.uid,
            "creation_timestamp": self._clock.format(row.created_ns // SECOND),
            "labels": row.plain_labels,
            "annotations": row.plain_annotations,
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

    def store_pod(self, uid: str) -> None:
        if uid in self._by_uid:
            self._store_submission(self._by_uid[uid].submission)

    def store_all(self) -> None:
        for uid in list(self._by_uid):
            self.store_pod(uid)
        for submission in self._jobs.submissions():  # those whose pods so far have all succeeded
            self._store_submission(submission)

    def _store_submission(self, submission: Submission) -> None:
        if submission.gang is None:
            self._store_together([submission])
        else:
            self._store_together(self._gangs.pop(submission.gang, []))

    def _store_together(self, submissions: list[Submission]) -> None:
        self.enqueue()
        for submission in submissions:
            arrival, rows = submission.arrival, submission.rows
            completed = set(range(submission.created)) - rows.keys() - submission.vacant
            self._ledger.follow(arrival, submission.first_replica, completed)
            for position in submission.saved.keys() - completed:
                work = arrival.workload, arrival.indexes[position]
                self._ledger.progress.restore(work, *submission.saved[position])
            for row in rows.values():
                self._store_row(row, arrival.run_ns[row.position])
            self._release(submission)

    def _store_row(self, row: PodRow, run_ns: int | None) -> None:
        if row.resume_overhead is not None:
            raise NeedsFullModel(f"pods of {row.job} are stopped in different ways at once")
        row.is_current = False
        del self._by_uid[row.uid]
        row.stored = stored = StoredPod(row.submission.job, (row.workload, row.index), run_ns)
        self._store.adopt(stored, row.stored_object)
        self._ledger.adopt(row.stored_object, row.number)
        if row.exit is not None:
            if len(together := row.exit.args[0]) > 1:
                timers = self._kernel.split(row.exit, [[each] for each in together], priority=END)
                for each, timer in zip(together, timers, strict=True):
                    each.exit = timer
            self._ledger.executing -= 1
            self._ledger.progress.start(row.pod, stored.work, run_ns, since=row.started_ns)
            self._nodes.adopt(stored, row.exit)
            row.exit = None
