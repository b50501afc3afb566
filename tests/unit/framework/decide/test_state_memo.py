"""Results are reused between nodes only if everything that the plugin read is equal."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.framework import Framework, MinMaxNormalizer, default_configuration
from ksched.framework.decide import columns
from ksched.framework.decide.cached import Algorithm
from ksched.tables import PodView
from ksched.tables.factories import make_node, make_pod
from tests.unit.framework.build import filtering, framework, profile, scoring, table_of


def replicas(count, prefix="p", **fields):
    template = make_pod("template", **fields)
    names = [f"{prefix}{i}" for i in range(count)]
    return [PodView(template.replaced(metadata=template.metadata.replaced(name=name, uid=name))) for name in names]


def place(cached, pods, *, compare=True):
    plain = Framework(cached.profile, cached.table, tie_break=cached.tie_break, algorithm=Algorithm.PLAIN)
    for pod in pods:
        got = cached.schedule(pod, top=8)
        if compare:
            expected = plain.schedule(pod, top=8)
            assert (got.top, got.tied, got.rejections) == (expected.top, expected.tied, expected.rejections)
        if got.node is not None:
            cached.table.add_pod(pod, got.node)


def distinct_nodes(count):
    return table_of(make_node(f"n{i}", cpu=f"{2000 + 20 * i}m") for i in range(count))


READS = {
    "allocatable": lambda nodes: nodes.allocatable("cpu") // 1000,
    "label": lambda nodes: nodes.label("rack") == "0",
    "names": lambda nodes: nodes.names == "n1",
    "rows": lambda nodes: nodes.rows,
    "numbers": lambda nodes: np.array(nodes.numbers),
    "select": lambda nodes: np.arange(8)[nodes.select],
    "of_rows": lambda nodes: nodes.of_rows(np.arange(8)),
    "device model": lambda nodes: nodes.devices.model == "T4",
    "device summary": lambda nodes: nodes.devices.largest_free // 100,
}


@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_nodes_with_equal_usage_keep_their_differences(read) -> None:
    table = table_of(
        make_node(f"n{i}", cpu=4 + i // 4, gpus=2, gpu_model=("T4", "A10")[i % 2], labels={"rack": str(i % 3)})
        for i in range(8)
    )
    plugin = scoring(lambda pod, nodes: 80 - 15 * nodes.requested("pods") + read(nodes))
    place(framework(table, plugin), replicas(28, gpu_milli=400))


def test_states_follow_resized_and_removed_nodes() -> None:
    table = table_of("abcd")
    cached = framework(table, scoring(lambda pod, nodes: nodes.free("cpu"), normalizer=MinMaxNormalizer()))
    pods = replicas(18, cpu="500m")
    place(cached, pods[:6])
    table.update_node(make_node("c", cpu=5))
    place(cached, pods[6:12])
    table.remove_node("a")
    table.remove_pod(pods[2].uid)
    place(cached, pods[12:])


@pytest.mark.parametrize("memo_size", [5, 1000])
def test_wide_jobs_fill_distinct_nodes_as_without_a_cache(memo_size, monkeypatch) -> None:
    monkeypatch.setattr(columns, "_MEMO_SIZE", memo_size)
    cached = Framework(default_configuration().profiles[0], distinct_nodes(30))
    place(cached, [*replicas(40, "a", cpu="700m"), *replicas(50, "b", cpu="900m", memory="1Gi")])


def test_a_wide_job_needs_few_plugin_calls() -> None:
    calls = []

    def score(pod, nodes):
        calls.append(len(nodes))
        assert (nodes.free("cpu") >= 2000).all()
        return 100 - nodes.requested("pods")

    fits = filtering(lambda pod, nodes: nodes.free("cpu") >= 2000)
    cached = Framework(profile(fits, scoring(score)), distinct_nodes(100))
    place(cached, replicas(150, cpu="300m"), compare=False)
    assert len(calls) < 15


def test_a_plugin_error_is_raised_only_for_a_state_that_occurs() -> None:
    def score(pod, nodes):
        if ((nodes.allocatable("cpu") == 2180) & (nodes.requested("pods") > 0)).any():
            raise ValueError("n9 is in use")
        return 100 - nodes.requested("pods")

    cached = framework(distinct_nodes(20), scoring(score))
    *first, last = replicas(21)
    place(cached, first)  # by name, n9 comes last
    assert cached.table.requested[0, :20].tolist() == [1] * 20
    with pytest.raises(PluginError, match="n9 is in use"):
        cached.schedule(last)


def test_nodes_that_a_wide_job_frees_at_once_are_scored_as_without_a_cache() -> None:
    table = table_of(make_node(f"n{i}", cpu=2) for i in range(60))
    cached = Framework(default_configuration().profiles[0], table)
    pods = replicas(230, cpu=1)
    place(cached, pods[:120])
    for pod in pods[:90]:
        table.remove_pod(pod.uid)
    place(cached, pods[120:])
    assert sum(table.node_of(pod.uid) is not None for pod in pods[120:]) == 90
