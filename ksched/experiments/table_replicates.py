"""Several job tables as the replicates of one workload: their names and seeds, and checks that they are a sample."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces.trace import Trace, content_hash

SIZE_AXIS = "jobs"
"""The axis that ``by_size`` adds."""
OTHER_TABLES = "give the node table with --nodes FILE, and measured usage with --usage FILE"


def listed_tables(fragment: Mapping[str, Any]) -> list[Any]:
    """Return the tables or traces that a trace fragment lists as replicates; none if it names a single one."""
    for key in ("jobs", "path"):
        value = fragment.get(key)
        if isinstance(value, list) and len(value) > 1:
            return value
    return []


def _stem(path: object) -> str:
    return Path(str(path)).name.split(".")[0]


def shared_name(paths: Sequence[object]) -> str:
    """Name some tables together: ``seed01.csv`` and ``seed02.csv`` are ``seed``."""
    stems = [_stem(path) for path in paths]
    if len(set(stems)) == 1:
        return stems[0]
    first, *others = (stem.rstrip("0123456789").rstrip("-_ ") for stem in stems)
    return first if first and all(other == first for other in others) else "tables"


def table_label(paths: Sequence[object], seed: int) -> str:
    """Label the table that a seed selects by its name, or by its number if names repeat."""
    stems = [_stem(path) for path in paths]
    return stems[seed - 1] if len(set(stems)) == len(stems) else f"table {seed}"


def table_seed(trace: Trace) -> int:
    """Derive a seed from a table's jobs, so that its name, its position and its nodes do not count."""
    jobs = trace.pods.select(["t_submit", "run_us", "cpu_milli", "gpu_count"])
    return int(content_hash({"pods": jobs})[:7], 16)


class _Table(NamedTuple):
    label: str
    content_hash: str
    mode: str
    nodes_hash: str


class TableSample:
    """The tables of one trace fragment that have been read so far."""

    def __init__(self) -> None:
        self._tables: list[_Table] = []

    def add(self, label: str, trace: Trace, where: str) -> list[WarningRecord]:
        """Compare a table with the earlier ones, and return the warnings. Raise InputError if it is no replicate."""
        new = _Table(label, trace.content_hash, trace.manifest.replay_mode, content_hash({"nodes": trace.nodes}))
        for other in self._tables:
            if other.content_hash == new.content_hash:
                problem = f"{other.label} and {label} have the same jobs, which would count twice as evidence"
                raise InputError(problem, where=where, hint="leave out one of them")
            if other.mode != new.mode:
                problem = f"only one of {other.label} and {label} has times, so they are no replicates"
                raise InputError(problem, where=where, hint=OTHER_TABLES)
        clusters = {other.nodes_hash for other in self._tables}
        self._tables.append(new)
        # The first difference is enough.
        if len(clusters) != 1 or new.nodes_hash in clusters:
            return []
        text = "the tables run on different nodes, so the intervals also vary over clusters"
        return [WarningRecord("different-nodes", text, rank=Rank.DECISIVE)]
