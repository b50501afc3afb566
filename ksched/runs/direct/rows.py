"""The life of a pod that nothing interrupts: it is created, bound, runs and succeeds without ever being an object.

Anything else, such as an eviction or a nomination, first turns the pods of its job into objects (:meth:`Rows.store`).
From then on they are in :mod:`.store`, and the ledger follows them as it does in the full model.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from operator import attrgetter
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.jobs.job import MAX_PODS_PER_SYNC
from ksched.cluster.priorities import END
from ksched.framework.cycle import first_tie_breaks
from ksched.objects import Pod, PodSpec
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.wellknown import GANG_MIN, RUNNING
from ksched.runs.direct.jobs import Jobs, TraceJob
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.omitted import NeedsFullModel, guarded_pod
from ksched.runs.direct.placement import Placement
from ksched.runs.direct.pod_row import Admitted, PodRow, Submission
from ksched.runs.direct.store import PodStore, StoredPod
from ksched.runs.direct.unlisted import Batch, Unlisted
from ksched.runs.jobs.ledger import Gang, JobLedger
from ksched.runs.recording.recorder import Recorder
from ksched.sim.kernel import SECOND
from ksched.tables import PodView, compile_spec
from ksched.traces.replay import Arrival, PodRows
from ksched.traces.trace import Trace, per_trace

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster

_BATCH = 256
_NUMBER = attrgetter("number")


@per_trace
def _admitted_specs(trace: Trace, options: str) -> tuple[IdentityCache[PodSpec, Admitted | bool], ...]:
    """Return the admitted specs of Jobs' pods and of bare ones; False stands for pods that cannot be rows.

    Runs share them: admission reads only the cluster's options and the trace's priority classes.
    """
    return IdentityCache(), IdentityCache()


class Rows:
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
        self._events = cluster.scheduler.events
        self._store, self._nodes, self._jobs, self._ledger, self._log = store, nodes, jobs, ledger, recorder.pods
        self._by_uid: dict[str, PodRow] = {}
        self._gangs: dict[Gang, list[Submission]] = {}
        self._admitted = _admitted_specs(cluster.setup.trace(), cluster.config.model_dump_json())
        self._unlisted = Unlisted(cluster.kernel, cluster.scheduler, ledger, recorder, store.unlisted, self._ended)
        self._placement = Placement(
            cluster.kernel, cluster.scheduler, recorder, self._unlisted, self._start, self.reveal
        )
        self.proceed: Callable[[], None] = self._placement.proceed
        self._seed = cluster.seed
        self._overhead = ledger.progress.start_overhead
        store.store_row, nodes.start_rows, jobs.create_rows = self.store, self._start, self._create_for_job
        jobs.purge_rows = self._log.purged_rows
        store.before_adding = self._enqueue
        store.unfinished.on_rows_bound = self._events.rows_bound
        ledger.follow_pod, ledger.follow_all = self._store_by_uid, self._store_all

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
        self._placement.is_called_next = proceeds
        template, admitted, is_rows = arrival.objects[0], None, type(arrival.objects[0]) is PodRows
        gang = None if is_rows and GANG_MIN not in template.metadata.annotations else self._ledger.gang_of(arrival)
        if is_rows and arrival.run_ns[0] is not None and not (gang is not None and gang.members):
            admitted = self._admitted[template.is_bare].get(template.spec)
            admitted = self._admit(template, arrival) if admitted is None else admitted
        if (
            type(admitted) is not Admitted
            or POD_GROUP_LABEL in template.metadata.labels
            or self._store.unfinished.is_behind
        ):
            self.reveal()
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
            self._create(submission, [arrival.workload], indexes)
        else:
            self._create(submission, [f"{arrival.workload}-{index}" for index in indexes], indexes)
        return True

    def _admit(self, template: PodRows, arrival: Arrival) -> Admitted | bool:
        """Admit the first pod of a spec as an object, which then stands for all. Return False if it cannot."""
        spec, admitted = template.spec, None
        if not (spec.scheduling_group or spec.workload_ref):
            pod = template.bare_pod(arrival.workload, 0) if template.is_bare else self._jobs.blank(spec)
            with suppress(ApiError):  # the store reports it
                pod = self._admission.admit(pod, pod.metadata.replaced(name=arrival.workload, generation=1))
                if self._admission.ignores_metadata(spec):
                    example = PodView(pod.replaced(metadata=pod.metadata.replaced(labels={}, annotations={})))
                    admitted = Admitted(guarded_pod(pod), example.info, compile_spec(spec), example)
        return self._admitted[template.is_bare].put(spec, admitted or False)

    def _create_for_job(self, job: TraceJob, indexes: Sequence[int]) -> bool:
        """Create pods of a Job as rows, or return False if the Job's pods are objects."""
        if job.submission is not None and self._store.unfinished.is_behind:
            self._store_submission(job.submission)  # or the scheduler would see these pods before earlier ones
        if job.submission is None:
            return False
        self._create(job.submission, map(self._store.unique_name, map(job.prefix, indexes)), indexes)
        if indexes[0] >= MAX_PODS_PER_SYNC and job.submission.gang is not None:
            self._enqueue()  # a sync precedes this instant's exits, which the gang's plugin sees in order
        return True

    def _create(self, submission: Submission, new_names: Iterable[str], indexes: Sequence[int]) -> None:
        store, choice = self._store, self._placement.unlisted_choice(submission, len(indexes))
        if choice is None:
            self.reveal()
        names = []
        for name in new_names:
            if name in store.rows or name in store.by_name or name in store.unlisted:
                raise NeedsFullModel(f"two pods are named {name}")
            store.unlisted.add(name)
            names.append(name)
        batch = Batch(submission, names, indexes, self._names.reserve_uids(len(names)), choice)
        submission.created += len(names)
        if choice is None:
            store.unlisted.clear()
            batch.time, batch.number = self._kernel.now, len(self._log)
            self._add(batch.rows(range(len(names)), self._names))
        else:
            self._placement.receive_unlisted(batch)

    def _add(self, rows: list[PodRow]) -> None:
        """Register new rows of one submission, and offer them to the scheduler."""
        self._register(rows)
        self._log.add(rows, self._kernel.now // 1000)
        for listener in self._ledger.on_change:
            listener()
        self._events.rows_added(rows)

    def _register(self, rows: list[PodRow]) -> None:
        for row in rows:
            self._store.rows[row.name] = self._by_uid[row.uid] = row.submission.rows[row.position] = row

    def reveal(self) -> None:
        """Turn all unlisted pods into rows."""
        if self._unlisted.placed or self._unlisted.new:
            running, new = self._unlisted.reveal(self._names, self._exit)
            self._placement.forget_examples()
            self._register(running)
            for rows in new:
                self._add(rows)

    def _enqueue(self) -> None:
        self.reveal()
        self._placement.enqueue()

    # -- running --------------------------------------------------------------------------------------------

    def _start(self, rows: list[PodRow]) -> None:
        """Start pods that have just been bound. Neighbours of one submission that end together share a timer."""
        now = self._kernel.now
        self._log.started(rows, now // 1000)
        self._ledger.start(len(rows))
        submission = run_ns = timer = None
        for row in rows:
            if timer and row.submission is submission and submission.arrival.run_ns[row.position] == run_ns:
                timer.args[0].append(row)
            else:
                submission = row.submission
                run_ns = submission.arrival.run_ns[row.position] or 0
                timer = self._kernel.call_at(now + run_ns + self._overhead, self._exit, [row], priority=END)
            row.exit = timer

    def _exit(self, rows: list[PodRow]) -> None:
        if rows[0].stored is not None:
            self._nodes.exit(rows[0].stored)
            return
        submission, positions = rows[0].submission, []
        for row in rows:
            row.is_current, row.exit = False, None
            del self._store.rows[row.name], self._by_uid[row.uid], submission.rows[row.position]
            positions.append(row.position)
        run_ns = submission.arrival.run_ns[row.position] or 0
        self._log.finished(rows, self._kernel.now // 1000, run_ns, self._overhead)
        self._ended(submission, positions, map(_NUMBER, rows))
        self._events.rows_succeeded(rows)

    def _ended(self, submission: Submission, positions: list[int], numbers: Iterable[int]) -> None:
        self._ledger.complete(submission.arrival, submission.first_replica, positions, submission.gang)
        if submission.job is not None:
            submission.job.rows_succeeded(numbers)
        submission.unfinished -= len(positions)
        if not submission.unfinished and (submission.job or submission.gang):
            self._release(submission)

    def _release(self, submission: Submission) -> None:
        """Drop the references to a submission that has no rows any more."""
        submission.rows = {}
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
        self.reveal()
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
        self._enqueue()
        for submission in submissions:
            arrival, rows = submission.arrival, submission.rows
            self._ledger.follow(arrival, submission.first_replica, set(range(submission.created)) - rows.keys())
            for row in rows.values():
                self._store_row(row, arrival.run_ns[row.position])
            self._release(submission)

    def _store_row(self, row: PodRow, run_ns: int | None) -> None:
        row.is_current = False
        del self._by_uid[row.uid]
        row.stored = stored = StoredPod(row.submission.job, (row.workload, row.index), run_ns)
        self._store.adopt(stored, row.pod)
        self._ledger.adopt(row.pod, row.number)
        if row.exit is not None:
            if len(together := row.exit.args[0]) > 1:
                timers = self._kernel.split(row.exit, [[each] for each in together], priority=END)
                for each, timer in zip(together, timers, strict=True):
                    each.exit = timer
            self._ledger.executing -= 1
            self._ledger.progress.start(row.pod, stored.work, run_ns, since=row.started_ns)
            self._nodes.adopt(stored, row.exit)
            row.exit = None
