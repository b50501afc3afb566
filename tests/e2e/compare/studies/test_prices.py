"""Plugins read the prices of nodes, and the rival for cost does."""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.tables import NodeView
from ksched.testing import make_node, make_table
from ksched.testing.contract import clusters
from tests.e2e.recordings import Recording

QUIET = {"jobs": 1, "progress": False}
JOBS = pd.DataFrame({"submit": range(0, 800, 100), "run": 350, "cpu": 1, "mem_gb": 1})


class Cheap:
    name = "Cheap"
    node_local = True

    def score(self, cycle, pod, nodes):
        return 100 / (1 + nodes.price)


class MoveToCheap:
    name = "MoveToCheap"
    job_stage = "admit"
    restricts_nodes = True

    def plan_jobs(self, plan, jobs, nodes):
        if plan.new_round(100):
            for node in np.flatnonzero(nodes.in_use & (nodes.price > 0.5)):
                plan.move(jobs.on_node(node), among=nodes.price < 0.5)


def priced(**prices):
    return [{"name": name, "count": 4, "cpu": 4, "mem_gb": 8, "price": price} for name, price in prices.items()]


def test_text_that_is_no_price_reads_as_unknown():
    nodes = [make_node(f"n{i}", price=price) for i, price in enumerate([0.25, None, "$1", "nan", "inf", -1])]
    assert NodeView(make_table(nodes)).price.tolist() == [0.25, 0, 0, 0, 0, 0]


def test_the_nodes_of_a_plugin_check_differ_in_price():
    nodes = [clusters.node(clusters.Seeded(seed), f"n{seed}") for seed in range(40)]
    assert len(set(NodeView(make_table(nodes)).price)) > 2


@pytest.mark.slow
@pytest.mark.parametrize("plain", ["", "direct-path", "1"])
def test_nodes_that_differ_only_in_price_are_told_apart_as_they_join(tmp_path, monkeypatch, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    recording = Recording()
    for name, begin in {"a": -1, "b": -1, "c": 2.7}.items():
        recording.node(name, begin=begin, **{"node.kubernetes.io/instance-type": name})
    for hour in range(6):
        recording.pod(f"p{hour}", "a", hour + 0.1, hour + 0.5)
    prices = {"a": 3, "b": 2, "c": 1}
    result = ksched.evaluate(Cheap, recording.trace(tmp_path, 6), prices=prices, output=tmp_path / "out", **QUIET)
    assert "".join(result.table("pods", policy="Cheap")["node"]) == "bbbccc"


@pytest.mark.slow
@pytest.mark.parametrize("price", [None, 0, 1])
def test_reading_prices_that_the_input_lacks_gives_a_warning(capsys, price):
    node = {"name": "a", "cpu": 4, "mem_gb": 8}
    if price is not None:
        node["price"] = price
    ksched.evaluate(Cheap, JOBS, nodes=[node], jobs=1)
    assert ("--price" in capsys.readouterr().err) == (price is None)


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [priced(a=1, b=0.25), priced(a=0.25, b=1)])
def test_the_rival_for_cost_fills_one_cheap_node_whatever_its_name(nodes):
    keys = {"defaults": "auto", "primary": ["cost_in_use"], "replicates": {"draws": 0}}
    values = ksched.evaluate(Cheap, JOBS, nodes=nodes, **keys, **QUIET).comparison.per_run
    cost = values[values["metric"] == "cost_in_use"].set_index("policy")["value"]
    assert cost["CheapestFit"] == pytest.approx(0.25)
    assert cost["Cheap"] > 0.25


@pytest.mark.slow
def test_a_job_policy_reads_prices():
    result = ksched.evaluate({"move": ["FirstFit", MoveToCheap]}, JOBS[:1], nodes=priced(a=1, b=0.25), **QUIET)
    assert result.table("pods", policy="move")["node"].tolist() == ["a-0", "b-0"]
