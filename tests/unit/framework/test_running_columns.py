"""The columns of the running pods follow the node table, and an array that a plugin has kept does not."""

import random

import pytest

from ksched.framework.cycle import OtherPodsView
from ksched.tables import NodeTable, PodView, pod_store
from ksched.testing import make_node, make_pod


@pytest.mark.parametrize("seed", range(10))
def test_columns_equal_a_new_listing_after_any_changes(seed, monkeypatch):
    monkeypatch.setattr(pod_store, "_SPARE", 2)  # so that the store is compacted often
    draws = random.Random(seed)
    table = NodeTable()
    for number in range(5):
        table.add_node(make_node(f"n{number}", cpu=1000))
    others = OtherPodsView(table)
    placed = []
    kept = []
    for step in range(150):
        if placed and draws.random() < 0.45:
            table.remove_pod(placed.pop(draws.randrange(len(placed))))
        else:
            pod = PodView(make_pod("p" * draws.randint(1, 9) + str(step), cpu=draws.randint(1, 4), priority=step))
            table.add_pod(pod, draws.choice(table.node_names))
            placed.append(pod.uid)
        if draws.random() < 0.5:
            continue

        running = others.running(0)
        listed = [(row, one.pod) for row, name in enumerate(table.node_names) for one in table.pods_on(name)]
        expected = {
            "rows": [row for row, _ in listed],
            "priority": [pod.priority for _, pod in listed],
            "job": [pod.job for _, pod in listed],
        }
        name = draws.choice(list(expected))  # a column may go unread for many changes
        assert getattr(running, name).tolist() == expected[name]
        assert running.request("cpu").tolist() == [pod.request("cpu") for _, pod in listed]
        kept.append((running, expected))

    for running, expected in kept:
        assert {name: getattr(running, name).tolist() for name in expected} == expected
