"""Measure how often the periods of one replay give a verdict between equally good policies.

    python -m tests.benchmarks.period_rates FIRST END [--periods-only]

It needs KTH and Philly under KSCHED_DATA. A sample is 200 to 500 narrow jobs of a stretch of a trace: all of them, or
only every 2nd to 32nd, which gives a long trace's ratio of run times to periods at a short one's cost. Its nodes are
sized for a load of 0.5 to 0.95. A coin is flipped for each job or hour; one policy starts heads first, the other tails.
A job's deadline lets it wait for 0.1 to 2 times its run time.
"""

import math
import sys
import tempfile
import warnings

import numpy as np
import pandas as pd

import ksched
from ksched.experiments.study.first_replays import why_periods_fail
from ksched.report.analysis.comparison import estimates_of
from ksched.report.metrics.registry import all_metrics
from tests.benchmarks.separate_period_rates import has_verdict
from tests.benchmarks.verdict_rates import REPLAY, Heads, Tails, job_table

PERIOD_METRICS = [name for name, metric in all_metrics().items() if metric.tested_by == "periods"]


def coin_trace(jobs, slots, load, random, *, by_hour):
    """Put jobs on nodes of some slots. A job that is wider than a node is a gang of whole nodes."""
    owners = pd.factorize(jobs["submit"] // 3600)[0] if by_hour else np.arange(len(jobs))
    jobs = jobs[["submit", "run", "cpu"]].assign(queue=random.choice(["heads", "tails"], len(jobs))[owners])
    jobs = jobs.assign(pods=np.ceil(jobs["cpu"] / slots).astype(int), cpu=jobs["cpu"].clip(upper=slots), mem_gb=0)
    jobs["deadline"] = jobs["submit"] + jobs["run"] * random.uniform(1.1, 3, len(jobs))
    run_s = np.minimum(jobs["run"], jobs["submit"].max() - jobs["submit"])
    busy_nodes = (run_s * jobs["cpu"] * jobs["pods"]).sum() / np.ptp(jobs["submit"]) / slots
    count = max(jobs["pods"].max(), round(busy_nodes / load))
    nodes = [{"name": f"n{number:03}", "cpu": slots, "mem_gb": 1} for number in range(count)]
    return ksched.traces.from_jobs(jobs, nodes, gangs=True)


def verdicts(trace, replicates):
    """Return whether each metric gets a verdict, and why periods fail, if they do. Return None if the policies tie."""
    policies = {cls.name: {"plugins": [cls], "score": {"FirstFit": 1}} for cls in (Heads, Tails)}
    options = {"replay": REPLAY, "replicates": replicates, "focus": ["Tails"], "jobs": 1, "progress": False}
    with tempfile.TemporaryDirectory() as folder:
        ksched.evaluate(policies, trace, output=folder, **options)
        results = ksched.open_results(folder)
        by_metric = {name: one for name in PERIOD_METRICS for one in estimates_of(results, all_metrics()[name])}
        if not by_metric["job_wait_mean"].found.difference:
            return None
        row = {name: has_verdict(each) for name, each in by_metric.items()}
        return row | {"obstacle": why_periods_fail(results) if "periods" in replicates else ""}


def procedure(trace, *, falls_back=True):
    """Yield the verdicts of periods, if they apply, and those of `ksched compare TRACE`, which may go on to draws."""
    row = verdicts(trace, {"periods": 12})
    if row is None:  # a tie cannot get a verdict, and would only dilute the rate
        return
    if not row["obstacle"]:
        yield row | {"method": "periods"}
    if falls_back:
        if row["obstacle"]:
            row = verdicts(trace, {"draws": 12})
        yield row | {"method": "periods, else draws"}


def main(samples, *, falls_back):
    kth = job_table(ksched.load_trace("swf:KTH-SP2-1996-2.1-cln"))
    philly = job_table(ksched.load_trace("philly:pollux"), "gpu")
    sources = [
        (kth.query("cpu <= 16"), 8),
        (philly.query("cpu <= 8 and run <= 43200"), 8),
        (kth.query("cpu <= 4"), 4),
        (philly.query("cpu <= 2 and run <= 86400"), 2),
    ]
    rows = []
    for sample in samples:
        random = np.random.default_rng(sample)
        log, slots = sources[sample % 4]
        size = int(math.exp(random.uniform(math.log(200), math.log(500))))
        step = random.choice([1, 2, 4, 8, 16, 16, 32, 32, 32])
        first = random.integers(len(log) - size * step)
        load = random.uniform(0.5, 0.95)
        trace = coin_trace(log[first : first + size * step : step], slots, load, random, by_hour=sample // 4 % 2)
        rows += procedure(trace, falls_back=falls_back)
        if sample % 10 == 9:
            methods = pd.DataFrame(rows).groupby("method")
            shares = 100 * methods[list(PERIOD_METRICS)].mean()
            print(f"after {sample + 1}:", shares.assign(samples=methods.size()).T.round(1), sep="\n", flush=True)


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    main(range(*map(int, sys.argv[1:3])), falls_back="--periods-only" not in sys.argv)
