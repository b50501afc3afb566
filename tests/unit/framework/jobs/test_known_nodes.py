"""A plan trusts its own counts only if each condition for that holds."""

import numpy as np
import pytest

from ksched.framework.jobs.basis import PATIENCE
from ksched.framework.jobs.capacity import needs_other_filters
from ksched.objects.wellknown import ESTIMATED_RUN, QUEUE_LABEL, TENANT_LABEL, USER_LABEL
from ksched.sim import SECOND
from ksched.tables import PodView
from ksched_plugins.kubernetes.node_resources_fit import NodeResourcesFit
from tests.unit.framework.build import filtering
from tests.unit.framework.jobs.bench import Bench, Preemption, policy
from tests.unit.framework.jobs.scripted import gang, nodes, pod

APART = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "a"}}}
AVOIDS = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [APART]}}
SPREADS = [APART | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]


@pytest.mark.parametrize(
    "fields", [{}, {"affinity": AVOIDS}, {"topologySpreadConstraints": SPREADS}, {"host_ports": [80]}]
)
def test_any_rule_about_other_pods_needs_the_filters(fields):
    assert needs_other_filters(PodView(pod("p", **fields))) == bool(fields)


@pytest.mark.parametrize(
    ("cpus", "running", "plugins", "knows_nodes"),
    [
        ((4,), {}, [], True),
        ((4, 4), {}, [], False),
        ((4,), {"gpu_milli": 500}, [], False),
        ((4,), {"affinity": AVOIDS}, [], False),
        ((4,), {}, [filtering(lambda pod, nodes: nodes.names != "")], False),
    ],
)
def test_nodes_are_known_only_without_a_choice_and_without_other_rules(cpus, running, plugins, knows_nodes):
    bench = Bench(nodes(*cpus, gpus=1), NodeResourcesFit, *plugins)
    bench.submit(pod("running", on="n0", **running), pod("p"))
    assert bench.plan().knows_nodes == knows_nodes


@pytest.mark.parametrize(("blocked", "starts"), [("n0", True), ("n1", False)])
@pytest.mark.parametrize("cpus", [[1], [2, 1]])
def test_the_filters_confirm_the_nodes_that_a_policy_names(cpus, blocked, starts):
    bench = Bench(nodes(4, 4), NodeResourcesFit, filtering(lambda pod, nodes: nodes.names != blocked))
    bench.submit(*gang("g", *cpus))
    assert bench.plan().start(0, among=[0, len(cpus)]) == starts


@pytest.mark.parametrize(("milli", "starts"), [(400, True), (500, True), (600, False)])
def test_shares_need_room_on_single_devices(milli, starts):
    """The two GPUs have 1,000 and 400 milli left."""
    bench = Bench(nodes(8, gpus=2), NodeResourcesFit)
    bench.submit(pod("running", on="n0", gpu_milli=600))
    bench.submit(*gang("g", 1, 1, gpu_milli=milli))
    assert bench.plan().start(1, among=[2]) == starts


@pytest.mark.parametrize(
    ("labels", "owner"),
    [
        ({USER_LABEL: "u"}, "u"),
        ({USER_LABEL: "u", TENANT_LABEL: "t"}, "t"),
        ({TENANT_LABEL: "t", QUEUE_LABEL: "q"}, "q"),
    ],
)
def test_the_owner_is_the_queue_or_the_tenant_or_the_user(labels, owner):
    bench = Bench(nodes(4))
    bench.submit(pod("p", labels=labels))
    assert list(bench.jobs().groups("owner")[0]) == [owner]


def test_a_stopped_pod_counts_as_gone_for_a_limited_time():
    bench = Bench(nodes(4), NodeResourcesFit)
    job = bench.submit(pod("stopped", 4, on="n0"))
    bench.submit(pod("p", 4))
    bench.wait(1)
    bench.planner.leave(job, job.template, bench.now)
    bench.wait(PATIENCE / SECOND - 1)
    plan = bench.plan()
    assert (plan.knows_nodes, plan.start(0)) == (False, True)
    bench.wait(1)
    plan = bench.plan()
    assert (plan.knows_nodes, plan.start(0)) == (True, False)


@pytest.mark.parametrize(
    ("cpus", "requests", "is_equivalent"), [((4,), (1, 2), True), ((4, 4), (1, 1), True), ((4, 4), (1, 2), False)]
)
def test_nodes_are_equivalent_if_there_is_one_node_or_one_shape(cpus, requests, is_equivalent):
    bench = Bench(nodes(*cpus))
    bench.submit(*(pod(f"p{number}", cpu) for number, cpu in enumerate(requests)))
    assert bench.plan().planner.has_equivalent_nodes == is_equivalent


def test_a_plan_is_outdated_once_the_nodes_have_other_pods():
    bench = Bench(nodes(4))
    job = bench.submit(pod("p"))
    bench.plan()
    assert not bench.planner.is_outdated()
    bench.bind(job, job.template, "n0")
    assert bench.planner.is_outdated()


def test_only_the_first_ten_warnings_are_kept():
    bench = Bench(nodes(4))
    bench.submit(pod("p"))
    plan = bench.plan()
    for number in range(12):
        plan.warn(str(number))
    assert len(bench.planner.warnings) == 10


@pytest.mark.parametrize(
    ("priorities", "preempts"),
    [([(1, True), (0, True)], True), ([(1, True), (1, True)], False), ([(0, True), (1, False)], False)],
)
def test_preemption_matters_once_a_job_that_may_use_it_outranks_another(priorities, preempts):
    for plugins in ([Preemption], []):
        store = Bench(nodes(4), *plugins).store
        for priority in priorities:
            store.note_priority(*priority)
        assert store.preempts_by_priority == (preempts and bool(plugins))


@pytest.mark.parametrize(("wanted_s", "wake_ns"), [(0.1 + 0.2, 300_000_000), (1.1e-6, 2000), (1e-9, 1000)])
def test_a_policy_is_woken_at_a_whole_microsecond_in_the_future(wanted_s, wake_ns):
    bench = Bench(nodes(4))
    bench.submit(pod("p"))
    plan = bench.plan()
    plan.wake_at(wanted_s)
    assert plan.wake_ns == wake_ns


@pytest.mark.parametrize(("ran_s", "work_s"), [(4, 6), (10, 10), (12, 10)])
def test_a_stopped_job_has_its_remaining_work_unless_it_has_overrun(ran_s, work_s):
    bench = Bench(nodes(4))
    estimated = pod("p", annotations={ESTIMATED_RUN: "10"})
    job = bench.submit(estimated)
    bench.bind(job, job.template, "n0")
    bench.wait(ran_s)
    bench.end(job, interrupted=True)
    bench.submit(estimated)
    bench.plan()
    assert job.row.work_s == work_s


@pytest.mark.parametrize("rows", [[0, -1], [[0, 1]]])
def test_an_array_that_lists_no_rows_is_refused(rows):
    bench = Bench(nodes(4))
    bench.submit(pod("a"), pod("b"))
    with pytest.raises(ValueError, match="expected rows"):
        bench.plan().fill(np.array(rows, dtype=np.intp))


@pytest.mark.parametrize(
    ("cpus", "least", "reason"),
    [([2, 2], 2, "waiting for free"), ([2, 3], 2, "even in an empty cluster"), ([2], 2, "1 of the 2 pods")],
)
def test_a_job_that_exactly_fits_the_empty_cluster_only_waits_for_its_turn(cpus, least, reason):
    bench = Bench(nodes(4))
    job = bench.submit(*gang("g", *cpus, least=least))
    bench.plan()
    assert bench.planner.reason_to_wait(0, job.shapes, job.min_size)[1].startswith(reason)


def test_a_hold_is_reported_once_and_so_is_its_end_but_a_running_job_is_not():
    bench = Bench(nodes(4))
    bench.submit(pod("running", on="n0"))
    job = bench.submit(pod("held"))
    for is_held, reports in ((True, [(1, 1)]), (True, []), (False, [(1, 0)]), (False, [])):
        plan = bench.plan()
        if is_held:
            plan.hold(1, "not yet")
        assert bench.planner.newly_waiting(plan) == reports
        job.row.reported = int(is_held)
        bench.store.columns.update(job.row)


def test_one_policy_of_several_is_enough_to_log_completed_jobs():
    policies = [policy("Admit", job_stage="admit"), policy("Learn", reads_completed_jobs=True)]
    assert Bench(nodes(4), policies=policies).store.completions is not None
