"""Comparisons of invented values, without runs or files: for sentences, which need nothing else."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import cached_property
from types import SimpleNamespace
from unittest.mock import patch

import pandas as pd

from ksched.report.analysis.collection import Collected
from ksched.report.analysis.comparison import Comparison, _cells, _frame, _pairs
from ksched.report.analysis.differences import Differences
from ksched.report.analysis.estimates import Estimator
from ksched.report.analysis.judge import Eligibility
from ksched.report.analysis.limits import limit_table
from ksched.report.analysis.measures import Measures, PolicyRecord, Reading, Records
from ksched.report.analysis.rules import Rules
from ksched.report.analysis.variants import variant_sets
from ksched.report.analysis.work import Work
from ksched.report.answer import building
from ksched.report.metrics.registry import all_metrics

Values = Mapping[str, Mapping[str, Sequence[float]]]
"""policy -> metric, or metric.part -> a value a seed; the first policy is the baseline."""


class InventedComparison(Comparison):
    @cached_property
    def answer(self):
        with patch.object(building, "collect_warnings", return_value=[]):  # they need real runs
            return building.build_answer(self)


def _run(trace=""):
    return SimpleNamespace(
        pending_time_meaningful=True, facts={}, axes={}, replicate={}, run_id="", config={}, counts={},
        trace={"name": trace},
    )  # fmt: skip


class InventedGrid:
    """Plain seeds of one trace."""

    continuous = separate = resampled = frozenset()

    def __init__(self, per_run, policies):
        self.policies = policies
        self.baseline = policies[0]
        self.workloads = tuple(per_run["workload"].unique())
        self._runs = {workload: {} for workload in self.workloads}
        for policy, workload, seed in per_run[["policy", "workload", "seed"]].itertuples(index=False):
            self._runs[workload].setdefault(seed, {})[policy] = _run()

    def of(self, workload):
        return list(self._runs[workload].items())

    def runs_of(self, workload, policy):
        return [runs[policy] for _, runs in self.of(workload) if policy in runs]


def _collected(per_run, baseline, records):
    collected = Collected(records=records)
    for policy, workload, seed, _, metric, part, value in per_run.itertuples(index=False):
        collected.values.setdefault((workload, seed, policy), defaultdict(dict))[metric][part] = value
    for (workload, seed, policy), metrics in collected.values.items():
        base = collected.values.get((workload, seed, baseline), {})
        collected.common[workload, seed, policy] = {
            name: {part: (value, base.get(name, {}).get(part, math.nan)) for part, value in parts.items()}
            for name, parts in metrics.items()
        }
    return collected


def table(**keys):
    """Build the table of limits from an experiment's keys."""
    known = all_metrics()
    return limit_table(keys, known, lambda text, key: (known[text.partition(".")[0]], text.partition(".")[2]))


def record(metrics, limits, work=Work(1.0, 1.0), rules=Rules()):  # noqa: B008
    """Build a policy's record from its values: metric, or metric.part -> a value a seed."""
    by_seed = {}
    for seed in range(max(map(len, metrics.values()), default=1)):
        readings = {}
        for limit in limits.rows:
            named = ((*name.partition("."), seeds) for name, seeds in metrics.items() if seed < len(seeds))
            values = {part: seeds[seed] for name, _, part, seeds in named if name == limit.metric.name}
            readings[limit.key] = Reading({part: value for part, value in values.items() if limit.part in ("", part)})
        by_seed[str(seed)] = Measures(work, rules, readings)
    return PolicyRecord(by_seed)


def invented(
    values: Values | Mapping[str, Values],
    *,
    primary: Sequence[str] | None = None,
    question: str = "",
    work: Mapping[str, Work] | None = None,
    rules: Mapping[str, Rules] | None = None,
    focus: Sequence[str] = (),
    **keys,
) -> Comparison:
    """``values``, or workload -> values. ``primary``: the metrics that are tested, by default all.

    The judge reads the same values, under the limits of the experiment's ``keys``.
    """
    first = next(iter(next(iter(values.values())).values()))
    by_workload = values if isinstance(first, Mapping) else {"demo": values}
    policies = tuple(next(iter(by_workload.values())))
    rows = []
    for workload, some in by_workload.items():
        for policy, metrics in some.items():
            for name, seeds in metrics.items():
                metric, _, part = name.partition(".")
                for seed, value in enumerate(seeds):
                    rows.append((policy, workload, str(seed), f"{workload}-{policy}-{seed}", metric, part, value))
    per_run = pd.DataFrame(rows, columns=["policy", "workload", "seed", "run_id", "metric", "part", "value"])
    measured = list(dict.fromkeys(zip(per_run["metric"], per_run["part"], strict=True)))
    tested = [key for key in measured if primary is None or ".".join(key).rstrip(".") in primary]
    known = all_metrics()
    run = _run()
    nothing = pd.DataFrame(columns=["policy"])
    limits = table(**keys)
    records = Records()
    for workload, some in by_workload.items():
        for policy, metrics in some.items():
            done = (work or {}).get(policy, Work(1.0, 1.0))
            records.by_cell[policy, workload] = record(metrics, limits, done, (rules or {}).get(policy, Rules()))
    grid = InventedGrid(per_run, policies)
    collected = _collected(per_run, policies[0], records)
    cells = {(p, w): {"policy": p, "load": w} for p in policies for w in by_workload}
    estimator = Estimator(grid, collected, known)
    differences = Differences(
        estimator, Eligibility(records, limits, policies[0]), tested, variant_sets(cells, focus), {}
    )
    parts = {name: [part for metric, part in measured if metric == name] for name, _ in measured}
    comparison = InventedComparison(
        results=SimpleNamespace(
            experiment={}, plan={"focus": focus}, axes={}, finished=[run], failed=(), planned=1, stopped="",
            question=question, name="study",
        ),
        compared=("policy",), baseline=policies[0], policies=policies, workloads=tuple(by_workload),
        seeds=tuple(per_run["seed"].unique()), metrics=known,
        frame=_frame(differences, _cells(grid, parts), collected), pairs=_pairs(estimator, _cells(grid, parts)),
        per_run=per_run, cells=cells, overlap=nothing, censoring=nothing, fingerprints={}, primary=tuple(tested),
        _differences=differences,
    )  # fmt: skip
    comparison.__dict__["runs"] = {workload: {} for workload in by_workload}
    return comparison
