"""Comparisons of invented values, without runs or files: for sentences, which need nothing else."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from types import SimpleNamespace

import pandas as pd

from ksched.report.analysis.collection import Collected
from ksched.report.analysis.comparison import PAIR_COLUMNS, Comparison, _among_variants, _estimates, _frame
from ksched.report.analysis.work import Work
from ksched.report.answer.building import build_answer
from ksched.report.metrics.registry import all_metrics

Values = Mapping[str, Mapping[str, Sequence[float]]]
"""policy -> metric, or metric.part -> a value a seed; the first policy is the baseline."""


class InventedComparison(Comparison):
    @cached_property
    def answer(self):
        return build_answer(self)  # without the warnings, which need real runs


def invented(
    values: Values | Mapping[str, Values],
    *,
    primary: Sequence[str] | None = None,
    question: str = "",
    work: Mapping[str, Work] | None = None,
    focus: Sequence[str] = (),
) -> Comparison:
    """``values``, or workload -> values. ``primary``: the metrics that are tested, by default all."""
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
    keys = list(dict.fromkeys(zip(per_run["metric"], per_run["part"], strict=True)))
    tested = [key for key in keys if primary is None or ".".join(key).rstrip(".") in primary]
    known = all_metrics()
    frame = pd.DataFrame(pairs, columns=PAIR_COLUMNS)
    run = SimpleNamespace(pending_time_meaningful=True, facts={}, axes={}, replicate={}, run_id="", config={}, trace={})
    nothing = pd.DataFrame(columns=["policy"])
    done = {(p, w): {"0": (work or {}).get(p, Work(1.0, 1.0))} for p in policies for w in by_workload}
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
        frame=_frame(known, frame, Collected(work=done), set(tested), policies[0], estimates), pairs=frame,
        per_run=per_run, cells={(p, w): {"policy": p, "load": w} for p in policies for w in by_workload},
        overlap=nothing, censoring=nothing, fingerprints={}, primary=tuple(tested), work=done, _estimates=estimates,
    )  # fmt: skip
    comparison.__dict__["runs"] = {workload: {} for workload in by_workload}
    return comparison
