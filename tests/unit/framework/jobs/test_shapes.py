"""Shapes, where they fit and why they do not, on clusters small enough to count by hand."""

import numpy as np
import pytest

from ksched.framework.jobs.capacity import MANY, CapacityModel, Placement, count_on_devices
from ksched.framework.jobs.packing import tightest_nodes
from ksched.framework.jobs.room import Room
from ksched.tables import NodeView
from ksched.testing import make_node
from tests.unit.framework.build import filtering, pod, profile, table_of
from tests.unit.framework.jobs.scripted import nodes

FILTERS = ("NodeAffinity", "NodeUnschedulable", "TaintToleration", "OnePodPerNode")
APART = {"labels": {"ksched.dev/one-per-node": "a"}}
SSD = {"disk": "ssd"}


def capacity_of(machines, filters=FILTERS):
    """The model reads only the names of the profile's filters."""
    return CapacityModel(table_of(machines), profile(*(filtering(None, name=name) for name in filters)))


def shapes_of(capacity, *cpus, **keys):
    return [capacity.shape_of(pod(cpu=cpu, **keys)) for cpu in cpus]


def mixed_nodes():
    return [
        make_node("n0", labels=SSD | {"zone": "a"}),
        make_node("n1", labels=SSD, unschedulable=True),
        make_node("n2", labels=SSD, taints=["team=a:NoSchedule"]),
        make_node("n3", labels=SSD, taints=["drain:NoExecute"]),
        make_node("n4"),
        make_node("n5"),
        make_node("n6", labels=SSD, taints=["soft:PreferNoSchedule"]),
    ]


@pytest.mark.parametrize(
    ("filters", "tolerations", "excluded"),
    [
        ([], [], []),
        (["NodeAffinity"], [], [4, 5]),
        (["NodeUnschedulable"], ["other", "team"], [1]),
        (["NodeUnschedulable"], ["*"], []),
        (["TaintToleration"], [], [2, 3]),
    ],
)
def test_only_the_filters_of_the_profile_exclude_nodes(filters, tolerations, excluded):
    capacity = capacity_of(mixed_nodes(), filters)
    (shape,) = shapes_of(capacity, 1, node_selector=SSD, tolerations=tolerations)
    assert (~capacity.eligible(shape)).nonzero()[0].tolist() == excluded


def test_exclusions_name_the_commonest_cause_first_and_follow_the_nodes():
    capacity = capacity_of(mixed_nodes())
    (shape,) = shapes_of(capacity, 1, node_selector=SSD)
    assert capacity.exclusions(shape).split(", ") == [
        "2 node(s) did not match its node selector or affinity",
        "1 node(s) had the untolerated taint drain:NoExecute",
        "1 node(s) had the untolerated taint team=a:NoSchedule",
        "1 node(s) were cordoned",
    ]
    zone = (("zone", "a"),)
    assert capacity.exclusions(shape, zone) == "6 node(s) lacked the labels zone=a of its flavor or policy"
    assert capacity.eligible(shape).nonzero()[0].tolist() == [0, 6]
    capacity.table.update_node(make_node("n0", labels={"zone": "a"}))
    capacity.table.update_node(make_node("n1", labels=SSD))
    assert capacity.eligible(shape).nonzero()[0].tolist() == [1, 6]
    assert capacity.exclusions(shape, zone).startswith("1 node(s) did not match its node selector or affinity, 6 ")


@pytest.mark.parametrize(
    ("machines", "cpus", "limits", "text"),
    [
        ([], [1], None, "there is no node"),
        (nodes(4), [1], [0], "no node is usable"),
        (nodes(4, unschedulable=True), [1], None, "no node is usable: 1 node(s) were cordoned"),
        (nodes(3, 3), [2, 2, 2], None, "2 of 3 pods fit (Insufficient cpu)"),
        (nodes(3, 9), [2, 2], [1, 0], "1 of 2 pods fit (Insufficient cpu)"),
        (nodes(4), [2, 2], [1], "1 of 2 pods fit"),
        (nodes(4), [1, 5, 1], None, "1 of 3 pods fit (Insufficient cpu)"),
        (nodes(4), [1, 2], None, "2 of 2 pods fit"),
        (nodes(1, pods=1), [1, 1], None, "1 of 2 pods fit (Insufficient pods, cpu)"),
        (mixed_nodes()[:2], [5], None, "0 of 1 pods fit (Insufficient cpu); 1 node(s) were cordoned"),
    ],
)
def test_a_shortage_names_the_resources_and_the_excluded_nodes(machines, cpus, limits, text):
    capacity = capacity_of(machines)
    capacity.shape_of(pod(requests={"example.com/x": 1}))
    shapes = shapes_of(capacity, *cpus)
    assert capacity.shortage(shapes, capacity.free(), limits and np.array(limits)) == text


@pytest.mark.parametrize(
    ("machines", "pods", "is_pooled"),
    [
        (nodes(5), [{"cpu": 2}], True),
        (nodes(5), [{"cpu": 2}, {"cpu": 3}], True),
        (nodes(4, 3), [{"cpu": 2}], True),
        (nodes(3, 3), [{"cpu": 2}], False),
        (nodes(4, 4), [{"cpu": 2}, {"cpu": 1}], False),
        (nodes(4), [], False),
        (nodes(4), [{"cpu": 1}, {"cpu": 1, "tolerations": ["a"]}], False),
        (nodes(4), [{"cpu": 1, **APART}], False),
        (nodes(4), [{"cpu": 1, "node_selector": SSD}], False),
        (nodes(4, gpus=1), [{"gpu_milli": 500}], False),
        (nodes(4, gpus=1), [{"gpu_milli": 1000}], True),
    ],
)
def test_totals_tell_what_fits_only_without_fragments_and_constraints(machines, pods, is_pooled):
    capacity = capacity_of(machines)
    for keys in pods:
        capacity.shape_of(pod(**keys))
    free = capacity.free()
    assert capacity.is_pooled(free, capacity.totals(free)) == is_pooled


def test_an_overcommitted_node_or_a_gang_of_unequal_pods_is_no_pool():
    capacity = capacity_of(nodes(4))
    shapes = shapes_of(capacity, 1, 2)
    found = [capacity.is_pooled(free, capacity.totals(free)) for free in np.array([[[5], [0]], [[5], [-1]]])]
    capacity.mean_shape(shapes)
    free = capacity.free()
    assert [*found, capacity.is_pooled(free, capacity.totals(free))] == [True, False, False]


@pytest.mark.parametrize(
    ("free", "totals"),
    [([[9], [3]], [9, 3]), ([[9], [-1]], [9, 0]), ([[9, 9, 9], [2, -5, 2]], [27, 4]), ([[], []], [0, 0])],
)
def test_totals_leave_out_what_is_overcommitted(free, totals):
    assert CapacityModel.totals(np.array(free, dtype=np.int64)).tolist() == totals


@pytest.mark.parametrize(
    ("machines", "cpus", "keys", "limits", "rows"),
    [
        ((4, 2, 3), [], {}, None, []),
        ((4, 2, 3), [1] * 6, {}, None, [1, 1, 2, 2, 2, 0]),
        ((4, 2, 3), [1] * 6, {}, [1, -1, 2], [0, 2, 2]),
        ((4, 2, 3), [1] * 4, APART, None, [0, 1, 2]),
        ((3, 4), [1, 3, 3], {}, None, [1, 1, 0]),
        ((4, 4), [1, 2, 1], {}, [1, 1], [1, 0]),
        ((4, 4, 4), [1, 2], APART, [0, 2, 2], [2, 1]),
    ],
)
def test_pods_go_to_the_tightest_nodes_and_the_largest_choose_first(machines, cpus, keys, limits, rows):
    capacity = capacity_of(nodes(*machines))
    shapes, limits, room = shapes_of(capacity, *cpus, **keys), limits and np.array(limits), Room(capacity)
    room.reset(1)
    assert capacity.fit(shapes, capacity.free(), limits) == room.fit(shapes, 1, limits) == rows


def test_a_single_pod_goes_to_the_first_of_the_tightest_nodes():
    assert [tightest_nodes(np.array(room), None, 1) for room in ([0, 3, 2, 2], [0, 0])] == [[2], []]


@pytest.mark.parametrize(("filters", "most"), [(FILTERS, 1), ((), MANY)])
def test_pods_of_one_spec_differ_if_only_some_need_a_node_each(filters, most):
    capacity, plain = capacity_of(nodes(4), filters), pod(cpu=1)
    apart = type(plain)(plain.pod.replaced(metadata=plain.pod.metadata.replaced(labels=APART["labels"])))
    shapes = capacity.shapes_of([plain, apart, pod(cpu=2), plain])
    assert [capacity.most(shape).item() for shape in shapes] == [MANY, most, MANY, MANY]
    assert capacity.requests[shapes, 1].tolist() == [1000, 1000, 2000, 1000]


def test_a_shape_may_be_asked_for_without_the_labels_that_a_policy_requires():
    capacity, own = capacity_of(mixed_nodes(), ()), pod(cpu=1)
    capacity.required_labels[own.uid] = (("zone", "a"),)
    shapes = [capacity.shape_of(own), capacity.shape_of(own, with_labels=False), capacity.shape_of(own)]
    assert [capacity.eligible(shape).sum() for shape in shapes] == [1, 7, 1]
    assert capacity.exclusions(shapes[0]).startswith("6 node(s) lacked")


@pytest.mark.parametrize(("milli", "count"), [(300, 11), (999, 3), (1000, 3), (2000, 1)])
def test_devices_hold_shares_or_whole_gpus(milli, count):
    capacity = capacity_of(nodes(99, gpus=4))
    capacity.table.add_pod(placed := pod("a", gpu_milli=400), "n0")
    capacity.shape_of(placed)
    shape, room = capacity.shape_of(new := pod(gpu_milli=milli)), Room(capacity)
    room.reset(1)
    assert count_on_devices(new, NodeView(capacity.table)).tolist() == room.counts(shape).tolist() == [count]


@pytest.mark.parametrize("rows", [[-1], [0], [1], [-1, 0, 0], []])
@pytest.mark.parametrize("sign", [1, -1])
def test_pods_on_removed_nodes_change_no_amounts(rows, sign):
    capacity = capacity_of(nodes(4, 4))
    pods, room, free = Placement(rows, shapes_of(capacity, 1) * len(rows)), Room(capacity), capacity.free()
    room.reset(1)
    room.add(pods, sign)
    capacity.add(free, pods, sign)
    assert free[1].tolist() == room.free()[1].tolist() == [4000 + sign * 1000 * rows.count(row) for row in (0, 1)]
    room.vacate(rows)
    assert room.vacated == set(rows) - {-1}


def test_pods_are_held_unless_a_resource_that_they_request_runs_out():
    capacity = capacity_of(nodes(2, 4, memory="1Gi"))
    capacity.table.add_pod(big := pod("big", memory="2Gi"), "n0")
    memory, (cpu,), room = capacity.shape_of(big), shapes_of(capacity, 1), Room(capacity)
    room.reset(1)
    cases = [([0, 0], cpu), ([0, 0, 0], cpu), ([-1] * 9, cpu), ([0], memory), ([1], shapes_of(capacity, "4001m")[0])]
    held = [room.holds(Placement(rows, [shape] * len(rows))) for rows, shape in cases]
    assert held == [True, False, True, False, False]
    assert (room.free().tolist(), room.counts(memory).tolist()) == (capacity.free().tolist(), [0, 0])


def test_counts_are_kept_for_many_shapes_and_follow_changed_nodes():
    capacity = capacity_of(mixed_nodes())
    room, table, shapes = Room(capacity), capacity.table, []
    kinds = [{}, {"node_selector": SSD}, APART, {"tolerations": ["*"]}, {"node_selector": {"zone": "a"}}]
    for number in range(70):
        shapes += shapes_of(capacity, f"{100 + 30 * number}m", **kinds[number % 5])
        if number == 3:
            table.update_node(make_node("n4", cpu=9, labels=SSD))
        if number == 6:
            table.remove_node("n1")
        table.add_pod(pod(f"p{number}", cpu="150m"), table.node_names[number % 6])
        room.reset(100)
        rough = room.totals(np.array(shapes), exact=False)
        assert rough[-1] > MANY
        if number % 2:
            room.total(shapes[-1])
        assert room.totals(np.array(shapes[-2:])).tolist() == [
            capacity.room(s, capacity.free()).sum() for s in shapes[-2:]
        ]
    for shape in shapes:
        expected = capacity.room(shape, capacity.free()).tolist()
        assert (room.counts(shape).tolist(), room.total(shape)) == (expected, sum(expected))


def test_claimed_gpus_are_counted_although_they_change_no_resource_of_a_node():
    capacity = capacity_of(nodes(4, 4, labels={"ksched.dev/claimable-gpus": "4"}))
    claims = [{"name": "gpu", "resourceClaimTemplateName": "2000.gpu-milli.ksched.dev"}]
    claiming, room, found = pod("a", cpu=1, resourceClaims=claims), Room(capacity), []
    shape = capacity.shape_of(claiming)
    room.reset(1)
    for new, node in (pod("b", cpu=1), "n0"), (claiming, "n1"):
        capacity.table.add_pod(new, node)
        room.reset(1)
        found.append(room.counts(shape).tolist())
    assert found == [[2, 2], [2, 1]]
    assert capacity.free(empty=True)[1:].tolist() == [[4000, 4000], [4000, 4000]]


def test_only_its_resources_limit_the_pods_on_a_node():
    capacity = capacity_of(nodes(1000, pods=2_000_000))
    (shape,), room = shapes_of(capacity, "1m"), Room(capacity)
    room.reset(1)
    assert room.total(shape) == capacity.room(shape, capacity.free()).item() == 1_000_000


def test_nothing_fits_without_nodes():
    capacity = capacity_of([])
    shapes, room = shapes_of(capacity, 1, 2), Room(capacity)
    room.reset(1)
    capacity.add(capacity.free(), Placement([-1, -1], shapes))
    assert (room.total(shapes[0]), room.fit(shapes, 1), room.free().shape) == (0, [], (2, 0))
