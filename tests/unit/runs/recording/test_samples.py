"""Allocation, imbalance and stranded capacity on clusters small enough to do by hand."""

from __future__ import annotations

from functools import partial

import numpy as np
import pytest

from ksched.objects import Node
from ksched.runs.recording.samples import ClusterStates, Shape, StateSampler
from ksched.tables import NodeTable, PodView
from ksched.testing import make_node, make_pod, make_table

GIB = 1 << 30


node = partial(make_node, memory="8Gi")


def pod(name: str, *, cpu: int = 1, memory: str = "1Gi", gpu_milli: int | None = None) -> PodView:
    return PodView(make_pod(name, cpu=cpu, memory=memory, gpu_milli=gpu_milli))


def table(*nodes: Node) -> NodeTable:
    return make_table(nodes)


ONE_CORE = {Shape(1000, GIB): 1}


def measured(cluster: NodeTable, shapes: dict[Shape, int]) -> ClusterStates:
    sampler = StateSampler(cluster, shapes)
    sampler.sample()
    (state,) = each_state(sampler)
    return state


def each_state(sampler: StateSampler) -> list[ClusterStates]:
    """Split the states by sample, with tuples for arrays."""
    *by_resource, disk = (values.tolist() for values in sampler.states())
    disk = [None if np.isnan(share) else share for share in disk]
    return list(map(ClusterStates, *(map(tuple, values) for values in by_resource), disk))


def test_an_empty_cluster_measures_zero():
    state = measured(NodeTable(), ONE_CORE)
    assert state.allocated == state.imbalance == state.stranded == (0.0, 0.0, 0.0)


def test_allocation_is_the_share_of_all_capacity_and_imbalance_its_spread_over_nodes():
    cluster = table(node("a"), node("b"))
    cluster.add_pod(pod("p", cpu=4, memory="4Gi"), "a")
    state = measured(cluster, ONE_CORE)
    assert state.allocated == (0.5, 0.25, 0.0)
    assert state.imbalance == (0.5, 0.25, 0.0)


def test_what_is_free_where_the_usual_pod_does_not_fit_is_stranded():
    cluster = table(node("a"), node("b"))
    cluster.add_pod(pod("p", cpu=4, memory="1Gi"), "a")
    state = measured(cluster, {Shape(1000, GIB): 3, Shape(0, 0): 1})
    # Node a has 7 GiB free and no core: three of four pods of the trace cannot use them.
    assert state.stranded == (0.0, 7 / 16 * 3 / 4, 0.0)


def test_disk_is_measured_if_pods_request_it():
    cluster = table(
        *(node(name, resources={"ephemeral-storage": size}) for name, size in (("a", "10Gi"), ("b", "30Gi")))
    )
    assert measured(cluster, ONE_CORE).stranded_disk is None
    state = measured(cluster, {Shape(1000, GIB, disk_b=20 * GIB): 1, Shape(1000, GIB): 1})
    assert (state.stranded, state.stranded_disk) == ((0.25, 0.25, 0.0), 0.125)


def test_two_half_devices_strand_a_pod_that_wants_a_whole_one():
    cluster = table(node("a", gpus=2))
    for name, device in (("p", 0), ("q", 1)):
        cluster.add_pod(pod(name, gpu_milli=500), "a", (device,))
    whole, half = Shape(0, 0, 1, 1000), Shape(0, 0, 1, 500)
    assert measured(cluster, {whole: 1}).stranded[2] == 0.5
    assert measured(cluster, {half: 1}).stranded[2] == 0.0


def test_devices_of_another_model_are_stranded():
    cluster = table(node("a", gpus=1, gpu_model="T4"), node("b", gpus=1, gpu_model="A10"))
    shape = Shape(0, 0, 1, 1000, ("A10", "V100"))
    assert measured(cluster, {shape: 1}).stranded[2] == 0.5


def test_an_overcommitted_node_strands_nothing():
    cluster = table(node("a", cpu=1))
    cluster.add_pod(pod("p", cpu=2), "a")
    assert measured(cluster, ONE_CORE).stranded[0] == 0.0


@pytest.mark.parametrize("seed", range(5))
def test_measuring_as_we_go_equals_measuring_afresh(seed):
    rng = np.random.default_rng(seed)
    cluster = table(*(node(f"n{i}", gpus=int(rng.integers(0, 3))) for i in range(20)))
    shapes = {Shape(1000 * c, c * GIB, g, 500 * g): c + g for c in range(1, 4) for g in range(2)}
    sampler = StateSampler(cluster, shapes)
    placed: list[str] = []
    afresh = []
    for step in range(60):
        if placed and rng.random() < 0.3:
            cluster.remove_pod(placed.pop(int(rng.integers(len(placed)))))
        else:
            name = f"p{step}"
            cluster.add_pod(pod(name, cpu=int(rng.integers(1, 3))), f"n{rng.integers(20 if step < 40 else 19)}")
            placed.append(f"default/{name}")
        if step == 40:
            cluster.add_node(node("late", gpus=1))
        if step % 7 == 0:
            sampler.sample()
            afresh.append(measured(cluster, shapes))
    assert each_state(sampler) == afresh


def test_a_sample_of_very_many_shapes_keeps_the_share_of_a_large_one():
    shapes = {Shape(i, 0): 1 for i in range(2000)} | {Shape(10**6, 0): 10}
    cluster = table(node("a"))
    stranded = measured(cluster, shapes).stranded[0]
    assert stranded == pytest.approx(10 / 2010, abs=1e-3)
