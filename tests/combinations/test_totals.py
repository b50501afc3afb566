"""Nodes, cost, energy and carbon obey four laws on random tables, histories and draws, and in the gym.

A negligible job changes no verdict. Holding a job back gains nothing. The same work, done sooner, is not worse.
A delay into clean hours shows the saving of the jobs themselves.
"""

import numpy as np
import pandas as pd
import pytest

import ksched
from tests.e2e.recordings import Recording

pytestmark = pytest.mark.slow

HOUR = 3600
START = pd.Timestamp("2026-03-03")
TOTALS = ("node_hours_in_use", "total_cost_in_use", "energy", "carbon")
NODES = pd.DataFrame({"name": [f"n{number}" for number in range(10)], "cpu": 8}).assign(
    price=3.0, idle_watts=100, max_watts=300
)


class Hold:
    """Starts no job of at least ``least_s`` before ``until_s``."""

    name = "Hold"
    until_s = 6 * HOUR
    least_s = 5 * HOUR

    def plan_jobs(self, plan, jobs, nodes):
        if plan.now_s < self.until_s:
            plan.wake_at(self.until_s)
        plan.fill(np.flatnonzero((jobs.estimate_s < self.least_s) | (plan.now_s >= self.until_s)))


class Pause(Hold):
    name = "Pause"
    least_s = 0


def seeds(test):
    return pytest.mark.sample(1, release=3)(pytest.mark.parametrize("seed", range(4))(test))


def draw_jobs(seed, number=10, hours=6, cpu=2):
    rng = np.random.default_rng(seed)
    submit = np.r_[0, np.sort(rng.integers(1, hours * HOUR, number - 2)), hours * HOUR]
    jobs = pd.DataFrame({"submit": submit + 2 * 24 * HOUR, "run": rng.integers(HOUR, 3 * HOUR, number), "cpu": cpu})
    return jobs.assign(job=[f"j{row}" for row in range(number)])  # ties are broken by name


def with_stray(jobs, submit):
    return pd.concat([jobs, pd.DataFrame([{"job": "stray", "submit": submit, "run": 10, "cpu": 1}])]).sort_values(
        "submit"
    )


def compared(base, mine, workload, **keys):
    keys = {"replicates": {"draws": 0}, "nodes": NODES} | keys
    return ksched.evaluate({"base": base, "mine": mine}, workload, jobs=1, progress=False, **keys).comparison


def row(comparison, metric, part=""):
    return comparison.row("mine", comparison.workloads[0], metric, part)


def change(comparison, metric, part=""):
    found = row(comparison, metric, part)
    return 100 * (found["value"] / found["baseline"] - 1)


@seeds
@pytest.mark.parametrize("replicates", [{"draws": 6}, {"separate_periods": 6}], ids=["draws", "periods"])
def test_a_negligible_job_changes_no_verdict(seed, replicates):
    jobs = draw_jobs(seed, 40)
    keys = {"replicates": replicates, "primary": ["nodes_in_use_mean"], "energy": {"carbon": 300}}
    plain = compared("WorstFit", "FirstFit", jobs, **keys)
    stray = compared("WorstFit", "FirstFit", with_stray(jobs, [0, 6 * 24 * HOUR][seed % 2]), **keys)

    for metric in (*TOTALS, "nodes_in_use_mean"):
        assert change(stray, metric) == pytest.approx(change(plain, metric), abs=0.5)
    for state in ("imbalance_mean", "stranded_mean"):
        assert row(stray, state, "cpu")["value"] == pytest.approx(row(plain, state, "cpu")["value"], rel=0.02)
    for comparison in (plain, stray):
        assert (
            row(comparison, "node_hours_in_use")["verdict"]
            == row(comparison, "nodes_in_use_mean")["verdict"]
            == "better"
        )


@seeds
@pytest.mark.parametrize("stays_on", [False, True])
def test_holding_a_job_back_or_pausing_all_changes_no_total(seed, stays_on):
    jobs = draw_jobs(seed, cpu=8)  # a job fills its node
    jobs.loc[0, "run"] = 6 * HOUR
    energy = {"carbon": 300, "switch_off_empty": not stays_on}
    for policy in (Hold, Pause):
        comparison = compared("FirstFit", ["FirstFit", policy], jobs, energy=energy)
        assert row(comparison, "node_hours_in_use")["value"] == pytest.approx(jobs["run"].sum() / HOUR)
        assert [change(comparison, metric) for metric in TOTALS] == pytest.approx([0] * 4, abs=1e-6)


@seeds
@pytest.mark.parametrize("stays_on", [False, True])
def test_a_delay_into_clean_hours_saves_what_its_jobs_save(seed, stays_on):
    jobs = draw_jobs(seed, cpu=8)
    jobs["submit"] = START + pd.to_timedelta(jobs["submit"], "s")
    jobs["deadline"] = jobs["submit"] + pd.Timedelta(hours=24)
    times = pd.date_range(START, periods=6 * 24, freq="h", name="time")
    grid = pd.DataFrame({"carbon": 300 + 200 * np.cos(times.hour * np.pi / 12)}, times).reset_index()
    keys = {"signals": grid, "energy": {"switch_off_empty": not stays_on}}
    comparison = compared("FirstFit", ["FirstFit", "CarbonDelay"], jobs, **keys)

    own_kg = row(comparison, "job_carbon")["diff"]
    # A busy node draws 300 W, of which 200 W are its job's. The idle power of nodes that stay on cancels.
    assert own_kg < 0
    assert row(comparison, "carbon")["diff"] == pytest.approx(own_kg if stays_on else 1.5 * own_kg)


def history(folder, with_stray_job=False):
    """Record four hours in which one job fills a node for three."""
    recording = Recording()
    for name in ("a", "b", "c"):
        recording.node(name, 8)
    recording.pod("web", "a", -1, cpu=8, service="web")
    recording.pod("long", "b", 0.5, 3.5, cpu=8, service="long", kind="Job")
    if with_stray_job:
        recording.pod("tiny", "c", 3.9, 3.9 + 10 / HOUR, service="tiny", kind="Job")
    return recording.trace(folder, 4)


@pytest.mark.parametrize("with_stray_job", [False, True])
def test_work_that_is_delayed_beyond_a_history_does_not_win(tmp_path, with_stray_job):
    class HoldJobs(Hold):
        until_s = 4 * HOUR

        def plan_jobs(self, plan, jobs, nodes):
            if plan.now_s < self.until_s:
                plan.wake_at(self.until_s)
            plan.fill(np.flatnonzero((jobs.submit_s != HOUR / 2) | (plan.now_s >= self.until_s)))

    keys = {"nodes": None, "primary": ["nodes_in_use_mean"], "risk_limits": {"slowdown_mean": None}}
    comparison = compared("FirstFit", ["FirstFit", HoldJobs], history(tmp_path, with_stray_job), **keys)
    result = comparison.answer.findings[0].result

    assert (result.value, result.other_value) == pytest.approx((1, 1.75), abs=0.01)
    assert result.overall.value == pytest.approx(result.overall.other_value, abs=0.01)
    assert "no winner" in str(comparison.answer)


@pytest.mark.parametrize("horizon", [None, "40h"])
def test_idle_power_and_a_groups_minimum_count_for_the_planned_or_the_stated_time(horizon):
    jobs = pd.DataFrame({"submit": [0, HOUR, 10 * HOUR], "run": [2 * HOUR] * 3, "cpu": 8})
    hours = 40 if horizon else 3 + 2
    keys = {"replay": {"horizon": horizon}, "energy": {"switch_off_empty": False}}
    fixed = compared("FirstFit", ["FirstFit", Pause], jobs, **keys)
    assert row(fixed, "energy")["value"] == row(fixed, "energy")["baseline"] == pytest.approx(hours + 6 * 0.2)

    group = {"resources": {"cpu": 8, "memory": "8Gi"}, "min": 3, "max": 5, "price": 2}
    keys |= {"autoscaling": {"groups": {"pool": group}, "scaler": "cluster-autoscaler"}}
    scaled = compared("FirstFit", ["FirstFit", Pause], jobs, **keys)
    for metric, hourly in (("cost", 6), ("total_cost_provisioned", 6), ("node_hours_provisioned", 3)):
        assert (row(scaled, metric)["value"], row(scaled, metric)["baseline"]) == pytest.approx([hourly * hours] * 2)


@pytest.mark.parametrize("scaler", [None, "cluster-autoscaler"])
def test_a_machine_of_a_minimum_counts_only_until_it_crashes(scaler):
    jobs = pd.DataFrame({"submit": [0, 10 * HOUR], "run": HOUR, "cpu": 1})
    group = {"resources": {"cpu": 8, "memory": "8Gi"}, "min": 2, "max": 2, "price": 1}
    keys = {"faults": {"schedule": [{"at": "3h", "node_crash": {"node": "pool-1"}}]}}
    comparison = compared(
        "FirstFit", "WorstFit", jobs, autoscaling={"groups": {"pool": group}, "scaler": scaler}, **keys
    )
    assert row(comparison, "cost")["baseline"] == pytest.approx(2 + 1, abs=0.01)


def test_a_group_that_buys_nothing_costs_nothing():
    group = {"resources": {"cpu": 8, "memory": "8Gi"}, "max": 2, "price": 1}
    autoscaling = {"groups": {"pool": group}, "scaler": "cluster-autoscaler", "trace_nodes": True}
    comparison = compared(
        "FirstFit", "WorstFit", draw_jobs(0), autoscaling=autoscaling, energy={"switch_off_empty": False}
    )
    assert row(comparison, "cost")["value"] == 0 and not comparison.failed_metrics


def test_a_queue_is_planned_for_its_work_and_shown_as_node_hours():
    jobs = pd.DataFrame({"submit": 0, "run": [HOUR] * 12, "cpu": 8})
    comparison = compared("FirstFit", "WorstFit", jobs, nodes=NODES[:2], primary=["nodes_in_use_mean"])

    assert row(comparison, "nodes_in_use_mean")["value"] == pytest.approx(2)
    assert comparison.answer.column.metric == "node_hours_in_use"
    assert row(comparison, "node_hours_in_use")["value"] == pytest.approx(12)
    assert comparison.answer.assumptions.late_share == 1


def test_all_moments_of_a_cluster_that_only_grows_count_alike():
    jobs = pd.DataFrame({"submit": [0, HOUR, 3 * HOUR], "cpu": 4})
    comparison = compared("FirstFit", "WorstFit", jobs, nodes=NODES[:2])
    # One node is half full for an hour, and full for two.
    assert row(comparison, "imbalance_mean", "cpu")["baseline"] == pytest.approx((25 + 2 * 50) / 3, rel=1e-3)


def test_services_cost_nothing_more_while_a_delayed_job_runs():
    jobs = pd.DataFrame({"submit": 0, "run": [None, None, 5 * HOUR], "cpu": 8})

    class HoldBatch(Hold):
        def plan_jobs(self, plan, jobs, nodes):
            if plan.now_s < self.until_s:
                plan.wake_at(self.until_s)
            plan.fill(np.flatnonzero((jobs.estimate_s != 5 * HOUR) | (plan.now_s >= self.until_s)))

    found = row(compared("FirstFit", ["FirstFit", HoldBatch], jobs), "node_hours_in_use")
    assert (found["value"], found["baseline"]) == pytest.approx((15, 15))


@seeds
@pytest.mark.parametrize("metric", ["node_hours_in_use", "nodes_in_use_mean", "imbalance_mean.cpu"])
def test_the_gym_pays_for_all_work_step_by_step_and_ignores_a_negligible_job(seed, metric):
    pytest.importorskip("gymnasium", reason="needs the extra rl")
    import ksched.gym

    def rewards(jobs):
        environment = ksched.gym.make(jobs, nodes=NODES, policy="FirstFit", reward=f"step:{metric}")
        environment.reset(seed=0)
        paid = []
        is_over = False
        while not is_over:
            _, reward, is_over, _, _ = environment.step(int(np.argmax(environment.action_masks())))
            paid.append(reward)
        return paid

    jobs = draw_jobs(seed)
    plain = rewards(jobs)
    stray = rewards(with_stray(jobs, 6 * 24 * HOUR))
    # With the stray job, all others have ended before the last step.
    assert sum(stray[:-1]) == pytest.approx(sum(stray), rel=0.002)
    assert sum(stray) == pytest.approx(sum(plain), rel=0.002)
