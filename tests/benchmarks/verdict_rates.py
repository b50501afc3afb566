"""Measure how often a recorded trace gives a verdict: between equal policies, and between SJF and strict FIFO.

    python tests/benchmarks/verdict_rates.py errors [SAMPLES]
    python tests/benchmarks/verdict_rates.py power

Both need KTH, NASA and Philly under KSCHED_DATA. Jobs share a pool of processors that is sized for an offered load.
"""

import math
import sys

import numpy as np
import pandas as pd

import ksched
from ksched.report.statistics.trace_bootstrap import trace_change
from ksched.traces.analysis.load import requests
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.edit.resampling import BLOCKS
from ksched.traces.trace import column, workload_rows

DAY = 86_400
LOADS = (0.7, 0.95)
PERIOD_DAYS = {"swf:KTH-SP2-1996-2.1-cln": 28, "swf:NASA-iPSC-1993-3.1-cln": 14, "philly:pollux": 14}
REPLAY = {"expand": "pods", "decisions": "none", "estimates": "run-time"}
METRICS = {
    "mean wait": lambda jobs: jobs["wait_s"].mean(),
    "mean JCT": lambda jobs: jobs["jct_s"].mean(),
    "median wait": lambda jobs: jobs["wait_s"].median(),
    "p99 wait": lambda jobs: jobs["wait_s"].quantile(0.99),
}


class Heads:
    name = "Heads"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(jobs.queue != self.name.lower(), kind="stable"))


class Tails(Heads):
    name = "Tails"


def job_table(trace, resource="cpu"):
    """Reduce a trace to one row per job, whose `cpu` is its whole request of a resource."""
    owner = workload_rows(trace.tables())
    jobs = trace.workloads.select(["user", "queue"]).to_pandas().astype(object)
    jobs["submit"] = column(trace.workloads, "t_submit") / 1e6
    jobs["run"] = pd.Series(column(trace.pods, "run_us") / 1e6).groupby(owner).max()
    jobs["cpu"] = np.bincount(owner, requests(trace)[resource], len(jobs)) / 1000
    return jobs.query("run > 0 and cpu > 0").sort_values("submit", kind="stable")


def real_log(name):
    if "NASA" in name:  # its arrivals are start times, so nobody waits in a pool that holds its widest jobs
        return job_table(ksched.load_trace(name)).query("cpu <= 32")
    if "KTH" in name:
        return job_table(ksched.load_trace(name))
    jobs = job_table(ksched.load_trace(name), "gpu").query("cpu <= 8 and run <= @DAY")
    return jobs.assign(user=jobs["user"].fillna(jobs["queue"]))


def pool(jobs, load):
    busy = (jobs["run"] * jobs["cpu"]).sum() / (np.ptp(jobs["submit"]) + 1)
    return [{"name": "pool", "cpu": math.ceil(max(busy / load, jobs["cpu"].max())), "mem_gb": 1, "pods": 10_000}]


def false_verdicts(jobs, load, random, *, by_hour, draws):
    """Flip a coin for each job or hour, and test heads first against tails first. Yield a row per method and metric.

    `draws` maps "days" or "users" to the numbers of draws to test with. Nothing is yielded if the policies tie on
    the trace itself: such samples cannot get a verdict, and would only dilute the rate. A report's objections are left
    out, so it has at most these verdicts.
    """
    owners = pd.factorize(jobs["submit"] // 3600)[0] if by_hour else np.arange(len(jobs))
    jobs = jobs.assign(queue=random.choice(["heads", "tails"], len(jobs))[owners])
    nodes = pool(jobs, load)
    trace = ksched.traces.from_jobs(jobs, nodes)
    tables = [job_table(trace)]
    own_replays = [by_draw.get_group(0) for by_draw in _replay_in_turn(tables, nodes)]
    if np.isclose(*(replay["wait_s"].mean() for replay in own_replays)):
        return
    first_draw = {}
    for unit, counts in draws.items():
        if unit == "days" or jobs["user"].nunique() >= BLOCKS:
            first_draw[unit] = len(tables)
            edits = (TraceEdits(draw=draw, resample=unit, blocks=BLOCKS) for draw in range(1, max(counts) + 1))
            tables += [job_table(edit_trace(trace, edit)) for edit in edits]
    replayed = _replay_in_turn(tables, nodes)
    for metric, measure in METRICS.items():
        heads, tails = (measure(by_draw).to_numpy() for by_draw in replayed)
        for unit, first in first_draw.items():
            for count in draws[unit]:
                drawn = slice(first, first + count)
                change = trace_change((heads[0], tails[0]), heads[drawn], tails[drawn])
                row = {"draws": f"{count} of {unit}", "metric": metric, "jobs": len(jobs)}
                yield row | {"verdict": change.p < 0.05}


def _replay_in_turn(tables, nodes):
    """Replay job tables in one run per policy, so far apart that each finds the cluster empty."""
    begin = 0
    shifted = []
    for number, table in enumerate(tables):
        names = [f"d{number}-{row}" for row in range(len(table))]
        shifted.append(table.assign(job=names, submit=table["submit"] + begin))
        begin += math.ceil(table["submit"].max() + table["run"].sum()) + 1
    result = ksched.evaluate([Heads, Tails], pd.concat(shifted), nodes=nodes, replay=REPLAY, jobs=1, progress=False)
    replays = [result.table("jobs", policy=policy) for policy in ("Heads", "Tails")]
    return [jobs.groupby(jobs["job"].str.extract(r"d(\d+)-")[0].astype(int)) for jobs in replays]


def errors(samples=216):
    logs = [real_log(name) for name in PERIOD_DAYS]
    rows = []
    for sample in range(samples):
        random = np.random.default_rng(sample)
        log = logs[sample % 3]
        size = (40, 160)[sample // 12 % 2]
        options = {"by_hour": sample // 6 % 2, "draws": {"days": (6, 12, 48), "users": (12,)}}
        tests = []
        while not tests:
            first = random.integers(len(log) - size)
            tests = list(false_verdicts(log[first : first + size], LOADS[sample // 3 % 2], random, **options))
        rows += tests
        print(f"sample {sample + 1} of {samples}", file=sys.stderr)
    table = pd.DataFrame(rows)
    for index in (["draws"], ["draws", "jobs"]):
        shares = 100 * table.pivot_table("verdict", index, "metric", sort=False)
        print(shares.assign(samples=table.groupby(index).size() // len(METRICS)).round(1).to_string())


def power():
    policies = {
        "fifo": "fcfs",
        "sjf": {"plugins": ["ShortestJobFirst"], "args": {"ShortestJobFirst": {"headOfLine": True}}},
    }
    options = {"replay": REPLAY, "replicates": {"draws": 12}, "primary": ["job_wait_mean"], "progress": False}
    verdicts = []
    for name, days in PERIOD_DAYS.items():
        log = real_log(name).drop(columns=["user", "queue"])
        for period, jobs in list(log.groupby(log["submit"] // (days * DAY)))[:-1]:
            if len(jobs) > 400:
                load = LOADS[len(verdicts) % 2]
                comparison = ksched.evaluate(policies, jobs, nodes=pool(jobs, load), jobs=1, **options).comparison
                row = comparison.row("sjf", comparison.workloads[0], "job_wait_mean")
                verdicts.append(row["verdict"])
                print(name, period, len(jobs), load, f"{row['relative']:.0f}% p={row['p_typical']:.3f}", row["verdict"])
    print(f"SJF is better in {verdicts.count('better')} of {len(verdicts)} periods")


if __name__ == "__main__":
    {"errors": errors, "power": power}[sys.argv[1]](*map(int, sys.argv[2:]))
