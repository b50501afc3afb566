"""Measure how often a test of placement gives a verdict: between equally good scores, and for a real gain.

    python -m tests.benchmarks.separate_period_rates errors SAMPLES FIRST END [OPTIONS]
    python -m tests.benchmarks.separate_period_rates power METHOD CELLS [POLICY ...]

``errors`` compares twins. They follow one score, except for the jobs on which a coin falls, which go to any busy node,
and they differ only in that coin. Every sample has its own coins, but the pairs of more than two twins share replays.
The public traces must be under KSCHED_DATA. SAMPLES is one of these:

- ``jobs``: 50 to 1,000 jobs, drawn at random from a stretch of Huawei-East-1, Philly or Alibaba's DLRM trace, on nodes
  that are so small that up to ten are in use.
- ``pools``: the same, on three pools of different sizes and prices.
- ``azure``: a quarter of Azure's machines, as in the named workload. There are four.
- ``small-azure``: a 32nd of them.
- The folder of a cluster's history: half of its workloads, with invented prices.

``power`` compares better and worse policies with MostAllocated on the first CELLS of Azure's 32 cells. The method
``cells`` tests random sets of eight of them, and the others test each cell by itself.
"""

import argparse
import functools
import itertools
import math
import sys
import warnings
import zlib

import numpy as np
import pandas as pd

import ksched
from ksched.framework import BestOnlyNormalizer
from ksched.report.analysis.collection import collect
from ksched.report.analysis.decision import Family, decide
from ksched.report.analysis.estimates import Estimator
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.judge import Eligibility
from ksched.report.analysis.limits import NO_LIMITS
from ksched.report.analysis.measures import Records
from ksched.report.analysis.reasons import Reason
from ksched.report.metrics.registry import all_metrics
from ksched.traces.analysis.load import requests
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.named.named_workloads import NAMED_WORKLOADS
from ksched.traces.pools import NodePools
from ksched.traces.trace import column, valid

DAY = 86_400
TRACES = ("huawei-east-1:vms", "philly:pollux", "alibaba-dlrm-2025:instances")
SIZES = (50, 50, 200, 200, 500, 1000)
SCORES = ("first fit", "most allocated", "any fit")
NODES_IN_USE = 10
JOBS_PER_NODE = 5
AZURE = NAMED_WORKLOADS["azure"]
REPLICATES = {"separate_periods": 8, "cells": AZURE.cells, "draws": 6}
METRICS = {name: metric for name, metric in all_metrics().items() if metric.tested_by == "separate_periods"}
SETS_OF_CELLS = 200


class Coin:
    name = "Coin"
    normalizer = BestOnlyNormalizer()

    def __init__(self, salt=0, rule="first fit", chance=0.1, heeds=False, per="job"):
        self.salt, self.rule, self.chance, self.heeds, self.per = salt, rule, chance, heeds, per

    def score(self, cycle, pod, nodes):
        key = [self.salt, zlib.crc32(pod.job.encode())]
        if self.per == "arrival":  # a service is one job, which would keep its coin for ever
            key.append(cycle.time_ns)
        random = np.random.default_rng(key)
        is_busy = nodes.requested("pods") > nodes.requested("pods").min()  # an empty node may have DaemonSets
        order = nodes.name_ranks / nodes.total_nodes
        if random.random() < self.chance or self.rule == "any fit":
            return np.where(is_busy, 1 + random.random(nodes.total_nodes)[nodes.name_ranks], -order)
        points = 2 * is_busy - order
        if self.rule == "most allocated":
            points = 2 * nodes.requested("cpu") / nodes.allocatable("cpu") - 1e-6 * order
        if self.heeds:
            points = points + 4 * ((nodes.label("disk") == "ssd") & pod.prefers("disk", "ssd"))
            points = points - 4 * nodes.per_taints(len, int)
        return points


@functools.cache
def real_jobs(name):
    """Reduce a trace to single pods with a size in `cpu`, the resource that its cluster is short of."""
    trace = ksched.load_trace(name)
    submit = column(trace.pods, "t_submit") / 1e6
    ended = np.where(valid(trace.pods, "t_end"), column(trace.pods, "t_end") / 1e6, submit.max() + DAY)
    run = np.where(valid(trace.pods, "run_us"), column(trace.pods, "run_us") / 1e6, ended - submit)
    size = requests(trace)["gpu" if "philly" in name else "cpu"] / 1000
    return pd.DataFrame({"submit": submit, "run": run.clip(1), "cpu": size}).query("cpu > 0")


def sample_trace(jobs, count, random, has_pools):
    """Draw jobs from a stretch of 4 to 16 days, with marked nodes on which none has to wait."""
    length = random.uniform(4, 16) * DAY
    begin = random.uniform(jobs["submit"].min(), jobs["submit"].max() - length)
    stretch = jobs[jobs["submit"].between(begin, begin + length)]
    drawn = stretch.sample(min(count, len(stretch)), random_state=random).sort_values("submit")
    if len(drawn) < min(SIZES):
        return sample_trace(jobs, count, random, has_pools)
    cores = math.ceil(JOBS_PER_NODE * drawn["cpu"].median())
    for _ in range(12):  # a sample is sparser than its trace, so its jobs have to last longer to meet
        in_stretch_s = np.minimum(drawn["run"], drawn["submit"].max() - drawn["submit"])
        demand = (in_stretch_s * drawn["cpu"].clip(upper=cores)).sum() / np.ptp(drawn["submit"])
        if demand >= min(NODES_IN_USE, count / 20) * cores:
            break
        drawn = drawn.assign(run=1.5 * drawn["run"])
    cores = max(cores, math.ceil(demand / NODES_IN_USE))
    drawn = drawn.assign(cpu=drawn["cpu"].clip(upper=cores), mem_gb=0, job=[f"j{row}" for row in drawn.index])
    drawn["prefers"] = np.where(random.random(len(drawn)) < 0.3, "disk=ssd", "")
    nodes = pd.DataFrame({"name": [f"n{number:02}" for number in range(60)], "cpu": cores, "mem_gb": 1})
    nodes["labels"] = np.where(np.arange(60) % 4 == 1, "disk=ssd", "")
    nodes["taints"] = np.where(np.arange(60) % 5 == 2, "spare=true:PreferNoSchedule", "")
    if has_pools:
        pools = random.integers(3, size=60)
        nodes["cpu"] = cores * np.array([1, 2, 4])[pools]
        nodes["mem_gb"] = np.array([32, 128, 64])[pools]
        nodes["price"] = np.array([0.4, 1.2, 1.4])[pools]
    return ksched.traces.from_jobs(drawn, nodes)


def azure_part(number, parts, nodes):
    edits = TraceEdits(nodes=str(parts * nodes), cell=(number + 1, parts))
    return edit_trace(ksched.load_trace(AZURE.source), edits)


def sample(name, number, random):
    if name in ("jobs", "pools"):
        jobs = real_jobs(TRACES[number % len(TRACES)])
        return sample_trace(jobs, SIZES[number // len(TRACES) % len(SIZES)], random, name == "pools")
    if name == "azure":
        return azure_part(number, AZURE.source_cells // AZURE.cells, AZURE.all_nodes)
    if name == "small-azure":
        return azure_part(number, AZURE.source_cells, AZURE.all_nodes // 2)
    history = ksched.load_trace(name)
    prices = {pool: float(random.uniform(0.3, 1.5)) for pool in NodePools(history.tables()).names}
    return edit_trace(history, TraceEdits(sample="50%", seed=number, prices=prices))


def coin(**args):
    return {"score": {Coin: 1}, "args": {"Coin": args}}


class Replays:
    """The measured replays of some policies, any two of which can be compared."""

    def __init__(self, policies, trace, replicates, start="empty", **keys):
        replay = {"decisions": "none", "start": start, "expand": "workloads" if is_cluster(trace) else "pods"}
        result = ksched.evaluate(policies, trace, replay=replay, replicates=replicates, jobs=1, progress=False, **keys)
        self.results = result.sweep.own_results()
        self.collected = collect(Grid(self.results, {"policy": next(iter(policies))}), METRICS, diagnose=False)

    def estimates(self, policy, baseline, metrics=METRICS, positions=slice(None)):
        """Yield the name and estimate of each metric that differs, from the replicates at some positions."""
        grid = Grid(self.results, {"policy": baseline})
        [workload] = grid.workloads
        seeds = np.array([seed for seed, _ in grid.of(workload)])[positions].tolist()
        grid.pairs[workload] = {seed: grid.pairs[workload][seed] for seed in seeds}
        estimator = Estimator(grid, self.collected, METRICS)
        for name in metrics:
            for part in self.collected.values[workload, seeds[0], policy][name]:
                change = estimator.estimate((policy, baseline), workload, (name, part))
                if change and change.found.difference:
                    yield f"{name}.{part}".removesuffix("."), change


def has_verdict(change):
    return (
        decide(change, Family([change]), Eligibility(Records(), NO_LIMITS, change.other)).reason is Reason.SIGNIFICANT
    )


def errors(options):
    keys = {"autoscaling": {"recorded": True, "on_eviction": "resume"}} if options.autoscale else {}
    rows = []
    for number in range(options.first, options.end):
        random = np.random.default_rng(number)
        trace = sample(options.samples, number, random)
        shared = {"rule": str(random.choice(SCORES)), "chance": float(random.choice([0.05, 0.15, 0.4]))}
        shared["heeds"] = bool(random.random() < 0.5)
        names = [f"twin-{twin}" for twin in range(options.twins)]
        policies = {name: coin(**shared, per=options.coin, salt=int(random.integers(2**31))) for name in names}
        replays = Replays(policies, trace, {options.method: REPLICATES[options.method]}, options.start, **keys)
        pairs = []
        for baseline, policy in itertools.combinations(names, 2):
            pairs.append({name: has_verdict(change) for name, change in replays.estimates(policy, baseline)})
        verdicts = pd.DataFrame(pairs, dtype=float)
        counts = {name: f"{verdicts[name].sum():.0f}/{verdicts[name].count()}" for name in verdicts}
        print(number, trace.pods.num_rows, shared, counts, file=sys.stderr, flush=True)
        rows += pairs
    table = pd.DataFrame(rows, dtype=float)
    summary = {"pairs that differ": table.count(), "verdicts": table.sum(), "%": 100 * table.mean()}
    print(pd.DataFrame(summary).round(1).to_string())


def graded_policy(name):
    """Read ``coin-CHANCE``, which loses with each job on which the coin falls, or ``moves-BUDGET``."""
    kind, _, amount = name.partition("-")
    if kind == "coin":
        return coin(rule="most allocated", chance=float(amount))
    return {"plugins": ["MostAllocated", "Consolidate"], "args": {"Consolidate": {"budget": float(amount)}}}


def power(options):
    policies = {"MostAllocated": "MostAllocated"} | {name: graded_policy(name) for name in options.policies}
    random = np.random.default_rng(0)
    tests = []
    if options.method == "cells":
        trace = azure_part(0, 1, AZURE.source_cells * AZURE.node_count)
        replays = Replays(policies, trace, {"cells": AZURE.source_cells}, seed=range(1, options.cells + 1))
        tests += [(replays, random.choice(options.cells, AZURE.cells, replace=False)) for _ in range(SETS_OF_CELLS)]
    else:
        for number in range(options.cells):
            trace = azure_part(number, AZURE.source_cells, AZURE.node_count)
            tests.append((Replays(policies, trace, {options.method: REPLICATES[options.method]}), slice(None)))
    for policy in options.policies:
        changes = []
        for replays, positions in tests:
            changes += dict(replays.estimates(policy, "MostAllocated", ["nodes_in_use_mean"], positions)).values()
        mean = np.mean([change.change.size for change in changes])
        tested = np.mean([change.typical.estimate for change in changes])
        verdicts = sum(map(has_verdict, changes))
        print(f"{policy}: {mean:+.1f}% nodes in use, {tested:+.1f}% in the test; {verdicts} verdicts of {len(tests)}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True)
    of_errors = commands.add_parser("errors")
    of_errors.set_defaults(run=errors)
    of_errors.add_argument("samples")
    of_errors.add_argument("first", type=int)
    of_errors.add_argument("end", type=int)
    of_errors.add_argument("--method", choices=REPLICATES, default="separate_periods")
    of_errors.add_argument("--twins", type=int, default=2)
    of_errors.add_argument("--start", choices=("empty", "recorded"), default="empty")
    of_errors.add_argument("--coin", choices=("job", "arrival"), default="job", help="for what a coin is flipped")
    of_errors.add_argument("--autoscale", action="store_true")
    of_power = commands.add_parser("power")
    of_power.set_defaults(run=power)
    of_power.add_argument("method", choices=REPLICATES)
    of_power.add_argument("cells", type=int)
    of_power.add_argument("policies", nargs="+", help="coin-CHANCE or moves-BUDGET")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    options.run(options)


if __name__ == "__main__":
    main()
