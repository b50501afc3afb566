"""Comparisons of invented values, without runs or files: for sentences, which need nothing else."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from types import SimpleNamespace
from unittest.mock import patch

import pandas as pd

from ksched.report.analysis.collection import Collected
from ksched.report.analysis.comparison import PAIR_COLUMNS, Comparison, _among_variants, _estimates, _frame
from ksched.report.analysis.limits import limit_table
from ksched.report.analysis.measures import Measures, PolicyRecord, Reading, Records
from ksched.report.analysis.rules import Rules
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
    rows, pairs = [], []
    for workload, some in by_workload.items():
        for policy, metrics in some.items():
            for name, seeds in metrics.items():
                metric, _, part = name.partition(".")
                base = some[policies[0]].get(name, ())
                for seed, value in enumerate(seeds):
                    key = (policy, workload, str(seed))
                    rows.append((*key, f"{workload}-{policy}-{seed}", metric, part, value))
                    if policy != policies[0] and seed < len(base):
                        pairs.append((*key, metric, part, value, base[seed], value - base[seed]))
    per_run = pd.DataFrame(rows, columns=["policy", "workload", "seed", "run_id", "metric", "part", "value"])
    measured = list(dict.fromkeys(zip(per_run["metric"], per_run["part"], strict=True)))
    tested = [key for key in measured if primary is None or ".".join(key).rstrip(".") in primary]
    known = all_metrics()
    frame = pd.DataFrame(pairs, columns=PAIR_COLUMNS)
    run = SimpleNamespace(pending_time_meaningful=True, facts={}, axes={}, replicate={}, run_id="", config={}, trace={})
    nothing = pd.DataFrame(columns=["policy"])
    limits = table(**keys)
    records = Records()
    for workload, some in by_workload.items():
        for policy, metrics in some.items():
            done = (work or {}).get(policy, Work(1.0, 1.0))
            records.by_cell[policy, workload] = record(metrics, limits, done, (rules or {}).get(policy, Rules()))
    grid = SimpleNamespace(
        of=lambda workload: [], continuous=set(), separate=set(), resampled=set(), baseline=policies[0]
    )
    estimates = _estimates(grid, known, frame, Collected())
    estimates |= _among_variants(focus or policies, known, tested, frame, estimates)
    comparison = InventedComparison(
        results=SimpleNamespace(
            experiment={}, plan={"focus": focus}, axes={}, finished=[run], failed=(), planned=1, stopped="",
            question=question,
        ),
        compared=("policy",), baseline=policies[0], policies=policies, workloads=tuple(by_workload),
        seeds=tuple(per_run["seed"].unique()), metrics=known,
        frame=_frame(known, frame, Collected(records=records), set(tested), policies[0], estimates, limits),
        pairs=frame,
        per_run=per_run, cells={(p, w): {"policy": p, "load": w} for p in policies for w in by_workload},
        overlap=nothing, censoring=nothing, fingerprints={}, primary=tuple(tested), _estimates=estimates,
        _records=records, _limits=limits,
    )  # fmt: skip
    comparison.__dict__["runs"] = {workload: {} for workload in by_workload}
    return comparison
