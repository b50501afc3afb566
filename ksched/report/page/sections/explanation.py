"""The sections that explain a verdict: where the difference comes from, and how much is possible."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

import pandas as pd

from ksched.common import features, nouns
from ksched.question import MEAN_JCT
from ksched.report.analysis.causes import SPLIT, TIME_ON_NODES
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.grid import joined
from ksched.report.answer.columns import column_name, columns_of
from ksched.report.answer.differences import bar_of, between, bound_of, from_baseline, gap_closed
from ksched.report.answer.leaders import overtakers
from ksched.report.answer.record import MAX_NAMED_REGRESSIONS
from ksched.report.answer.selection import costs_against
from ksched.report.answer.sentences import costs_text
from ksched.report.charts.figure import SLATE, TAUPE, Figure, Spec
from ksched.report.charts.spec import Quantity, category, change_name, chart, mark, tooltip, with_note
from ksched.report.page.numbers import Scale, capitalised, rounds_away, scale, shared_scale
from ksched.report.page.overview import MAX_NAMED
from ksched.report.page.record_check import record_sentences
from ksched.report.page.sections.times import is_side_effect
from ksched.report.page.tables import Cell, Matrix, Section, column_scale
from ksched.report.page.values import Amount, Phrase, percent

MAX_SPLIT = 12
"""With more policies, only the difference of the one in the finding is split."""
_CAUSE_NOTE = "Bar: a group's share of the jobs times their mean change. Gains are blue."
_POOLED_NOTE = "Each job counts equally, but in the tables each replicate does, so a small change can differ in sign."
_MIN_LOSS = 0.005
"""The share of a difference from which a group that goes the other way is named."""
_MAX_OFFSET = 0.1
"""If parts in the other direction exceed this share of a difference, shares of it mislead."""
_TIE = 1e-6
"""The relative difference below which two variants are equal."""


def explained(comparison: Comparison, workload: str) -> tuple[str, str] | None:
    """Choose the summary's first policy that differs in a mean time, and that metric; None if there is none."""
    answer = comparison.answer
    is_about_jct = "completion" in answer.column.metric
    if _has_speeds(comparison, workload):  # the wait alone leaves out how fast the jobs ran
        is_about_jct = "wait" not in answer.column.metric
    for metric in sorted(SPLIT, key=lambda name: ("completion" in name) != is_about_jct):
        rows = [row for policy in answer.policies if (row := comparison.row(policy, workload, metric)) and row["diff"]]
        if rows:
            return str(rows[0]["policy"]), metric
    return None


def _explains_answer(comparison: Comparison, workload: str, policy: str, metric: str) -> bool:
    """Return whether a difference in a mean time is more than noise, and is either the question or a side effect."""
    if not comparison.question.topic.is_about_times:
        return False
    (column,) = columns_of(comparison, [(metric, "")])
    difference = from_baseline(comparison, policy, workload, column)
    if difference is None or difference.is_noise:
        return False
    if comparison.metrics[comparison.answer.column.metric].unit == "s":
        return True
    return is_side_effect(difference, comparison.mean(comparison.baseline, workload, MEAN_JCT))


def _has_speeds(comparison: Comparison, workload: str) -> bool:
    return any("run_times" in run.counts for runs in comparison.runs[workload].values() for run in runs)


def cause(comparison: Comparison, workload: str) -> str:
    """Say which jobs a difference comes from and, where their speeds vary, how much of it is run time."""
    chosen = explained(comparison, workload)
    if chosen is None or not _explains_answer(comparison, workload, *chosen):
        return ""
    policy, metric = chosen
    text = _groups_cause(comparison, workload, policy, metric)
    if text and "completion" in metric and _has_speeds(comparison, workload):
        text += _run_time_cause(comparison.causes(policy, workload))
    return text


def _run_time_cause(parts: pd.DataFrame) -> str:
    """Split the difference in mean JCT into run time and wait; "" if run times are equal."""
    totals = parts[parts["by"] == "size"].groupby("metric")[["part_s"]].sum()["part_s"]
    run_s = float(totals[TIME_ON_NODES])
    wait_s = float(totals["job_completion_mean"]) - run_s
    if abs(run_s) <= _MIN_LOSS * abs(wait_s):
        return ""
    if abs(wait_s) <= _MIN_LOSS * abs(run_s):
        return " It comes from run times."
    shown = shared_scale("s", [abs(run_s), abs(wait_s)])
    return f" Run times {_effect(run_s, 'the mean', shown)}, and waits {_effect(wait_s, 'it', shown)}."


def _groups_cause(comparison: Comparison, workload: str, policy: str, metric: str) -> str:
    """Name the group whose share of the difference most exceeds its share of the jobs, and who fares otherwise."""
    parts = comparison.causes(policy, workload).query("metric == @metric")
    if not (total := float(parts.loc[parts["by"] == "size", "part_s"].sum())):
        return ""
    parts = parts.assign(share=parts["part_s"] / total)
    most = parts.iloc[int((parts["share"] - parts["job_share"]).to_numpy().argmax())]
    subject = f"{'gain' if total < 0 else 'loss'} of {policy} in {comparison.metrics[metric].noun()}"
    if most["job_share"] > 1 - 1e-9:
        return f"The {subject} is spread evenly over the jobs."
    group, part, largest = (
        f"{most['group']}, {_percent(most['job_share'])} of all,",
        most["part_s"],
        most["largest_job_s"],
    )
    shown = shared_scale("s", [abs(total), abs(part)])
    is_one_job = largest / total > 0.5 and not math.isclose(largest, part)
    offset = -parts.loc[parts["by"] == most["by"], "share"].clip(upper=0).sum()
    is_opposed = most["share"] > 1 and offset > _MAX_OFFSET
    if is_opposed or largest / total - 1 > _MAX_OFFSET:
        text = f"The {subject}, {shown.value(abs(total))}, is the net of opposite effects: "
        text += f"{group} {_effect(part, 'the mean', shown)}"
        text += f" (one of them alone by {shown.value(abs(largest))})" if is_one_job else ""
        text += "." if math.isclose(part, total) else f", and the other jobs {_effect(total - part, 'it', shown)}."
    else:
        text = f"{capitalised(group)} make {_percent(min(most['share'], 1))} of the {subject}"
        text += f"; one of them alone makes {_percent(largest / total)}." if is_one_job else "."
    kinds = parts[parts["by"] != "period"]
    least = kinds.iloc[int(kinds["share"].to_numpy().argmin())]
    if least["share"] > -_MIN_LOSS:
        return text
    amount = scale("s", least["difference_s"]).value(abs(least["difference_s"]))
    other = f"{capitalised(least['group'])} ({_percent(least['job_share'])}) {'lose' if total < 0 else 'gain'} {amount}"
    return f"{text} {other} each on average."


def _effect(seconds: float, target: str, shown: Scale) -> str:
    return f"{'lower' if seconds < 0 else 'raise'} {target} by {shown.value(abs(seconds))}"


def _percent(share: float) -> str:
    return f"{share:,.0%}" if share >= 0.0095 else f"{100 * share:.1g}%"


def cause_section(comparison: Comparison, workload: str) -> Section | None:
    """Draw the parts of the main difference, and tabulate those of every policy."""
    if (chosen := explained(comparison, workload)) is None:
        return None
    policy, metric = chosen
    policies = comparison.policies[1:] if len(comparison.policies) <= MAX_SPLIT else (policy,)
    data = pd.concat([comparison.causes(one, workload).assign(policy=one) for one in policies], ignore_index=True)
    parts = comparison.causes(policy, workload).query("metric == @metric")
    if not len(parts):
        return None
    columns = ["policy", *(name for name in data.columns if name != "policy")]
    tables = {"causes": data[columns]}
    # A single group would only repeat the whole difference.
    parts = parts[parts.duplicated("by", keep=False)]
    title = f"Parts of the difference in {comparison.metrics[metric].noun()}: {policy} against {comparison.baseline}"
    figures = []
    if len(parts):
        is_pooled = len(comparison.runs[workload][policy]) > 1
        (column,) = columns_of(comparison, [(metric, "")])
        bars = _parts_chart(parts, column_scale(comparison, [column], [workload]))
        subject = f"{capitalised(change_name(comparison, column))} to {policy}."
        spec = with_note(bars, subject, _CAUSE_NOTE, _POOLED_NOTE if is_pooled else "")
        figures.append(Figure("causes", title, "Each panel sums to the difference of means.", spec))
    if not _explains_answer(comparison, workload, policy, metric):
        return Section("Which jobs wait more or less", [], (), figures, tables)
    sentences = [cause(comparison, workload)] if len(comparison.workloads) > 1 else []
    return Section("Where the difference comes from", sentences, (), figures, tables, is_open=True)


def _parts_chart(parts: pd.DataFrame, shown: Scale) -> Spec:
    frame = pd.DataFrame(
        {
            "panel": [f"By {by}" for by in parts["by"]],
            "group": [_short(group) for group in parts["group"]],
            "part": parts["part_s"] / shown.factor,
            "jobs": 100 * parts["job_share"],
        }
    )
    part = Quantity("part", "Part of the difference", "s", shown.factor, shown.suffix.strip())
    # Row labels shift the panels against each other, so each needs an axis of its own, with the same range.
    domain = [min(0.0, float(frame["part"].min())), max(0.0, float(frame["part"].max()))]
    x = part.channel(axis={"tickCount": 4}, scale={"domain": domain})
    details = tooltip("group", part, Quantity("jobs", "Share of the jobs", "%"))
    colour = {"condition": {"test": "datum.part < 0", "value": SLATE}, "value": TAUPE}
    bars = mark("bar", x=x, y=category("group", frame["group"]), color=colour, tooltip=details)
    height = max(110, 15 * int(frame["panel"].value_counts().max()))
    spec = chart(frame, [bars], height, panels="panel", independent="xy")
    return spec | {"columns": 2, "spec": spec["spec"] | {"width": 380}}


def _short(group: str) -> str:
    for opening in ("jobs submitted in ", "jobs that run ", "jobs of user ", "jobs of ", "jobs with ", "jobs "):
        group = group.removeprefix(opening)
    return group


def bounds_section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate each bound beside the policies' values."""
    topics = ["waits", "other", comparison.metrics[comparison.answer.column.metric].topic]
    if "preferences" in topics:  # meeting them costs nodes
        topics.append("placement")
    keys = [key for key in sorted(comparison.defined) if comparison.metrics[key[0]].topic in topics]
    bounds = {column: bound_of(comparison, workload, column) for column in columns_of(comparison, keys)}
    bounds = {column: bound for column, bound in bounds.items() if not math.isnan(bound)}
    if not bounds:
        return None
    scales = {column: column_scale(comparison, [column], [workload]) for column in bounds}
    units = {column: comparison.metrics[column.metric].unit_of(column.part) for column in bounds}
    rows = [("lower bound", [Cell(Amount(bounds[column], units[column], scales[column].value)) for column in bounds])]
    records = []
    for policy in comparison.policies:
        cells = []
        for column, bound in bounds.items():
            value = comparison.mean(policy, workload, column.metric, column.part)
            closed = gap_closed(comparison, policy, workload, column, bound)
            records.append((policy, f"{column.metric}.{column.part}".rstrip("."), value, bound, closed))
            base = comparison.mean(comparison.baseline, workload, column.metric, column.part)
            is_closer = policy != comparison.baseline and closed > 0 and not rounds_away(base, bound)
            share = Phrase("closes {}", {"closes": percent(closed)}) if is_closer else ""
            cells.append(Cell(Amount(value, units[column], scales[column].value), share))
        rows.append((policy, cells))
    declared = {column: comparison.metrics[column.metric].bound for column in bounds}
    note = "; ".join(f"{column_name(comparison, column)}: {one.meaning}" for column, one in declared.items() if one)
    note = f"No policy that does all the work can beat the bound. {capitalised(note)}."
    if any(cell.small for _, cells in rows for cell in cells):
        note += " Closes: the share of the baseline's distance to the bound that a policy saves."
    table = Matrix("", [column.title for column in bounds], rows, "policy", note)
    data = pd.DataFrame(records, columns=["policy", "metric", "value", "bound", "gap_closed"])
    return Section("Lower bounds", tables=[table], data={"bounds": data})


def best_variants(comparison: Comparison) -> Iterator[str]:
    """Name the axis values of each variant that the answer has chosen."""
    answer = comparison.answer
    if not comparison.variants or comparison.metrics[answer.column.metric].better == "none":
        return
    for policy in answer.policies:
        workloads = [finding.result.workload for finding in answer.findings if finding.result.policy == policy]
        axes = comparison.cells[policy, workloads[0]]
        if not axes.keys() & set(comparison.variants):
            continue
        family = joined(axes, comparison.compared)
        if len(workloads) > 1:
            values = _values(comparison, policy, workloads[0])
            yield f"Over all {answer.workload_noun}s, the best variant of {family} has {values}."
        elif not bar_of(comparison, policy, workloads[0], answer.column):
            yield _chosen_variant(comparison, workloads[0], family, policy)


def _chosen_variant(comparison: Comparison, workload: str, family: str, chosen: str) -> str:
    """Say how the ``chosen`` variant stands among those of its ``family`` that may win."""
    column = comparison.answer.column
    name = column_name(comparison, column)
    means = _variant_means(comparison, workload, family)
    if overtakers(comparison, workload, column, chosen, means):
        return f"The measured jobs and all jobs disagree on the best variant of {family}."
    if costlier := _costlier_variant(comparison, workload, chosen, list(means)):
        return f"{costlier}."
    equal = [policy for policy, mean in means.items() if math.isclose(mean, means[chosen], rel_tol=_TIE)]
    if len(equal) == len(means) > 1:
        return f"The variants of {family} have equal {name}."
    values = " or ".join(_values(comparison, policy, workload) for policy in equal[:MAX_NAMED])
    if len(equal) > MAX_NAMED:
        values += f" or {nouns.count(len(equal) - MAX_NAMED, 'other variant')}"
    value = column_scale(comparison, [column], [workload]).value(means[chosen])
    return f"In {name}, {family} is best with {values} ({value})."


def _values(comparison: Comparison, policy: str, workload: str) -> str:
    axes = comparison.cells[policy, workload]
    return ", ".join(f"{name} {axes[name]}" for name in comparison.variants if name in axes)


def _costlier_variant(comparison: Comparison, workload: str, chosen: str, variants: Sequence[str]) -> str:
    """Say what speaks against a variant whose mean is as good, but which was not chosen; "" if no cost does."""
    column = comparison.answer.column
    for policy in variants:
        tie = between(comparison, policy, chosen, workload, column)
        if tie is None or tie.is_worse or not tie.is_noise:
            continue
        if costs := costs_against(comparison, policy, chosen, workload, column):
            cheaper = _values(comparison, chosen, workload)
            losses = costs_text(costs[:MAX_NAMED_REGRESSIONS])
            return f"{policy} ties with {cheaper} in {column_name(comparison, column)}, but has {losses}"
    return ""


def _variant_means(comparison: Comparison, workload: str, family: str) -> dict[str, float]:
    """Map the variants of a policy that may win to their values in the metric of the answer."""
    column = comparison.answer.column
    means = {}
    for policy in comparison.policies:
        axes = comparison.cells.get((policy, workload), {})
        if not axes.keys() & set(comparison.variants) or joined(axes, comparison.compared) != family:
            continue
        mean = comparison.mean(policy, workload, column.metric, column.part)
        if not math.isnan(mean) and not bar_of(comparison, policy, workload, column):
            means[policy] = mean
    return means


def explanation(comparison: Comparison, *, with_cause: bool = True) -> list[str]:
    """Return the sentences that follow the headline: the best variants, its cause, and the match with the record."""
    causes = [cause(comparison, comparison.workloads[0])] if with_cause and len(comparison.workloads) == 1 else []
    sentences = [*best_variants(comparison), *filter(None, causes), *record_sentences(comparison)]
    for module in features.modules("report"):
        if hasattr(module, "explanation"):
            sentences += module.explanation(comparison)
    return sentences
