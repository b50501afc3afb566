"""Measure how often a sweep of ten variants names a winner: if all are equally good, and if one is better.

    python -m tests.benchmarks.sweep_rates

It needs KTH under KSCHED_DATA. Sixteen cells of its jobs are replayed once under twelve twins, which put a job on any
busy node and differ only in their coins, and under two better policies, which take the fullest node half of the time or
always. A sweep draws eight cells, and in each a twin as the baseline and ten others as the variants. To measure the
power, a better policy replaces one of these.
"""

import warnings
import zlib

import numpy as np
import pandas as pd

import ksched
from ksched.common.significance import SIGNIFICANT
from ksched.framework import BestOnlyNormalizer
from ksched.report.analysis.collection import collect
from ksched.report.analysis.estimates import of_replicates
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.variants import corrected_p
from ksched.report.metrics.registry import all_metrics
from tests.benchmarks.separate_period_rates import has_verdict
from tests.benchmarks.verdict_rates import job_table

TWINS = [f"twin-{number}" for number in range(12)]
BETTER = {"half": 0.5, "always": 1.0}
VARIANTS = 10
POOLED = 16
JOBS_PER_CELL = 150
SWEEPS = 500
BUSY_NODES = 5
CORES = 16


def coins(salt, name):
    return np.random.default_rng([salt, zlib.crc32(name.encode())])


class AnyNode:
    name = "AnyNode"
    normalizer = BestOnlyNormalizer()

    def __init__(self, salt=0, skill=0.0):
        self.salt, self.skill = salt, skill

    def score(self, cycle, pod, nodes):
        random = coins(self.salt, f"{pod.job} {cycle.rng.random()}")
        is_busy = nodes.requested("pods") > 0
        if random.random() < self.skill:
            return nodes.requested("cpu") - nodes.name_ranks / nodes.total_nodes
        return np.where(is_busy, 1 + random.random(len(nodes)), -nodes.name_ranks / nodes.total_nodes)


class Pool:
    """The nodes in use in each cell under all policies."""

    def __init__(self, trace, random):
        self.metric = all_metrics()["nodes_in_use_mean"]
        policies = {}
        for name, skill in (dict.fromkeys(TWINS, 0.0) | BETTER).items():
            arguments = {"salt": int(random.integers(2**31)), "skill": skill}
            policies[name] = {"score": {AnyNode: 1}, "args": {AnyNode.name: arguments}}
        keys = {"replicates": {"cells": POOLED}, "replay": {"decisions": "none", "expand": "pods"}}
        results = ksched.evaluate(policies, trace, jobs=1, progress=False, **keys).sweep.own_results()
        self.grid = Grid(results, {"policy": TWINS[0]})
        self.collected = collect(self.grid, {self.metric.name: self.metric}, diagnose=False)
        [self.workload] = self.grid.workloads
        rows = [
            [self.collected.values[self.workload, cell, name][self.metric.name][""] for name in policies]
            for cell, _ in self.grid.of(self.workload)
        ]
        self.values = pd.DataFrame(rows, columns=list(policies))

    def sweep(self, values, baseline, variants):
        """Return which outcomes one sweep has."""
        estimates = {}
        for name in [*variants, *BETTER]:
            pairs = dict(enumerate(zip(values[name], values[baseline], strict=True)))
            estimates[name] = of_replicates((name, baseline), self.workload, self.metric, "", pairs)
        winners = {name for name, change in estimates.items() if has_verdict(change) and change.found.difference < 0}

        def outcomes(label, swept, counted):
            p_values = corrected_p([estimates[name] for name in swept])
            named = [name for name in counted if name in winners]
            is_kept = any(p_values.get((name, baseline), 0) < SIGNIFICANT for name in named)
            return {f"{label}, uncorrected": bool(named), f"{label}, corrected": is_kept}

        row = outcomes("false winner", variants, variants)
        for name in BETTER:
            row[f"{name}: change"] = estimates[name].change.size / 100
            row |= outcomes(f"{name}: wins", [name, *variants[1:]], [name])
        return row


def sample(random):
    jobs = job_table(ksched.load_trace("swf:KTH-SP2-1996-2.1-cln"))[["submit", "run", "cpu"]]
    jobs = jobs.query("cpu <= 8 and 600 <= run <= 14400").sample(POOLED * JOBS_PER_CELL, random_state=random)
    jobs = jobs.sort_values("submit")
    # A sample is sparser than its trace, so its jobs have to arrive faster to meet.
    span_s = (jobs["run"] * jobs["cpu"]).sum() / (POOLED * BUSY_NODES * CORES)
    jobs = jobs.assign(submit=(jobs["submit"] * span_s / np.ptp(jobs["submit"])).round(), mem_gb=0)
    return ksched.traces.from_jobs(jobs, [{"name": "n", "count": POOLED * 4 * BUSY_NODES, "cpu": CORES, "mem_gb": 1}])


def main():
    warnings.simplefilter("ignore")
    random = np.random.default_rng(0)
    pool = Pool(sample(random), random)
    rows = []
    for _ in range(SWEEPS):
        values = pool.values.sample(POOLED // 2, random_state=random)
        values[TWINS] = random.permuted(values[TWINS].to_numpy(), axis=1)
        rows.append(pool.sweep(values, TWINS[0], TWINS[1 : 1 + VARIANTS]))
    print(f"% of {len(rows)} sweeps")
    print((100 * pd.DataFrame(rows).mean()).round(1).to_string())


if __name__ == "__main__":
    main()
