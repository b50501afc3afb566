"""How policies share a plan: their stages, timers and holds, and who chooses the nodes."""

from math import inf, nan
from textwrap import dedent

import numpy as np
import pytest

import ksched
from ksched.errors import PluginError
from ksched.framework import Status
from ksched.framework.events import NODE, POD, Action, ClusterEvent
from ksched.framework.jobs.basis import Leaving
from ksched.framework.jobs.node_limits import NodeLimits, PlannedNodes
from ksched.objects import read_manifests
from ksched.sim import SECOND
from ksched.tables import NodeView, PodView
from ksched.testing import make_node
from ksched_plugins.kubernetes.node_ports import NodePorts
from tests.unit.framework.build import filtering, pre_filtering, table_of
from tests.unit.framework.jobs.bench import Bench, Preemption, policy
from tests.unit.framework.jobs.scripted import gang, nodes, pod


def bench_of(cpus, *pods, plugins=(), policies=None):
    bench = Bench(nodes(*cpus), *plugins, policies=policies)
    bench.submit(*pods)
    return bench


# -- stages and time --------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("cpus", "called"), [([1], ["admit", "allocate", "backfill"]), ([], ["admit"])])
def test_policies_run_by_stage_and_only_admission_needs_no_nodes(cpus, called):
    def plan_jobs(self, plan, jobs, nodes):
        calls.append(self.name)
        if self.name == "admit":
            plan.hold([0], "not yet")
        plan.wake_at({"admit": 9, "allocate": 4, "backfill": 6}[self.name])

    calls, stages = [], ("backfill", "allocate", "admit")
    bench = Bench(nodes(*cpus), policies=[policy(stage, plan_jobs, job_stage=stage) for stage in stages])
    assert (bench.plan().wake_ns, bench.planner.release_ns, calls) == (None, 0, [])
    bench.submit(pod("a"))
    assert bench.plan().wake_ns == (4 if cpus else 9) * SECOND
    assert (calls, bench.planner.release_ns) == (called, 9 * SECOND)


@pytest.mark.parametrize(
    ("stages", "allocates", "started"),
    [(["admit"], False, [1]), (["admit", "allocate"], True, [1]), (["allocate", "backfill"], True, [])],
)
def test_filling_blocks_at_the_head_of_the_line_if_a_policy_backfills(stages, allocates, started):
    bench = bench_of([1], pod("a", 2), pod("b"), policies=[policy(stage, job_stage=stage) for stage in stages])
    assert (bench.planner.allocates, bench.plan().fill([0, 1]), bench.planner.release_ns) == (allocates, started, 0)


def test_a_plan_promises_nothing_by_default():
    plan = bench_of([1], pod("a")).plan()
    assert (plan.repeats, plan.only_starts) == (False, 0)
    plan.repeat()
    assert plan.repeats is True


@pytest.mark.parametrize(
    ("times", "wake_ns"),
    [
        ([inf, nan, 2, 1], None),
        ([2 + 1e-12], 2_000_001_000),
        ([2.0000014], 2_000_002_000),
        ([2.007], 2_007_000_000),
        ([2.000005001], 2_000_005_000),
        ([5, 3, 4], 3 * SECOND),
    ],
)
def test_the_earliest_future_time_is_rounded_up_to_a_microsecond(times, wake_ns):
    bench = bench_of([1], pod("a"))
    bench.wait(2)
    plan = bench.plan()
    for time in times:
        plan.wake_at(time)
    assert (plan.now_s, plan.wake_ns) == (2, wake_ns)


def test_a_round_is_new_at_its_first_call():
    bench, seen = bench_of([1], pod("a")), []
    for seconds in (0, 1, 1.5, 0, 1000, 0.5):
        bench.wait(seconds)
        plan = bench.plan()
        seen.append((plan.new_round(2.5), plan.wake_ns / SECOND))
    assert seen == [(True, 2.5), (False, 2.5), (True, 5), (False, 5), (True, 1005), (False, 1005)]
    assert plan.new_round(1e-3)
    for length in (0.0009, nan):
        with pytest.raises(ValueError, match="at least a millisecond"):
            plan.new_round(length)


def test_the_first_ten_distinct_warnings_are_kept():
    bench = bench_of([1], pod("a"))
    for number in range(24):
        bench.plan().warn(str(number // 2))
    assert [warning.text for warning in bench.planner.warnings] == [f"Idle: {number}" for number in range(10)]


def test_memory_starts_at_zero_and_is_one_array_within_a_plan():
    plan = bench_of([1], pod("a"), pod("b")).plan()
    plan.memory("x")[1] += 2
    assert (plan.memory("x").tolist(), plan.memory("y").tolist()) == ([0, 2], [0, 0])


# -- holds, sizes and mistakes ----------------------------------------------------------------------------------


def test_a_hold_has_a_reason_only_if_it_allows_no_pod_and_never_shrinks_a_job():
    pods = [*gang("a", 1, 1, 1, least=2), *gang("b", 1, 1, 1, least=1), *gang("c", 1, 1, on=["n0"] * 2), pod("d")]
    bench = bench_of([9], *pods)
    plan = bench.plan()
    plan.hold([0, 1], "first", 1)
    plan.hold(2, "second")
    plan.hold(1, "third", 2)
    assert (plan.size_limits.tolist(), plan.reasons.tolist()) == ([0, 1, 2, 1], [1, 0, 2, 0])
    with pytest.raises(PluginError, match="job a cannot run as planned at 0 s: it is held, stalled or incomplete"):
        plan.run(0)
    with pytest.raises(PluginError, match="it is held at 1 pods"):
        plan.run(1, 2)


def test_suspending_changes_only_running_and_stalled_jobs():
    bench = bench_of([4], pod("a", 1, "n0"), pod("b"))
    bench.submit(pod("c")).queued["default/c"] = None
    plan = bench.plan()
    plan.suspend([0, 1, 2], "why", preemptor=1)
    found = {row: (change.stops, change.reason, change.preemptor) for row, change in plan.changes.items()}
    assert found == {0: (True, "why", 1), 2: (True, "why", 1)}


@pytest.mark.parametrize(("stage", "limit"), [("admit", 1), ("allocate", 0)])
def test_a_stalled_job_is_limited_to_its_size_only_if_a_policy_allocates(stage, limit):
    bench = Bench(nodes(4), policies=[policy(job_stage=stage)])
    bench.submit(pod("a")).queued["default/a"] = None
    assert bench.plan().size_limits.tolist() == [limit]


@pytest.mark.parametrize("rows", [[0.0], [-1], [1, -1], [[0]], [True], [True] * 3, "a"], ids=str)
def test_rows_are_a_mask_or_a_list_of_indexes(rows):
    with pytest.raises(ValueError, match="expected rows of the job table"):
        bench_of([1], pod("a"), pod("b")).plan().fill(rows)


@pytest.mark.parametrize("among", [[True], [1, 1, 1], [1.0, 1.0]], ids=str)
def test_among_has_an_entry_for_each_node(among):
    with pytest.raises(ValueError, match="a bool or a count for each node"):
        bench_of([1, 1], pod("a")).plan().start(0, among=among)


@pytest.mark.parametrize("size", [1, 2.5, 4])
def test_a_size_is_a_whole_number_within_the_range(size):
    plan = bench_of([9], *gang("a", 1, 1, 1, least=2)).plan()
    with pytest.raises(PluginError, match="is not in its range 2 to 3"):
        plan.start(0, size)
    assert plan.start(0, 2.0)


@pytest.mark.parametrize(("size", "expected"), [(None, [0, 1, 1]), (3, [0, 1, 1]), (2, [0, 1])])
def test_a_job_may_run_on_some_of_the_named_nodes(size, expected):
    plan = bench_of([4, 4], *gang("a", 1, 1, 1, least=1)).plan()
    plan.run(0, size, nodes=["n1", "n0", "n1"])
    assert (plan.nodes(0).tolist(), plan.changes[0].limits.tolist()) == (expected, [1, 2])


def test_a_shortage_counts_the_jobs_own_pods_as_free():
    bench = bench_of([2], *gang("a", 1, 1, 1, least=1))
    bench.bind(job := bench.store.by_pod["default/a-0"], job.template, "n0")
    with pytest.raises(PluginError, match="2 of 3 pods fit"):
        bench.plan().run(0, 3)


def returning(sizes, held=()):
    def plan_jobs(self, plan, jobs, nodes):
        plan.hold(held, "quota", 2)
        return sizes

    pods = [*gang("a", 1, 1, 1, least=1, on=["n0"] * 3), *gang("b", 1, 1, 1, least=1), *gang("c", 1, least=2)]
    return bench_of([4], *pods, policies=[policy(plan_jobs=plan_jobs)]).plan()


@pytest.mark.parametrize(
    ("sizes", "held", "planned"),
    [
        ([False, True, True], [], [0, 3, 0]),
        ([1, 3, 2], [], [1, 3, 0]),
        ([3, 1, 0], [], [3, 1, 0]),
        ([2, 2, 0], [1], [2, 2, 0]),
        ([2, 3, 0], [1], [2, 0, 0]),
    ],
)
def test_returned_sizes_shrink_jobs_before_others_grow(sizes, held, planned):
    assert returning(np.array(sizes), held).sizes.tolist() == planned


@pytest.mark.parametrize("sizes", [[0, 0, 0], np.zeros(3), np.zeros(2, int), np.zeros(4, int), np.array([0, 4, 0])])
def test_returned_sizes_are_checked(sizes):
    with pytest.raises(PluginError, match=r"int\[3\]|not in its range"):
        returning(sizes)


def test_returned_sizes_place_the_largest_pods_first():
    plan_jobs = policy(plan_jobs=lambda self, plan, jobs, nodes: ~jobs.running)
    assert list(bench_of([9], pod("a", 1), pod("b", 3), pod("c", 2), policies=[plan_jobs]).plan().changes) == [1, 2, 0]


def test_running_jobs_of_lower_priority_are_outranked_the_lowest_and_newest_first():
    running = [pod(f"p{number}", 1, "n0", priority=priority) for number, priority in enumerate((1, 0, 1, 0, 2, 3))]
    pods = [*running, pod("waits", priority=0), pod("new", priority=2)]
    assert bench_of([6], *pods, plugins=[Preemption]).plan().outranked(7).tolist() == [3, 1, 2, 0]
    assert bench_of([6], *pods).plan().outranked(7).tolist() == []


@pytest.mark.parametrize(("least", "size"), [(1, 1), (2, 0)])
def test_a_victim_stays_after_all_unless_it_lacks_its_quorum(least, size):
    """Job x displaces b, and y displaces a, which leaves a CPU over."""
    bench = bench_of([4], pod("a", 3, "n0"), *gang("b", 1, 1, least=least), pod("x", 1), pod("y", 2))
    bench.bind(job := bench.store.by_pod["default/b-0"], job.template, "n0")
    plan = bench.plan()
    assert (plan.fill([2, 3, 0, 1], preempt=True), plan.sizes.tolist()) == ([2, 3], [0, size, 1, 1])


def test_filling_goes_on_after_a_job_that_it_has_just_preempted():
    bench = bench_of([3], pod("a", 2), *gang("b", 3, 3, least=1), pod("c"))
    bench.bind(job := bench.store.by_pod["default/b-0"], job.template, "n0")
    assert bench.plan().fill([0, 1, 2], preempt=True) == [0, 2]


def test_a_victim_of_unequal_pods_stays_after_all():
    running = [pod("a", 5, "n0"), *gang("b", 1, 2, on=["n0"] * 2)]
    plan = bench_of([8], *running, pod("x", 1), pod("y", 4)).plan()
    assert (plan.fill([2, 3, 0, 1], preempt=True), list(plan.changes)) == ([2, 3], [2, 0, 3])


def test_unequal_pods_may_fit_where_their_mean_does_not():
    plan = bench_of([1, 3], *gang("a", 1, 3), pod("b", 4)).plan()
    assert (plan.may_fit_on_nodes(np.arange(2)).tolist(), plan.fill([1, 0])) == ([True, False], [0])


def test_victims_are_chosen_for_unequal_pods_as_they_fit():
    running = [pod(name, cpu, node) for name, cpu, node in zip("abc", (1, 1, 3), ("n0", "n1", "n2"), strict=True)]
    plan = bench_of([1, 1, 3], *running, *gang("d", 1, 3)).plan()
    assert not plan.start(3, victims=[0, 1])
    assert (plan.start(3, victims=[0, 1, 2]), plan.sizes.tolist()) == (True, [0, 1, 0, 2])


def test_the_order_of_a_plan_may_be_set():
    plan = bench_of([1], pod("a"), pod("b")).plan()
    plan.order = np.array([1, 0])
    assert plan.fill(plan.order) == [1]


def test_a_gang_is_protected_if_a_budget_covers_any_of_its_pods():
    covered = {"labels": {"app": "kept"}}
    pods = [pod("a", 1, "n0"), *gang("b", 1, 1, on=["n0"] * 2), pod("c", 1, "n0"), pod("d", 1, "n0", priority=1)]
    pods[2] = pods[2].replaced(metadata=pods[2].metadata.replaced(**covered))
    budget = """
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: {name: b, namespace: default}
    spec: {minAvailable: 1, selector: {matchLabels: {app: kept}}}
    """
    bench = bench_of([5], *pods, *gang("e", 1, 1, 1, priority=1, least=1), plugins=[Preemption])
    bench.framework.objects.put(*read_manifests(dedent(budget)))
    assert bench.plan().outranked(4).tolist() == [2, 0, 1]
    for order, victim in ([4, 0, 3, 1], 0), ([4, 0, 1, 3], 3):
        plan = bench.plan()
        plan.fill(order, preempt=True)
        assert list(plan.changes) == [victim, 4]


# -- filters ----------------------------------------------------------------------------------------------------

NOT_N0 = filtering(lambda pod, nodes: {"not here": nodes.names == "n0"})


@pytest.mark.parametrize("has_stalled", [False, True])
@pytest.mark.parametrize("suspended", [[], [0], [1]])
def test_filters_confirm_free_capacity_only_where_pods_leave_for_a_job_that_has_stalled(has_stalled, suspended):
    bench = bench_of([2, 8], pod("a", 1, "n0"), pod("b", 1, "n1"), plugins=[NOT_N0])
    bench.submit(pod("c")).has_stalled = has_stalled
    plan = bench.plan()
    plan.suspend(suspended)
    assert plan.start(2, victims=[0])
    assert plan.nodes(2).tolist() == [int(has_stalled and suspended == [0])]


def test_a_node_that_a_filter_rejects_is_replaced_or_named():
    bench = bench_of([1, 2], pod("a", 1, "n0"), pod("b", 2, "n1"), *gang("c", 1, 1, least=1), plugins=[NOT_N0])
    plan = bench.plan()
    assert (plan.start(2, victims=[0, 1]), plan.sizes.tolist(), plan.nodes(2).tolist()) == (True, [1, 0, 2], [1, 1])
    plan.suspend(0)
    with pytest.raises(PluginError, match="F rejects node n0: not here"):
        plan.run(2, nodes=["n0"])


def test_filters_confirm_only_the_nodes_of_pods_like_the_first_that_is_missing():
    picky = filtering(lambda pod, nodes: {"not here": nodes.names == {"a-0": "n1", "a-1": "n0"}[pod.name]}, local=False)
    bench = bench_of([1, 2], *gang("a", 1, 2, least=1), plugins=[picky])
    assert bench.plan().start(0, 2, among=[1, 1])
    bench = bench_of([4, 4], *gang("a", 1, 2, least=1), plugins=[picky])
    bench.bind(job := bench.store.by_pod["default/a-0"], job.template, "n0")
    plan = bench.plan()
    assert (plan.start(0, 2, among=[2, 2]), plan.nodes(0).tolist()) == (True, [0, 1])


def test_a_pre_filter_rejects_all_nodes():
    rejecting = pre_filtering(lambda pod: Status.unschedulable("never"))
    with pytest.raises(PluginError, match="P rejects it: never"):
        bench_of([1, 1], pod("a"), plugins=[rejecting]).plan().run(0, nodes=[1])


def test_filters_see_the_pods_that_stay_but_not_those_that_leave():
    ports = {"host_ports": [80]}
    bench = bench_of([4, 4], pod("a", 1, "n0", **ports), pod("b", 1, "n1", **ports), plugins=[NodePorts])
    bench.submit(pod("c", **ports))
    assert not bench.plan().start(2, among=[True, True])
    bench.remove("default/b", interrupted=True)
    bench.planner.leaving["default/b"] = Leaving("n1", 0, SECOND)
    plan = bench.plan()
    assert (plan.room(1).tolist(), plan.start(1, among=[True, True]), plan.nodes(1).tolist()) == ([3, 4], True, [1])


def test_a_migrating_job_does_not_conflict_with_itself():
    bench = bench_of([4, 4, 4], *gang("a", 1, 1, on=["n0", "n1"], host_ports=[80]), plugins=[NodePorts])
    plan = bench.plan()
    assert (plan.start(0, among=[0, 1, 1]), sorted(plan.nodes(0).tolist())) == (True, [1, 2])


@pytest.mark.parametrize(("milli", "starts"), [(600, True), (700, False)])
def test_the_devices_of_victims_have_to_hold_the_pod(milli, starts):
    """Each of two devices keeps a pod of 400 thousandths, so that the free total of 1200 is split."""
    bench = Bench(nodes(8, gpus=2))
    for name, device in zip("abc", (0, 1, 1), strict=True):
        job = bench.submit(pod(name, gpu_milli=400))
        bench.table.add_pod(job.template, "n0", (device,))
        job.nodes[job.template.uid] = "n0"
    bench.submit(*gang("d", 1, 1, gpu_milli=milli, least=2 if starts else 1))
    assert bench.plan().start(3, victims=[2]) == starts


def test_a_victim_frees_only_its_own_device_for_unequal_pods():
    bench = Bench(nodes(8, gpus=2))
    bench.submit(*(pod(name, on="n0", gpu_milli=600) for name in "ab"), *gang("c", 1, 2, least=1, gpu_milli=600))
    plan = bench.plan()
    assert (plan.start(2, victims=[0]), plan.sizes.tolist()) == (True, [0, 1, 1])


def test_a_migration_that_fails_leaves_the_devices_as_they_were():
    """The two devices of n0 have 400 thousandths free each, which no pod of 600 can use."""
    bench = Bench([make_node("n0", gpus=2), make_node("n1")])
    bench.submit(*(pod(name, on=node, gpu_milli=600) for name, node in (("a", "n0"), ("b", "n0"), ("c", None))))
    plan = bench.plan()
    assert (plan.start(0, among=[0, 1]), plan.room(2).tolist()) == (False, [0, 0])


# -- topology ---------------------------------------------------------------------------------------------------


def last_nodes(requests):
    """A topology policy that uses the shortest run of last nodes, for all jobs but "free"."""

    def choose(request):
        requests.append(request)
        count = request.nodes.n
        found = (request.fit((np.arange(count) >= first) * request.size) for first in reversed(range(count)))
        return next((rows for rows in found if len(rows) >= request.least), [])

    def node_chooser(self, pods, size):
        return None if pods[0].name == "free" else choose

    return policy("Last", job_stage="topology", node_chooser=node_chooser)


def test_a_topology_policy_alone_starts_jobs_on_the_nodes_that_it_chooses():
    requests = []
    pods = [*gang("a", 2, 1, 1), pod("free"), pod("huge", 9), pod("b")]
    plan = bench_of([1, 3, 3], *pods, policies=[policy(job_stage="admit"), last_nodes(requests)]).plan()
    assert [sorted(plan.nodes(row).tolist()) for row in range(4)] == [[1, 1, 2], [0], [], [2]]
    assert (plan.changes[0].limits.tolist(), plan.changes[1].limits) == ([0, 2, 1], None)
    first = requests[0]
    assert (first.size, first.least, first.alike, first.placed, first.room.tolist()) == (3, 3, 2, [], [1, 3, 3])
    assert (plan.chosen_fit(1), plan.node_chooser([PodView(pod("free"))], 1)) == (None, None)
    assert plan.chosen_fit(3)([], plan.free, None, False) == []


def test_a_topology_policy_sees_the_running_pods_and_the_limits_of_a_job_that_grows():
    requests = []
    bench = bench_of([2, 3, 3], *gang("a", 1, 1, 1, 1, least=1), policies=[policy(), last_nodes(requests)])
    bench.bind(job := bench.store.by_pod["default/a-0"], job.template, "n0")
    plan = bench.plan()
    assert plan.changes == {}
    assert (plan.start(0, 3, among=[2, 2, 1]), sorted(plan.nodes(0).tolist())) == (True, [0, 1, 2])
    assert (requests[0].size, requests[0].least, requests[0].placed) == (2, 2, [0])
    assert (requests[0].room.tolist(), plan.changes[0].limits.tolist()) == ([1, 2, 1], [1, 1, 1])
    plan.chosen_fit(0)(job.shapes[:1], plan.free, np.array([-1, 1, 5]))
    assert (requests[-1].least, sorted(requests[-1].placed), requests[-1].room.tolist()) == (1, [0, 1, 2], [0, 1, 2])


def test_a_job_that_the_topology_policy_refuses_does_not_rule_out_others_of_its_shape():
    def node_chooser(self, pods, size):
        return (lambda request: []) if pods[0].name == "a" else None

    refusing = policy("Refusing", job_stage="topology", node_chooser=node_chooser)
    assert bench_of([1], pod("a"), pod("b"), policies=[refusing]).plan().sizes.tolist() == [0, 1]


def test_victims_are_those_on_the_nodes_that_the_topology_policy_accepts():
    running = [pod(name, 1, node) for name, node in zip("abc", ("n0", "n1", "n1"), strict=True)]
    plan = bench_of([1, 2], *running, pod("d", 2), policies=[policy(), last_nodes([])]).plan()
    assert not plan.start(3, victims=[0, 1])
    assert (plan.start(3, victims=[0, 1, 2]), plan.sizes.tolist()) == (True, [1, 0, 0, 1])


@pytest.mark.parametrize(
    ("assigned", "keys", "expected"),
    [
        ([0, 1], {}, [0, 1]),
        ([0, 1], {"size": 2}, [0, 1]),
        ([0], {}, [0]),
        ([0, 1], {"size": 1}, [2]),
        ([0, 1], {"among": [0, 2, 0]}, [1, 1]),
        ([0, 0], {}, [2, 2]),
        ([], {}, [2, 2]),
    ],
)
def test_assigned_nodes_replace_the_topology_policy_if_they_can(assigned, keys, expected):
    requests = []
    plan = bench_of([1, 2, 2], *gang("a", 1, 1, least=1), policies=[policy(), last_nodes(requests)]).plan()
    plan.assign_nodes(0, assigned)
    assert (plan.start(0, **keys), plan.nodes(0).tolist()) == (True, expected)
    assert bool(requests) == (expected != assigned)


def test_a_job_that_has_its_assigned_nodes_is_not_started_again():
    plan = bench_of([1, 2, 2], *gang("a", 1, 1, least=1), policies=[policy(), last_nodes([])]).plan()
    plan.assign_nodes(0, [0])
    assert [plan.fill([0]), plan.fill([0]), plan.nodes(0).tolist()] == [[0], [], [0]]


def racks(found):
    return type("Racks", (), {"name": "Racks", "generate_placements": lambda self, cycle, group, nodes: found})


IN_GROUP = {"schedulingGroup": {"podGroupName": "a"}}
TWO_RACKS = {"left": np.array([True, True, False]), "right": np.array([False, False, True])}


@pytest.mark.parametrize(
    ("found", "keys", "among", "expected"),
    [
        (TWO_RACKS, IN_GROUP, None, [2, 2, 2]),
        (TWO_RACKS, IN_GROUP, [1, 1, 1], [0, 1]),
        (TWO_RACKS, {}, None, [0, 1, 2, 2]),
        ({"all": np.ones(3, bool)}, IN_GROUP, [1, 0, 2], [0, 2, 2]),
        ({}, IN_GROUP, None, [0, 1, 2, 2]),
    ],
)
def test_a_pod_group_runs_in_the_domain_that_holds_most_of_it(found, keys, among, expected):
    plan = bench_of([1, 1, 3], *gang("a", 1, 1, 1, 1, least=1, **keys), plugins=[racks(found)]).plan()
    assert len(plan.domains(0)) == (2 if keys and len(found) == 2 else 1)
    assert (plan.start(0, among=among), plan.nodes(0).tolist()) == (True, expected)


# -- the filter that enforces a plan ----------------------------------------------------------------------------


def test_planned_nodes_receive_their_number_of_pods_and_need_the_labels():
    table = table_of([make_node(f"n{number}", labels={"zone": zone}) for number, zone in enumerate("aabcb")])
    pods, plugin = [PodView(pod(name)) for name in "abcdefg"], PlannedNodes()
    for placed, node in zip(pods, ("n0", "n1", "n3"), strict=False):
        table.add_pod(placed, node)
    limited, labelled, other = pods[4:]
    counts = {"n0": 1, "n1": 2, "n2": 1, "n4": 0, "gone": 1}
    plugin.limits[limited.uid] = NodeLimits(counts, [each.uid for each in pods], table)
    plugin.labels[labelled.uid] = (("zone", "b"),)
    rejects = [plugin.filter(None, each, NodeView(table)) for each in pods[4:]]
    assert [[reject.mask.nonzero()[0].tolist() for reject in own] for own in rejects] == [[[0, 3, 4]], [[0, 1, 3]], []]
    assert not any(reject.resolvable for own in rejects for reject in own)
    assert [plugin.pre_filter(None, each) for each in pods[4:]] == [None, None, Status.skip()]
    assert [plugin.sign_pod(each) for each in (limited, labelled, other)] == [None, (("zone", "b"),), ()]
    assert [each.event for each in plugin.events_to_register()] == [
        ClusterEvent(NODE, Action.ADD | Action.UPDATE_NODE_LABEL),
        ClusterEvent(POD, Action.DELETE),
    ]


class AvoidsTheFirstNode:
    name = "AvoidsTheFirstNode"

    def filter(self, cycle, pod, nodes):
        return nodes.names != "a"


@pytest.mark.slow
def test_first_fit_does_not_pass_over_a_filter_that_plans_do_not_know():
    jobs = [{"submit": 10 * number, "run": 5, "cpu": 1} for number in range(80)]
    nodes = [{"name": name, "cpu": 4} for name in "ab"]
    policy = {"p": {"plugins": ["Fifo", AvoidsTheFirstNode], "score": {"FirstFit": 1}}}
    result = ksched.evaluate(policy, jobs, nodes=nodes, replay={"decisions": "none"}, jobs=1, progress=False)
    assert result.table("pods")["node"].tolist() == ["b"] * 80


@pytest.mark.slow
def test_only_a_job_that_waits_is_reported_as_waiting():
    jobs = [{"name": name, "submit": 0, "run": 5, "cpu": 4} for name in ("first", "second", "third")]
    nodes = [{"name": name, "cpu": 4} for name in "ab"]
    events = ksched.evaluate("Fifo", jobs, nodes=nodes, jobs=1, progress=False).table("job_events")
    assert events.loc[events["action"] == "wait", "job"].tolist() == ["third"]
