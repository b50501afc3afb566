"""Table ``decisions``: the scheduling attempts of a run."""

from __future__ import annotations

from array import array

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


class DecisionLog:
    """Builds the table, and streams it to ``file`` once it has more than ROWS rows. ``seq`` numbers all attempts.

    ``kept`` is the option ``decisions``. If that is "counted", a repeat (:mod:`.failure_log`) gets no row, and adds to
    the column ``count`` instead.
    """

    def __init__(self, file: TableFile | None = None, kept: str = "all") -> None:
        self.attempts = 0
        self.rows = 0
        self.has_rows = kept != "none"
        self.stores_repeats = kept == "all"
        """Whether every attempt gets a row, and must be evaluated for that."""
        self._is_counted = kept == "counted"
        self._file = file
        self._counts = array("q")
        self._written_attempts = 0
        """The sum of the counts in the file."""
        self._columns = _DecisionColumns()
        self._unstored: list[pa.Table] = []

    def append(self, decision: Decision) -> None:
        """Record one attempt; the decision must not change afterwards."""
        if self.rows and self.rows % ROWS == 0:
            self._flush()
        self._columns.append(self.attempts, decision)
        self._counts.append(1)
        self.attempts += 1
        self.rows += 1

    def counts(self) -> Int64Array:
        """Return the number of attempts of each row. It is a writable view, and no row can be added while it exists."""
        return numbers(self._counts)

    def warnings(self) -> tuple[str, ...]:
        """Suggest counting if a long table has a row for each attempt."""
        if not self.stores_repeats or self.attempts <= _MANY_ATTEMPTS:
            return ()
        return (
            f"more than {_MANY_ATTEMPTS:,} scheduling attempts were stored, one row each; if pods wait, remove "
            "`replay: {decisions: all}` from the trace section to save time and disk space",
        )

    def _flush(self) -> None:
        table = self._columns.to_arrow()
        self._columns = _DecisionColumns()
        if self._file is None:
            self._unstored.append(table)
            return
        first = self._file.num_rows
        self._file.append(self._with_counts(_encoded(table), first))
        self._written_attempts += int(self.counts()[first:].sum())

    def finished(self) -> pa.Table | TableFile:
        """Return the complete table: in memory, or as a file if it is long."""
        if self._file is None or not self._file.num_rows:
            return self._with_counts(_encoded(pa.concat_tables([*self._unstored, self._columns.to_arrow()])), 0)
        self._flush()
        self._file.close()
        if self._is_counted and self._written_attempts < self.attempts:
            return self._with_final_counts(self._file)
        return self._file

    def _with_counts(self, table: pa.Table, first_row: int) -> pa.Table:
        if not self._is_counted:
            return table
        return table.append_column("count", pa.array(self.counts()[first_row : first_row + len(table)].copy()))

    def _with_final_counts(self, file: TableFile) -> TableFile:
        """Write a streamed table again, since some of its rows were repeated after they had been written."""
        outdated = file.path.rename(file.path.with_suffix(".outdated"))
        final = TableFile(file.path)
        with pq.ParquetFile(outdated) as source:
            for group in range(source.num_row_groups):
                rows = source.read_row_group(group, use_threads=False).drop_columns("count")
                final.append(self._with_counts(rows, final.num_rows))
        final.close()
        outdated.unlink()
        return final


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
        self._score: list[float | None] = []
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
                "score": pa.array(self._score, pa.float64()),
                "tied": integers(self._tied, pa.int32()),
                "top": self._top.to_arrow(),
                "rejections": self._rejections.to_arrow(),
                "nominated_node": pa.array(map(self._nominated.get, decisions), pa.string()),
                "victims": pa.array([self._victims.get(decision, ()) for decision in decisions], pa.list_(pa.string())),
            }
        )
