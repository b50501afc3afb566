"""The kept counts and the search for victims agree with fitting from scratch, on random clusters."""

from __future__ import annotations

from random import Random

import numpy as np
import pytest

from ksched.framework.jobs.capacity import Capacity, Placement
from ksched.framework.jobs.room import Room
from ksched.framework.jobs.search import NodeSearch
from ksched.tables.factories import make_node
from ksched_plugins.kubernetes.node_affinity import NodeAffinity
from tests.unit.framework.build import pod, profile, table_of


def node(name, rng):
    return make_node(name, cpu=rng.choice([4, 8, 16]), gpus=rng.choice([0, 2, 4]), labels={"zone": rng.choice("ab")})


def cluster(rng):
    return Capacity(table_of([node(f"n{number}", rng) for number in range(6)]), profile(NodeAffinity))


def random_pod(name, rng, *, shares_gpus):
    milli = rng.choice([0, 1000, 2000, *([300, 600] if shares_gpus else [])])
    fields = ({"gpu_milli": milli} if milli else {}) | rng.choice([{}, {}, {"node_selector": {"zone": "a"}}])
    return pod(name, cpu=rng.randint(1, 5), **fields)


def place(capacity, new, rng):
    """Put a pod on a node where it fits, and return the node's row."""
    shape = capacity.shape_of(new)
    if not (rows := capacity.room(shape, capacity.free()).nonzero()[0].tolist()):
        return None
    capacity.table.add_pod(new, capacity.table.node_names[row := rng.choice(rows)])
    return row


@pytest.mark.parametrize("shares_gpus", [False, True])
@pytest.mark.parametrize("seed", range(4))
def test_kept_counts_follow_pods_and_nodes(seed, shares_gpus):
    rng = Random(seed)
    capacity, placed = cluster(rng), []
    room, table = Room(capacity), capacity.table
    for step in range(60):
        if step % 25 == 24:
            table.add_node(node(f"added{step}", rng))
        if placed and rng.random() < 0.35:
            table.remove_pod(placed.pop(rng.randrange(len(placed))))
        elif place(capacity, new := random_pod(f"p{step}", rng, shares_gpus=shares_gpus), rng) is not None:
            placed.append(new.uid)
        room.reset(100)
        free, shapes = capacity.free(), rng.choices(range(len(capacity.examples)), k=5)
        for _ in range(3):  # the changes of a plan
            vacated = room.vacated_mask()
            expected = [capacity.room(shape, free, vacated).sum() for shape in shapes]
            assert room.totals(np.array(shapes)).tolist() == expected
            assert room.fit(shapes[:1] * 3, 1) == capacity.fit(shapes[:1] * 3, free, None, vacated)
            assert room.free().tolist() == free.tolist()
            pods, sign = Placement(rng.choices(range(table.n), k=2), shapes[:2]), rng.choice([1, -1])
            room.add(pods, sign)
            capacity.add(free, pods, sign)
            room.vacate(row for row in range(table.n) if rng.random() < 0.1)


def test_counts_stay_right_when_the_nodes_have_been_in_many_states():
    capacity = cluster(Random(0))
    room, shapes = Room(capacity), [capacity.shape_of(pod(f"p{cpu}", cpu=f"{cpu}m")) for cpu in (7, 900)]
    room.reset(2)
    free = capacity.free()
    for number in range(600):
        room.add(pods := Placement([number % 6], shapes[:1]), -1)
        capacity.add(free, pods, -1)
        assert room.totals(np.array(shapes)).tolist() == [capacity.room(shape, free).sum() for shape in shapes]


def test_shapes_that_no_longer_wait_are_not_kept():
    capacity = cluster(Random(0))
    room = Room(capacity)
    for number in range(1, 200):
        shape = capacity.shape_of(pod(f"p{number}", cpu=f"{number}m"))
        room.reset(1)
        room.total(shape)
        assert 0 < len(room._shapes) < 20


@pytest.mark.parametrize("shares_gpus", [False, True])
def test_cumulative_sums_choose_the_victims_that_repeated_fitting_does(shares_gpus):
    reprieves = 0
    for seed in range(12):
        rng = Random(seed)
        capacity, victims = cluster(rng), []
        for number in range(20):
            pods = [
                random_pod(f"p{number}-{index}", rng, shares_gpus=shares_gpus) for index in range(rng.randint(1, 2))
            ]
            found = [(row, capacity.shape_of(each)) for each in pods if (row := place(capacity, each, rng)) is not None]
            victims.append((number, Placement([row for row, _ in found], [shape for _, shape in found])))
        for _ in range(5):
            shapes = [capacity.shape_of(random_pod("new", rng, shares_gpus=shares_gpus))] * rng.randint(1, 4)
            (room := Room(capacity)).reset(20)
            room.vacate(row for row in range(capacity.table.n) if rng.random() < 0.2)
            limits = rng.choice([None, np.array([rng.randint(-1, 2) for _ in range(capacity.table.n)])])
            search = NodeSearch(capacity, room, shapes, rng.randint(1, len(shapes)), None)
            rows, evicted = search.run([limits], victims)
            assert (rows, evicted) == search._replace(chosen_fit=capacity.fit).run([limits], victims)
            reprieves += bool(evicted) and len(evicted) <= evicted[-1][0]
    assert reprieves > 10
