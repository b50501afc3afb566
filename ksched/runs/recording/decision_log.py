"""Table ``decisions``: the scheduling attempts of a run."""

from __future__ import annotations

from array import array
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from ksched.framework import Decision, Rejection
from ksched.runs.recording.columns import BLOCK, ROWS, Labels, TableFile, integers, numbers
from ksched.runs.recording.decision_details import RejectionLog, TopLog
from ksched.tables.arrays import Int64Array

_MANY_ATTEMPTS = 1_000_000


def main_reason(rejections: tuple[Rejection, ...]) -> str | None:
    """Return the main reason why a pod was not placed.

    Resolvable reasons come first (a selector mismatch is not one), then those that cover most nodes. Ties are broken
    by name.
    """
    if not rejections:
        return None
    counts: dict[tuple[bool, str], int] = {}
    for rejection in rejections:
        key = (rejection.resolvable, rejection.reason)
        counts[key] = counts.get(key, 0) + rejection.nodes
    return min(counts, key=lambda key: (not key[0], -counts[key], key[1]))[1]


class FailedAttempts(NamedTuple):
    """Attempts at one time. ``pods`` and ``failures`` index the lists of a :class:`DecisionLog`."""

    t_us: int
    pods: Int64Array
    attempts: Int64Array
    failures: Int64Array


class DecisionLog:
    """Builds the table, and streams it to ``file`` once it has more than ROWS rows.

    ``seq`` numbers all attempts. If the table is ``counted``, an attempt that repeats its pod's previous failure gets
    no row; it adds to the column ``count`` of the first.
    """

    def __init__(self, file: TableFile | None = None, *, counted: bool = False) -> None:
        self.attempts = 0
        self.rows = 0
        self.failed_pods: list[tuple[str, str]] = []
        """The key and workload of the pods in :meth:`extend`."""
        self.failures: list[Decision] = []
        """An example of each failure in :meth:`extend`."""
        self._file = file
        self._counted = counted
        self._has_repeats = False
        self._counts = array("q")
        self._single = _DecisionColumns()
        self._batches: list[tuple[Int64Array, FailedAttempts]] = []
        """With the ``seq`` of their attempts."""
        self._unstored: list[pa.Table] = []
        self._flush_after = ROWS

    def append(self, decision: Decision, *, is_repeat: bool = False) -> None:
        """Record one attempt; the decision must not change afterwards."""
        self.attempts += 1
        self._has_repeats |= is_repeat
        if not (is_repeat and self._counted):
            self._single.append(self.attempts - 1, decision)
            self.rows += 1
            if self.rows > self._flush_after:
                self._flush()

    def extend(self, batch: FailedAttempts, new: Int64Array) -> None:
        """Record failed attempts, of which all but those at the positions ``new`` are repeats."""
        first, self.attempts = self.attempts, self.attempts + len(batch.pods)
        self._has_repeats |= len(new) < len(batch.pods)
        if not self._counted:
            new = np.arange(len(batch.pods))
        if len(new):
            stored = FailedAttempts(batch.t_us, batch.pods[new], batch.attempts[new], batch.failures[new])
            self._batches.append((first + new, stored))
            self.rows += len(new)
            if self.rows > self._flush_after:
                self._flush()

    def add_repeats(self, rows: Int64Array, repeats: Int64Array) -> None:
        """Add to the counts of distinct rows."""
        if self._counted:
            self._all_counts()[rows] += repeats

    def warnings(self) -> tuple[str, ...]:
        """Suggest counting if it would shrink a long table."""
        if self._counted or self.attempts <= _MANY_ATTEMPTS or not self._has_repeats:
            return ()
        return (
            f"more than {_MANY_ATTEMPTS:,} scheduling attempts were stored, one row each; to save time and disk space, "
            "set `replay: {decisions: counted}` in the trace section",
        )

    def _all_counts(self) -> Int64Array:
        self._counts.extend(array("q", [1]) * (self.rows - len(self._counts)))
        return numbers(self._counts)

    def _flush(self) -> None:
        """Write the full row groups. Their bytes do not depend on how the attempts were batched."""
        self._convert()
        self._flush_after = (self.rows // ROWS + 1) * ROWS
        if self._file is not None:
            table = pa.concat_tables(self._unstored)
            while len(table) > ROWS:
                self._file.append(_encoded(table[:ROWS]))
                table = table[ROWS:]
            self._unstored = [table]

    def _convert(self) -> None:
        """Turn the buffered attempts into an Arrow table."""
        table, self._single = self._single.to_arrow(), _DecisionColumns()
        if self._batches:
            table = self._merged_with_batches(table)
            self._batches = []
        self._unstored.append(table)

    def _merged_with_batches(self, single: pa.Table) -> pa.Table:
        sequences, batches = zip(*self._batches, strict=True)
        times, pods, attempts, failures = zip(*batches, strict=True)
        distinct_failures, failure_of = _factorized(np.concatenate(failures))
        distinct_pods, pod_of = _factorized(np.concatenate(pods))
        examples = _DecisionColumns()
        for number in distinct_failures:
            examples.append(0, self.failures[number])
        keys, workloads = zip(*map(self.failed_pods.__getitem__, distinct_pods), strict=True)
        own = {
            "seq": pa.array(np.concatenate(sequences)),
            "t_us": pa.array(np.repeat(times, [len(each) for each in pods])),
            "pod": pa.array(keys).take(pod_of),
            "workload": pa.array(workloads).take(pod_of),
            "attempt": pa.array(np.concatenate(attempts), pa.int32()),
        }
        order = np.argsort(np.concatenate([single["seq"].to_numpy(), *sequences]), kind="stable")
        source = np.concatenate([np.arange(len(single)), len(single) + failure_of])[order]
        shared = pa.concat_tables([single, examples.to_arrow()]).drop_columns(list(own)).combine_chunks().take(source)
        columns = {name: pa.concat_arrays([*single[name].chunks, own[name]]).take(order) for name in own}
        return pa.table(columns | dict(zip(shared.column_names, shared.columns, strict=True)))

    def finished(self) -> pa.Table | TableFile:
        """Return the complete table: in memory, or as a file if it is long."""
        self._flush()
        rest = _encoded(pa.concat_tables(self._unstored))
        if self._file is None or not self._file.num_rows:
            return self._with_counts(rest, 0) if self._counted else rest
        self._file.append(rest)
        self._file.close()
        return self._rewritten_with_counts(self._file) if self._counted else self._file

    def _with_counts(self, table: pa.Table, first_row: int) -> pa.Table:
        return table.append_column("count", pa.array(self._all_counts()[first_row : first_row + len(table)]))

    def _rewritten_with_counts(self, file: TableFile) -> TableFile:
        """Add the counts to a streamed table: they are final only at the end of the run."""
        uncounted, counted = file.path.rename(file.path.with_suffix(".uncounted")), TableFile(file.path)
        with pq.ParquetFile(uncounted) as source:
            for group in range(source.num_row_groups):
                counted.append(self._with_counts(source.read_row_group(group, use_threads=False), counted.num_rows))
        counted.close()
        uncounted.unlink()
        return counted


def _factorized(values: Int64Array) -> tuple[list[int], Int64Array]:
    """Return the distinct values, and each value's position among them."""
    encoded = pa.array(values).dictionary_encode()
    return encoded.dictionary.to_pylist(), encoded.indices.to_numpy()


def _encoded(table: pa.Table) -> pa.Table:
    """Return a contiguous table with ``result`` dictionary-encoded."""
    table = table.combine_chunks()
    return table.set_column(table.column_names.index("result"), "result", table["result"].dictionary_encode())


class _DecisionColumns:
    """Decisions as flat columns, appended in blocks (see :mod:`ksched.runs.recording.columns`).

    ``nominated_node`` is the node chosen by preemption, ``victims`` ("namespace/name") are evicted for that; their
    own rows in the table ``pods`` have the outcome "preempted".
    """

    def __init__(self) -> None:
        self._unwritten: list[Decision] = []
        self._seq = array("q")
        self._t_us = array("q")
        self._pods: list[str] = []
        self._workloads: list[str] = []
        self._attempt = array("q")
        self._outcomes = Labels()
        self._node: list[str | None] = []
        self._evaluated = array("q")
        self._feasible = array("q")
        self._score: list[int | None] = []
        self._tied = array("q")
        self._top = TopLog()
        # By number of the decision; few have any.
        self._nominated: dict[int, str] = {}
        self._victims: dict[int, tuple[str, ...]] = {}
        self._rejections = RejectionLog()

    def append(self, seq: int, decision: Decision) -> None:
        self._seq.append(seq)
        self._unwritten.append(decision)
        if len(self._unwritten) == BLOCK:
            self._write()

    def _write(self) -> None:
        """Flush buffered decisions to the columns."""
        decisions, self._unwritten = self._unwritten, []
        pods = [decision.pod for decision in decisions]
        for number, decision in enumerate(decisions, start=len(self._pods)):
            if decision.nominated_node is not None:
                self._nominated[number] = decision.nominated_node
            if decision.victims:
                self._victims[number] = decision.victims
        self._top.extend(decisions)
        self._t_us.extend([decision.time_ns // 1000 for decision in decisions])
        self._pods.extend([pod.key for pod in pods])
        self._workloads.extend([pod.workload for pod in pods])
        self._attempt.extend([decision.attempt for decision in decisions])
        self._outcomes.extend([decision.outcome.value for decision in decisions])
        self._node.extend([decision.node for decision in decisions])
        self._evaluated.extend([decision.evaluated for decision in decisions])
        self._feasible.extend([decision.feasible for decision in decisions])
        self._score.extend([decision.score for decision in decisions])
        self._tied.extend([decision.tied for decision in decisions])
        self._rejections.extend(decisions)

    def to_arrow(self) -> pa.Table:
        self._write()
        decisions = range(len(self._pods))
        return pa.table(
            {
                "seq": integers(self._seq),
                "t_us": integers(self._t_us),
                "pod": pa.array(self._pods, pa.string()),
                "workload": pa.array(self._workloads, pa.string()),
                "attempt": integers(self._attempt, pa.int32()),
                "result": self._outcomes.to_strings(),
                "node": pa.array(self._node, pa.string()),
                "evaluated": integers(self._evaluated, pa.int32()),
                "feasible": integers(self._feasible, pa.int32()),
                "score": pa.array(self._score, pa.int64()),
                "tied": integers(self._tied, pa.int32()),
                "top": self._top.to_arrow(),
                "rejections": self._rejections.to_arrow(),
                "nominated_node": pa.array(map(self._nominated.get, decisions), pa.string()),
                "victims": pa.array([self._victims.get(decision, ()) for decision in decisions], pa.list_(pa.string())),
            }
        )
