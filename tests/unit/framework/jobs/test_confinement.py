"""A start keeps its pods off the nodes that its plan has other uses for, and only off those."""

import numpy as np
import pytest

from ksched.framework.jobs.basis import PATIENCE
from ksched.framework.jobs.confinement import Confinement
from ksched_plugins.kubernetes.node_resources_fit import NodeResourcesFit
from tests.unit.framework.jobs.bench import Bench
from tests.unit.framework.jobs.scripted import gang, nodes, pod


class Starts:
    """Plans gangs on two nodes of 4 cores. Each is given as its pods' cores, and the most pods on each node or None."""

    def __init__(self, *gangs, is_reserved=True, is_pinned=False):
        self.bench = Bench(nodes(4, 4), NodeResourcesFit)
        self.jobs = [self.bench.submit(*gang(f"g{number}", *cpus)) for number, (cpus, _) in enumerate(gangs)]
        plan = self.bench.plan()
        for row, (_, among) in enumerate(gangs):
            assert plan.start(row, among=among and np.array(among))
        self.confinement = Confinement(self.bench.planner, [])
        self.reserves = self.confinement.reserves(plan)
        for job, change in zip(self.jobs, plan.changes.values(), strict=True):
            self.confinement.begin(job, change, 0, is_reserved=is_reserved, is_pinned=is_pinned)

    def occupy(self, cpu, node):
        return self.bench.submit(pod(f"on-{node}", cpu, on=node))

    def limits(self):
        """Return the limits of each pod of the first job, or None if it does not fit now."""
        job = self.jobs[0]
        if not self.confinement.confine(job, job.start, list(job.pods.values())):
            return None
        return [limits.counts for limits in self.confinement.limits.values()]


def test_only_a_plan_that_names_nodes_reserves_them():
    assert not Starts(([1], None)).reserves
    starts = Starts(([1], [0, 1]))
    assert starts.reserves
    start = starts.jobs[0].start
    assert (start.nodes, start.limits, start.expires) == (["n1"], {"n1": 1}, PATIENCE)


@pytest.mark.parametrize(
    ("gangs", "limits"),
    [
        ([([2], None)], []),
        ([([2], [1, 1])], []),
        ([([2], [0, 1])], [{"n1": 1}]),
        ([([2], None), ([1], [0, 1])], []),
        ([([2], None), ([3], [0, 1])], [{"n0": 2}]),
        ([([4, 4], [1, 1])], []),
        ([([3, 1], [0, 2])], [{"n1": 2}] * 2),
    ],
)
def test_limits_are_set_only_where_they_exclude_a_node(gangs, limits):
    assert Starts(*gangs).limits() == limits


@pytest.mark.parametrize(("taken", "fits"), [(2, True), (3, False)])
@pytest.mark.parametrize(
    ("cpus", "among", "is_reserved"), [([2], [0, 1], True), ([4, 2], None, True), ([4, 2], None, False)]
)
def test_a_start_needs_its_capacity_to_be_free_still(cpus, among, is_reserved, taken, fits):
    starts = Starts((cpus, among), is_reserved=is_reserved)
    starts.occupy(taken, "n1")
    assert (starts.limits() is not None) == fits


@pytest.mark.parametrize(
    ("cpus", "among", "limits"),
    [([2], [0, 1], [{"n1": 1}]), ([4, 4], None, []), ([4, 1], None, [{"n0": 1}, {"n1": 1}])],
)
def test_pinned_pods_get_their_places_unless_there_are_no_others(cpus, among, limits):
    assert Starts((cpus, among), is_pinned=True).limits() == limits


def test_a_pinned_start_waits_for_a_leaving_pod_and_otherwise_takes_another_node():
    starts = Starts(([4], None), is_pinned=True)
    blocking = starts.occupy(1, starts.jobs[0].start.nodes[0])
    assert starts.limits() == []
    starts.bench.planner.leave(blocking, blocking.template, 0)
    assert starts.limits() is None


def test_a_move_is_hopeless_if_its_destination_stays_full_or_is_gone():
    starts = Starts(([4], [0, 1]))
    job = starts.jobs[0]
    move = job.start._replace(renews_until=1)
    leaving = starts.occupy(1, "n0")
    starts.bench.planner.leave(leaving, leaving.template, 0)
    assert starts.confinement.may_clear(job, move)
    assert starts.confinement.confine(job, move, [job.template])
    assert not starts.confinement.confine(job, move._replace(limits={"gone": 1}), [job.template])
    starts.occupy(1, "n1")
    assert not starts.confinement.may_clear(job, move)
    assert starts.confinement.may_clear(job, job.start)


def test_an_earlier_start_makes_a_later_plan_reserve():
    starts = Starts(([1], None))
    assert starts.confinement.reserves(starts.bench.plan())


@pytest.mark.parametrize(("other_cpu", "node", "differs"), [(2, "n1", False), (2, "n0", True), (1, "n0", False)])
def test_another_node_matters_only_if_pods_differ(other_cpu, node, differs):
    starts = Starts(([1], [0, 1]), ([other_cpu], None))
    job = starts.jobs[0]
    starts.bench.bind(job, job.template, node)
    assert starts.confinement.landed_elsewhere(job.start, list(job.pods)) == differs
