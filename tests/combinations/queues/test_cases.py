"""Small schedules whose times follow from the definitions."""

import pandas as pd
import pytest

import ksched
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from tests.combinations.paths import run
from tests.combinations.scenario import US, Job, Node, Scenario

from .scenarios import configure

pytestmark = pytest.mark.slow

PLUGINS = """
class Rounds:
    name = "Rounds"

    def plan_jobs(self, plan, jobs, nodes):
        if plan.new_round(600):
            plan.fill(plan.order)


class Turns:
    name = "Turns"

    def plan_jobs(self, plan, jobs, nodes):
        if plan.new_round(600):
            turns = plan.memory("turns")
            plan.fill(turns.argsort(kind="stable"), preempt=True)
            turns += plan.sizes > 0


class Observer:
    name = "Observer"
    job_stage = "admit"

    def plan_jobs(self, plan, jobs, nodes):
        if "probe" in jobs.name[plan.waiting]:
            plan.record(left_s=float(jobs.left_s[jobs.name == "long"][0]))

    def pre_filter(self, cycle, pod):
        if pod.job == "probe":
            cycle.record(left_s=float(cycle.running.estimated_left_s[cycle.running.job == "long"][0]))
"""


def job(name, submit, run_time, cpu, memory_gib=1, **keys):
    return Job(name, submit, cpu, [run_time], memory_gib=memory_gib, estimate=run_time, **keys)


def node(name, cpu, memory_gib=16, **keys):
    return Node(name, cpu, "r0", memory_gib=memory_gib, **keys)


def case(features, nodes, jobs):
    scenario = Scenario(0, tuple(features.split()), nodes, jobs, files={"mine.py": PLUGINS})
    configure(scenario)
    return scenario


def tables(scenario, folder):
    (spec,) = make_plan(load_experiment(scenario.write(folder))).selected
    return run(spec).tables


def starts(scenario, folder):
    """Return the times at which each job got a node."""
    times = {}
    for pod in tables(scenario, folder)["pods"].to_pylist():
        times.setdefault(pod["job"], []).append(pod["t_scheduled_us"] / US)
    return times


def test_a_later_job_does_not_take_the_node_of_a_conservative_reservation(tmp_path):
    jobs = [job("a", 0, 400, 5), job("b", 1, 50, 4), job("c", 2, 1000, 5), job("d", 3, 50, 4), job("e", 4, 1000, 8)]
    scenario = case("conservative", [node("n0", 8), node("n1", 8)], jobs)
    assert starts(scenario, tmp_path) == {"a": [0], "b": [1], "c": [51], "d": [400], "e": [450]}


def test_easy_keeps_a_backfilled_job_off_the_reserved_device(tmp_path):
    jobs = [
        job("a", 0, 1000, 1, gpu_milli=600),
        job("b", 1, 100, 1, gpu_milli=700),
        job("head", 2, 50, 1, gpu_milli=1000),
        job("small", 3, 5000, 1, gpu_milli=300),
    ]
    scenario = case("easy shared_gpus", [node("n0", 16, gpus=2)], jobs)
    assert starts(scenario, tmp_path) == {"a": [0], "b": [1], "head": [101], "small": [3]}


@pytest.mark.parametrize(
    ("policy", "names", "expected"),
    [
        ("Fifo", "abc", {"a": [0], "b": [0], "c": [100]}),
        ("LeastAttainedService", "abc", {"a": [0], "b": [0], "c": [100]}),
        ("mine.py:Rounds", "abc", {"a": [0], "b": [0], "c": [600]}),
        ("mine.py:Rounds", "ab", {"a": [0], "b": [0]}),
    ],
)
def test_no_job_is_skipped_for_a_guessed_placement(tmp_path, policy, names, expected):
    """The plan assumes a on n1, the only node for b, but the scores put it on n0."""
    requests = {"a": (2, 1), "b": (1, 8), "c": (2, 4)}
    jobs = [job(name, 0, 100, *requests[name]) for name in names]
    scenario = case("fifo first_fit", [node("n0", 4, 4), node("n1", 2)], jobs)
    scenario.policy["filter"] = [policy]
    assert starts(scenario, tmp_path) == expected


def test_a_policy_that_keeps_accounts_sees_each_round_once(tmp_path):
    """In a second call, c would have had fewer turns than b and displace it."""
    jobs = [job("a", 0, 100, 2), job("b", 0, 100, 4), job("c", 0, 100, 4), job("d", 0, 100, 1)]
    scenario = case("fifo first_fit", [node("n0", 4), node("n1", 4)], jobs)
    scenario.policy["filter"] = ["mine.py:Turns"]
    assert starts(scenario, tmp_path) == {"a": [0], "b": [0], "c": [600], "d": [0]}


def test_a_victim_gets_its_turn_before_a_lower_ranked_job(tmp_path):
    jobs = [job("a", 0, 200, 4), job("b", 1, 300, 4), job("urgent", 5, 20, 6), job("low", 5, 1000, 4)]
    scenario = case("srt", [node("n0", 8), node("n1", 8)], jobs)
    assert starts(scenario, tmp_path) == {"a": [0], "b": [1, 5], "urgent": [5], "low": [25]}


def test_conservative_reservations_move_forward_in_order_when_a_node_joins(tmp_path):
    jobs = [job("a", 0, 500, 8), job("b", 1, 100, 6), job("c", 2, 100, 8), job("d", 3, 1000, 2)]
    scenario = case("conservative", [node("n0", 8), node("n1", 8, joins=50)], jobs)
    assert starts(scenario, tmp_path) == {"a": [0], "b": [50], "c": [150], "d": [250]}


def test_conservative_reservations_keep_their_nodes_when_another_node_leaves(tmp_path):
    nodes = [node("gone", 1, leaves=20), node("n0", 8), node("n1", 8)]
    jobs = [job("a", 0, 400, 5), job("b", 1, 50, 4), job("c", 2, 1000, 5), job("d", 3, 50, 4), job("e", 4, 1000, 8)]
    scenario = case("conservative", nodes, jobs)
    assert starts(scenario, tmp_path) == {"a": [0], "b": [1], "c": [51], "d": [400], "e": [450]}


def test_a_conservative_reservation_on_a_lost_node_is_made_again(tmp_path):
    """The gang has reserved the idle n1 and half of n0 from 100 s, and c the other half."""
    gang = Job("gang", 1, 4, [100, 100], gang_min=2, memory_gib=9, estimate=100)
    nodes = [node("n0", 8), node("n1", 4, leaves=50), node("n2", 6)]
    jobs = [job("a", 0, 100, 8), job("b", 0, 300, 6), gang, job("c", 2, 150, 4), job("d", 60, 500, 8)]
    expected = {"a": [0], "b": [0], "gang": [300, 300], "c": [100], "d": [400]}
    assert starts(case("conservative", nodes, jobs), tmp_path) == expected


@pytest.mark.parametrize(
    ("interruption", "checkpoints", "head_start"),
    [
        ("resume", [], 800),
        ("restart", [], 0),
        ("crash", [], 0),
        ("crash", [{"every": "300s"}], 600),
        ("crash", [{"every": "300s", "restart": "20s"}], 580),
    ],
)
def test_plugins_see_the_true_remaining_time_after_an_interruption(tmp_path, interruption, checkpoints, head_start):
    scenario = case("srt", [node("n0", 8), node("n1", 1)], [job("long", 0, 3000, 8), job("probe", 2000, 10, 1)])
    scenario.enable("mine.py:Observer")
    if interruption == "crash":
        crash = {"at": "800s", "for": "500s", "node_crash": {"node": "n0"}}
        scenario.configure(faults={"schedule": [crash], "checkpoints": checkpoints})
        scenario.replay["expand"] = "workloads"
    else:
        scenario.configure(on_preemption=interruption)
        scenario.jobs.append(job("short", 800, 50, 8))
    result = tables(scenario, tmp_path)
    _, last = (pod for pod in result["pods"].to_pylist() if pod["job"] == "long")
    end = last["t_finished_us"] / US
    assert end - last["t_scheduled_us"] / US == pytest.approx(3000 - head_start)
    assert result["plugin_values"]["left_s"].to_pylist() == pytest.approx([end - 2000] * 2, abs=1)


def gang(name, submit, run_time, cpu, pods):
    return Job(name, submit, cpu, [run_time] * pods, memory_gib=1, estimate=run_time, gang_min=pods)


def on(label):
    return {"placement": {"nodeSelector": {"name": label}}}


def test_easy_gathers_a_gang_on_the_node_where_it_takes_one_place_of_the_head(tmp_path):
    nodes = [node("n0", 8), node("n1", 4, labels={"name": "n1"}), node("n2", 4, labels={"name": "n2"})]
    jobs = [job("a", 0, 100, 1, **on("n1")), job("b", 0, 100, 1, **on("n2"))]
    jobs += [gang("head", 1, 50, 4, pods=3), gang("later", 2, 500, 2, pods=2)]
    times = starts(case("easy", nodes, jobs), tmp_path)
    assert (times["head"], times["later"]) == ([100] * 3, [2] * 2)


def test_easy_starts_a_gang_on_the_nodes_where_it_ends_in_time(tmp_path):
    nodes = [node("fast", 4, speed=2), node("slow", 4, speed=1, labels={"name": "slow"})]
    jobs = [job("a", 0, 100, 2, **on("slow")), gang("head", 1, 50, 4, pods=2), gang("later", 2, 150, 2, pods=2)]
    times = starts(case("easy", nodes, jobs), tmp_path)
    assert (times["head"], times["later"]) == ([100] * 2, [2] * 2)


@pytest.mark.parametrize("expand", ["workloads", "pods"])
def test_an_unequal_gang_preempts_nothing_beyond_its_plan(expand):
    """Without ``low``, the pods of ``top`` fit on n0 and n1. The scores would scatter them."""
    tasks = {
        ("low", 0, 2200, 0): [(1, 4, 2), (1, 6, 0), (3, 6, 0), (3, 2, 1)],
        ("middle", 200, 1800, 1): [(3, 4, 1), (4, 4, 2)],
        ("top", 300, 200, 2): [(4, 3, 2), (3, 2, 2), (1, 7, 1)],
    }
    rows = [(*job, number, *pod, len(pods)) for job, pods in tasks.items() for number, pod in enumerate(pods)]
    jobs = pd.DataFrame(rows, columns=["job", "submit", "run", "priority", "task", "cpu", "mem_gb", "gpu", "gang_min"])
    nodes = pd.DataFrame({"cpu": [8, 12, 12, 6], "mem_gb": [16, 16, 8, 8], "gpu": [4, 4, 0, 4]})
    nodes["name"] = ["n0", "n1", "n2", "n3"]
    result = ksched.evaluate(["Fifo"], jobs, nodes=nodes, replay={"expand": expand}, on_preemption="resume", jobs=1)
    by_job = result.table("jobs").set_index("job")
    assert by_job.loc[["middle", "top"], "jct_s"].tolist() == [1800, 200]
    assert by_job.loc["middle", "preemptions"] == 0
