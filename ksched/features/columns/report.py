"""Name the own columns that each policy read, and show where pods ran by the node columns among them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.answer.record import Assumptions
from ksched.report.data.own_columns import cell_labels, few_valued, own_cells, own_headers
from ksched.report.data.results import Run, natural_key
from ksched.report.page.tables import Cell, Matrix, Section
from ksched.report.page.values import percent

METRICS = ()
GUARDRAILS = ()
_SUBJECTS = ("job", "node", "model")
_MAX_COLUMNS = 3
_MAX_VALUES = 8


def with_assumptions(comparison: Comparison, assumptions: Assumptions) -> Assumptions:
    """Add the columns that each policy read on any workload."""
    by_policy = {}
    for policy in comparison.policies:
        runs = [run for of_workload in comparison.runs.values() for run in of_workload.get(policy, ())]
        if read := {subject: headers for subject in _SUBJECTS if (headers := _headers_read(runs, subject))}:
            by_policy[policy] = read
    return replace(assumptions, columns_read=by_policy)


def section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate the share of the placed pods by each node column that a policy read, if it has few values."""
    firsts = {policy: runs[0] for policy, runs in comparison.runs[workload].items() if runs}
    read = _headers_read(firsts.values(), "node")
    if not read:
        return None
    headers = [
        header for header in few_valued(next(iter(firsts.values())), "nodes", read, _MAX_VALUES) if header in read
    ]
    tables = [_pod_shares(comparison, firsts, header) for header in headers[:_MAX_COLUMNS]]
    return Section("Pods by node column", tables=tables)


def _headers_read(runs: Iterable[Run], subject: str) -> tuple[str, ...]:
    return tuple(sorted({header for run in runs for header in run.facts.get("columns_read", {}).get(subject, ())}))


def _pod_shares(comparison: Comparison, runs: dict[str, Run], header: str) -> Matrix:
    shares: dict[str, pd.Series[float]] = {}
    for policy, run in runs.items():
        if header in own_headers(run, "nodes"):
            tables = comparison.tables(run).replay
            cells = own_cells(run, "nodes", tables.pods[tables.held_node], [header])
            shares[policy] = cell_labels(cells[header].to_pandas()).value_counts(normalize=True)
    values: Sequence[str] = sorted({value for own in shares.values() for value in own.index}, key=natural_key)
    rows = [(policy, [Cell(percent(own.get(value, 0))) for value in values]) for policy, own in shares.items()]
    return Matrix(f"Share of the placed pods by {header}", values, rows, "policy", "In the first replicate.")
