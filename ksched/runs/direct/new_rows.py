"""Create pods as rows, and offer them to the scheduler.

That is all that the pods of a filled cluster need, since they never end. :mod:`.rows` adds the rest of a timed replay.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import TYPE_CHECKING

from ksched.framework.cycle import first_tie_breaks
from ksched.runs.direct.bypass import QueueBypass
from ksched.runs.direct.jobs import Jobs
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.omitted import NeedsFullModel
from ksched.runs.direct.pod_row import Admitted, PodRow, Submission
from ksched.runs.direct.store import PodStore, RowOwner, StoredPod
from ksched.runs.recording.recorder import Recorder
from ksched.traces.replaying.replay import Arrival, PodRows, RowMetadata

if TYPE_CHECKING:
    from ksched.runs.direct.cluster import DirectCluster

_BATCH = 256


class NewRows(RowOwner):
    """What the rows of all replay modes have in common."""

    def __init__(self, cluster: DirectCluster, store: PodStore, nodes: Nodes, jobs: Jobs, recorder: Recorder) -> None:
        self._kernel = cluster.kernel
        self._seed = cluster.seed
        self._names = cluster.api.names
        self._events = cluster.scheduler.events
        self._store = store
        self._nodes = nodes
        self._jobs = jobs
        self._log = recorder.pods
        self._by_uid: dict[str, PodRow] = {}
        self._objects = cluster.row_objects
        self._build = cluster.row_objects.build
        self._bypass = QueueBypass(cluster.kernel, cluster.scheduler, recorder, self)
        self.proceed: Callable[[], None] = self._bypass.proceed
        store.row_owner = self

    def prepare(self, arrivals: Iterator[Arrival]) -> Iterator[list[Arrival]]:
        """Pass on the arrivals in batches, after drawing the tie-breaks of their pods."""
        while batch := list(islice(arrivals, _BATCH)):
            numbers = [arrival.indexes for arrival in batch]
            sizes = list(map(len, numbers))
            workloads = [arrival.workload for arrival in batch]
            draws = iter(first_tie_breaks(self._seed, workloads, sizes, list(chain.from_iterable(numbers))).tolist())
            for arrival, size in zip(batch, sizes, strict=True):
                arrival.tie_breaks = list(islice(draws, size))
            yield batch

    def _admitted_as_rows(self, template: PodRows, arrival: Arrival) -> Admitted | None:
        """Return what admission makes of the pods of an arrival; None if they need objects."""
        # Rows would overtake the pods that the scheduler has yet to receive.
        return None if self._store.unfinished.is_behind else self._objects.admitted(template, arrival)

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
        self._created(rows)
        self._events.rows_added(rows)
        if self._store.scalers:
            for row in rows:
                self._store.show(row.pod)

    def _created(self, rows: list[PodRow]) -> None:
        self._log.add(rows, self._kernel.now // 1000)

    def enqueue(self) -> None:
        self._bypass.enqueue()

    def confirm(self, row: PodRow) -> None:
        row.awaits_confirmation = False
        self._events.rows_bound([row])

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
