"""What each filter and score did, as shares of the sampled decisions, and the mistakes that these reveal."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import pandas as pd
import pyarrow as pa

from ksched.common.accounting.names import EFFECTS, REQUEST_EFFECTS, TIE_BREAK
from ksched.common.plugin_warnings import about_plugin
from ksched.common.result_directory.frames import to_pandas
from ksched.common.warning_record import WarningRecord
from ksched.report.data.results import Results, Run

TABLE = "plugin_effects"
HEADINGS = {
    "rejected_some": "rejected a node",
    "rejected_all": "rejected all",
    "tied": "tied all",
    "decided": "decided",
    "outvoted": "outvoted",
    "refused": "refused",
    "lowered": "lowered a request",
    "raised": "raised one",
    "replaced": "replaced",
}
_EFFECTS = list(EFFECTS)
_MIN_DECISIONS = 10
"""Fewer say too little about a plugin."""
_SAMPLED_POINTS = frozenset({"filter", "score"})
_UNASKED = {
    "offeringScore": "the autoscaler never had a choice of machines; give Karpenter a table with --price FILE, or "
    "the cluster-autoscaler several groups",
    "consolidation": "the autoscaler proposed no consolidation; the workload may be too short, or may never shrink",
    "requests": "no pod with measured usage was created, so it set no requests",
}
"""These decisions are all counted, so it is certain that a plugin was not asked."""


def shares_of(counts: pd.DataFrame, by: Sequence[str] = ()) -> pd.DataFrame:
    """Sum rows of the table by plugin, point and further columns, and divide each count by that of the decisions."""
    keys = [*by, "plugin", "point"]
    counts = counts.reindex(columns=[*keys, "decisions", *_EFFECTS])  # earlier releases had fewer
    summed = counts.groupby(keys, sort=False, observed=True)[["decisions", *_EFFECTS]].sum(min_count=1)
    decisions = summed["decisions"].astype(int)
    shares = summed[_EFFECTS].astype(float).div(decisions, axis=0)
    shares.insert(0, "decisions", decisions)
    return shares.reset_index()


def effect_shares(runs_by_policy: Mapping[str, Iterable[Run]]) -> pd.DataFrame:
    """Pool each policy's runs. Earlier releases stored no counts, and give no rows."""
    tables = []
    for policy, runs in runs_by_policy.items():
        for run in {run.run_id: run for run in runs if run.counts.get(TABLE)}.values():
            table = run.arrow(TABLE)
            tables.append(table.append_column("policy", pa.repeat(policy, len(table))))
    if not tables:
        return pd.DataFrame(columns=["policy", "plugin", "point", "decisions", *_EFFECTS])
    return shares_of(to_pandas(pa.concat_tables(tables, promote_options="permissive")), by=["policy"])


def telling(shares: pd.DataFrame, own: Collection[str]) -> pd.DataFrame:
    """Select the rows of the user's ``own`` plugins, of the tie-break, and of the others that did anything."""
    has_acted = (shares["rejected_some"] > 0) | (shares["tied"] < 1)
    has_acted |= (shares["refused"] > 0) | (shares["point"] == "requests")
    return shares[has_acted | shares["plugin"].isin(list(own)) | (shares["point"] == TIE_BREAK)]


def share_text(percent: float) -> str:
    """Format a share; "" if it does not apply. A rare effect does not round to none."""
    if pd.isna(percent):
        return ""
    return "<1%" if 0 < percent < 1 else f"{percent:.0f}%"


def effect_warnings(results: Results, variants: Mapping[str, Sequence[Run]] | None = None) -> list[WarningRecord]:
    """Warn of each plugin of the user that had no effect in any run of a policy.

    A sweep may switch a plugin off on purpose, so only the given ``variants`` are also judged on their own.
    """
    by_policy: dict[str, list[Run]] = {}
    for run in results.finished:
        if run.facts.get("own_plugins"):
            by_policy.setdefault(run.axes["policy"], []).append(run)
    warnings: dict[tuple[str, str], WarningRecord] = {}
    for policy, runs in {**by_policy, **(variants or {})}.items():
        own = _doubtful_points(runs)
        explained = {name for run in runs for name in run.facts.get("warned_plugins", ())}
        under = "" if by_policy.keys() == {policy} else f" (under {policy})"
        for key, warning in warnings_of(effect_shares({policy: runs}), own, explained).items():
            warnings.setdefault(key, replace(warning, text=warning.text + under))
    return list(warnings.values())


def _doubtful_points(runs: Sequence[Run]) -> dict[str, set[str]]:
    """Return the points of the user's plugins that the counts may show to be without effect, by plugin.

    The counts of filters and scores are a sample, so these must also have been idle in all decisions of every run.
    """
    doubtful: dict[str, set[str]] = {}
    for run in runs:
        for name, points in run.facts.get("own_plugins", {}).items():
            idle = run.facts.get("idle_plugins", {}).get(name, ())
            acting = _SAMPLED_POINTS.difference(idle)
            doubtful[name] = doubtful.get(name, set(points)) - acting
    return doubtful


def warnings_of(
    shares: pd.DataFrame, own: Mapping[str, Collection[str]], explained: Collection[str]
) -> dict[tuple[str, str], WarningRecord]:
    """Judge the ``own`` plugins, by plugin and topic. A lack of effect may be ``explained`` by another warning."""
    warnings = {}
    for row in shares.to_dict("records"):
        name = row["plugin"]
        if row["point"] not in own.get(name, ()):
            continue
        if row["point"] in _UNASKED and not row["decisions"]:
            warnings[name, row["point"]] = about_plugin(name, _UNASKED[row["point"]])
        if row["decisions"] < _MIN_DECISIONS:
            continue
        had_effect = any(row[effect] > 0 for effect in ("rejected_some", "decided", "refused", *REQUEST_EFFECTS))
        if name in explained and not had_effect:
            continue
        if row["refused"] == 1:
            text = f"it refused all {row['decisions']:,} proposals; one for an empty node has no pods"
            warnings[name, row["point"]] = about_plugin(name, text)
        elif not had_effect:
            warnings[name, row["point"]] = about_plugin(name, _no_effect(row))
    return warnings


def _no_effect(row: Mapping[Any, Any]) -> str:
    if row["point"] == "requests":
        return f"it changed the requests of none of {row['decisions']:,} pods; NaN keeps a request, and a limit caps it"
    if row["point"] == "consolidation":
        return f"it accepted all {row['decisions']:,} proposals; check the units of its limit: a saving is per hour"
    if row["point"] == "offeringScore":
        reason = "it gave all offerings the same score" if row["tied"] == 1 else "the autoscaler chooses the same"
        return f"its score changed none of {row['decisions']:,} choices of a machine: {reason}"
    if row["point"] == "filter":
        advice = "if this workload should reach its limit, check the units: CPU is in millicores, and memory in bytes"
        return f"its filter rejected no node that the filters before it had kept; {advice}"
    sample = f"its score changed no choice. In {row['decisions']:,} sampled decisions"
    if row["tied"] == 1:
        return f"{sample}, it gave all feasible nodes the same score; check that what it reads differs between nodes"
    if row["outvoted"] > 0:
        return f"{sample}, the others outvoted it; raise its weight or its range"
    return f"{sample}, the others agreed with it; try it as the only score"
