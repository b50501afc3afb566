"""Round trips reach plugins and metrics without any call."""

import pandas as pd
import pytest

import ksched
from ksched.framework import BestOnlyNormalizer
from ksched.report.analysis.rules import lacked_inputs
from ksched.report.answer.validity import warnings

pytestmark = pytest.mark.slow
NODES = pd.DataFrame({"name": ["a", "b", "c", "d"], "cpu": 8, "mem_gb": 8, "zone": ["east", "east", "mid", "west"]})
JOBS = pd.DataFrame({"job": ["j1", "j2"], "submit": [0, 1], "run": 60, "cpu": 1, "mem_gb": 1})
TRIPS = pd.DataFrame([("east", "mid", 10), ("mid", "west", 20), ("east", "west", 90)], columns=["from", "to", "rtt"])


class Central:
    name = "Central"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.latency(cycle.cluster).sum(axis=1)


class NearPeers:
    name = "NearPeers"

    def score(self, cycle, pod, nodes):
        return nodes.peers(pod).replicas.sum(axis=0)


def rtt_to_west(run):
    trips = run.optional("round_trips").query("target == 'west'").set_index("source")["rtt_s"]
    return run.pods["node"].map(run.nodes.set_index("node")["zone"]).astype(str).map(trips).mean()


def evaluate(plugin, trips, **keys):
    if trips is not None:
        keys["traffic"] = {"round_trips": trips}
    return ksched.evaluate({"mine": plugin}, JOBS, nodes=NODES, defaults="fixed", jobs=1, progress=False, **keys)


def test_a_score_and_a_metric_read_the_round_trips_between_zones():
    result = evaluate(Central, TRIPS, metrics=[rtt_to_west])
    assert set(result.table("pods")["node"]) == {"c"}
    assert result.summary(["rtt_to_west"])["rtt_to_west"].tolist() == [0.02]
    assert not lacked_inputs(result.results.finished[0])
    assert "traffic" not in result.results.finished[0].counts


def test_the_table_names_the_nodes_that_have_their_own_round_trips():
    trips = pd.concat([TRIPS, pd.DataFrame([("a", "b", 3)], columns=TRIPS.columns)])
    seconds = evaluate("default", trips).table("round_trips").set_index(["source", "target"])["rtt_s"]
    assert len(seconds) == 4 * 4
    assert seconds[[("b", "a"), ("a", "west"), ("a", "a"), ("mid", "mid")]].tolist() == [0.003, 0.09, 50e-6, 250e-6]


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(("plugin", "trips", "lacked"), [(Central, None, "round trips"), (NearPeers, TRIPS, "calls")])
def test_a_policy_is_told_which_input_it_lacks(plugin, trips, lacked):
    assert list(lacked_inputs(evaluate(plugin, trips).results.finished[0])) == [lacked]


@pytest.mark.filterwarnings("ignore")
def test_a_missing_pair_is_named():
    assert "no round trip between west and east" in " ".join(
        warnings(ksched.compare(evaluate(Central, TRIPS[:2]).results))
    )
