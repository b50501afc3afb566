"""The kept counts and the search for victims agree with fitting from scratch, on random clusters."""

from __future__ import annotations

from random import Random

import numpy as np
import pytest

from ksched.framework.jobs.capacity import CapacityModel, Placement
from ksched.framework.jobs.packing import tightest_nodes
from ksched.framework.jobs.room import Room
from ksched.framework.jobs.search import NodeSearch
from ksched.tables.factories import make_node
from ksched_plugins.kubernetes.node_affinity import NodeAffinity
from tests.unit.framework.build import pod, profile, table_of


def node(name, rng):
    return make_node(name, cpu=rng.choice([4, 8, 16]), gpus=rng.choice([0, 2, 4]), labels={"zone": rng.choice("ab")})


def cluster(rng):
    return CapacityModel(table_of([node(f"n{number}", rng) for number in range(6)]), profile(NodeAffinity))


def random_pod(name, rng, *, shares_gpus):
    milli = rng.choice([0, 1000, 2000, *([300, 600] if shares_gpus else [])])
    fields = ({"gpu_milli": milli} if milli else {}) | rng.choice([{}, {}, {"node_selector": {"zone": "a"}}])
    return pod(name, cpu=rng.randint(1, 5), **fields)


def place(capacity, new, rng):
    """Put a pod on a node where it fits, and return the node's row."""
    shape = capacity.shape_of(new)
    if not (rows := capacity.room(shape, capacity.free_with_devices()).nonzero()[0].tolist()):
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
        free, shapes = capacity.free_with_devices(), rng.choices(range(len(capacity.examples)), k=5)
        for _ in range(3):  # the changes of a plan
            # These changes name no devices, so the table's devices still count.
            expected = [capacity.room(shape, free).sum() for shape in shapes]
            assert room.totals(np.array(shapes)).tolist() == expected
            assert room.fit(shapes[:1] * 3, 1) == capacity.fit(shapes[:1] * 3, free)
            assert room.free_with_devices().tolist() == free.tolist()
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


def test_shapes_that_no_longer_wait_are_not_kept(monkeypatch):
    monkeypatch.setattr("ksched.framework.jobs.room._SPARE_KINDS", 16)
    capacity = cluster(Random(0))
    room = Room(capacity)
    for number in range(1, 200):
        shape = capacity.shape_of(pod(f"p{number}", cpu=f"{number}m"))
        room.reset(1)
        room.total(shape)
        assert 0 < len(room.kinds) < 20


def search_by_removing(search, limits, uids_by_victim):
    """Return nodes and victims as the node table itself gives them once the victims' pods are removed."""
    capacity = search.capacity

    def fit_without(victims):
        with capacity.table.fork():
            for victim in victims:
                for uid in uids_by_victim[victim]:
                    capacity.table.remove_pod(uid)
            return tightest_nodes(
                capacity.room(search.shapes[0], capacity.free_with_devices()), limits, len(search.shapes)
            )

    if len(fit_without(range(len(uids_by_victim)))) < search.least:
        return [], []
    taken = []
    while len(fit_without(taken)) < search.least:
        taken.append(len(taken))
    for victim in taken[::-1]:
        if len(fit_without(set(taken) - {victim})) >= search.least:
            taken.remove(victim)
    return fit_without(taken), taken


@pytest.mark.slow
@pytest.mark.parametrize("shares_gpus", [False, True])
def test_cumulative_sums_choose_the_victims_that_repeated_fitting_does(shares_gpus):
    reprieves = 0
    for seed in range(12):
        rng = Random(seed)
        capacity = cluster(rng)
        capacity.shares_gpus = shares_gpus
        victims = []
        uids_by_victim = []
        for number in range(20):
            pods = [
                random_pod(f"p{number}-{index}", rng, shares_gpus=shares_gpus) for index in range(rng.randint(1, 2))
            ]
            pods = [member for member in pods if place(capacity, member, rng) is not None]
            uids = [member.uid for member in pods]
            nodes = list(map(capacity.table.node_of, uids))
            devices = list(map(capacity.table.devices_of, uids))
            victims.append((number, capacity.placement(nodes, list(map(capacity.shape_of, pods)), devices)))
            uids_by_victim.append(uids)
        for _ in range(5):
            shapes = [capacity.shape_of(random_pod("new", rng, shares_gpus=shares_gpus))] * rng.randint(1, 4)
            (room := Room(capacity)).reset(20)
            room.vacate(row for row in range(capacity.table.n) if rng.random() < 0.2)
            limits = rng.choice([None, np.array([rng.randint(-1, 2) for _ in range(capacity.table.n)])])
            search = NodeSearch(capacity, room, shapes, rng.randint(1, len(shapes)), None)
            rows, evicted = search.run([limits], victims)
            assert (rows, [row for row, _ in evicted]) == search_by_removing(search, limits, uids_by_victim)
            if not shares_gpus:  # a topology policy sees only the total GPUs that victims free
                assert (rows, evicted) == search._replace(chosen_fit=capacity.fit).run([limits], victims)
            reprieves += bool(evicted) and len(evicted) <= evicted[-1][0]
    assert reprieves > 10
