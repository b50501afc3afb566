"""Cost of joining a workload with 5,000 nodes or a year of hourly signals: under two CPU seconds for a whole study.

pytest tests/benchmarks/test_own_cluster.py --benchmark-timer=time.process_time --benchmark-columns=min
"""

import numpy as np
import pandas as pd
import pytest

from ksched.common.signals import signals_of
from ksched.traces import from_jobs
from ksched.traces.edit import TraceEdits, edit_trace

ZONES = ["a", "b", "c"]
DRAWS = 12
JOBS = pd.DataFrame({"job": range(200), "submit": np.arange(200) * 3600, "run": 7200, "cpu": 2, "mem_gb": 4})


def node_table(count, draw):
    sizes = {"cpu": draw.choice([16, 32, 64], count), "mem_gb": 128, "idle_watts": 100, "max_watts": 400}
    names = [f"n{number}" for number in range(count)]
    return pd.DataFrame({"name": names, "zone": np.resize(ZONES, count), "risk": draw.random(count), **sizes})


def signal_table(hours, draw):
    times = np.repeat(pd.date_range("2026-01-01", periods=hours, freq="h"), len(ZONES))
    return pd.DataFrame({"time": times, "zone": ZONES * hours, "carbon_intensity": draw.integers(50, 500, len(times))})


@pytest.mark.parametrize("option", ["nodes", "signals"])
def test_join(benchmark, option, tmp_path):
    draw = np.random.default_rng(1)
    trace = from_jobs(JOBS, node_table(len(ZONES), draw))
    size = 300 if benchmark.disabled else {"nodes": 5000, "signals": 8760}[option]
    path = tmp_path / f"{option}.csv"

    def write_table():  # with other values each time, since the last join is kept
        table = node_table if option == "nodes" else signal_table
        table(size, draw).to_csv(path, index=False)

    def join_study():
        """Build the traces of a default comparison: the whole one, and its draws."""
        numbers = (None, *range(1, DRAWS + 1))
        return [edit_trace(trace, TraceEdits(cluster={option: str(path)}, draw=number)) for number in numbers]

    for joined in benchmark.pedantic(join_study, setup=write_table, rounds=5):
        if option == "nodes":
            assert joined.nodes.num_rows == size
        else:
            series = signals_of(joined.table("signals"))["carbon"].series
            assert {zone: one.end_us for zone, one in series.items()} == dict.fromkeys(ZONES, size * 3600 * 10**6)
