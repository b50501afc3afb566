"""Which machine Karpenter launches, for pending pods and as a replacement."""

import pytest

from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL, ZONE_LABEL
from tests.unit.features.autoscaling.scaled import Scaled


def offer(price, capacity="on-demand", kind="m.small", resources=None, **keys):
    labels = {CAPACITY_TYPE_LABEL: capacity, INSTANCE_TYPE_LABEL: kind}
    return {"resources": resources or {"cpu": 4}, "price": price, "labels": labels, "max": 9, "start_up": "10s", **keys}


def launched(groups, pool=None, seed=0, pods="a", cpu=3, **fields):
    scaled = Scaled(groups, seed=seed, scaler={"kind": "karpenter", "pools": {"all": pool or {}}})
    scaled.add(*pods, cpu=cpu, **fields)
    scaled.run(120)
    return [machine.group for machine in scaled.cloud.machines if machine.ordered]


@pytest.mark.parametrize(
    ("other", "is_preferred"),
    [
        (offer(3, "spot"), False),
        (offer(2, "spot"), True),
        (offer(3, "reserved"), True),
        (offer(1, kind="m.metal-24xl"), False),
        (offer(1, "spot", resources={"cpu": 4, "amd.com/gpu": 1}), False),
        (offer(1, resources={"cpu": 4, "aws.amazon.com/neuron": 1}), False),
        (offer(1, resources={"cpu": 4, "aws.amazon.com/neuron": 0}), True),
    ],
)
def test_the_stages_of_a_purchase(other, is_preferred):
    groups = {"plain": offer(2), "other": other}
    assert launched(groups, {"consolidate_after": "Never"}) == ["other" if is_preferred else "plain"]


def test_an_unusual_type_is_bought_if_no_other_fits():
    assert launched({"plain": offer(1, resources={"cpu": 2}), "metal": offer(2, kind="m.metal")}) == ["metal"]


@pytest.mark.parametrize(
    ("dearest", "selector", "expected"), [(1.9, {}, ["x"]), (2, {}, []), (2, {ZONE_LABEL: "x"}, ["x"])]
)
def test_a_replacement_must_save_in_each_zone_that_its_pods_allow(dearest, selector, expected):
    groups = {
        "old": offer(2, zone="x", start=1),
        "x": offer(1, "spot", zone="x"),
        "y": offer(dearest, "spot", zone="y"),
    }
    assert launched(groups, node_selector=selector) == expected


def test_a_replacement_is_spot_if_it_may_be():
    groups = {"old": offer(3, kind="old", start=1), "steady": offer(1), "spot": offer(2, "spot")}
    assert launched(groups) == ["spot"]


@pytest.mark.parametrize(("limit", "count"), [({"cpu": 10}, 2), ({"nodes": 2}, 2), ({"cpu": 9}, 0)])
def test_a_pool_replaces_nodes_at_its_limit_but_not_above(limit, count):
    groups = {"old": offer(2, kind="old", resources={"cpu": 5}, start=2), "new": offer(1)}
    assert launched(groups, {"limits": limit}, pods="ab") == ["new"] * count


def test_an_expired_node_does_not_count_towards_the_limit():
    pool = {"limits": {"cpu": 4}, "expire_after": "1m"}
    scaled = Scaled({"one": offer(1, start=1)}, scaler={"kind": "karpenter", "pools": {"all": pool}})
    scaled.add("kept", cpu=1, annotations={"karpenter.sh/do-not-disrupt": "true"})
    scaled.add("moved", cpu=1)
    scaled.run(110)
    assert scaled.places == {"kept": "one-0", "moved": "one-1"}


@pytest.mark.slow
def test_the_zone_is_drawn_among_the_cheapest():
    groups = {"x": offer(1, zone="x"), "y": offer(1, zone="y"), "z": offer(1.1, zone="z")}
    first, again, other = (launched(groups, seed=seed, pods="abcdefgh") for seed in (0, 0, 1))
    assert set(first) == {"x", "y"}
    assert first == again != other


@pytest.mark.slow
def test_the_seed_decides_between_equal_nodes():
    kept = set()
    for seed in range(6):
        scaled = Scaled({"one": offer(1, start=2)}, seed=seed, scaler="karpenter")
        scaled.add("a", "b", cpu=1)
        scaled.run(90)
        (node,) = scaled.nodes
        kept.add(node)
    assert len(kept) == 2
