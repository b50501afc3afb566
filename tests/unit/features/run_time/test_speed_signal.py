"""Speeds that change with time, against closed forms, on the direct path and in the full model."""

from __future__ import annotations

import re
from fractions import Fraction
from random import Random

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import KschedError
from ksched.features.run_time.report import interference_mean, section

pytestmark = pytest.mark.slow

OUTAGE = [("a", 0, 1), ("a", 100, 0), ("a", 200, 0.5)]


@pytest.fixture(params=[False, True], ids=["direct", "full"])
def cluster(request):
    return {"full_model": request.param}


def job(name, submit, run, cpu=1, **more):
    return {"name": name, "submit_s": submit, "run_s": run, "cpu_cores": cpu, **more}


def evaluate(jobs, steps, cluster=None, *, nodes="a", policy="default", signal="speed", speeds=1, **keys):
    table = pd.DataFrame({"name": list(nodes), "cpu": 8, "mem_gb": 64})
    if speeds != 1:
        table["speed"] = speeds
    signals = pd.DataFrame(steps, columns=["node", "time_s", signal]) if isinstance(steps, list) else steps
    keys = {"defaults": "fixed", "jobs": 1, "progress": False, "cluster": cluster or {}} | keys
    return ksched.evaluate({"policy": policy}, pd.DataFrame(jobs), nodes=table, signals=signals, **keys)


def ends(result):
    pods = result.table("pods").dropna(subset="t_end_us")
    return {row.workload: row.t_end_us / 1e6 for row in pods.itertuples()}


def with_model(tmp_path, cluster, method):
    (tmp_path / "mine.py").write_text(f"class Mine:\n    def {method}\n")
    return cluster | {"run_time": {"model": f"{tmp_path}/mine.py:Mine"}}


def exact_end(start, work, steps):
    """Integrate a step function, which is 1 before its first step."""
    speed = next((Fraction(value) for time, value in reversed(steps) if time <= start), Fraction(1))
    for time, value in steps:
        if time > start:
            if speed * (time - start) >= work:
                break
            work -= speed * (time - start)
            start, speed = time, Fraction(value)
    return float(start + work / speed)


def test_a_job_stalls_until_the_speed_rises(cluster):
    result = evaluate([job("j", 0, 150)], OUTAGE, cluster)
    assert ends(result) == {"j": 300}
    assert result.table("run_times")[["run_s", "alone_s", "work_s"]].to_numpy().tolist() == [[300, 300, 150]]


def test_life_shows_a_stall():
    lines = evaluate([job("j", 0, 150)], OUTAGE).life("j").text()
    assert "100 s  kubelet     stalled: its speed is 0\n200 s  kubelet     continues at speed 0.5\n" in lines


def test_life_shows_a_stall_that_lasts_until_the_run_ends(cluster):
    life = evaluate([job("j", 0, 150)], OUTAGE[:2], cluster).life("j")
    assert life.table.iloc[-1].tolist() == [100 * 10**6, "kubelet", "stalled: its speed is 0"]
    assert not life.notes


def test_a_job_that_is_done_when_its_node_stalls_ends(cluster):
    assert ends(evaluate([job("j", 0, 100)], OUTAGE, cluster)) == {"j": 100}


@pytest.mark.parametrize("policy", ["default", "fifo", "easy", "mct"])
def test_random_jobs_end_when_the_integral_reaches_their_work(cluster, policy):
    random = Random(policy)
    steps = {node: [(40 * step + 7, random.choice([0, 0.25, 0.5, 1, 2])) for step in range(30)] for node in "ab"}
    steps = {node: [*own, (1500, 0.5)] for node, own in steps.items()} | {"c": []}
    factors = {"a": 1, "b": 2, "c": 0.5}
    jobs = [job(f"j{n}", 20 * n, random.randint(1, 200), random.choice([2, 4, 8])) for n in range(40)]
    rows = [(node, *step) for node, own in steps.items() for step in own]
    result = evaluate(jobs, rows, cluster, nodes="abc", speeds=[*factors.values()], policy=policy)
    work = {one["name"]: Fraction(one["run_s"]) for one in jobs}
    pods = result.table("pods")
    assert len(pods) == len(jobs) and set(pods["node"]) == set("abc")
    for pod in pods.itertuples():
        needed = work[pod.workload] / Fraction(factors[pod.node])
        expected = exact_end(Fraction(int(pod.t_running_us), 10**6), needed, steps[pod.node])
        assert pod.t_end_us / 1e6 == pytest.approx(expected, abs=1e-4)


def test_a_gang_in_lockstep_stalls_with_one_of_its_nodes(cluster):
    cluster["run_time"] = {"gangs": "lockstep"}
    result = evaluate([job("g", 0, 150, 8, pods=2, gang_min=2)], OUTAGE, cluster, nodes="ab", policy="fifo")
    assert result.table("pods")["t_end_us"].tolist() == [300_000_000] * 2


@pytest.mark.parametrize("policy", ["default", "easy"])
def test_a_run_ends_if_its_jobs_can_never_continue(cluster, policy):
    jobs = [job("short", 0, 50), job("stuck", 0, 150, 7), job("behind", 10, 10, 8)]
    result = evaluate(jobs, OUTAGE[:2], cluster, policy=policy)
    assert ends(result) == {"short": 50}
    assert "stuck can never continue" in repr(result)
    assert result.table("samples")["t_us"].max() < 1000 * 10**6


class Rescues:
    name = "Rescues"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(plan.order)
        is_working = nodes.signal("speed") > 0
        if plan.new_round(1000) and not is_working[0]:
            plan.move(jobs.on_node(0), among=is_working)


def test_a_stalled_job_waits_for_the_round_that_moves_it(cluster):
    keys = {"nodes": "ab", "policy": ["FirstFit", Rescues], "on_preemption": "resume"}
    result = evaluate([job("j", 0, 150)], OUTAGE[:2], cluster, **keys)
    assert ends(result) == {"j": pytest.approx(1050, abs=2)}


def test_rounds_do_not_keep_a_stalled_run_open(cluster):
    result = evaluate([job("j", 0, 150)], OUTAGE[:2], cluster, policy=Rescues)
    assert "j can never continue" in repr(result)
    assert result.table("samples")["t_us"].max() < 2000 * 10**6


def test_a_stalled_job_waits_for_the_crash_that_restarts_it():
    faults = {"schedule": [{"at": "1h", "for": "1h", "node_crash": {"node": "a"}}]}
    result = evaluate([job("j", 0, 150)], OUTAGE[:2], nodes="ab", policy="FirstFit", faults=faults)
    last = result.table("pods").iloc[-1]
    assert (last["node"], last["t_end_us"] - last["t_running_us"]) == ("b", 150 * 10**6)


def test_seeds_that_strand_different_jobs_share_one_warning():
    jobs = [job(name, 0, 150, 8) for name in ("ant", "bee", "cat")]
    result = evaluate(jobs, OUTAGE[:2], nodes="abc", axes={"seed": [*range(6)]})
    pods = result.table("pods")
    assert pods[pods["node"] == "a"]["workload"].nunique() > 1
    assert repr(result).count("stopped early") == 1


def test_a_long_stall_with_many_changes_is_waited_for(cluster):
    steps = [("a", 600 * step, 0) for step in range(700)] + [("a", 600 * 700, 1)]
    assert ends(evaluate([job("j", 0, 5)], steps, cluster)) == {"j": 600 * 700 + 5}


def test_a_model_is_asked_again_when_its_signal_changes(tmp_path, cluster):
    cluster = with_model(
        tmp_path, cluster, 'speed(self, pod, node, neighbours): return (90 - node.signal("heat")) / 40'
    )
    result = evaluate(
        [job("j", 0, 150)], [("a", 0, 50), ("a", 100, 90), ("a", 200, 70), ("a", 900, 70)], cluster, signal="heat"
    )
    assert ends(result) == {"j": 300}


def test_a_partition_stalls_only_the_gangs_that_it_splits(tmp_path, cluster):
    method = 'job_speed(self, pods, nodes): return len({node.signal("side") for node in nodes}) == 1'
    steps = [(node, time, side * (node == "b")) for node in "ab" for time, side in [(0, 0), (50, 1), (80, 0), (900, 0)]]
    jobs = [job("split", 0, 100, 5, pods=2, gang_min=2), job("alone", 0, 100)]
    result = evaluate(jobs, steps, with_model(tmp_path, cluster, method), nodes="ab", signal="side", policy="fifo")
    assert ends(result) == {"split": 130, "alone": 100}
    slowdown = section(result.comparison, result.comparison.workloads[0])
    assert "1.20 times as long" in slowdown.sentences[0]  # two pods of three take 1.3 times as long
    assert not re.search("interference|neighbours", f"{slowdown.sentences} {interference_mean.title}", re.IGNORECASE)


def test_a_model_that_stalls_a_job_beside_another_lets_it_continue_alone(tmp_path, cluster):
    method = 'speed(self, pod, node, neighbours): return pod.job == "first" or not neighbours'
    jobs = [job("first", 0, 1000), job("second", 0, 10)]
    assert ends(evaluate(jobs, [("a", 0, 1)], with_model(tmp_path, cluster, method))) == {"first": 1000, "second": 1010}


def test_a_model_that_reads_an_unknown_signal_is_told(tmp_path):
    cluster = with_model(tmp_path, {}, 'speed(self, pod, node, neighbours): return node.signal("sped")')
    with pytest.raises(KschedError, match='the run-time model reads the signal "sped"'):
        evaluate([job("j", 0, 1)], OUTAGE, cluster)


class Looks:
    name = "Looks"

    def score(self, cycle, pod, nodes):
        speeds = nodes.speed(pod)
        left = cycle.running.estimated_left_s
        cycle.record(a=speeds[0], b=speeds[1], signal=nodes.signal("speed")[1], left=left[0] if len(left) else -1)
        cycle.record(coming=str(nodes.forecast("speed", 1000).values.tolist()))
        return np.array([100, 0])


def test_scores_see_the_present_speed(cluster):
    jobs = [job("first", 0, 150), job("second", 150, 1), job("third", 220, 1)]
    values = evaluate(jobs, OUTAGE, cluster, nodes="ab", speeds=[1, 3], policy=Looks).table("plugin_values")
    seen = values[["a", "b", "signal", "left"]].dropna().to_numpy().tolist()
    assert seen == [[1, 3, 1, -1], [0, 3, 1, np.inf], [0.5, 3, 1, 80]]
    assert values["coming"].dropna().iloc[0] == "[[1.0, 0.0, 0.5], [1.0, 1.0, 1.0]]"


class Plans:
    name = "Plans"

    def plan_jobs(self, plan, jobs, nodes):
        plan.record(end=jobs.end_s[0], done=jobs.done_s[0])
        plan.fill(plan.order)


def test_job_policies_follow_the_present_speed(cluster):
    values = evaluate([job("j", 0, 150)], OUTAGE, cluster, policy=Plans).table("plugin_values")
    later = values[values["t_us"] > 0]
    assert later[["t_us", "end", "done"]].to_numpy().tolist() == [[100e6, np.inf, 100], [200e6, 300, 100]]


@pytest.mark.parametrize(
    "name, text",
    [
        ("speed.csv", "time_s,a\n100,0\n200,0.5\n"),
        ("speed.csv", "time_s,value\n100,0\n200,0.5\n"),
        ("outage.csv", "time_s,Speed\n100,0\n200,0.5\n"),
        ("outage.csv", "time_s,speed (%)\n100,0\n200,50\n"),
        ("speed.csv", "time_s,percent\n100,0\n200,50\n"),
        ("speed_percent.csv", "time_s,a\n100,0\n200,50\n"),
        ("outage.csv", "time_s,speed factor\n100,0\n295,10\n"),
        ("outage.csv", "time_s,a speed factor\n100,0\n295,10\n"),
        ("speed factor.csv", "time_s,a\n100,0\n295,10\n"),
        ("outage.csv", "time_s,a speed\n100,0\n200,0.5\n"),
        ("outage.csv", "time,node,speed\n2026-01-01 00:00:00,a,1\n2026-01-01 00:01:40,a,0\n2026-01-01 00:03:20,a,.5\n"),
    ],
)
def test_each_form_of_table_is_read(tmp_path, name, text):
    (tmp_path / name).write_text(text)
    assert ends(evaluate([job("j", 0, 150)], tmp_path / name)) == {"j": 300}


@pytest.mark.parametrize(
    "name, text",
    [
        ("weather.csv", "time_s,speed\n0,1\n100,12\n"),
        ("clocks.csv", "time_s,node,speed\n0,a,\n100,a,1500\n"),
        ("speed.csv", "time_s,a\n0,0\n100,100\n"),
    ],
)
def test_a_speed_that_may_be_no_factor_is_refused(tmp_path, name, text):
    (tmp_path / name).write_text(text)
    with pytest.raises(KschedError, match=rf"(?s){name}:[23].*is unlikely to be a factor.*'speed factor'"):
        evaluate([job("j", 0, 150)], tmp_path / name)


def test_another_speed_changes_nothing():
    assert ends(evaluate([job("j", 0, 150)], OUTAGE, signal="wind speed")) == {"j": 150}


def test_a_negative_speed_is_refused():
    with pytest.raises(KschedError, match="a speed is negative"):
        evaluate([job("j", 0, 150)], [("a", 0, 1), ("a", 10, -1)])


def test_the_speed_of_an_unknown_node_does_not_apply_to_all():
    with pytest.raises(KschedError, match="speed is given for aa, but no column of the nodes has that value"):
        evaluate([job("j", 0, 150)], [("aa", 100, 0)])


@pytest.mark.parametrize("year, warns", [(2025, True), (2026, False), (2027, True)])
def test_speeds_whose_dates_miss_the_jobs_get_a_warning(year, warns):
    jobs = [{"name": "j", "submit": "2026-06-01 06:00", "run_s": 150, "cpu_cores": 1}]
    speeds = pd.DataFrame({"time": [f"{year}-06-01 06:01", f"{year}-06-01 06:02"], "speed": [0, 1]})
    assert (f"at {year}-06-01 06:0" in repr(evaluate(jobs, speeds))) == warns


class ReadsTimesLeft:
    name = "ReadsTimesLeft"

    def score(self, cycle, pod, nodes):
        if pod.job == "late":
            cycle.record(left=str(sorted(cycle.running.estimated_left_s.tolist())))
        return np.zeros(len(nodes))


@pytest.mark.parametrize(("gangs", "left"), [("each", "[50.0, 150.0]"), ("lockstep", "[150.0, 150.0]")])
def test_the_time_left_of_a_gang_is_its_slowest_pods_only_in_lockstep(gangs, left):
    jobs = [job("g", 0, 100, 6, pods=2, gang_min=2), job("late", 50, 1, pods=1, gang_min=1)]
    cluster = {"run_time": {"gangs": gangs}} if gangs == "lockstep" else {}
    result = evaluate(jobs, [("a", 0, 0.5)], cluster, nodes="ab", policy=ReadsTimesLeft)
    assert set(result.table("plugin_values")["left"]) == {left}
