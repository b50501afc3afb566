"""Both paths collect an evicted pod whose node has left."""

import pandas as pd
import pytest

import ksched


@pytest.mark.slow
@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.parametrize("last_submit", [110, 300])
@pytest.mark.parametrize("run", [100, 400])
def test_an_evicted_pod_is_deleted_after_its_node(expand, last_submit, run):
    jobs = pd.DataFrame({"job": ["a", "b", "c"], "submit": [0, 0, last_submit], "run": run, "cpu": 1, "mem_gb": 1})
    nodes = pd.DataFrame({"name": ["old", "new"], "cpu": 4, "mem_gb": [4, 16], "join": [0, 50], "leave": [200, None]})
    tables = []
    for full_model in (False, True):
        cluster = {"full_model": full_model, "usage": {"memory": {"share": 2.5}}}
        options = {"nodes": nodes, "replay": {"expand": expand}, "cluster": cluster, "jobs": 1, "progress": False}
        pods = ksched.evaluate("default", jobs, **options).table("pods")
        tables.append(pods[["pod", "node", "outcome", "t_end_us", "t_deleted_us"]])
    pd.testing.assert_frame_equal(*tables)
    if (expand, last_submit, run) == ("pods", 300, 100):  # 10 s for the scan, and 40 s of quarantine
        assert tables[0].query("outcome == 'evicted'")["t_deleted_us"].tolist() == [250_000_000]
