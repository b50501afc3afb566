"""The message of a decision is upstream's FitError (framework/types.go, v1.30)."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.framework import Decision, Outcome, Reject, Rejection
from ksched.testing.conformance.cases import evaluate_case

from .build import filtering, framework, pod, table_of

MESSAGES = [
    ("one reason", [("Insufficient cpu", 3)], "0/5 nodes are available: 3 Insufficient cpu."),
    ("reasons are sorted as texts, number first",
     [("Insufficient cpu", 3), ("Insufficient memory", 12), ("b", 2)],
     "0/5 nodes are available: 12 Insufficient memory, 2 b, 3 Insufficient cpu."),
    ("one reason of two plugins is one", [("no", 1), ("no", 2)], "0/5 nodes are available: 3 no."),
    ("before v1.32 a node name that no node has gives no reason", [], "0/5 nodes are available:"),
]  # fmt: skip


@pytest.mark.parametrize(("sentence", "rejections", "message"), MESSAGES, ids=[r[0] for r in MESSAGES])
def test_the_message(sentence: str, rejections: list[tuple[str, int]], message: str) -> None:
    decision = Decision(pod(), Outcome.UNSCHEDULABLE, 0, 1, 5, 5)
    decision.rejections = tuple(Rejection(f"P{i}", r, n, True) for i, (r, n) in enumerate(rejections))
    assert decision.message() == message


def test_a_node_with_two_reasons_counts_under_both_and_later_filters_are_not_heard() -> None:
    names = ["small", "full", "both", "tainted", "small-and-tainted"]
    fw = framework(
        table_of(names),
        filtering(
            lambda pod, nodes: [
                Reject(_among(nodes, "small", "both", "small-and-tainted"), "Insufficient cpu"),
                Reject(_among(nodes, "full", "both"), "Insufficient memory"),
            ],
            name="Fit",
        ),
        filtering(lambda pod, nodes: {"untolerated": _among(nodes, "tainted", "small-and-tainted")}, name="Taint"),
    )
    decision = fw.schedule(pod())
    assert decision.message() == "0/5 nodes are available: 1 untolerated, 2 Insufficient memory, 3 Insufficient cpu."
    assert decision.outcome is Outcome.UNSCHEDULABLE
    assert decision.plugins == {"Fit", "Taint"}
    assert [(r.plugin, r.reason, r.nodes) for r in decision.rejections] == [
        ("Fit", "Insufficient cpu", 3),
        ("Fit", "Insufficient memory", 2),
        ("Taint", "untolerated", 1),
    ]


def _among(nodes, *names):
    return np.isin(nodes.names, names)


def test_the_nominated_node_is_counted_and_its_rejecting_plugin_named_beside_those_that_left_nodes_out() -> None:
    """v1.36, findNodesThatFitPod: evaluateNominatedNode adds to the set of plugins that the text is made of."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["b"]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    spec = {"nodeName": "c", "affinity": affinity, "containers": [{"name": "main"}]}
    nodes = [{"metadata": {"name": name}, "status": {"allocatable": {"pods": "9"}}} for name in "abcd"]
    pinned = {"metadata": {"name": "p"}, "spec": spec, "status": {"nominatedNodeName": "a"}}
    said = evaluate_case({"nodes": nodes, "pod": pinned}, kubernetes="1.36")["message"]
    counted = (
        "2 node(s) didn't match the requested node name, 2 node(s) didn't satisfy plugin(s) [NodeAffinity NodeName]"
    )
    assert said.startswith(f"0/4 nodes are available: {counted}. ")
