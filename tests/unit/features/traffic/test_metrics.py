from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from ksched.report import Run, RunTables, all_metrics
from ksched.report.data.column_arrays import ColumnArrays

GIB = 1 << 30
ROWS = [
    # reached, tries, requests, latency in us, bytes
    ("node", 1, 50.0, 1_000, 1 * GIB),
    ("zone", 1, 30.0, 2_000, 2 * GIB),
    ("far", 1, 9.5, 4_000, 3 * GIB),
    ("far", 2, 0.5, 1_004_000, 1 * GIB),
    (None, 2, 10.0, 2_000_000, 0),
]


def run_with(traffic):
    tables = RunTables(Run(Path("nowhere"), "r1", {}, 1, {}, 0, True))
    tables._optional["traffic"] = None if traffic is None else ColumnArrays(traffic)
    return tables


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("lost_requests", 10.0),
        ("request_latency_mean", (50 * 1 + 30 * 2 + 9.5 * 4 + 0.5 * 1004) / 90 / 1000),
        ("request_latency_p99", 0.004),
        ("traffic_between_nodes", 6.0),
        ("traffic_between_zones", 4.0),
    ],
)
def test_by_hand(name, expected):
    table = pd.DataFrame(ROWS, columns=["reached", "tries", "requests", "latency_us", "bytes"])
    assert all_metrics()[name](run_with(table)) == {"": pytest.approx(expected)}
    assert np.isnan(all_metrics()[name](run_with(None))[""])
