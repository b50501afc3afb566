"""Pods that are not even rows: while nothing waits, a pod is only the resources that it holds on a node.

As long as every pod finds a node by cached scores alone, no plugin can ask about a particular pod. Such pods are
*unlisted*: the node table counts their requests, and a timer frees them. As soon as any other pod appears,
:meth:`Unlisted.reveal` creates the rows of those that have not ended, as if they had been rows all along.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import chain
from operator import attrgetter
from typing import Any

from ksched.cluster.apiserver.registry import Names
from ksched.cluster.priorities import END
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework.decide.direct import DirectChoice
from ksched.runs.direct.pod_row import PodRow, Submission
from ksched.runs.jobs.ledger import JobLedger
from ksched.runs.recording.recorder import Recorder
from ksched.sim.kernel import Kernel, Timer

_FEW_PODS = 16
"""Fewer pods than this do not repay the cost of revealing them."""
_PAUSE = 32
"""Submissions that become rows at once after such a loss."""


class Batch:
    """Pods of a submission that are created together, from the position ``first`` on.

    ``nodes`` (rows of the node table) and ``devices`` are filled in as they are placed. ``number`` is the row of the
    first in the table ``pods``.
    """

    __slots__ = (
        *("choice", "devices", "first", "first_uid", "indexes", "names"),
        *("nodes", "number", "run_ns", "submission", "time"),
    )

    number: int
    time: int

    def __init__(
        self,
        submission: Submission,
        names: list[str],
        indexes: Sequence[int],
        first_uid: int,
        choice: DirectChoice | None,
    ) -> None:
        self.submission, self.first, self.choice = submission, submission.created, choice
        self.names, self.indexes, self.first_uid = names, indexes, first_uid
        self.run_ns: Any = submission.arrival.run_ns[self.first : self.first + len(indexes)]
        self.nodes: list[int] = []
        self.devices: list[tuple[int, ...]] = []

    def rows(self, places: Iterable[int], names: Names) -> list[PodRow]:
        """Create the rows of some of the pods."""
        return [
            PodRow(
                self.submission,
                self.names[n],
                names.uid_at(self.first_uid + n),
                self.indexes[n],
                self.first + n,
                self.number + n,
                self.time,
            )
            for n in places
        ]


class Unlisted:
    """The unlisted pods of a run. ``names`` has those of the pods that exist.

    ``ended`` is called with a submission and the positions and numbers of pods that have succeeded.
    """

    def __init__(
        self,
        kernel: Kernel,
        scheduler: Scheduler,
        ledger: JobLedger,
        recorder: Recorder,
        names: set[str],
        ended: Callable[[Submission, list[int], Iterable[int]], object],
    ) -> None:
        self._kernel, self._scheduler, self._ledger, self._recorder = kernel, scheduler, ledger, recorder
        self._table, self._log, self._names, self._ended = scheduler.cache.table, recorder.pods, names, ended
        self._sort_key = next(iter(scheduler.frameworks.values())).queue_sort_key
        self._overhead = ledger.progress.start_overhead
        self._log.foresee_with(self._table.node_names, self._overhead)
        self.new: list[Batch] = []
        """The pods of this instant, which have yet to be placed."""
        self._timers: dict[int, Timer] = {}
        """The exits in the order of the starts, by the number of their first pod."""
        self.placed = 0
        """Pods since the last :meth:`reveal`."""
        self._pause = 0

    def is_possible(self) -> bool:
        """Return whether new pods may be unlisted, because nothing is going to look at single pods."""
        if self.placed or self.new:
            return True
        if self._pause:
            self._pause -= 1
            return False
        scheduler = self._scheduler
        is_observed = len(scheduler.on_decision) > 1 or scheduler.stepwise or self._recorder.may_read_pods
        return not (scheduler.queue.has_pods() or self._table.counts.counting or is_observed)

    def place(self) -> bool:
        """Place and start all new pods, or return False and leave them as they were."""
        table, now, batches = self._table, self._kernel.now, self.new
        if len(batches) > 1:
            batches = sorted(batches, key=lambda batch: self._sort_key(batch.submission.admitted.example, now))
        for batch in batches:
            submission, first, count = batch.submission, batch.first, len(batch.names)
            example = submission.admitted.example
            assert batch.choice is not None
            if submission.gang is None or batch.choice.all_fit([example] * count, now):
                for draw in submission.arrival.tie_breaks[first : first + count]:
                    if (row := batch.choice.row_for_any(example, draw, now)) is None:
                        break
                    batch.nodes.append(row)
                    batch.devices.append(table.allocate(row, example.info))
                else:
                    continue
            for each in batches:
                while each.nodes:
                    table.release(each.nodes.pop(), each.submission.admitted.info, each.devices.pop())
            return False
        self._start(batches)
        return True

    def _start(self, batches: list[Batch]) -> None:
        new, self.new, now, count = self.new, [], self._kernel.now, 0
        for batch in new:
            batch.time, batch.number = now, self._log.foresee(batch)
            count += len(batch.names)
        self.placed += count
        self._recorder.count_bindings(count)
        self._ledger.start(count)
        for batch, run_ns, places in _exits(batches) if count > 1 else [(new[0], new[0].run_ns[0], [0])]:
            timer = self._kernel.call_at(now + run_ns + self._overhead, self._exit, batch, places, priority=END)
            self._timers[batch.number + places[0]] = timer
        for batch in batches:
            if (job := batch.submission.job) is not None:
                job.controller.note_event(job)

    def _exit(self, batch: Batch, places: list[int]) -> None:
        del self._timers[batch.number + places[0]]
        info, positions = batch.submission.admitted.info, []
        for place in places:
            self._table.release(batch.nodes[place], info, batch.devices[place])
            self._names.remove(batch.names[place])
            positions.append(batch.first + place)
        self._log.running -= len(places)
        self._ended(batch.submission, positions, map(batch.number.__add__, places))

    def reveal(
        self, names: Names, exit_rows: Callable[[list[PodRow]], object]
    ) -> tuple[list[PodRow], list[list[PodRow]]]:
        """Turn all pods into rows. The timers of those that run will call ``exit_rows``.

        Returns:
            The running pods in order of creation, which the scheduler now knows, and the new pods of each submission.
        """
        table, now, events = self._table, self._kernel.now, self._scheduler.events
        running: list[PodRow] = []
        gangs: dict[Batch, list[PodRow]] = {}
        for timer in self._timers.values():
            batch, places = timer.args
            rows = batch.rows(places, names)
            timer.fn, timer.args = exit_rows, (rows,)
            for row, place in zip(rows, places, strict=True):
                row.node_name, row.started_ns, row.exit = table.node_names[batch.nodes[place]], batch.time, timer
                table.release(batch.nodes[place], row.info, batch.devices[place])
                table.add_pod(row, row.node_name, batch.devices[place])
            running += rows
            if batch.submission.gang is not None:
                gangs.setdefault(batch, []).extend(rows)
        for batch, rows in gangs.items():
            ended = set(range(len(batch.names))) - {row.position for row in rows}
            events.gang_revealed(rows, batch.rows(sorted(ended), names))
        self._log.revoke_ends(running)
        new, number = [], len(self._log)
        for batch in self.new:
            batch.time, batch.number = now, number
            new.append(batch.rows(range(len(batch.names)), names))
            number += len(batch.names)
        self._pause = _PAUSE if self.placed < _FEW_PODS else 0
        self.new, self.placed, self._timers = [], 0, {}
        self._names.clear()
        return sorted(running, key=attrgetter("number")), new


def _exits(batches: list[Batch]) -> list[tuple[Batch, int, list[int]]]:
    """List the pods in the order in which kubelets start them. Neighbours that end together share an entry."""
    by_node: dict[int, list[tuple[Batch, int]]] = {}
    for batch in batches:
        for place, node in enumerate(batch.nodes):
            by_node.setdefault(node, []).append((batch, place))
    exits: list[tuple[Batch, int, list[int]]] = []
    for batch, place in chain.from_iterable(by_node.values()):
        if exits and exits[-1][1] == batch.run_ns[place] and exits[-1][0] is batch:
            exits[-1][2].append(place)
        else:
            exits.append((batch, batch.run_ns[place], [place]))
    return exits
