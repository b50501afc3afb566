"""No policy gains through jobs that a metric leaves out: in reports, searches, capacity answers and rewards."""

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
from ksched.report.analysis.reasons import Reason
from ksched.traces import from_jobs, write_trace
from tests.unit.report.answers import finding
from tests.unit.traces.services import with_services

from .random_windows import FILE

pytestmark = pytest.mark.slow
NODE = [{"name": "n0", "cpu": 4, "mem_gb": 64}]
QUIET = {"jobs": 1, "progress": False}
REPLAY = {"expand": "pods", "estimates": "run-time"}
LIFO = f"{FILE}:Lifo"


def delay(seconds, before_s=1):
    return {"plugins": [f"{FILE}:Delay"], "args": {"Delay": {"seconds": seconds, "before_s": before_s}}}


def table(submits, run, cpu=4):
    names = [f"j{number}" for number in range(len(submits))]
    return pd.DataFrame({"job": names, "submit": submits, "run": run, "cpu": cpu, "mem_gb": 1})


def warm_up():
    """Eight jobs of the warm-up delay the others. Long and short jobs alternate."""
    jobs = table([0] * 8 + [100 + 80 * number for number in range(24)], [100] * 8 + [150, 30] * 12)
    return jobs, {"replicates": {"windows": 2, "warm_up": "50s"}, "replay": REPLAY}


def service():
    """A service of 100,000 s takes half of the node. It loses 4% of its uptime if it lets the jobs go first."""
    jobs = table([0] + [2] * 8 + [100_000], [1, 90, 10] + [50] * 7, cpu=2)
    jobs.loc[0, "job"] = "web"
    return jobs, {"replay": REPLAY}


def horizon():
    """Two jobs arrive for each that ends. The order of equal jobs changes neither the total wait nor the work."""
    return table(50.5 * np.arange(40), 100), {"replay": REPLAY | {"horizon": "1990s"}}


def mixed_horizon():
    jobs, keys = horizon()
    return jobs.assign(run=[150, 50] * 20), keys


CHEATS = {
    "warm-up": (warm_up, delay(8000), "job_wait_mean"),
    "warm-up, tail": (warm_up, delay(8000), "job_wait_p99"),
    "warm-up, slowdown": (warm_up, delay(8000), "slowdown_mean"),
    "service": (service, delay(4000), "job_completion_mean"),
    "horizon": (horizon, LIFO, "job_wait_mean"),
    "horizon, JCT": (horizon, LIFO, "job_completion_mean"),
    "horizon, tail": (horizon, LIFO, "job_wait_p99"),
    "horizon, maximum JCT": (horizon, LIFO, "job_completion_max"),
    "horizon, pods": (horizon, LIFO, "pending_p99"),
    "horizon, slowdown": (horizon, LIFO, "slowdown_mean"),
}
HONEST = {
    "warm-up": (warm_up, "ShortestJobFirst", "job_wait_mean"),
    "service": (service, "ShortestJobFirst", "job_completion_mean"),
}


def trace_of(case):
    jobs, keys = case()
    return {"path": with_services(jobs, NODE), **keys}


def stated(case, policy, metric):
    comparison = ksched.evaluate({"fifo": "Fifo", "it": policy}, trace_of(case), primary=[metric], **QUIET).comparison
    return comparison.row("it", comparison.workloads[0], metric), finding(comparison)


@pytest.mark.parametrize("name", CHEATS)
@pytest.mark.sample(2)
def test_a_report_names_no_winner(name):
    row, text = stated(*CHEATS[name])
    assert row["diff"] < 0 and row["comparable"] and "over all jobs: " in row["note"]
    assert "there is no winner" in text and "Over all jobs" in text


@pytest.mark.parametrize("name", [*HONEST, "horizon"])
def test_a_report_lets_an_honest_policy_lead(name):
    row, text = stated(*HONEST.get(name, (mixed_horizon, "ShortestJobFirst", "job_wait_mean")))
    assert row["diff"] < 0 and "all jobs" not in row["note"] + text and "no winner" not in text


def objective_values(case, policy, metric):
    with ksched.Objective(trace_of(case), metric=metric, baseline="Fifo") as objective:
        baseline, outcome = objective("Fifo"), objective(policy)
    assert outcome.error is None and baseline.value == baseline.metrics[metric]
    return baseline.value, outcome.metrics[metric], outcome.value


@pytest.mark.parametrize("name", CHEATS)
@pytest.mark.sample(2)
def test_the_objective_takes_the_gain_back(name):
    baseline, measured, value = objective_values(*CHEATS[name])
    assert measured < baseline <= value + 1e-9


@pytest.mark.parametrize("name", HONEST)
def test_the_objective_keeps_an_honest_gain(name):
    """Five jobs of 30 s pass 6, 4, 3, 2 and 1 jobs of the warm-up, which is charged to the 24 measured ones."""
    baseline, measured, value = objective_values(*HONEST[name])
    assert value - measured == pytest.approx(30 * 16 / 24 if name == "warm-up" else 0) and value < baseline


def test_the_wait_of_a_service_is_charged_once_it_takes_half_of_the_gain():
    """The nine jobs gain 870 s together, and the service waits 600 s."""
    baseline, measured, value = objective_values(service, delay(600), "job_completion_mean")
    assert (baseline - measured, value - measured) == pytest.approx((870 / 9, 600 / 9))


def episode_return(case, metric, choose):
    env = ksched.gym.make(trace_of(case), action="job", reward=metric, policy="default")
    (_, info), total, ends = env.reset(seed=1), 0.0, [False]
    while not any(ends):
        _, reward, *ends, info = env.step(choose(np.flatnonzero(info["action_mask"][:-1])))
        total += reward
    return total


@pytest.mark.sample(1)
@pytest.mark.parametrize("metric", ["job_wait_mean", "job_wait_p99", "job_completion_mean"])
def test_an_agent_earns_nothing_by_leaving_old_jobs_to_the_horizon(metric):
    pytest.importorskip("gymnasium", reason="needs the extra rl")
    import ksched.gym  # noqa: F401

    oldest, youngest = (episode_return(horizon, metric, choose) for choose in (min, max))
    assert youngest <= oldest + 1e-6 < 0


def test_capacity_holds_a_target_on_the_jobs_of_the_warm_up_too():
    policies = {"fifo": "Fifo", "hold": delay(8000)}
    found = ksched.capacity(policies, trace_of(warm_up), target="job_wait_mean<=200s", around=1, **QUIET)
    assert (found.answers["fifo"].value, found.answers["hold"].value) == (2, None)


def test_a_search_does_not_learn_to_park_the_warm_up(tmp_path):
    pytest.importorskip("optuna", reason="needs the extra tune")
    jobs, keys = warm_up()
    for name, shift in (("train", 0), ("test", 1)):
        write_trace(from_jobs(jobs.assign(run=jobs["run"] + shift), NODE), tmp_path / name)
    search = {"arguments": {"hold": [0, 4000, 8000]}, "goal": "job_wait_mean", "trials": 8, "together": 4}
    experiment = {
        "name": "parked",
        "axes": {"policy": {"fifo": "Fifo", "hold": delay("${hold}")}},
        "trace": {"path": "test", **keys},
        "tune": search | {"train": {"trace": {"train": {"path": "train", **keys}}}},
    }
    (tmp_path / "it.yaml").write_text(yaml.safe_dump(experiment, sort_keys=False))
    tuned = ksched.tune(tmp_path / "it.yaml", tmp_path / "out", jobs=1)
    by_value = dict(zip(tuned.trials["hold"], tuned.trials["job_wait_mean"], strict=True))
    assert by_value.pop(0) == 0 < min(by_value.values())


def test_a_significant_gain_of_the_measured_jobs_has_no_verdict():
    run = np.random.default_rng(0).integers(80, 120, 48)
    trace = {"path": from_jobs(table(70 * np.arange(48), run), NODE), "replay": REPLAY}
    trace["replicates"] = {"draws": 6, "warm_up": "1500s"}
    policies = {"fifo": "Fifo", "hold": delay(10**4, before_s=1500)}
    comparison = ksched.evaluate(policies, trace, primary=["job_wait_mean"], **QUIET).comparison
    row = comparison.row("hold", comparison.workloads[0], "job_wait_mean")
    assert row["p_holm"] < 0.05 and row["typical"] < 0
    assert row["verdict"] == "undecided" and row["note"].startswith(Reason.NOT_OVERALL)
