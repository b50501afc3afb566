"""The result of ``ksched.capacity``: the answers, and the curve as a table, as text and as a figure."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from ksched.common import nouns
from ksched.common.encoding import printable
from ksched.common.plugin_warnings import is_about_plugin
from ksched.common.warning_record import Rank, WarningRecord
from ksched.report.answer.sentences import MISMATCH
from ksched.report.charts.figure import TAUPE, Figure, csv_data
from ksched.report.charts.spec import line_styles
from ksched.report.charts.styles import assign_styles
from ksched.report.page.numbers import listed, scale
from ksched.sizing.targets import Point, Target

_BAR = 24
"""Characters of the longest bar. The bound is at half of it."""


@dataclass(frozen=True)
class Answer:
    """What one policy needs.

    Attributes:
        value: The fewest nodes or the highest load that was found to meet the target; None if none does.
        every_replicate: The size or load at which every replicate meets the target; None without replicates, or if
            there is none.
        misses: Larger clusters or lower loads that missed the target all the same.
        at_limit: Whether the highest load that is searched still meets the target.
        cost: The hourly price of all nodes at that size; None without prices, or if the load varied.
    """

    value: float | None
    every_replicate: float | None = None
    misses: tuple[float, ...] = ()
    at_limit: bool = False
    cost: float | None = field(default=None, kw_only=True)


@dataclass(frozen=True, repr=False)
class Capacity:
    """The result of a capacity search. Printing it gives each policy's size or load, and its curve.

    Attributes:
        answers: The result of each policy, by its name.
        points: By policy, and by node count or load: what was measured.
        targets: The targets, which all have to hold.
        vary: "nodes" or "load".
        kind: The nodes whose count varied; None for all.
        given: The workload's own node count or load.
        directory: The folder with a result directory for each size or load.
        notes: What the import of the workload inferred, changed or left out.
        baseline: The policy that is set against the recorded schedule; None for the first.
        cost_now: The hourly price of the workload's own nodes, if the results have a cost.

    Examples:
        >>> jobs, nodes = [{"submit": 0, "run": 100, "cpu": 4}] * 3, [{"name": "n", "cpu": 4}]
        >>> found = ksched.capacity({"default": {}}, jobs, nodes=nodes, target="job_wait_p95<=10s", progress=False)
        >>> found.curve.query("meets")["nodes"].tolist()[0]
        3
    """

    answers: Mapping[str, Answer]
    points: Mapping[str, Mapping[float, Point]]
    targets: Sequence[Target]
    vary: str
    kind: str | None
    given: float
    directory: Path
    notes: Sequence[str]
    baseline: str | None = field(default=None, kw_only=True)
    cost_now: float | None = field(default=None, kw_only=True)
    _imported: Sequence[WarningRecord] = field(default=(), kw_only=True)

    @property
    def curve(self) -> pd.DataFrame:
        """A row per policy, node count or load, and target.

        ``value`` is over all replicates, and ``min`` and ``max`` are those of single ones. ``unserved_jobs`` never
        started, were lost or lacked a replica. ``meets`` and ``met_by``, a number of replicates, refer to all targets.
        """
        rows = []
        for policy, points in self.points.items():
            for x, point in points.items():
                for number, target in enumerate(self.targets):
                    each = pd.Series([sample.values[number] for sample in point.replicates], dtype=np.float64)
                    measured = (point.overall.values[number], each.min(), each.max(), int(point.overall.unserved))
                    rows.append((policy, x, target.name, *measured, point.meets, point.met_by, len(each)))
        names = ["policy", self.vary, "metric", "value", "min", "max", "unserved_jobs", "meets", "met_by", "replicates"]
        return pd.DataFrame(rows, columns=names)

    def plot(self) -> Figure:
        """Draw each target's metric against the node count or load, with the range of the replicates."""
        import altair as alt

        panels, curve = [], self.curve
        x = alt.X(f"{self.vary}:Q", title=self._subject, scale=alt.Scale(zero=False))
        styles = assign_styles(self.answers, baseline=self.baseline or next(iter(self.answers)))
        lines = line_styles("policy", styles)
        for target in self.targets:
            rows = curve[curve["metric"] == target.name].assign(target=lambda f: np.where(f["meets"], "met", "missed"))
            unit = scale(target.metric.unit, target.bound)
            rows[["value", "min", "max"]] /= unit.factor
            bound = target.bound / unit.factor
            title = target.metric.label(target.part) + (f" ({unit.suffix.strip()})" if unit.suffix else "")
            # Overloads are orders of magnitude above the bound, and would flatten the part that matters.
            shown: Any = alt.Scale(domain=[0, 4 * bound], clamp=True) if "<" in target.relation and bound > 0 else {}
            y = alt.Y("value:Q", title=title, scale=shown)
            base = alt.Chart(csv_data(rows), width=420, height=220).encode(x=x, color=lines["color"])
            shapes = alt.Scale(domain=["met", "missed"], range=["circle", "cross"])
            limit = alt.Chart(csv_data(pd.DataFrame({"value": [bound]})))
            layers = (
                base.mark_area(opacity=0.12).encode(y=alt.Y("min:Q", title=title, scale=shown), y2="max:Q"),
                base.mark_line().encode(y=y, strokeDash=lines["strokeDash"]),
                base.mark_point(filled=True, opacity=1).encode(y=y, shape=alt.Shape("target:N", scale=shapes)),
                limit.mark_rule(color=TAUPE, strokeDash=[4, 3]).encode(y=y),
            )
            panels.append(alt.layer(*layers))
        caption = "Horizontal: the target. Bands: the range of the replicates. Points at the top edge lie above it."
        return Figure("capacity", self._title, caption, alt.vconcat(*panels).to_dict())

    @property
    def _subject(self) -> str:
        return self.vary if self.kind is None else f"nodes ({self.kind})"

    @property
    def _title(self) -> str:
        goal = " and ".join(target.text for target in self.targets)
        return f"{'Highest' if self.vary == 'load' else 'Fewest'} {self._subject} with {goal}"

    def _amount(self, value: float) -> str:
        return f"load {value:g}" if self.vary == "load" else nouns.count(int(value), "node", ",")

    def _cost_change(self, answer: Answer) -> str:
        """Set an answer's cost against today's; "" if it has none."""
        if answer.cost is None or not self.cost_now:
            return ""
        money = scale("money", answer.cost, self.cost_now)
        if math.isclose(answer.cost, self.cost_now):
            return f"{money.value(answer.cost)} an hour, the current cost"
        change = f"{abs(answer.cost / self.cost_now - 1):.1%} {'less' if answer.cost < self.cost_now else 'more'}"
        return f"{money.value(answer.cost)} an hour, {change} than the current cost ({money.value(self.cost_now)})"

    def __repr__(self) -> str:
        width = max(map(len, self.answers))
        present = self.points[self.baseline or next(iter(self.points))].get(self.given)
        lines = []
        if present and present.mismatches:
            lines.append(f"{MISMATCH} in {listed(present.mismatches)}, so the result may not hold for the cluster.")
        lines.append(f"{self._title} (the trace has {self._amount(self.given)})")
        lines += [f"  {policy:<{width}}  {self._sentence(policy)}" for policy in self.answers]
        warnings = [record for record in self._imported if record.rank > Rank.NOTE]
        for policy, answer in self.answers.items():
            warnings += () if answer.value is None else self.points[policy][answer.value].records
            for point in self.points[policy].values():  # a plugin's mistake may be why there is no answer
                warnings += filter(is_about_plugin, point.records)
        lines += dict.fromkeys(f"! {warning.message}" for warning in warnings)
        lines += [f"With {self._amount(self.given)}: {present.model_match}"] if present and present.model_match else []
        for policy in self.answers:
            lines += ["", *self._table(policy)]
        return printable("\n".join(lines))

    def _sentence(self, policy: str) -> str:
        answer, points = self.answers[policy], self.points[policy]
        if answer.value is None:
            easiest = min(points) if self.vary == "load" else max(points)
            unserved = int(points[easiest].overall.unserved)
            why = (
                f"{nouns.count(unserved, 'job', ',')} never started, got lost or lacked a replica"
                if unserved
                else "it is still missed"
            )
            return f"not reached: with {self._amount(easiest)}, {why}"
        point = points[answer.value]
        parts = [self._amount(answer.value) + " or more" * answer.at_limit]
        if cost := self._cost_change(answer):
            parts.append(cost)
        if point.is_resampled:
            parts[0] += " on the trace itself"
            if answer.every_replicate is not None:
                parts.append(f"{self._amount(answer.every_replicate)} for the worst of its draws")
        elif len(point.replicates) > 1:
            every = answer.every_replicate
            rest = "" if every in (None, answer.value) else f", and in all with {self._amount(every or 0)}"
            parts.append(f"met in {point.met_by} of {len(point.replicates)} replicates{rest}")
        else:
            parts.append("one replicate")
        if answer.misses:
            parts.append(f"not monotonic: missed with {', '.join(f'{value:g}' for value in answer.misses)}")
        return "; ".join(parts)

    def _table(self, policy: str) -> Iterator[str]:
        """Draw the first target's metric as bars, in which | marks the bound."""
        target, curve = self.targets[0], self.curve
        rows = curve[(curve["policy"] == policy) & (curve["metric"] == target.name)]
        has_range = rows["replicates"].max() > 1
        yield f"{policy}: {target.name} by {self._subject}" + " [range of the replicates]" * bool(has_range)
        for row in rows.to_dict("records"):
            value, low, high = (scale(target.metric.unit, row[key]).value(row[key]) for key in ("value", "min", "max"))
            share = row["value"] / target.bound / 2 if target.bound else float(row["value"] > 0)
            bar = "" if math.isnan(share) else "#" * math.ceil(min(share, 1) * _BAR)
            bar = f"{bar[: _BAR // 2]:<{_BAR // 2}}|{bar[_BAR // 2 :]:<{_BAR // 2}}"
            remarks = [f"[{low}, {high}]"] if has_range else []
            if row["unserved_jobs"]:
                remarks.append(f"{row['unserved_jobs']:,} not served")
            verdict = "met" if row["meets"] else "missed"
            yield f"{row[self.vary]:>7g}  {bar} {value:>10}  {verdict:<6}  {' '.join(remarks)}".rstrip()
