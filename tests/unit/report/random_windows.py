"""Compare windows with whole replays on random workloads: ``python -m tests.unit.report.random_windows 200``."""

import sys
import tempfile
from collections import Counter
from pathlib import Path

import numpy as np
import pandas as pd

from ksched.experiments import make_plan, run_plan
from ksched.experiments.inline import Inputs
from ksched.report import all_metrics
from ksched.report.analysis.comparison import estimates_of
from ksched.traces import from_jobs

FILE = Path(__file__).with_name("window_policies.py")
POLICIES = ("Fifo", "ShortestJobFirst", f"{FILE}:Lifo", f"{FILE}:Delay")
METRICS = ("job_wait_mean", "job_wait_p99", "job_completion_mean", "allocation_mean", "makespan", "completed_jobs")


def check(seed, folder):
    """Assert that windows give the values of the whole replay, and no interval; return the note on mean wait."""
    rng = np.random.default_rng(seed)
    count, nodes, sigma = int(rng.integers(48, 112)), int(rng.integers(1, 4)), rng.choice([0, 0.5, 1.5])
    cpu, run = rng.choice([1, 2, 4], count), np.ceil(rng.lognormal(4, sigma, count))
    gap = (cpu * run).mean() / (4 * nodes * rng.uniform(0.5, 1.2))
    jobs = pd.DataFrame({"submit": rng.exponential(gap, count).cumsum().round(3), "cpu": cpu, "mem_gb": 1, "run": run})
    machines = [{"name": f"n{number}", "cpu": 4, "mem_gb": 64} for number in range(nodes)]
    trace = {
        "path": from_jobs(jobs.assign(job=[f"j{number}" for number in range(count)]), machines),
        "replay": {"expand": "pods", "estimates": "run-time", "decisions": "counted"},
    }
    policies = dict(zip("ab", map(str, rng.choice(POLICIES, 2, replace=False)), strict=True))
    found = []
    for name, fragment in (("windows", trace | {"replicates": {"windows": 8}}), ("whole", trace)):
        inputs = Inputs()
        axes = {"policy": {label: inputs.policy(one) for label, one in policies.items()}}
        plan = make_plan(inputs.experiment({"name": name, "axes": axes, "trace": fragment}, "test"))
        results = run_plan(plan, folder / name, progress=False).results
        estimates = [estimate for metric in METRICS for estimate in estimates_of(results, all_metrics()[metric])]
        found.append({(estimate.metric.name, estimate.part): estimate.found for estimate in estimates})
    windows, whole = found
    assert windows.keys() == whole.keys()
    for key, one in windows.items():
        assert (one.value, one.baseline) == (whole[key].value, whole[key].baseline), (seed, key)
        assert np.isnan([one.low, one.high]).all(), (seed, key)
    return windows["job_wait_mean", ""].note


if __name__ == "__main__":
    outcomes = Counter()
    for number in range(int(sys.argv[1])):
        with tempfile.TemporaryDirectory() as directory:
            outcomes[check(number, Path(directory))] += 1
    sys.stdout.write(f"{dict(outcomes)}\n")
