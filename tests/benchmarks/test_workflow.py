"""CPU time and peak memory of HEFT on a workflow of 10,000 jobs and 50,000 edges, on 50 nodes.

    pytest tests/benchmarks/test_workflow.py --benchmark-json=out.json

The import and the replay run in their own process. ``extra_info`` holds both figures.
"""

import subprocess
import sys

import numpy as np
import pandas as pd
import pytest

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads the peak memory from /proc")
REPLAY = r"""
import re, time, ksched
keys = {"nodes": "nodes.csv", "edges": "edges.csv", "baseline": "p", "jobs": 1, "progress": False}
result = ksched.evaluate({"p": "heft"}, "jobs.csv", **keys)
peak_kib = re.search(r"VmHWM:\s*(\d+)", open("/proc/self/status").read())[1]
print((result.table("jobs")["state"] == "completed").sum(), round(time.process_time()), peak_kib)
"""


def test_heft_on_a_large_workflow(benchmark, tmp_path):
    count = 50 if benchmark.disabled else 10_000
    draw = np.random.default_rng(1)
    jobs = pd.DataFrame({"job": range(count), "run": draw.uniform(10, 200, count).round(2), "cpu": 1})
    nodes = pd.DataFrame({"name": [f"n{number}" for number in range(50)], "cpu": 1, "speed": draw.uniform(0.5, 2, 50)})
    targets = draw.integers(count // 50, count, 5 * count)
    sources = (targets - draw.integers(1, count // 5, len(targets))) % targets
    edges = pd.DataFrame({"source": sources, "target": targets, "transfer_s": draw.uniform(0, 30, len(targets))})
    for name, table in {"jobs": jobs, "nodes": nodes, "edges": edges}.items():
        table.to_csv(tmp_path / f"{name}.csv", index=False)

    def replay():
        return subprocess.run([sys.executable, "-c", REPLAY], cwd=tmp_path, check=True, capture_output=True).stdout

    completed, cpu_s, peak_kib = map(int, benchmark.pedantic(replay, rounds=1).split())
    benchmark.extra_info |= {"cpu_s": cpu_s, "peak_mib": peak_kib >> 10}
    assert completed == count
