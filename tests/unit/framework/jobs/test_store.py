"""Pods become jobs, and the rows of the job table follow them."""

from math import inf
from random import Random

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.framework.jobs import store as store_module
from ksched.framework.jobs.states import STARTING
from ksched.framework.jobs.store import Start
from ksched.framework.jobs.table import JobTable
from ksched.objects import ObjectMeta, Pod
from ksched.objects.apis.pod_groups import gang_of
from ksched.objects.scaling import SCALING, SUBMITTED_SIZE, WORKER_OF
from ksched.objects.wellknown import ESTIMATED_RUN
from ksched.sim import SECOND
from ksched.tables import PodView
from ksched.tables.unknown_names import noting_unknown_names
from tests.unit.framework.jobs.bench import Bench, policy
from tests.unit.framework.jobs.scripted import gang, nodes, pod

INDEX = "batch.kubernetes.io/job-completion-index"


def values(jobs, *names):
    return [jobs.gather(name).tolist() for name in names]


def logging_bench():
    return Bench(nodes(64), policies=[policy(reads_completed_jobs=True)])


@pytest.mark.parametrize("seed", range(3))
def test_columns_follow_jobs_that_arrive_run_stop_and_return(seed):
    rng, bench, known, done = Random(seed), logging_bench(), {}, []
    for number in range(70):
        name, action = rng.choice([*known, None]), rng.choice(["arrive", "run", "run", "interrupt", "end"])
        if name is None or action == "arrive":
            name, cpu, count = f"j{number}", rng.randint(1, 3), rng.randint(1, 3)
            least, priority = rng.randint(1, count + 1), rng.randint(-1, 1)
            known[name] = {
                "id": bench.store.next_id,
                "cpu": cpu,
                "pods": count,
                "min_size": least,
                "priority": priority,
            }
            known[name] |= {
                "submit_s": bench.now / SECOND,
                "size": 0,
                "ran_s": 0,
                "service": 0,
                "calls": 5,
                "job": None,
            }
        own = known[name]
        if own["job"] is None:
            pods = gang(name, *[own["cpu"]] * own["pods"], least=own["min_size"], priority=own["priority"])
            own["job"] = bench.submit(*pods)
        elif action == "run" and own["size"] < own["pods"]:
            bench.bind(own["job"], own["job"].held_back()[0], "n0")
            own["size"] += 1
        elif action == "interrupt":
            bench.end(own["job"], interrupted=True)
            own |= {"job": None, "size": 0}
        else:
            bench.end(own["job"], succeeded=True)
            done.append(known.pop(name) | {"end_s": bench.now / SECOND})
        bench.wait(seconds := rng.choice([0, 0.5, 3]))
        for each in known.values():
            each["ran_s"] += seconds * (each["size"] > 0)
            each["service"] += seconds * each["size"] * each["cpu"]

        plan, jobs = bench.planner.plan(bench.now)
        listed = [each for each in known.values() if each["job"]]
        for column in ("id", "pods", "min_size", "priority", "submit_s", "size", "ran_s", "service"):
            assert getattr(jobs, column).tolist() == [each[column] for each in listed], column
        assert values(jobs, "done_s", "max_size", "admitted") == values(jobs, "ran_s", "pods", "size")
        assert plan.waiting.tolist() == [max(each["size"] + 1, each["min_size"]) <= each["pods"] for each in listed]
        assert plan.order.tolist() == sorted(range(len(listed)), key=lambda row: -listed[row]["priority"])
        if listed:
            assert jobs.changed.tolist() == [row for row, each in enumerate(listed) if each is own]
            assert not (jobs.stalled | jobs.elastic).any()
            calls = jobs.columns.read_own("calls", 5)
            assert calls.tolist() == [each["calls"] for each in listed]
            jobs.columns.write_own("calls", calls + 1)
        for each in listed:
            each["calls"] += 1
    completed = jobs.completed
    assert len(completed) == len(done) > 5
    for column, key in {"id": "id", "run_s": "ran_s", "submit_s": "submit_s", "end_s": "end_s", "pods": "pods"}.items():
        assert getattr(completed, column).tolist() == [each[key] for each in done]
    assert completed.request("cpu").tolist() == [1000 * each["cpu"] for each in done]


def test_the_log_of_completed_jobs_grows_and_is_read_only():
    bench = logging_bench()
    for number in range(40):
        keys = {"labels": {"ksched.dev/user": "ab"[number % 2]}, "annotations": {"ksched.dev/requested-run-s": "7"}}
        bench.end(bench.submit(pod(f"p{number}", **keys)), succeeded=True)
    completed = bench.jobs().completed
    users, codes = completed.groups("user")
    assert (users, codes.tolist(), completed.id.tolist()) == (["a", "b"], [0, 1] * 20, list(range(40)))
    assert (completed.requested_s.tolist(), completed.request("example.com/x").tolist()) == ([7] * 40, [0] * 40)
    assert not completed.id.flags.writeable
    with pytest.raises(PluginError, match="kept only on request"):
        len(Bench(nodes(1)).jobs().completed)


def test_only_a_job_whose_pods_have_succeeded_has_completed():
    bench = logging_bench()
    jobs = [bench.submit(pod(name)) for name in "abc"]
    bench.store.mark_succeeded("default/b")
    bench.store.mark_succeeded("default/d")
    for job in (*jobs, bench.submit(pod("d"))):
        bench.end(job)
    assert bench.jobs().completed.id.tolist() == [1]


@pytest.mark.parametrize(("replaced", "completed"), [([], []), ([0], []), ([1, 0], [3]), ([0, 0, 1, 2], [3])])
def test_a_gang_completes_only_if_each_lost_pod_has_been_replaced(replaced, completed):
    def member(name, index):
        return PodView(pod(name, annotations={"ksched.dev/gang": "a", INDEX: str(index)}))

    bench = logging_bench()
    pods = [member(f"a{index}", index) for index in range(3)]
    for view in pods:
        bench.store.add(view, 0)
    for lost in pods[:2]:
        bench.remove(lost.uid, interrupted=True)
    for index in replaced:
        bench.store.add(new := member("new", index), 0)
        bench.remove(new.uid, interrupted=False, succeeded=True)
    bench.remove(pods[2].uid, interrupted=False, succeeded=True)
    assert bench.jobs().completed.pods.tolist() == completed


def test_a_job_that_completes_while_it_runs_has_all_its_time():
    bench = logging_bench()
    bench.wait(3)
    job = bench.submit(pod("a", None, "n0"))
    bench.wait(2.5)
    assert values(bench.jobs(), "ran_s", "service") == [[2.5], [0]]
    bench.end(job, succeeded=True)
    assert bench.jobs().completed.run_s.tolist() == [2.5]
    assert not job.template.spec.node_name


TEXTS = [{}, {"user": "u"}, {"user": "u", "tenant": "t"}, {"user": "v", "tenant": "t", "queue": "q"}, {"model": "m"}]


@pytest.mark.parametrize("first", range(len(TEXTS)))
def test_text_columns_do_not_depend_on_which_job_came_first(first):
    bench, texts = Bench(nodes(1)), [TEXTS[first], *TEXTS, *TEXTS]
    for number, own in enumerate(texts):
        named = {f"ksched.dev/{key}": text for key, text in own.items()}
        bench.submit(pod(f"p{number}", **{"annotations" if "model" in own else "labels": named}))
    jobs = bench.jobs()
    for column in ("user", "tenant", "queue", "model"):
        names, codes = jobs.groups(column)
        assert getattr(jobs, column).tolist() == [own.get(column, "") for own in texts] == [names[n] for n in codes]
        assert codes.flags.writeable
    assert jobs.owner.tolist()[1:6] == ["", "u", "t", "q", ""]


def test_columns_are_read_only_and_keep_their_values():
    bench = Bench(nodes(4))
    job = bench.submit(pod("a", annotations={"ksched.dev/deadline-s": "9"}), pod("b"))
    jobs = bench.jobs()
    for name in ("size", "deadline_s", "ran_s", "user", "running", "left_s"):
        assert not getattr(jobs, name).flags.writeable
    assert bench.plan().waiting.flags.writeable
    bench.bind(job, job.template, "n0")
    assert (bench.jobs().size.tolist(), jobs.size.tolist(), jobs.deadline_s.tolist()) == ([0, 1], [0, 0], [9, inf])
    assert "priority" in JobTable.priority.__doc__
    assert "above 0" in JobTable.running.__doc__


@pytest.mark.parametrize(("seconds", "notes"), [([], []), (["5", "6"], []), (["5", None, "6"], ["estimated_run_s"])])
def test_reading_what_is_unknown_is_noted(seconds, notes):
    bench = Bench(nodes(1))
    for number, time in enumerate(seconds):
        bench.submit(pod(f"p{number}", annotations={"ksched.dev/requested-run-s": time} if time else {}))
    with noting_unknown_names() as noted:
        jobs = bench.jobs()
        assert len(jobs.estimate_s) == len(seconds)
        assert (jobs.request("pods").tolist(), jobs.request("x").tolist()) == ([1] * len(seconds), [0] * len(seconds))
    assert [name for _, name in noted] == [*notes, "x"]


def test_a_job_has_the_mean_request_of_its_pods_and_counts_gpus_of_any_kind():
    bench = Bench(nodes(1))
    bench.submit(*gang("a", 1, 2, 6), pod("b", gpu_milli=250), pod("c", requests={"nvidia.com/gpu": 2}))
    jobs = bench.jobs()
    assert (jobs.request("cpu").tolist(), jobs.gpus.tolist()) == ([3000, 1000, 1000], [0, 0.25, 2])
    assert [member.name for member in jobs.members(0)] == ["a-0", "a-1", "a-2"]


def test_replicas_without_an_index_are_jobs_of_their_own_until_one_replaces_another():
    bench, same = Bench(nodes(1)), {"annotations": {"ksched.dev/workload": "web"}}
    first, second = bench.submit(pod("a", **same)), bench.submit(pod("b", **same))
    bench.end(first, interrupted=True)
    assert (bench.jobs().id.tolist(), second.id) == ([1], 1)
    assert bench.submit(pod("c", **same)) is first
    assert bench.jobs().id.tolist() == [0, 1]
    assert bench.jobs().rows_of([1, 2]).tolist() == [1]


def test_only_the_latest_interrupted_jobs_are_remembered(monkeypatch):
    monkeypatch.setattr(store_module, "_MAX_ABSENT", 2)
    bench = Bench(nodes(1))
    for name in "abc":
        bench.end(bench.submit(pod(name)), interrupted=True)
        bench.wait(1)
    assert [bench.submit(pod(name)).id for name in "abc"] == [3, 1, 2]
    bench.wait(1)
    bench.end(bench.submit(pod("d")), interrupted=True)
    assert bench.jobs().id.tolist() == [1, 2, 3]


def test_hidden_jobs_return_to_their_rows_unless_they_have_ended():
    bench = Bench(nodes(4))
    a, b, _ = (bench.submit(pod(name)) for name in "abc")
    bench.wait(1)
    bench.store.hide([a, b])
    assert bench.jobs().id.tolist() == [2]
    bench.bind(a, a.template, "n0")
    bench.end(b)
    assert bench.jobs().id.tolist() == [2]
    bench.store.hide([a, b], undo=True)
    assert values(bench.jobs(), "id", "size") == [[0, 2], [1, 0]]


def test_admitted_pods_count_once_they_have_a_node_and_starting_ones_at_once():
    bench = Bench(nodes(4, 4))
    job = bench.submit(*gang("a", 1, 1, 1, 1, least=1))
    first, second, *others = job.pods.values()
    job.queued = dict.fromkeys([first.uid, second.uid])
    bench.table.add_pod(first, "n1")
    plan, jobs = bench.planner.plan(0)
    assert values(jobs, "size", "admitted", "stalled") == [[1], [2], [True]]
    assert (job.held_back(), plan.size_limits.tolist(), plan.waiting.tolist()) == (others, [1], [False])
    assert plan.start(0, 2) is False
    bench.remove(second.uid, interrupted=False)
    job.start = Start(["n0", "n0"], job.shapes[:2], None, False, 0)
    bench.planner.store.states.move(job, STARTING)
    plan, jobs = bench.planner.plan(0)
    assert values(jobs, "size", "admitted", "stalled", "pods") == [[3], [1], [False], [4]]
    assert (jobs.nodes(0).tolist(), plan.room(0).tolist(), bench.store.stalled) == ([1, 0, 0], [2, 3], set())


def test_the_placed_pods_of_a_gang_come_first_among_its_shapes():
    bench = Bench(nodes(5))
    job = bench.submit(*gang("a", 1, 3, least=1))
    bench.bind(job, job.held_back()[1], "n0")
    plan = bench.plan()
    plan.suspend(0)
    assert plan.free[1].tolist() == [5000]


def test_a_removed_node_leaves_the_placement_of_a_job():
    bench = Bench(nodes(1, 2, 3))
    bench.submit(*gang("a", 1, 1, on=["n0", "n2"]))
    assert bench.jobs().nodes(0).tolist() == [0, 2]
    bench.table.remove_node("n0")
    plan, jobs = bench.planner.plan(0)
    last = bench.table.index["n2"]
    assert jobs.nodes(0).tolist() == plan.nodes(0).tolist() == [last]
    assert (plan.start(0), plan.start(0, among=[True, True]), plan.changes) == (True, True, {})
    plan.suspend(0)
    assert sorted(plan.room(0).tolist()) == [2, 3]
    assert plan.start(0, among=[True, True])
    assert plan.changes[0].stops
    assert plan.nodes(0).tolist() == [1 - last] * 2


def elastic(*, can_grow=True, count=4, **declares):
    bench = Bench(nodes(16), policies=[policy(**declares)])
    bench.store.can_grow = can_grow
    annotations = {"ksched.dev/gang": "a", "ksched.dev/gang-min": "2", SCALING: "0.5:0.75,2:1.5", SUBMITTED_SIZE: "4"}
    return bench, bench.submit(*(pod(f"a-{number}", annotations=annotations) for number in range(count)))


@pytest.mark.parametrize(
    ("keys", "pods", "max_size", "speeds"),
    [
        ({}, 4, 8, [0.75, 1, 1.25]),
        ({"count": 2}, 4, 8, [0.75, 1, 1.25]),
        ({"count": 1}, 1, 2, [1.5] * 3),
        ({"count": 2, "has_quotas": True}, 2, 4, [1, 1.5, 1.5]),
        ({"count": 2, "job_stage": "admit"}, 2, 4, [1, 1.5, 1.5]),
        ({"can_grow": False}, 4, 4, [0.5, 1, 1]),
    ],
    ids=str,
)
def test_the_range_and_the_speeds_of_an_elastic_job(keys, pods, max_size, speeds):
    jobs = elastic(**keys)[0].jobs()
    assert values(jobs, "min_size", "pods", "max_size", "elastic") == [[2], [pods], [max_size], [max_size > pods]]
    assert [jobs.speedup(0, size) for size in (2, 4, 6)] == speeds


def test_a_job_that_makes_no_progress_at_its_size_still_uses_time():
    bench = Bench(nodes(1))
    bench.store.can_grow = True
    job = bench.submit(pod("a", 1, "n0", annotations={SCALING: "1:0,2:1"}))
    bench.wait(2)
    bench.store.dirty[job] = None
    assert values(bench.jobs(), "ran_s", "service", "done_s") == [[2], [2], [0]]


def test_workers_add_to_the_size_and_the_speed_but_not_to_the_submitted_pods():
    bench, job = elastic(reads_completed_jobs=True)
    for own in job.held_back():
        bench.bind(job, own, "n0")
    bench.wait(2)
    plan = bench.plan()
    assert (plan.start(0, 6), plan.changes[0].stops, plan.room(0).tolist()) == (True, True, [10])
    assert not bench.store.has_workers
    for name in "xy":
        bench.store.add(worker := PodView(pod(name, annotations={WORKER_OF: "0"})), bench.now, job)
        bench.bind(job, worker, "n0")
    bench.wait(4)
    found = values(bench.jobs(), "size", "pods", "ran_s", "done_s", "service")
    assert (found, job.own, bench.store.has_workers) == ([[6], [4], [6], [2 + 4 * 1.25], [2 * 4 + 4 * 6]], 4, True)
    bench.remove("default/a-0", "default/a-1", "default/a-2", "default/a-3", interrupted=False, succeeded=True)
    bench.remove("default/x", "default/y", interrupted=True)
    assert (bench.jobs().completed.pods.tolist(), bench.store.by_key) == ([4], {})


@pytest.mark.parametrize(
    ("every", "runs", "done"),
    [(0, [12, 7], [7, 11]), (0, [1, 0], [-2, -2]), (4, [12, 9], [5, 9]), (4, [5, 6], [-2, 1]), (4, [7, 1], [1, 1])],
)
def test_a_stopped_job_falls_back_to_its_saved_work_less_the_overhead(every, runs, done):
    """A first start costs 2 s and a resumption 3 s."""
    bench, found = Bench(nodes(1)), []
    bench.store.start_overhead_s = 2
    bench.wait(10)
    job = bench.submit(pod("a", 1, "n0"))
    for seconds in runs:
        bench.wait(seconds)
        bench.store.charge_restart(job, bench.now, 3, every)
        bench.store.dirty[job] = None
        found.append(bench.jobs().done_s[0])
    assert found == pytest.approx(done)


def test_required_labels_pass_to_replacements_until_they_are_lifted():
    bench = Bench(nodes(1, 2, 3))
    job = bench.submit(*gang("a", 1, 1))
    plan, jobs = bench.planner.plan(0)
    plan.require_labels(0, {uid: [("kubernetes.io/hostname", "n1")] for uid in job.pods})
    bench.end(job, interrupted=True)
    assert bench.capacity.required_labels == {}
    bench.submit(*gang("a", 1, 1))
    plan, jobs = bench.planner.plan(0)
    assert plan.room(0).tolist() == [0, 2, 0]
    plan.require_labels(0, {"default/a-0": [("kubernetes.io/hostname", "n0")]})
    assert not plan.start(0, among=[2, 0, 0])
    assert (plan.start(0), plan.nodes(0).tolist()) == (True, [0, 1])
    plan, jobs = bench.planner.plan(0)
    plan.require_labels(0, dict.fromkeys(job.pods, ()))
    assert (plan.room(0).tolist(), bench.capacity.required_labels) == ([1, 2, 3], {})
    assert bench.capacity.shape_of(jobs.pod(0)) == jobs.shape[0]


def test_successors_add_up_their_pods_and_count_the_dependencies():
    bench = Bench(nodes(1))
    assert bench.jobs().dependency_count == 0
    for estimate_s, pods, sources in ((0.5, 2, "ab"), (0.25, 3, "a")):
        metadata = ObjectMeta(name="c", namespace="default", uid="c", annotations={ESTIMATED_RUN: str(estimate_s)})
        bench.store.graph.hold("c", PodView(Pod(metadata=metadata)), pods, dict.fromkeys(sources, 0.0))
    jobs = bench.jobs()
    assert [jobs.successors(name) for name in "abc"] == [(("c", 0.5, 5),), (("c", 0.5, 5),), ()]
    assert jobs.dependency_count == 3


def test_speeds_on_nodes_are_1_without_a_table():
    bench = Bench(nodes(1, 2))
    bench.submit(pod("a"))
    assert bench.jobs().speed_on(0, 1) == 1
    assert bench.jobs().run_times().tolist() == [[np.inf, np.inf]]


def test_the_pod_group_decides_the_least_size_of_a_gang():
    bench = Bench(nodes(1))
    group = gang_of("a", 2)
    bench.framework.objects.put(group.replaced(metadata=group.metadata.replaced(namespace="default")))
    bench.submit(*(pod(name, schedulingGroup={"podGroupName": "a"}) for name in "xyz"))
    assert values(bench.jobs(), "min_size", "pods") == [[2], [3]]


def test_a_job_is_reported_again_when_it_gains_a_pod():
    bench = Bench(nodes(1))
    first, second = gang("a", 1, 1)
    bench.submit(first).row.reported = 3
    assert bench.submit(second).row.reported == -1
