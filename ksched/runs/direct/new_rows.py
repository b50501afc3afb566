"""Create pods as rows, offer them to the scheduler, and build their objects on demand.

That is all that the pods of a filled cluster need, since they never end. :mod:`.rows` adds the rest of a timed replay.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.errors import ApiError
from ksched.framework.cycle import first_tie_breaks
from ksched.objects import Pod, PodSpec
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.spec_templates import with_amounts
from ksched.objects.wellknown import RUNNING
from ksched.runs.direct.bypass.dispatcher import QueueBypass
from ksched.runs.direct.jobs import Jobs
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.omitted import NeedsFullModel, guarded_pod
from ksched.runs.direct.pod_row import Admitted, PodRow, Submission
from ksched.runs.direct.store import PodStore, RowOwner, StoredPod
from ksched.runs.recording.recorder import Recorder
from ksched.sim.kernel import SECOND
from ksched.tables import compile_spec
from ksched.traces.replaying.replay import Arrival, PodRows, RowMetadata
from ksched.traces.trace import Trace, per_trace

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster

_BATCH = 256


@per_trace
def _admitted_specs(trace: Trace, options: str) -> tuple[IdentityCache[PodSpec, Admitted | bool], ...]:
    """Return the admitted specs of Jobs' pods and of bare ones; False stands for pods that cannot be rows.

    Runs share them: admission reads only the cluster's options and the trace's priority classes.
    """
    return IdentityCache(), IdentityCache()


class NewRows(RowOwner):
    """What the rows of all replay modes have in common."""

    def __init__(
        self, cluster: AssembledCluster, store: PodStore, nodes: Nodes, jobs: Jobs, recorder: Recorder
    ) -> None:
        self._kernel = cluster.kernel
        self._clock = cluster.clock
        self._seed = cluster.seed
        self._names = cluster.api.names
        self._admission = cluster.api.admission
        self._events = cluster.scheduler.events
        self._store = store
        self._nodes = nodes
        self._jobs = jobs
        self._log = recorder.pods
        self._on_change: Sequence[Callable[[], object]] = ()
        self._by_uid: dict[str, PodRow] = {}
        self._admitted = _admitted_specs(cluster.setup.trace(), cluster.config.model_dump_json())
        self._bypass = QueueBypass(cluster.kernel, cluster.scheduler, recorder, self)
        self.proceed: Callable[[], None] = self._bypass.proceed
        store.row_owner = self

    def prepare(self, arrivals: Iterator[Arrival]) -> Iterator[list[Arrival]]:
        """Pass on the arrivals in batches, after drawing the tie-breaks of their pods."""
        while batch := list(islice(arrivals, _BATCH)):
            numbers = [arrival.indexes for arrival in batch]
            draws, end = first_tie_breaks(self._seed, [arrival.workload for arrival in batch], numbers), 0
            for arrival, count in zip(batch, map(len, numbers), strict=True):
                arrival.tie_breaks = draws[end : (end := end + count)]
            yield batch

    def _admitted_as_rows(self, template: PodRows, arrival: Arrival) -> Admitted | None:
        """Return what admission makes of the pods of an arrival; None if they need objects."""
        admitted = self._admitted[template.is_bare].get(template.spec)
        if admitted is None:
            admitted = self._admit(template, arrival)
        if type(admitted) is not Admitted or POD_GROUP_LABEL in template.metadata.labels:
            return None
        # Rows would overtake the pods that the scheduler has yet to receive.
        return None if self._store.unfinished.is_behind else admitted

    def _admit(self, template: PodRows, arrival: Arrival) -> Admitted | bool:
        """Admit the first pod of a spec as an object, which then stands for all. Return False if it cannot."""
        spec = template.spec
        known = self._admitted[template.is_bare]
        admitted = None
        if (common := self._admission.shared_template(spec)) is not None:
            shared = known.get(common) or self._admit(template.replaced(spec=common), arrival)
            if type(shared) is Admitted:
                own = with_amounts(shared.info.spec, spec.containers[0].resources)
                admitted = Admitted(shared.pod, compile_spec(own), compile_spec(spec))
        elif not (spec.scheduling_group or spec.workload_ref):
            pod = template.bare_pod(arrival.workload, 0) if template.is_bare else self._jobs.blank(template)
            with suppress(ApiError):  # the store reports it
                pod = self._admission.admit(pod, pod.metadata.replaced(name=arrival.workload, generation=1))
                if self._admission.ignores_metadata(spec):
                    admitted = Admitted(guarded_pod(pod), compile_spec(pod.spec), compile_spec(spec))
        return known.put(spec, admitted or False)

    def _create(self, submission: Submission, names: Iterable[str], positions: Sequence[int]) -> None:
        """Create rows of one submission, and offer them to the scheduler."""
        by_name = self._store.rows
        by_uid = self._by_uid
        objects = self._store.by_name
        new_uid = self._names.uid
        now = self._kernel.now
        indexes = submission.arrival.indexes
        number = len(self._log)
        rows = []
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
        for listener in self._on_change:
            listener()
        self._events.rows_added(rows)
        if self._store.scalers:
            for row in rows:
                self._store.show(row.pod)

    def enqueue(self) -> None:
        self._bypass.enqueue()

    def confirm(self, row: PodRow) -> None:
        row.awaits_confirmation = False
        self._events.rows_bound([row])

    def _build(self, row: PodRow) -> Pod:
        blank, job = row.submission.admitted.pod, row.submission.job
        spec = row.submission.admitted.info.spec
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
            return blank.replaced(metadata=metadata, spec=spec)
        status = blank.status.replaced(phase=RUNNING, start_time=self._clock.format(row.started_ns // SECOND))
        spec = self._store.bound_specs.get(spec, row.node_name)
        return blank.replaced(metadata=metadata, spec=spec, status=status)

    def _hand_to_store(self, row: PodRow, run_ns: int | None) -> StoredPod:
        row.is_current = False
        del self._by_uid[row.uid]
        row.stored = stored = StoredPod(row.submission.job, (row.workload, row.index), run_ns)
        self._store.adopt(stored, row.stored_object)
        return stored


class LastingRows(NewRows):
    """The pods that fill a cluster. Each is a row until it is nominated or deleted."""

    def submit(self, arrival: Arrival, proceeds: bool) -> bool:
        """Create the one bare pod of an arrival as a row, or return False if it needs an object."""
        self._bypass.is_called_next = proceeds
        (pod,) = arrival.objects
        template = PodRows(RowMetadata(pod.metadata.labels, pod.metadata.annotations), pod.spec, True, None)
        admitted = self._admitted_as_rows(template, arrival)
        if admitted is None:
            return False
        self._create(Submission(arrival, template, admitted, self._build, None), [pod.name], range(1))
        return True

    def start(self, rows: list[PodRow]) -> None:
        self._log.started(rows, self._kernel.now // 1000)

    def sync(self, row: PodRow) -> None:
        self.start([row])

    def store_pod(self, uid: str) -> None:
        self.enqueue()
        row = self._by_uid[uid]
        stored = self._hand_to_store(row, None)
        if stored.pod.spec.node_name:
            self._nodes.adopt(stored, None)
