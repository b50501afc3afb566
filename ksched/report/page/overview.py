"""Describe the context of the main table: the workload, the policies, what the replicates vary, and the notation."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from statistics import fmean

from ksched.common import nouns
from ksched.common.files import read_json
from ksched.common.result_directory.layout import CELL, POLICIES_FILE, SEPARATE_PERIOD, TABLE
from ksched.common.significance import SIGNIFICANT
from ksched.report.analysis.comparison import Comparison, has_reason
from ksched.report.analysis.diagnosis import WorkloadProfile, is_synthetic, seed_variation
from ksched.report.analysis.difference import VERDICTS, MetricColumn
from ksched.report.analysis.reasons import Reason
from ksched.report.answer.assumptions import idle_power
from ksched.report.answer.sentences import IDLE_POWER
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import listed, scale
from ksched.report.views.series import empty_fragmentation

MAX_NAMED = 3
"""Workloads that are described on the first screen."""
_VARIED = {
    SEPARATE_PERIOD: "separate periods of the trace",
    CELL: "disjoint cells of the trace",
    TABLE: "job tables, each replayed once",
    "period": "periods of the trace",
    "window": "windows of the trace",
    "draw": "draws of the generator",
}


def describe_workloads(comparison: Comparison) -> list[str]:
    """Describe the first few workloads, one paragraph each."""
    described = [describe_workload(comparison, name) for name in comparison.workloads[:MAX_NAMED]]
    more = len(comparison.workloads) - MAX_NAMED
    return [*described, f"The report describes {more} more."] if more > 0 else described


def describe_workload(comparison: Comparison, workload: str, *, with_load: bool = True) -> str:
    """State a workload's size, load and origin as they were replayed, averaged over the baseline's runs."""
    run = next(iter(comparison.runs[workload].values()))[0]
    text = f"Workload {comparison.answer.workloads[workload]}"
    if run.replicate_kind == TABLE:  # the name is only what those of the files have in common
        text = "Job tables" if len(comparison.workloads) == 1 else text
    elif is_synthetic(comparison.results, run):
        text += " (synthetic)"
    profiles = comparison.profiles.get(workload)
    if not profiles:
        return f"{text}."
    jobs, pods, nodes, span = (
        fmean(getattr(p, name) for p in profiles) for name in ("jobs", "pods", "nodes", "span_s")
    )
    if run.replicate_label and workload in comparison.replicate_kinds:
        per_replicate = "" if workload in comparison.of_whole_replays else f", mean per {run.replicate_kind}"
        text += f", measured {run.replicate_kind}s" if workload in comparison.continuous else per_replicate
    text += f": {nouns.count(round(jobs), 'job', ',')} ({nouns.count(round(pods), 'pod', ',')})"
    text += f" on {nouns.count(round(nodes), 'node', ',')} of {_sizes(profiles[0].sizes)}"
    text += f", submitted over {scale('s', span).value(span)}." if span else "."
    if with_load:
        text += _load(profiles, comparison.baseline)
    return f"{text} {origin_of(comparison, workload)}".strip()


def origin_of(comparison: Comparison, workload: str) -> str:
    """State where the jobs of a named workload come from; "" for any other trace."""
    run = next(iter(comparison.runs[workload].values()))[0]
    imported = comparison.results.plan.get("imports", {}).get(run.trace.get("name"), {})
    return str(imported.get("origin", ""))


def _sizes(sizes: frozenset[tuple[int, int, int]]) -> str:
    if len(sizes) != 1:
        return f"{len(sizes)} sizes"
    ((cpu_milli, memory_b, gpus),) = sizes
    amounts = {
        f"{cpu_milli / 1000:,.4g} cores": cpu_milli,
        f"{memory_b / 2**30:,.4g} GiB": memory_b,
        nouns.count(gpus, "GPU"): gpus,
    }
    present = [text for text, amount in amounts.items() if amount]
    return listed(present) if present else "one size"


def _load(profiles: Sequence[WorkloadProfile], baseline: str) -> str:
    text = ""
    loads = {name: fmean(p.load.get(resource, 0.0) for p in profiles) for resource, name in RESOURCE_NAMES.items()}
    if shares := ", ".join(f"{name} {load:,.0%}" for name, load in loads.items() if load):
        has_rate = any(profile.span_s and not profile.is_batch for profile in profiles)
        text += f" {'Offered load' if has_rate else 'Demand over capacity'}: {shares}."
    if immediate := sum(p.immediate * p.pods for p in profiles if p.immediate > 0):
        text += f" Under {baseline}, {immediate / sum(p.pods for p in profiles):.1%} of pods never waited."
    return text


def scope(comparison: Comparison) -> str:
    """State what the replicates vary, and thus how far the result generalises."""
    if not len(comparison.frame):
        return ""
    count = (comparison.pairs if len(comparison.pairs) else comparison.per_run)["seed"].nunique()
    fixed = [w for w in comparison.workloads if w not in comparison.replicate_kinds]
    these = "this workload" if len(fixed or comparison.workloads) == 1 else "these workloads"
    only = f"so the result applies to {these} only"
    if count == 1:
        has_arrivals = all(profile.span_s for profiles in comparison.profiles.values() for profile in profiles)
        ties = "other tie-breaks between nodes" if has_arrivals else "another submission order or other tie-breaks"
        return f"There is one {comparison.replicate_name}; {ties} may change the result."
    sentences = []
    if comparison.replicate_kinds:
        varied = " or ".join(dict.fromkeys(_varied(comparison, workload) for workload in comparison.replicate_kinds))
        opening = f"The workload varies over {count} {varied}."
        if comparison.replicate_name == TABLE:
            # With an axis of sizes, one seed selects a table of each size.
            tables = {(run.axes.get("jobs"), run.replicate_label) for run in comparison.results.finished}
            opening = f"The workload varies over {len(tables)} {varied}."
            if len(tables) > count:
                opening += f" Each setting has at most {count}."
        elif comparison.replicate_kinds.keys() == comparison.continuous:
            is_whole = not any(runs[0].replicate for w in comparison.continuous for runs in comparison.runs[w].values())
            extent = "the whole replay, which has" if is_whole else "one replay per policy, measured in"
            opening = f"Values are those of {extent} {count} {comparison.replicate_name}s."
            # Windows that cover the whole replay change no value and give no test.
            if is_whole and comparison.replicate_name == "window":
                opening = "Values are those of the whole replay."
        elif comparison.replicate_kinds.keys() == comparison.separate:
            opening = f"Values are those of the whole replay; intervals come from {count} separate periods of it."
        elif comparison.resampled:
            kinds = comparison.resampled.values()
            units = " or ".join(dict.fromkeys("users" if kind == "users" else "blocks of time" for kind in kinds))
            subject = "the trace itself" if len(comparison.workloads) == 1 else "each recorded trace itself"
            opening = f"Values are those of {subject}; intervals come from {count} draws, which resample its {units}."
            if has_reason(comparison, Reason.FEW_BLOCKS, Reason.FEW_USERS).any():
                opening = f"Values are those of {subject}."
        sentences.append(opening)
    if fixed:
        aspects = dict.fromkeys(a for w in fixed for a in seed_variation(comparison.fingerprints.get(w, ())))
        subject = f"On {listed(fixed)}, the" if sentences else "The"
        effect = f"vary {listed(list(aspects))}" if aspects else "replay the same jobs"
        sentences.append(f"{subject} {count} seeds {effect}, {only}.")
    return " ".join([*sentences, *_percentile_note(comparison, [comparison.answer.column])])


def _varied(comparison: Comparison, workload: str) -> str:
    if "redrawn" in next(iter(comparison.runs[workload].values()))[0].replicate:
        return "draws of its rollouts"
    return _VARIED[comparison.replicate_kinds[workload]]


def _percentile_note(comparison: Comparison, columns: Sequence[MetricColumn]) -> list[str]:
    """Label percentiles that are averaged over runs. Those of the windows of a replay are pooled."""
    if len(comparison.seeds) < 2 or comparison.of_whole_replays >= set(comparison.workloads):
        return []
    if not any(re.search(r"_p\d+$", column.metric) for column in columns):
        return []
    return [f"Percentiles are the mean of each {comparison.replicate_name}'s percentile."]


def notation(comparison: Comparison, columns: Sequence[MetricColumn]) -> str:
    """Say what the numbers after the values of the page's summary table are."""
    if not len(comparison.frame):
        return ""
    has_shares = any(comparison.metrics[column.metric].unit_of(column.part) == "%" for column in columns)
    text = f"Each value is followed by its change from {comparison.baseline}{' (pp: percentage points)' * has_shares}."
    if comparison.frame["verdict"].isin(VERDICTS).any():
        text += " A star marks a significant change; only primary metrics are tested."
    return text


def table_notes(comparison: Comparison, columns: Sequence[MetricColumn]) -> list[str]:
    """Explain the verdicts of a table, and those of its metrics that are easily misread."""
    notes = []
    if len(comparison.frame) and comparison.frame["p_typical"].notna().any():
        notes.append(
            f"Only primary metrics get a verdict (p < {SIGNIFICANT} after correction); intervals are unadjusted."
        )
        if not comparison.is_resampled:
            typical = f"The typical change is that in one {comparison.replicate_name}"
            notes.append(f"{typical}. It leaves out ties, and can differ in sign from the change of the means.")
    return [*notes, *metric_notes(comparison, columns)]


def metric_notes(comparison: Comparison, columns: Sequence[MetricColumn]) -> list[str]:
    """Explain those metrics of a table that are easily misread."""
    notes = _percentile_note(comparison, columns)
    if idle := idle_power(comparison, columns):
        notes.append(IDLE_POWER[idle])
    for column in columns:
        if column.metric == "makespan":
            if any(math.isnan(comparison.mean(*cell, "makespan")) for cell in comparison.cells):
                notes.append("Makespan is defined only if every job finishes.")
        elif column.metric == "allocation_mean":
            windowed = sum(bool(next(iter(runs.values()))[0].replicate) for runs in comparison.runs.values())
            if windowed in (0, len(comparison.workloads)):
                period = "the measurement interval" if windowed else "the whole run, including the drain"
                notes.append(f"Utilisation is averaged over {period}.")
        elif column.metric.startswith("stranded_"):
            workload = comparison.workloads[0]
            runs = next(iter(comparison.runs[workload].values()))
            level = empty_fragmentation([comparison.tables(run) for run in runs], column.part)
            if level >= 0.5:
                notes.append(
                    f"The empty cluster of {workload} has {level:.0f}% "
                    f"{RESOURCE_NAMES.get(column.part, column.part)} fragmentation, "
                    "because some pods never fit some nodes."
                )
    return list(dict.fromkeys(notes))


def policy_descriptions(comparison: Comparison) -> dict[str, str]:
    """Map each policy to its description, or to "" if it has none."""
    known = read_json(comparison.results.directory / POLICIES_FILE).get("ideas") or {}
    runs = comparison.per_run[["policy", "run_id"]].drop_duplicates()
    found = dict.fromkeys(comparison.policies, "")
    for policy, run_id in runs.itertuples(index=False):
        found[policy] = found[policy] or str(known.get(run_id, ""))
    return found
