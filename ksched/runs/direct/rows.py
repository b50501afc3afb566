"""The life of a pod that is never an object: it is created, bound and runs, until it succeeds or is suspended.

Anything else, such as a preemption or a nomination, first turns the pods of its job into objects
(:meth:`Rows.store_pod`). From then on they are in :mod:`.store`, and the ledger follows them as in the full model.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING

from ksched.cluster.controllers.config import MAX_PODS_PER_SYNC, MAX_UNCOUNTED
from ksched.cluster.priorities import END, KUBELET, SUBMIT
from ksched.objects.wellknown import GANG_MIN
from ksched.runs.direct.jobs import Jobs, TraceJob
from ksched.runs.direct.new_rows import NewRows
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.omitted import NeedsFullModel
from ksched.runs.direct.pod_row import PodRow, Submission
from ksched.runs.direct.store import PodStore
from ksched.runs.jobs.books import Books
from ksched.runs.jobs.ledger import Gang
from ksched.runs.recording.recorder import Recorder
from ksched.traces.replaying.replay import Arrival, PodRows

if TYPE_CHECKING:
    from ksched.runs.direct.cluster import DirectCluster

_MAX_FUTILE = 10
"""Suspensions without progress after which pods become objects, since only those can end a run that is stuck."""
_NUMBER = attrgetter("number")


class Rows(NewRows):
    """The pods of a timed replay that are rows."""

    def __init__(
        self,
        cluster: DirectCluster,
        store: PodStore,
        nodes: Nodes,
        jobs: Jobs,
        books: Books,
        recorder: Recorder,
    ) -> None:
        super().__init__(cluster, store, nodes, jobs, recorder)
        self._client = cluster.workload_client(cluster.api.client("trace"))
        self._books = books
        self._memory = nodes.memory
        self._gangs: dict[Gang, list[Submission]] = {}
        self._outcomes = store.everything
        """The watch of the plugins that see how each pod ends. They see it before the next pod ends."""
        self._overhead = books.ledger.progress.start_overhead
        books.take_counted_pods(self)

    # -- arrival --------------------------------------------------------------------------------------------

    def submit(self, arrival: Arrival, proceeds: bool) -> bool:
        """Create the pods of an arrival as rows, or return False if they need objects."""
        self._bypass.is_called_next = proceeds
        template = arrival.objects[0]
        is_rows = type(template) is PodRows and template.namespace is None and not arrival.nodes
        gang = None
        if not is_rows or GANG_MIN in template.metadata.annotations:
            gang = self._books.ledger.gang_of(arrival)
        # A gang's pods are either all rows or all objects.
        gang_has_objects = gang is not None and gang.members
        admitted = None
        if is_rows and arrival.run_ns[0] is not None and not gang_has_objects:
            admitted = self._admitted_as_rows(template, arrival)
        if admitted is None:
            if gang in self._gangs:
                self._store_together(self._gangs.pop(gang))
            return False
        submission = Submission(arrival, template, admitted, self._build, gang)
        indexes = template.indexes or range(submission.unfinished)
        self._books.submitted(submission, indexes)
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

    def _created(self, rows: list[PodRow]) -> None:
        self._books.created(rows)

    def create(self, job: TraceJob, indexes: Sequence[int]) -> bool:
        if job.submission is not None and self._store.unfinished.is_behind:
            self._store_submission(job.submission)  # or the scheduler would see these pods before earlier ones
        if job.submission is None:
            return False
        self._create(job.submission, map(self._store.unique_name, map(job.prefix, indexes)), indexes)
        if indexes[0] >= MAX_PODS_PER_SYNC and job.submission.gang is not None:
            self.enqueue()  # a sync precedes this instant's exits, which the gang's plugin sees in order
        return True

    # -- running --------------------------------------------------------------------------------------------

    def purge(self, numbers: Iterable[int], t_us: int) -> None:
        self._log.purged_rows(numbers, t_us)

    def start(self, rows: list[PodRow]) -> None:
        """Start pods that have just been bound. Neighbours that end together share a timer until they are suspended."""
        now = self._kernel.now
        self._books.started(rows)
        if self._store.scalers or self._nodes.doubtful:
            for row in rows:
                self._nodes.check_stay(row.info.spec, row.node_name)
                self._store.show(row.pod)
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
            if self._memory is not None:
                self._memory.start(row, row.node_name, self.head_start(row.uid) or 0)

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
            if self._memory is not None:
                self._memory.stop(row.uid, row.node_name)
        self._books.finished(rows, *self._work_of(rows[-1]))
        if submission.job is not None:
            submission.job.rows_succeeded(map(_NUMBER, rows))
        submission.unfinished -= len(rows)
        if not submission.unfinished and (submission.job or submission.gang):
            self._release(submission)
        if self._store.scalers:
            for row in rows:
                self._store.show(row.pod, True)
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
        if self._store.scalers:  # they follow the deletion
            return False
        submission = rows[0].submission
        gang, futile = submission.gang, self._books.ledger.futile_restarts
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
        with self._events.row_updated(row):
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
            if self._memory is not None:
                self._memory.stop(row.uid, row.node_name)
            self._kernel.call_at(self._kernel.now, self._stopped, row, row.resume_overhead, priority=KUBELET)

    def _stopped(self, row: PodRow, resume_overhead: int) -> None:
        submission, position, now = row.submission, row.position, self._kernel.now
        elapsed, row.is_current = now - row.started_ns, False
        worked = max(elapsed - self._work_of(row)[1], 0)
        del self._store.rows[row.name], self._by_uid[row.uid], submission.rows[position]
        if saved := worked + submission.saved.get(position, (0, 0))[0]:
            submission.saved[position] = saved, resume_overhead
        submission.vacant.add(position)
        self._books.suspended(row, worked, elapsed - worked, self._work_of(row)[1])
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
            self._books.follow(submission, completed)
            for row in rows.values():
                self._store_row(row, arrival.run_ns[row.position])
            self._release(submission)

    def _store_row(self, row: PodRow, run_ns: int | None) -> None:
        if row.resume_overhead is not None:
            raise NeedsFullModel(f"pods of {row.job} are stopped in different ways at once")
        stored = self._hand_to_store(row, run_ns)
        self._books.adopt(row, run_ns)
        if row.exit is not None:
            if len(together := row.exit.args[0]) > 1:
                timers = self._kernel.split(row.exit, [[each] for each in together], priority=END)
                for each, timer in zip(together, timers, strict=True):
                    each.exit = timer
            self._nodes.adopt(stored, row.exit)
            row.exit = None
