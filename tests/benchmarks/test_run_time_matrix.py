"""Peak memory of importing and replaying a matrix of 20,000 jobs and 200 nodes.

    pytest tests/benchmarks/test_run_time_matrix.py --benchmark-json=out.json

The replay runs in its own process. ``extra_info`` holds its peak resident memory.
"""

import subprocess
import sys

import numpy as np
import pandas as pd
import pytest

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads the peak memory from /proc")
REPLAY = r"""
import re, ksched
result = ksched.evaluate({"p": "mct"}, "jobs.csv", nodes="nodes.csv", run_times="times.csv", jobs=1, progress=False)
peak_kib = re.search(r"VmHWM:\s*(\d+)", open("/proc/self/status").read())[1]  # getrusage would count the parent
print((result.table("jobs")["state"] == "completed").sum(), peak_kib)
"""


def test_peak_memory(benchmark, tmp_path):
    count = 50 if benchmark.disabled else 20_000
    draw = np.random.default_rng(1)
    jobs = pd.Index([f"j{number}" for number in range(count)], name="job")
    nodes = [f"n{number}" for number in range(200)]
    pd.DataFrame({"submit": np.arange(count), "cpu": 1}, jobs).to_csv(tmp_path / "jobs.csv")
    pd.DataFrame({"name": nodes, "cpu": 1}).to_csv(tmp_path / "nodes.csv", index=False)
    pd.DataFrame(draw.uniform(100, 1000, (count, 200)).round(2), jobs, nodes).to_csv(tmp_path / "times.csv")

    def replay():
        return subprocess.run([sys.executable, "-c", REPLAY], cwd=tmp_path, check=True, capture_output=True).stdout

    completed, peak = map(int, benchmark.pedantic(replay, rounds=1).split())
    benchmark.extra_info["peak_mib"] = peak >> 10
    assert completed == count
