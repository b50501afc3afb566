"""Measure how often a sweep of ten variants names a winner: if all are equally good, and if one is better.

    python -m tests.benchmarks.sweep_rates METHOD SAMPLES [--jobs N]

It needs KTH under KSCHED_DATA. Each sample of jobs is replayed once under twelve twins, which differ
only in their coins, and under two better policies. Sweeps are drawn from that pool: a twin as the baseline, and ten
others as the variants. To measure the power, a better policy replaces one of these.

The twins for ``periods`` start jobs in a random order, and are judged by the mean wait. The others put a job on any
busy node, and are judged by the nodes in use. A better policy takes the shortest job or the fullest node, half of the
time or always. Cells are independent, so there a sweep takes 8 of 16, and draws its twins anew in each.
"""

import argparse
import warnings
import zlib

import numpy as np
import pandas as pd

import ksched
from ksched.common.significance import SIGNIFICANT
from ksched.framework import BestOnlyNormalizer
from ksched.report.analysis.collection import collect
from ksched.report.analysis.estimates import estimate
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.variants import PairedTest, corrected_p
from ksched.report.metrics.registry import all_metrics
from tests.benchmarks.period_rates import coin_trace
from tests.benchmarks.separate_period_rates import has_verdict
from tests.benchmarks.verdict_rates import job_table

TWINS = [f"twin-{number}" for number in range(12)]
BETTER = {"half": 0.5, "always": 1.0}
VARIANTS = 10
POOLED = 16
REPLICATES = {"separate_periods": 8, "periods": 12, "draws": 6}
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


class AnyOrder:
    name = "AnyOrder"

    def __init__(self, salt=0, skill=0.0):
        self.salt, self.skill = salt, skill

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(list(map(self._length, jobs.name, jobs.estimate_s)), kind="stable"))

    def _length(self, name, run_s):
        random = coins(self.salt, name)
        return run_s if random.random() < self.skill else 10 ** random.uniform(1, 4)


class Pool:
    """The measured replays of one sample under all policies."""

    def __init__(self, method, trace, random):
        plugin = AnyOrder if method == "periods" else AnyNode
        self.metric = all_metrics()["job_wait_mean" if method == "periods" else "nodes_in_use_mean"]
        policies = {}
        for name, skill in (dict.fromkeys(TWINS, 0.0) | BETTER).items():
            policy = {"plugins": [plugin], "score": {"FirstFit": 1}} if method == "periods" else {"score": {plugin: 1}}
            policies[name] = policy | {"args": {plugin.name: {"salt": int(random.integers(2**31)), "skill": skill}}}
        keys = {"replicates": {method: REPLICATES.get(method, POOLED)}}
        replay = {"decisions": "none", "expand": "pods", "estimates": "run-time"}
        results = ksched.evaluate(policies, trace, replay=replay, jobs=1, progress=False, **keys).sweep.own_results()
        self.grids = {name: Grid(results, {"policy": name}) for name in TWINS}
        self.collected = {}
        for name, grid in self.grids.items():
            # Only the jobs that two policies have in common depend on the baseline.
            shared = None if self.metric.common else self.collected.get(TWINS[0])
            self.collected[name] = shared or collect(grid, {self.metric.name: self.metric}, diagnose=False)
        [self.workload] = grid.workloads
        measured = self.collected[TWINS[0]].values
        rows = [
            [measured[self.workload, pair, name][self.metric.name].get("", np.nan) for name in policies]
            for pair, _ in grid.of(self.workload)
        ]
        self.values = pd.DataFrame(rows, columns=list(policies))

    def sweep(self, values, baseline, variants):
        """Return which outcomes one sweep has."""
        estimates = {}
        tests = {}
        for name in [*variants, *BETTER]:
            pairs = values[[name, baseline]]
            key = (name, self.workload, self.metric.name, "")
            estimates[name] = estimate(
                self.grids[baseline], self.collected[baseline], self.metric, key, *pairs.values.T
            )
            tests[name] = PairedTest(estimates[name].typical, pairs)
        winners = {name for name, change in estimates.items() if has_verdict(change) and change.found.difference < 0}

        def outcomes(label, swept, counted):
            p_values = corrected_p(self.metric, {name: tests[name] for name in swept})
            named = [name for name in counted if name in winners]
            is_kept = any(p_values.get(name, 0) < SIGNIFICANT for name in named)
            return {f"{label}, uncorrected": bool(named), f"{label}, corrected": is_kept}

        row = outcomes("false winner", variants, variants)
        for name in BETTER:
            row[f"{name}: change"] = estimates[name].relative[0] / 100
            row |= outcomes(f"{name}: wins", [name, *variants[1:]], [name])
        return row


def sample(method, count, random):
    jobs = job_table(ksched.load_trace("swf:KTH-SP2-1996-2.1-cln"))[["submit", "run", "cpu"]]
    if method == "periods":
        jobs = jobs.query("cpu <= 4 and run <= 14400").sample(count, random_state=random).sort_values("submit")
        return coin_trace(with_demand(jobs, 2.8), 4, 0.7, random, by_hour=False)
    cells = POOLED if method == "cells" else 1
    jobs = jobs.query("cpu <= 8 and 600 <= run <= 14400").sample(cells * count, random_state=random)
    jobs = with_demand(jobs.sort_values("submit"), cells * BUSY_NODES * CORES).assign(mem_gb=0)
    return ksched.traces.from_jobs(jobs, [{"name": "n", "count": cells * 4 * BUSY_NODES, "cpu": CORES, "mem_gb": 1}])


def with_demand(jobs, cores):
    """Speed up the arrivals, since a sample is sparser than its trace."""
    span_s = (jobs["run"] * jobs["cpu"]).sum() / cores
    return jobs.assign(submit=(jobs["submit"] * span_s / np.ptp(jobs["submit"])).round())


def sweeps(pool, method, number, random):
    if method in REPLICATES:
        for baseline in TWINS:
            yield pool.sweep(pool.values, baseline, [name for name in TWINS if name != baseline][:VARIANTS])
        return
    for _ in range(number):
        values = pool.values.sample(POOLED // 2, random_state=random)
        values[TWINS] = random.permuted(values[TWINS].to_numpy(), axis=1)
        yield pool.sweep(values, TWINS[0], TWINS[1 : 1 + VARIANTS])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("method", choices=["cells", *REPLICATES])
    parser.add_argument("samples", type=int)
    parser.add_argument("--jobs", type=int, default=150, help="of a sample, or of a cell")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    rows = []
    for number in range(options.samples):
        random = np.random.default_rng(number)
        pool = Pool(options.method, sample(options.method, options.jobs, random), random)
        rows += sweeps(pool, options.method, SWEEPS // options.samples, random)
    print(f"% of {len(rows)} sweeps")
    print((100 * pd.DataFrame(rows).mean()).round(1).to_string())


if __name__ == "__main__":
    main()
