"""An imported cluster works with the other options of a run: its constraints hold under each."""

from __future__ import annotations

import pytest

import ksched
from tests.clusters.dumps import Dump, apart

pytestmark = pytest.mark.slow
TIMED = {"replay": {"mode": "timestamp", "horizon": "20m"}}
OPTIONS = {
    "full model": ({}, {"cluster": {"full_model": True}}),
    "latencies": ({}, {"cluster": {"preset": "realistic"}, **TIMED}),
    "old version": ({}, {"cluster": {"kubernetes": "1.30"}}),
    "job policy": ("Fifo+Backfill", {}),
    "job policy over time": ("Fifo", TIMED),
    "fewer nodes": ("MostAllocated", {"nodes": 6}),
    "more nodes over time": ("BestFit", {"nodes": 12, **TIMED}),
    "lost node": ({}, {"faults": {"schedule": [{"at": "2m", "node_crash": {"node": "apps-0"}}]}, **TIMED}),
}


@pytest.mark.sample(2)
@pytest.mark.parametrize("name", OPTIONS)
def test_constraints_and_daemon_sets_hold(tmp_path, name):
    dump = Dump()
    nodes = dump.pool("apps", 9, zones="abc")
    dump.daemon_set("logs", nodes)
    dump.stateful_set("db", nodes[1:2])
    dump.deployment("redis", nodes[:4], **apart("redis"))
    dump.deployment("web", nodes, cpu=500)
    policy, options = OPTIONS[name]
    result = ksched.evaluate({"it": policy}, dump.write(tmp_path), seed=1, jobs=1, progress=False, **options)
    pods = result.table("pods").query("t_end_us.isna()")
    zones = result.table("nodes").set_index("node")["zone"]
    where = pods.groupby(pods["pod"].str.extract("(logs|db|redis|web)")[0])["node"].agg(list)
    assert (len(set(where["redis"])), len(where["web"]), zones[where["db"][0]]) == (4, 9, "b")
    assert pods["node"].notna().all()
    if name != "lost node":
        assert sorted(where["logs"]) == sorted(zones.index)
