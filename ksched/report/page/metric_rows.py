"""Tabulate the full statistics of every metric on one workload."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ksched.report.analysis.comparison import UNDER_BOTH, Comparison
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.headlines import headline_columns
from ksched.report.page.numbers import NOTHING, Scale, p_text, scale
from ksched.report.page.significance import VERDICT_NAMES, caveat
from ksched.report.page.terms import display_name

MOST_ROWS = 3000
"""A larger experiment has its statistics in tables/ only, and the headline metrics here."""
COLUMNS = (
    "policy", "value", "baseline", "difference", "95% CI", "relative (%)", "95% CI",
    "Hedges' g", "rank-biserial", "p (t)", "p (Wilcoxon)", "p (permutation)", "p (Holm)", "n", "verdict", "note",
)  # fmt: skip


@dataclass(frozen=True)
class MetricRows:
    """One metric: its title, description and one row per policy; a single row if all policies are equal."""

    title: str
    meaning: str
    rows: list[list[str]]


def whole(comparison: Comparison) -> bool:
    """Test whether all metrics fit on the page."""
    return len(comparison.frame) <= MOST_ROWS


def metric_rows(comparison: Comparison, workload: str) -> list[MetricRows]:
    """Tabulate every metric that has a value; reasons have a table of their own."""
    defined = comparison.per_run[comparison.per_run["workload"] == workload].dropna(subset=["value"])
    first = None if whole(comparison) else {(c.metric, c.part) for c in headline_columns(comparison)}
    found: list[MetricRows] = []
    before = ""
    sizes = defined.assign(value=defined["value"].abs()).groupby(["metric", "part"], sort=False)["value"].mean()
    for (metric, part), size in zip(sizes.index, sizes, strict=True):
        if metric == "unscheduled_by_reason" or (first is not None and (metric, part) not in first):
            continue
        definition = comparison.metrics[metric]
        shown = scale(definition.unit, size)
        if definition.unit == "s":  # all times in one unit
            shown = Scale(1.0, scale("", size).digits + (3 if 0 < size < 1 else 0), " s")
        # Do not repeat the metric name from the row above: label further parts by part name only.
        title = RESOURCE_NAMES.get(part, part) if metric == before else display_name(definition, part)
        unit = f" ({shown.suffix.strip()})" if shown.suffix else ""
        tested = ", primary" if (metric, part) in comparison.primary else ""
        before = metric
        rows = _rows(comparison, workload, (metric, part), shown)
        found.append(MetricRows(f"{title}{unit}{tested}", definition.meaning, rows))
    return found


def _rows(comparison: Comparison, workload: str, key: tuple[str, str], shown: Scale) -> list[list[str]]:
    others = [(policy, comparison.row(policy, workload, *key)) for policy in comparison.policies[1:]]
    base = shown.plain(comparison.mean(comparison.baseline, workload, *key))
    if all(row is not None and row["verdict"] == "equal" and UNDER_BOTH not in row["note"] for _, row in others):
        return [["all", base]]
    rows = []
    for policy, row in others:
        if row is None:
            rows.append([policy, shown.plain(comparison.mean(policy, workload, *key)), base])
        else:
            rows.append([policy, shown.plain(row["value"]), shown.plain(row["baseline"]), *_statistics(row, shown)])
    return rows


def _statistics(row: Mapping[str, Any], shown: Scale) -> list[str]:
    relative = Scale(1.0, 2 if abs(row["relative"]) < 1 else 1, "")
    return [
        shown.signed(row["diff"]),
        shown.interval(row["lo"], row["hi"]),
        relative.signed(row["relative"]),
        relative.interval(row["relative_lo"], row["relative_hi"]),
        _size(row["effect"]),
        _size(row["rank_biserial"]),
        *(p_text(row[p]) for p in ("p", "p_wilcoxon", "p_permutation", "p_holm")),
        str(row["n"]),
        "" if math.isnan(row["p_holm"]) else caveat(row) or VERDICT_NAMES[row["verdict"]],
        str(row["note"]),
    ]


def _size(effect: float) -> str:
    return NOTHING if math.isnan(effect) else Scale(1.0, 2, "").signed(effect)
