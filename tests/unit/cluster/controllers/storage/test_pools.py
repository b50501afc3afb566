"""Volumes use up the capacity that their driver reports."""

import pytest

from ksched.objects import Pod
from ksched.objects.core.storage import CSIStorageCapacity, PersistentVolume, PersistentVolumeClaim
from ksched.sim import SECOND
from ksched.testing import Cluster
from tests.storage_factories import make_capacity, make_claim, make_csi_driver, make_storage_class
from tests.unit.cluster import harness
from tests.unit.cluster.controllers.storage.test_volumes import IMMEDIATE, WAITS, World

GIB = 2**30


def world_of(storage_class=WAITS, *, provisioning="0s", is_tracked=True, **more):
    pools = [
        make_capacity(node, storage_class.name, "100Gi", {"kubernetes.io/hostname": node}, **more)
        for node in ("n0", "n1")
    ]
    return World(make_csi_driver(storage_capacity=is_tracked), storage_class, *pools, provisioning=provisioning)


def add_pods(world, count, size, storage_class="w"):
    for number in range(count):
        world.create(make_claim(f"c{number}", size=size, storage_class=storage_class))
        world.pod(f"p{number}", f"c{number}")


def free_gib(world):
    return [world.get(CSIStorageCapacity, node).capacity.value() // GIB for node in ("n0", "n1")]


def placed(world, count):
    return {f"p{number}": node for number in range(count) if (node := world.node_of(f"p{number}"))}


@pytest.mark.parametrize("provisioning", ["0s", "3s"])
@pytest.mark.parametrize("more", [{}, {"maximumVolumeSize": "50Gi"}, {"maximumVolumeSize": "1Ti"}])
def test_pods_of_one_instant_get_no_more_than_the_pools_have(provisioning, more):
    world = world_of(provisioning=provisioning, **more)
    add_pods(world, 7, "40Gi")
    attempts = len(world.until(60).cluster.decisions)
    assert len(world.until(240).cluster.decisions) == attempts
    nodes = placed(world, 7)
    assert sorted(nodes.values()) == ["n0", "n0", "n1", "n1"]
    assert free_gib(world) == [20, 20]
    for name in {f"p{number}" for number in range(7)} - nodes.keys():
        assert "did not have enough free storage" in world.pending_reason(name)


def test_claims_that_are_provisioned_together_do_not_get_the_same_space():
    pool = make_capacity("n0", "i", "100Gi", {})
    cluster = Cluster(1, options={"apiserver": {"request": "5ms", "response": "5ms", "watch": "20ms"}})
    claims = [make_claim(f"c{number}", size="30Gi", storage_class="i") for number in range(6)]
    cluster.apply([make_csi_driver(), IMMEDIATE, pool, *claims])
    cluster.run(60 * SECOND)
    answers = harness.Answers()
    for kind in (PersistentVolume, CSIStorageCapacity):
        cluster.client.list(kind, answers)
    cluster.run(61 * SECOND)
    (volumes, _), (pools, _) = answers.all
    assert (len(volumes.items), pools.items[0].capacity.value()) == (3, 10 * GIB)


@pytest.mark.parametrize(("policy", "free"), [("Delete", 10), ("Retain", 40)])
def test_a_deleted_volume_makes_space_for_a_waiting_pod(policy, free):
    world = world_of(make_storage_class("w", reclaimPolicy=policy), maximumVolumeSize="100Gi")
    add_pods(world, 2, "60Gi")
    world.until(60).create(make_claim("late", size="90Gi", storage_class="w"))
    world.pod("late", "late")
    node = world.until(120).node_of("p0")
    volume = world.get(PersistentVolumeClaim, "c0").spec.volume_name
    assert world.node_of("late") is None

    world.delete(Pod, "p0")
    world.delete(PersistentVolumeClaim, "c0")
    world.until(130).delete(PersistentVolume, volume)
    assert world.until(200).node_of("late") == (node if policy == "Delete" else None)
    assert sorted(free_gib(world)) == [free, 40]


def test_a_volume_with_immediate_binding_lies_in_a_pool_with_space():
    world = world_of(IMMEDIATE)
    add_pods(world, 3, "60Gi", "i")
    assert placed(world.until(60), 3) == {"p0": "n0", "p1": "n1"}
    world.delete(Pod, "p1")
    world.delete(PersistentVolumeClaim, "c1")
    assert world.until(120).node_of("p2") == "n1"


def test_capacity_is_unused_unless_the_driver_reports_it():
    world = world_of(is_tracked=False)
    add_pods(world, 5, "60Gi")
    assert len(placed(world.until(60), 5)) == 5
    assert free_gib(world) == [100, 100]


@pytest.mark.parametrize(
    ("size", "more", "free"),
    [("100Gi", {}, 0), ("50Gi", {"maximumVolumeSize": "50Gi"}, 50), ("51Gi", {"maximumVolumeSize": "50Gi"}, 100)],
)
def test_a_volume_may_be_as_large_as_the_smaller_limit(size, more, free):
    world = world_of(IMMEDIATE, **more)
    add_pods(world, 1, size, "i")
    assert free_gib(world.until(60)) == [free, 100]
