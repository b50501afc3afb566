"""Report injected faults and control-plane downtime."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import feature_need
from ksched.report.metrics.registry import metric

_API_SERVER = "apiserver_restart"
_ETCD = ("etcd_crash", "etcd_pause", "etcd_partition")
_NEED = feature_need("faults", "faults", "set the key `faults` in an experiment file")


@metric(
    "control_plane_down",
    title="Time without a control plane",
    unit="s",
    better="lower",
    term="control-plane downtime",
    needs=(_NEED,),
)
def control_plane_down(run: RunTables) -> float:
    """Seconds in which the api-server was down or etcd had no quorum."""
    faults = run.optional("faults")
    if faults is None or run.run._missed_faults:
        return math.nan
    members = int(((run.run.config.get("cluster") or {}).get("etcd") or {}).get("members", 1))
    ends = faults["t_end_us"].fillna(run.run.t_end_us)
    changes = []
    for begin, end, kind, target in zip(faults["t_begin_us"], ends, faults["kind"], faults["target"], strict=True):
        if kind == _API_SERVER or kind in _ETCD:
            part = kind if kind == _API_SERVER else target
            changes += [(int(begin), 1, part), (int(end), -1, part)]
    failed: Counter[str] = Counter()
    since, seconds = None, 0.0
    for time, change, part in sorted(changes):
        failed[part] += change
        dead = sum(count > 0 for name, count in failed.items() if name != _API_SERVER)
        is_down = failed[_API_SERVER] > 0 or 2 * dead > members
        if is_down and since is None:
            since = time
        elif since is not None and not is_down:
            seconds, since = seconds + (time - since) / 1e6, None
    return seconds


METRICS = (control_plane_down,)
GUARDRAILS = ()

MAX_FAULTS = 100
"""Maximum number of faults marked in a chart; the longest are kept."""


def time_marks(comparison: Comparison, workload: str) -> list[tuple[float, float, str]]:
    """List a workload's faults in order, as (begin in s, end in s, label). An end may be infinite. All policies have
    the same faults; a fault missing from some seeds is labelled with its count."""
    runs = next(iter(comparison.runs[workload].values()), [])
    return marks_of([comparison.tables(run) for run in runs], comparison.replicate_name)


def marks_of(runs: Sequence[RunTables], replicate_name: str) -> list[tuple[float, float, str]]:
    """List the :func:`time_marks` of some runs."""
    tables = [table for run in runs if (table := run.optional("faults")) is not None]
    seeds = Counter(
        (begin / 1e6, math.inf if pd.isna(end) else end / 1e6, f"{kind} {target}")
        for table in tables
        for begin, end, kind, target in table[["t_begin_us", "t_end_us", "kind", "target"]].itertuples(index=False)
    )
    # The random faults of all replicates together would cover the curves.
    marked = [fault for fault, count in seeds.items() if count == len(runs) or len(seeds) <= MAX_FAULTS]
    longest = sorted(marked, key=lambda fault: (fault[0] - fault[1], fault))[:MAX_FAULTS]
    rows = []
    for begin, end, text in sorted(longest):
        count = seeds[begin, end, text]
        rows.append(
            (
                begin,
                end,
                text if count == len(runs) else f"{text} ({count} of {len(runs)} {replicate_name}s)",
            )
        )
    return rows
