"""What a plan answers and decides, on clusters small enough to count by hand."""

from textwrap import dedent

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.testing import make_node
from tests.unit.framework.jobs.scripted import Scripted, gang, nodes, pod

APART = {"labels": {"ksched.dev/one-per-node": "a"}}


def start_last(plan, jobs):
    return plan.start(len(jobs) - 1)


def profile(plugin, **args):
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    return kind | {"profiles": [{"pluginConfig": [{"name": plugin, "args": args}]}]}


def test_room_follows_the_changes_of_the_plan():
    def rooms(plan, jobs):
        seen = [plan.room(1).tolist(), plan.room(1, empty=True).tolist()]
        plan.suspend(jobs.running)
        seen.append(plan.room(1).tolist())
        plan.run(1, nodes=["n1"])
        return [*seen, plan.room(1).tolist(), plan.sizes.tolist(), plan.nodes(1).tolist()]

    script = Scripted(nodes(4, 7), pod("old", 3, "n0"))
    assert script.ask(rooms, pod("new", 2)) == [[0, 3], [2, 3], [2, 3], [2, 2], [0, 1], [1]]
    assert script.placed() == {"new": "n1"}


def test_room_leaves_out_nodes_that_a_pod_may_not_use():
    ssd = {"disk": "ssd"}
    machines = [
        make_node("n0", labels=ssd),
        make_node("n1"),
        make_node("n2", labels=ssd, unschedulable=True),
        make_node("n3", labels=ssd, taints=["team=a:NoSchedule"]),
    ]
    pods = [
        pod("a", node_selector=ssd),
        pod("b", tolerations=["team=a:NoSchedule"]),
        pod("c", tolerations=["node.kubernetes.io/unschedulable"]),
    ]
    rooms = Scripted(machines).ask(lambda plan, jobs: [plan.room(row).tolist() for row in range(3)], *pods)
    assert rooms == [[4, 0, 0, 0], [4, 4, 0, 4], [4, 4, 4, 0]]


def test_required_labels_restrict_the_room_at_once():
    def restrict(plan, jobs):
        plan.require_labels(0, {jobs.pod(0).uid: [("kubernetes.io/hostname", "n1")]})
        return plan.room(0).tolist()

    script = Scripted(nodes(8, 2), declares={"job_stage": "admit", "restricts_nodes": True})
    assert script.ask(restrict, pod("a")) == [0, 2]
    assert script.placed() == {"a": "n1"}


@pytest.mark.parametrize(
    ("args", "starts"),
    [({}, False), ({"ignoredResources": ["example.com/x"]}, True), ({"ignoredResourceGroups": ["example.com"]}, True)],
)
def test_a_plan_ignores_the_resources_that_the_profile_ignores(args, starts):
    script = Scripted(nodes(4), profile=profile("NodeResourcesFit", **args))
    assert script.ask(start_last, pod("a", requests={"example.com/x": 1})) == starts


def test_fragmentation_rules_out_a_gang_that_the_totals_admit():
    """Three nodes of three CPUs hold three pods of two CPUs, not four."""

    def fits(plan, jobs):
        return plan.may_fit_on_nodes(np.arange(4)).tolist()

    pods = [*gang("a", 2, 2, 2), *gang("b", 2, 2, 2, 2), *gang("c", 3, 3, 3, 3), pod("d", 4)]
    assert Scripted(nodes(3, 3, 3)).ask(fits, *pods) == [True, False, False, False]


@pytest.mark.parametrize(
    ("keys", "started"), [({}, [0, 2, 3]), ({"head_of_line": True}, [0]), ({"count": 2}, [0, 2])], ids=str
)
def test_filling_skips_or_stops_at_a_job_that_does_not_fit(keys, started):
    pods = [pod(name, cpu) for name, cpu in zip("abcde", (2, 3, 1, 1, 1), strict=True)]
    script = Scripted(nodes(4))
    assert script.ask(lambda plan, jobs: plan.fill(plan.order, **keys), *pods) == started
    assert list(script.placed()) == ["abcde"[row] for row in started]


def test_filling_preempts_from_the_end_of_the_order_and_only_as_needed():
    def fill(plan, jobs):
        return plan.fill([3, 0, 1, 2], preempt=True), plan.sizes.tolist()

    script = Scripted(nodes(6), pod("a", 2, "n0"), pod("b", 3, "n0"), pod("c", 1, "n0"))
    assert script.ask(fill, pod("d", 3)) == ([3], [1, 0, 1, 1])


@pytest.mark.parametrize(("policy", "victims", "sizes"), [(None, [1, 0], [1, 0, 1, 1]), ("Never", [], [1, 1, 1, 0])])
def test_a_job_displaces_the_lowest_priority_unless_it_never_preempts(policy, victims, sizes):
    def fill(plan, jobs):
        outranked = plan.outranked(3).tolist()
        plan.fill(plan.order)
        return outranked, plan.sizes.tolist()

    running = [pod(name, 1, "n0", priority=priority) for name, priority in zip("abc", (2, 1, 5), strict=True)]
    assert Scripted(nodes(3), *running).ask(fill, pod("d", priority=5, preemptionPolicy=policy)) == (victims, sizes)


@pytest.mark.parametrize(
    ("among", "expected"), [([False, True, False], [1, 1]), ([1, 0, 1], [0, 2]), ([0, 1, 0], []), ([False] * 3, [])]
)
def test_a_start_keeps_to_the_given_nodes(among, expected):
    script = Scripted(nodes(2, 4, 2))
    assert script.ask(lambda plan, jobs: plan.start(0, among=among), *gang("a", 1, 1)) == bool(expected)
    assert sorted(script.placed().values()) == [f"n{row}" for row in expected]


@pytest.mark.parametrize(("least", "size"), [(2, 3), (3, 3), (4, 0)])
def test_a_gang_gets_as_many_pods_as_fit_if_that_is_enough(least, size):
    script = Scripted(nodes(2, 1))
    assert script.ask(start_last, *gang("a", 1, 1, 1, 1, least=least)) == bool(size)
    assert len(script.placed()) == size


@pytest.mark.parametrize(("cpus", "starts"), [((8,), False), ((8, 1), True)])
def test_unequal_pods_that_need_a_node_each_do_not_share_one(cpus, starts):
    script = Scripted(nodes(*cpus), plugins=["OnePodPerNode"])
    assert script.ask(start_last, *gang("a", 1, 2, **APART)) == starts
    assert script.placed() == ({"a-0": "n1", "a-1": "n0"} if starts else {})


def test_a_held_job_does_not_start_or_grow_beyond_its_limit():
    def fill(plan, jobs):
        plan.hold([0, 1, 2], "quota", [1, 2, 0])
        return plan.waiting.tolist(), plan.fill(plan.order), plan.sizes.tolist()

    pods = [*gang("a", 1, 1), *gang("b", 1, 1, 1, least=1), pod("c"), pod("d")]
    assert Scripted(nodes(16)).ask(fill, *pods) == ([False, True, False, True], [1, 3], [0, 2, 0, 1])


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ({"nodes": ["n0", "n9"]}, "there is no node 'n9'"),
        ({"nodes": [0, 2]}, "there is no node 2"),
        ({"nodes": [0, -1]}, "there is no node -1"),
        ({"nodes": [0], "size": 2}, "1 nodes are given for 2 pods"),
        ({"nodes": [1, 1]}, r"1 of 2 pods fit \(Insufficient cpu\)"),
        ({"size": 3}, "size 3 is not in its range 2 to 2"),
    ],
)
def test_an_impossible_plan_gives_the_reason(keys, problem):
    with pytest.raises(PluginError, match=problem):
        Scripted(nodes(4, 3)).ask(lambda plan, jobs: plan.run(0, **keys), *gang("a", 2, 2))


def test_a_job_that_is_suspended_and_started_again_is_not_disturbed():
    def both(plan, jobs):
        plan.suspend(0)
        return plan.start(0)

    script = Scripted(nodes(1, 4), pod("a", 1, "n1"))
    assert script.ask(both, pod("b"))
    assert script.placed() == {"a": "n1"}


def test_capacity_that_is_promised_to_a_job_is_not_free_while_its_victim_terminates():
    options = {"runtime": {"stop_container": "10s"}}
    script = Scripted(nodes(4), pod("a", 4, "n0"), options=options)
    assert script.ask(lambda plan, jobs: plan.start(1, victims=[0]), pod("b", 3))
    assert script.placed() == {}
    assert script.ask(lambda plan, jobs: plan.room(len(jobs) - 1).tolist(), pod("c")) == [1]


def test_the_scores_choose_the_node_of_a_job_that_displaces_nothing():
    """The plan finds room on the tightest node, but the default profile prefers the emptiest."""

    def start(plan, jobs):
        return plan.start(0), plan.nodes(0).tolist()

    script = Scripted(nodes(1, 8))
    assert script.ask(start, pod("a")) == (True, [0])
    assert script.placed() == {"a": "n1"}


def shared_gpus(*running, count=1, gpus=1):
    return Scripted(nodes(*[8] * count, gpus=gpus), *running, plugins=["GpuShare"])


def test_a_suspension_frees_the_share_of_a_device():
    def rooms(plan, jobs):
        before = plan.room(2).tolist()
        plan.suspend(0)
        return before, plan.room(2).tolist()

    script = shared_gpus(gpus=2)
    script.ask(lambda plan, jobs: plan.fill(plan.order), pod("a", gpu_milli=600), pod("b", gpu_milli=600))
    assert script.ask(rooms, pod("c", gpu_milli=800)) == ([0], [1])


def test_a_migrating_job_may_use_the_device_that_it_leaves():
    def migrate(plan, jobs):
        return plan.start(0, among=[1, 0, 1]), plan.nodes(0).tolist()

    script = shared_gpus(count=3)
    script.ask(lambda plan, jobs: plan.run(0, nodes=[0, 1]), *gang("a", 1, 1, gpu_milli=600))
    assert script.ask(migrate, pod("b")) == (True, [0, 2])


def test_a_shortage_counts_the_device_of_a_suspended_job():
    def replace(plan, jobs):
        plan.suspend(0)
        plan.run(1)

    script = shared_gpus()
    script.ask(start_last, pod("a", gpu_milli=600))
    with pytest.raises(PluginError, match="1 of 2 pods fit"):
        script.ask(replace, *gang("b", 1, 1, gpu_milli=600))


def test_a_gang_of_unequal_pods_stops_at_the_first_that_does_not_fit():
    script = Scripted(nodes(4))
    assert script.ask(lambda plan, jobs: (plan.start(0), plan.sizes[0]), *gang("a", 1, 9, 1, least=1)) == (True, 1)


@pytest.mark.parametrize(("head_of_line", "started"), [(True, []), (False, [2])])
def test_a_stalled_job_blocks_the_head_of_the_line(head_of_line, started):
    script = Scripted(nodes(4), pod("a", 1, "n0", host_ports=[80]))
    script.ask(start_last, pod("b", host_ports=[80]))
    assert script.ask(lambda plan, jobs: plan.fill(plan.order, head_of_line=head_of_line), pod("c")) == started


def test_a_victim_stays_if_a_later_preemption_leaves_room_for_it():
    """The first new job displaces b. The second displaces a, and needs only two of its three CPUs."""
    script = Scripted(nodes(4), pod("a", 3, "n0"), pod("b", 1, "n0"))
    script.ask(lambda plan, jobs: plan.fill([2, 3, 0, 1], preempt=True), pod("x", 1), pod("y", 2))
    assert list(script.placed()) == ["b", "x", "y"]


def test_a_job_that_a_disruption_budget_protects_is_displaced_last():
    budget = """
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: {name: b}
    spec: {minAvailable: 1, selector: {matchLabels: {app: b}}}
    """
    script = Scripted(nodes(3), *(pod(name, 1, "n0", labels={"app": name}) for name in "abc"))
    script.cluster.apply(dedent(budget))
    assert script.ask(lambda plan, jobs: plan.outranked(3).tolist(), pod("d", priority=1)) == [2, 0, 1]


def test_filters_judge_a_node_without_the_jobs_that_the_plan_suspends():
    def replace(plan, jobs):
        before = plan.start(1, among=[True])
        plan.suspend(0)
        return before, plan.start(1, among=[True])

    script = Scripted(nodes(4), pod("a", 1, "n0", host_ports=[80]))
    assert script.ask(replace, pod("b", host_ports=[80])) == (False, True)
    assert script.placed() == {"b": "n0"}


def test_returned_sizes_suspend_and_start_jobs_but_leave_the_held_ones():
    def sizes(plan, jobs):
        plan.hold(3, "quota")
        return np.array([0, 1, 2, 1])

    script = Scripted(nodes(8), pod("a", 1, "n0"), pod("b", 1, "n0"), returns=True)
    script.ask(sizes, *gang("c", 1, 1, 1, least=1), pod("d"))
    assert list(script.placed()) == ["b", "c-0", "c-1"]


def test_returned_sizes_place_the_jobs_with_gpus_first():
    """Placed first, the other job would take the smaller node, which has the only GPU."""
    script = Scripted([make_node("n0", cpu=2, gpus=1), make_node("n1", cpu=4)], returns=True)
    script.ask(lambda plan, jobs: ~jobs.running, pod("a", 2), pod("b", 1, gpu_milli=1000))
    assert script.placed() == {"a": "n1", "b": "n0"}


def test_a_job_that_never_preempts_does_not_keep_an_equal_one_from_it():
    script = Scripted(nodes(1), pod("low", on="n0", priority=0))
    waiting = pod("a", priority=5, preemptionPolicy="Never"), pod("b", priority=5)
    assert script.ask(lambda plan, jobs: jobs.pod(*plan.fill(plan.order)).name, *waiting) == "b"


def test_a_gang_may_fit_if_its_small_pod_is_enough_to_start():
    def ask(plan, jobs):
        return plan.may_fit_on_nodes(np.arange(2)).tolist(), plan.fill(plan.order)

    assert Scripted(nodes(2)).ask(ask, *gang("a", 3, 4), *gang("b", 1, 9, least=1)) == ([False, True], [1])


def test_jobs_that_arrive_before_the_first_node_count_as_changed():
    script = Scripted([], pod("a"))
    assert script.ask(lambda plan, jobs: jobs.changed.tolist(), *nodes(1)) == [0]


@pytest.mark.parametrize("preempt", [False, True])
def test_a_row_that_an_order_repeats_starts_once(preempt):
    def fill(plan, jobs):
        return plan.fill([0, 0, 1], preempt=preempt, count=2)

    assert Scripted(nodes(4)).ask(fill, pod("a", cpu=1), pod("b", cpu=1)) == [0, 1]


@pytest.mark.parametrize("head_of_line", [False, True])
@pytest.mark.parametrize("held", [0, 1, 2])
def test_a_held_job_blocks_no_queue(held, head_of_line):
    def hold_and_fill(plan, jobs):
        plan.hold(held, "not yet")
        return plan.fill(np.arange(3), head_of_line=head_of_line), plan.blocked

    started, blocked = Scripted(nodes(8)).ask(hold_and_fill, pod("a"), pod("b"), pod("c"))
    assert started == [row for row in range(3) if row != held]
    assert blocked is None
