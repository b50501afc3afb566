"""The packed counts of a room equal a division of each node's free amounts."""

from random import Random

import numpy as np
import pytest

from ksched.framework.jobs import room as room_module
from ksched.framework.jobs.capacity import Placement
from ksched.tables import PodView
from ksched.testing import make_node
from ksched_plugins.kubernetes.node_affinity import NodeAffinity
from tests.unit.framework.jobs.bench import Bench
from tests.unit.framework.jobs.scripted import nodes, pod

SHAPES = [(1, 0, None), (0, 3, None), (2, 2, "a"), (3, 1, "b"), (0, 0, None)]
"""Cores, GiB, and the zone that a pod needs."""
LIMITS = {"usual": {}, "large": {"_FEW_NODES": 1, "_MAX_KEPT_STATES": 2}, "keeping": {"_KEPT_PER_CHANGE": 10**6}}


def first_nodes(counts, pods):
    rows = [node for node, count in enumerate(counts) for _ in range(count)]
    return rows[:pods] if len(rows) >= pods else []


@pytest.mark.parametrize("limits", LIMITS)
@pytest.mark.parametrize("size", [1, 4])
def test_counts_follow_pods_that_are_placed_and_removed(monkeypatch, size, limits):
    for name, value in LIMITS[limits].items():
        monkeypatch.setattr(room_module, name, value)
    rng = Random(size)
    zones = "abab"[:size]
    empty = np.array([[rng.randint(4, 12), rng.randint(4, 12), rng.randint(3, 9)] for _ in zones])
    bench = Bench(
        [
            make_node(f"n{row}", cpu=cpu, memory=f"{gib}Gi", pods=slots, labels={"zone": zones[row]})
            for row, (cpu, gib, slots) in enumerate(empty.tolist())
        ],
        NodeAffinity,
    )
    room = bench.store.room
    pods = [pod("p", cpu, memory=f"{gib}Gi", node_selector=zone and {"zone": zone}) for cpu, gib, zone in SHAPES]
    shapes = [bench.capacity.shape_of(PodView(one)) for one in pods]
    free = empty.copy()
    room.reset(0)

    def counts_of(number):
        cpu, gib, zone = SHAPES[number]
        by_resource = [free[:, column] // asked for column, asked in enumerate((cpu, gib, 1)) if asked]
        return (np.min(by_resource, axis=0).clip(0) * [zone in (None, own) for own in zones]).tolist()

    for step in range(60):
        number = rng.randrange(len(SHAPES))
        node = rng.randrange(size)
        sign = -1 if (free[node] == empty[node]).any() or rng.random() < 0.7 else 1
        taken = np.array([*SHAPES[number][:2], 1])
        if step % 20 == 19:
            room.reset(0)
            free = empty.copy()
        elif (free[node] + sign * taken <= empty[node]).all():  # a node may be overcommitted
            room.add(Placement([node], [shapes[number]]), sign)
            free[node] += sign * taken

        asked = rng.randrange(len(SHAPES))
        shape = shapes[asked]
        counts = counts_of(asked)
        assert room.totals(np.array([shape, shapes[0]])).tolist() == [sum(counts), sum(counts_of(0))]
        assert room.total(shape) == sum(counts)
        assert room.counts(shape).tolist() == counts == list(map(room.counter(shape), room.states))
        kind = room.kind(shape, rng.choice([1, 2, max(sum(counts), 1), sum(counts) + 1]))
        assert room.first_fit(kind) == first_nodes(counts, kind.pods)
        most = np.array([rng.randint(-1, 3) for _ in zones])
        assert room.first_fit(kind, most) == first_nodes(np.minimum(counts, most), kind.pods)
        fitting = {one for one in room.kinds.values() if one.pods <= sum(counts_of(shapes.index(one.shape)))}
        assert set(room.kinds_of(room.fitting & sum(one.bit for one in room.kinds.values()))) == fitting


@pytest.mark.parametrize("slots", [2**13 - 1, 2**13, 2**16])
def test_counts_of_large_and_small_nodes_do_not_overflow(slots):
    bench = Bench([make_node(name, pods=most) for name, most in (("a", slots), ("b", 1))])
    shape = bench.capacity.shape_of(PodView(pod("p", None)))
    room = bench.store.room
    room.reset(0)
    assert room.total(shape) == slots + 1
    assert [bool(room.kind(shape, pods).bit & room.fitting) for pods in (slots + 1, slots + 2, 2**40)] == [
        True,
        False,
        False,
    ]


@pytest.mark.parametrize(("milli", "count"), [(200, 7), (400, 3), (600, 1), (1000, 1), (2000, 0)])
def test_shares_are_counted_on_each_device(milli, count):
    """One GPU has 400 milli left, and the other is free."""
    bench = Bench(nodes(64, gpus=2))
    bench.submit(pod("running", on="n0", gpu_milli=600))
    shape = bench.capacity.shape_of(PodView(pod("p", gpu_milli=milli)))
    room = bench.plan().planner.room
    assert room.total(shape) == room.counter(shape)(room.states[0]) == count


def test_kinds_are_forgotten_once_they_outnumber_the_jobs(monkeypatch):
    monkeypatch.setattr(room_module, "_SPARE_KINDS", 1)
    bench = Bench(nodes(8))
    shape = bench.capacity.shape_of(PodView(pod("p")))
    room = bench.store.room
    for pods in (1, 2, 3):
        room.kind(shape, pods)
    assert [room.needs_restart(jobs) for jobs in (0, 1)] == [True, False]
    room.reset(0)
    assert not room.kinds
