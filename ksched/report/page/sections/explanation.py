"""The sections that explain a verdict: where the difference comes from, and how much is possible."""

from __future__ import annotations

import math
from statistics import fmean

import pandas as pd

from ksched import features
from ksched.question import COST, PLACEMENT
from ksched.report.analysis.bounds import MEANINGS, lower_bounds
from ksched.report.analysis.causes import SPLIT
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import NEUTRAL, PALETTE, Figure
from ksched.report.charts.spec import category, chart, mark, number, tooltip
from ksched.report.page.focus import focused_policies
from ksched.report.page.headlines import Column, answer_column, column_name, column_scale, gaps_beside
from ksched.report.page.leaders import leaders
from ksched.report.page.numbers import NOTHING, capitalised, scale
from ksched.report.page.record_check import record_sentences
from ksched.report.page.tables import Cell, Matrix, Section
from ksched.report.page.terms import display_name, name_of

MOST_SPLIT = 12
"""With more policies, only the difference of the one in the finding is split."""
_CAUSE_CAPTION = "Each panel sums to the difference of means. Gains are blue."
_LEAST_LOSS = 0.005
"""The share of a difference from which a group that goes the other way is named."""
_MOST_OFFSET = 0.1
"""If parts in the other direction exceed this share of a difference, shares of it mislead."""


def _is_about_times(comparison: Comparison) -> bool:
    """Return whether a difference in wait or JCT explains the answer, rather than being a side effect."""
    return comparison.question.topic not in (PLACEMENT, COST)


def explained(comparison: Comparison, workload: str) -> tuple[str, str] | None:
    """Choose the policy and the mean time whose difference the finding is closest to; None if none differs."""
    column = answer_column(comparison)
    policies = focused_policies(comparison) or comparison.policies[1:]
    is_about_jct = "completion" in column.metric
    for metric in sorted(SPLIT, key=lambda name: ("completion" in name) != is_about_jct):
        rows = [row for policy in policies if (row := comparison.row(policy, workload, metric))]
        if rows := [row for row in rows if row["diff"]]:
            ahead = leaders(comparison, workload, column)
            first = min(rows, key=lambda row: (not ahead or row["policy"] != ahead.best, row["diff"]))
            return str(first["policy"]), metric
    return None


def cause(comparison: Comparison, workload: str) -> str:
    """Name the group whose share of the difference most exceeds its share of the jobs, and who fares otherwise."""
    if not _is_about_times(comparison) or (chosen := explained(comparison, workload)) is None:
        return ""
    policy, metric = chosen
    parts = comparison.causes(policy, workload).query("metric == @metric")
    if not (total := float(parts.loc[parts["by"] == "size", "part_s"].sum())):
        return ""
    parts = parts.assign(share=parts["part_s"] / total)
    most = parts.iloc[int((parts["share"] - parts["job_share"]).to_numpy().argmax())]
    subject = f"{'gain' if total < 0 else 'loss'} of {policy} in {name_of(metric, '', '')}"
    if most["job_share"] > 1 - 1e-9:
        return f"The {subject} is spread evenly over the jobs."
    group, part, largest = (
        f"{most['group']}, {_percent(most['job_share'])} of all,",
        most["part_s"],
        most["largest_job_s"],
    )
    is_one_job = largest / total > 0.5 and not math.isclose(largest, part)
    offset = -parts.loc[parts["by"] == most["by"], "share"].clip(upper=0).sum()
    is_opposed = most["share"] > 1 and offset > _MOST_OFFSET
    if is_opposed or largest / total - 1 > _MOST_OFFSET:
        text = f"The {subject}, {_time(total)}, is the net of opposite effects: {group} {_effect(part, 'the mean')}"
        text += f" (one of them alone by {_time(largest)})" if is_one_job else ""
        text += "." if math.isclose(part, total) else f", and the other jobs {_effect(total - part, 'it')}."
    else:
        text = f"{capitalised(group)} make {_percent(most['share'])} of the {subject}"
        text += f"; one of them alone makes {_percent(largest / total)}." if is_one_job else "."
    kinds = parts[parts["by"] != "period"]
    least = kinds.iloc[int(kinds["share"].to_numpy().argmin())]
    if least["share"] > -_LEAST_LOSS:
        return f"{text} No size, run time or user {'loses' if total < 0 else 'gains'}."
    amount = _time(least["difference_s"])
    other = f"{capitalised(least['group'])} ({_percent(least['job_share'])}) {'lose' if total < 0 else 'gain'} {amount}"
    return f"{text} {other} each on average."


def _time(seconds: float) -> str:
    return scale("s", seconds).value(abs(seconds))


def _effect(seconds: float, target: str) -> str:
    return f"{'lower' if seconds < 0 else 'raise'} {target} by {_time(seconds)}"


def _percent(share: float) -> str:
    return f"{share:,.0%}" if share >= 0.0095 else f"{100 * share:.1g}%"


def cause_section(comparison: Comparison, workload: str) -> Section | None:
    """Draw the parts of the main difference, and tabulate those of every policy."""
    if (chosen := explained(comparison, workload)) is None:
        return None
    policy, metric = chosen
    policies = comparison.policies[1:] if len(comparison.policies) <= MOST_SPLIT else (policy,)
    data = pd.concat([comparison.causes(one, workload).assign(policy=one) for one in policies], ignore_index=True)
    parts = comparison.causes(policy, workload).query("metric == @metric")
    if not len(parts):
        return None
    shown = scale("s", float(parts["part_s"].abs().max()))
    frame = pd.DataFrame(
        {
            "panel": [f"By {by}" for by in parts["by"]],
            "group": [_short(group) for group in parts["group"]],
            "part": parts["part_s"] / shown.factor,
            "jobs": 100 * parts["job_share"],
        }
    )
    unit = shown.suffix.strip()
    # Row labels shift the panels against each other, so each needs an axis of its own, with the same range.
    domain = [min(0.0, float(frame["part"].min())), max(0.0, float(frame["part"].max()))]
    x = number("part", f"Part of the difference ({unit})", axis={"tickCount": 4}, scale={"domain": domain})
    details = tooltip("group", part=unit, jobs="% of the jobs")
    colour = {"condition": {"test": "datum.part < 0", "value": PALETTE[0]}, "value": NEUTRAL}
    bars = mark("bar", x=x, y=category("group", frame["group"]), color=colour, tooltip=details)
    height = max(110, 15 * int(frame["panel"].value_counts().max()))
    spec = chart(frame, [bars], height, panels="panel", independent="xy")
    spec |= {"columns": 2, "spec": spec["spec"] | {"width": 380}}
    title = f"Parts of the difference in {name_of(metric, '', '')}: {policy} against {comparison.baseline}"
    figure = Figure("causes", title, _CAUSE_CAPTION, spec)
    columns = ["policy", *(name for name in data.columns if name != "policy")]
    sentences = [cause(comparison, workload)] if len(comparison.workloads) > 1 else []
    if not _is_about_times(comparison):
        return Section("Which jobs wait more or less", [], (), [figure], {"causes": data[columns]})
    return Section("Where the difference comes from", sentences, (), [figure], {"causes": data[columns]}, is_open=True)


def _short(group: str) -> str:
    for opening in ("jobs submitted in ", "jobs that run ", "jobs of user ", "jobs of ", "jobs "):
        group = group.removeprefix(opening)
    return group


def bounds_of(comparison: Comparison, workload: str) -> dict[str, float]:
    """Return the bounds that hold for every policy with the same work, as means over the runs like the metrics."""
    found: dict[str, list[float]] = {name: [] for name in MEANINGS}
    for policy, runs in comparison.runs[workload].items():
        if (policy, workload) in comparison.refusals:
            continue
        own = comparison.per_replay.query("policy == @policy and workload == @workload").dropna(subset=["value"])
        defined = set(zip(own["run_id"], own["metric"], strict=True))
        bounds = {run.run_id: lower_bounds(comparison.tables(run)) for run in runs}
        for name, means in found.items():
            # A policy that holds pods back has less demand on its nodes, and would lower the bound of the others.
            if name.startswith("nodes_in_use") and gaps_beside(comparison, policy, workload, Column(name, "", "")):
                continue
            if values := [one.get(name, math.nan) for run, one in bounds.items() if (run, name) in defined]:
                means.append(fmean(values))
    return {name: min(means) for name, means in found.items() if means and not any(map(math.isnan, means))}


def gap_closed(comparison: Comparison, policy: str, workload: str, metric: str, bound: float) -> float:
    """Return the share of the baseline's distance to a bound that a policy closes; NaN without a distance."""
    own, base = (comparison.mean(one, workload, metric) for one in (policy, comparison.baseline))
    is_fair = not gaps_beside(comparison, policy, workload, Column(metric, "", ""))
    return (base - own) / (base - bound) if is_fair and base - bound > 1e-9 * abs(base) else math.nan


def bounds_section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate each bound beside the policies' values."""
    bounds = bounds_of(comparison, workload)
    if comparison.question.topic is not PLACEMENT:
        bounds = {name: bound for name, bound in bounds.items() if not name.startswith("nodes_in_use")}
    if not bounds:
        return None
    columns = [Column(name, "", display_name(comparison.metrics[name])) for name in bounds]
    scales = {one.metric: column_scale(comparison, [one], [workload]) for one in columns}
    rows, records = [("lower bound", [Cell(scales[name].value(bound)) for name, bound in bounds.items()])], []
    for policy in comparison.policies:
        cells = []
        for name, bound in bounds.items():
            value, closed = (
                comparison.mean(policy, workload, name),
                gap_closed(comparison, policy, workload, name, bound),
            )
            records.append((policy, name, value, bound, closed))
            share = NOTHING if math.isnan(closed) else f"closes {closed:,.0%}".replace("-", "\N{MINUS SIGN}")
            cells.append(Cell(scales[name].value(value), "" if policy == comparison.baseline else share))
        rows.append((policy, cells))
    note = "; ".join(f"{column_name(comparison, one)}: {MEANINGS[one.metric]}" for one in columns)
    note = f"Closes: share of the baseline's gap. {capitalised(note)}."
    table = Matrix("", [one.title for one in columns], rows, "policy", note)
    data = pd.DataFrame(records, columns=["policy", "metric", "value", "bound", "gap_closed"])
    return Section("Lower bounds", tables=[table], data={"bounds": data})


def explanation(comparison: Comparison) -> list[str]:
    """Return the sentences that follow the finding: its cause, and how the replay matches the record."""
    causes = [cause(comparison, comparison.workloads[0])] if len(comparison.workloads) == 1 else []
    sentences = [*filter(None, causes), *record_sentences(comparison)]
    for module in features.modules("report"):
        if hasattr(module, "explanation"):
            sentences += module.explanation(comparison)
    return sentences
