"""Energy, carbon and prices of whole comparisons, against separate sums."""

from __future__ import annotations

from random import Random

import pandas as pd
import pytest
import yaml

import ksched
from ksched.errors import InputError

pytestmark = pytest.mark.slow

NOON = pd.Timestamp("2024-05-01 12:00")
NODE = {"name": "a", "cpu": 4, "mem_gb": 16, "idle_watts": 1000, "max_watts": 1000}
JOB = {"submit": NOON, "run": 3600, "cpu": 4, "mem_gb": 1}
HOLD = """
import numpy as np

class Hold:
    name = "Hold"
    job_stage = "admit"

    def plan_jobs(self, plan, jobs, nodes):
        plan.hold(jobs.submit_s + 1800 > plan.now_s, "held")
        plan.wake_at((jobs.submit_s + 1800)[jobs.submit_s + 1800 > plan.now_s].min(initial=np.inf))
"""
POLICIES = {"default": {}, "hold": {"plugins": ["hold.py:Hold"]}}


def run(folder, jobs, nodes, signals=None, policies=POLICIES, trace=None, **keys):
    tables = {"jobs": jobs, "nodes": nodes} | ({} if signals is None else {"signals": signals})
    for key, rows in tables.items():
        pd.DataFrame(rows).to_csv(folder / f"{key}.csv", index=False)
    (folder / "hold.py").write_text(HOLD)
    files = {key: f"{key}.csv" for key in tables}
    experiment = {"name": "energy", "axes": {"policy": policies}, "trace": files | (trace or {}), **keys}
    (folder / "experiment.yaml").write_text(yaml.safe_dump(experiment))
    return ksched.run_experiment(folder / "experiment.yaml", folder / "out", jobs=1, progress=False)


def values(sweep, policy):
    rows = ksched.compare(sweep.results).per_run
    return rows[rows["policy"] == policy].groupby("metric")["value"].sum(min_count=1)


@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(8))
def test_several_zones_match_a_sum_over_minutes(tmp_path, seed):
    rng = Random(seed)
    zones = ["north", "south", "west"]
    nodes = [
        {"name": f"n{number}", "cpu": rng.choice([4, 8]), "mem_gb": 64, "zone": zones[number % 3]}
        | {"idle_watts": rng.choice([0, 80]), "max_watts": rng.randint(80, 400), "pue": rng.choice([1, 1.4])}
        for number in range(4)
    ]
    submits = [0, *(rng.randrange(240) for _ in range(14))]
    jobs = [
        JOB | {"submit": NOON + pd.Timedelta(minutes=minute), "run": 60 * rng.randint(1, 90), "cpu": rng.randint(1, 4)}
        for minute in submits
    ]
    rates = {
        (zone, minute): {"carbon": rng.randrange(600), "price (EUR/MWh)": rng.randrange(-50, 200)}
        for zone, step in zip(zones, (5, 15, 60), strict=True)
        for minute in range(-rng.randrange(90), 1500, step)
    }
    signals = [{"time": NOON + pd.Timedelta(minutes=at), "zone": zone, **rate} for (zone, at), rate in rates.items()]
    rng.shuffle(signals)
    sweep = run(tmp_path, jobs, nodes, signals)

    pods = sweep.results.table("pods").to_dict("records")
    for policy in POLICIES:
        expected = dict.fromkeys(("energy", "job_energy", "carbon", "job_carbon", "energy_price"), 0.0)
        end_us = max(pod["t_end_us"] for pod in pods if pod["policy"] == policy)
        for node in nodes:
            own = [pod for pod in pods if (pod["policy"], pod["node"]) == (policy, node["name"])]
            for minute in range(-90, round(end_us / 60e6)):
                if (node["zone"], minute) in rates:
                    rate = rates[node["zone"], minute]
                if minute < 0:
                    continue
                held = [pod for pod in own if pod["t_scheduled_us"] <= minute * 60e6 < pod["t_end_us"]]
                load = sum(pod["cpu_milli"] for pod in held) / 1000 / node["cpu"]
                job_kwh = load * (node["max_watts"] - node["idle_watts"]) * node["pue"] / 60_000
                kwh = job_kwh + bool(held) * node["idle_watts"] * node["pue"] / 60_000
                expected["energy"] += kwh
                expected["job_energy"] += job_kwh
                expected["carbon"] += kwh * rate["carbon"] / 1000
                expected["job_carbon"] += job_kwh * rate["carbon"] / 1000
                expected["energy_price"] += kwh * rate["price (EUR/MWh)"] / 1000
        assert values(sweep, policy)[list(expected)].to_dict() == pytest.approx(expected)


def test_24_values_are_the_local_hours_of_the_day(tmp_path):
    keys = {"energy": {"carbon": list(range(24))}, "trace": {"timezone": "Asia/Kolkata"}}
    # The second import has the same tables, and must not be given the first run.
    for minutes, grams in ((15, 0.75 * 12 + 0.25 * 13), (120, 14)):
        jobs = [JOB | {"submit": NOON + pd.Timedelta(minutes=minutes)}]
        sweep = run(tmp_path, jobs, [NODE], policies={"default": {}}, **keys)
        assert values(sweep, "default")["carbon"] == pytest.approx(grams / 1000)


def test_a_signal_must_cover_the_jobs_and_their_delays(tmp_path):
    signals = [{"time": NOON + pd.Timedelta(minutes=minutes), "carbon": 1} for minutes in (0, 30)]
    covered = "covers 2024-05-01 12:00 UTC to 2024-05-01 13:00 UTC, but the"
    with pytest.raises(InputError, match=f"{covered} jobs run from 2024-05-01 12:00 UTC to 2024-05-01 14:00"):
        run(tmp_path, [JOB | {"run": 7200}], [NODE], signals)
    assert not (tmp_path / "out").exists()

    (error,) = run(tmp_path, [JOB], [NODE], signals).result.failed.values()
    assert f"{covered} replay lasted from 2024-05-01 12:00 UTC to 2024-05-01 13:30" in error


def test_a_run_stores_only_its_own_span_of_a_signal(tmp_path):
    signals = [{"time": NOON + pd.Timedelta(hours=hours), "carbon": 100 + hours} for hours in range(-50, 50)]
    stored = run(tmp_path, [JOB], [NODE], signals).results.table("signals", policy="hold")
    assert list(stored["values"][0]) == [100, 101]


def test_a_packing_problem_is_judged_by_its_power(tmp_path):
    nodes = [NODE | {"name": name, "idle_watts": 100, "max_watts": 500} for name in "abc"]
    policies = {"default": {}, "thrifty": {"score": {"PowerAware": 1}}, "packed": {"score": {"BestFit": 1}}}
    always_on = {"PowerAware": {"energy": {"switch_off_empty": False}}}
    policies["own model"] = {"score": {"PowerAware": 1, "NodeResourcesFit": 1}, "args": always_on}
    keys = {"energy": {"switch_off_empty": True}, "defaults": "auto", "seed": 1}
    sweep = run(tmp_path, [{"name": name, "cpu": 1, "mem_gb": 1} for name in "xyz"], nodes, None, policies, **keys)
    comparison = ksched.compare(sweep.results)
    assert comparison.question.metric == "power_final"
    watts = [comparison.mean(policy, comparison.workloads[0], "power_final") for policy in policies]
    assert watts == [600, 400, 400, 600]
    assert "PowerAware decided without the report's `switch_off_empty`" in str(comparison.answer)
    assert ("energy", "") not in comparison.defined


def test_a_power_model_is_not_said_to_be_hidden_from_a_plugin_that_no_policy_has(tmp_path):
    nodes = [NODE | {"name": name, "idle_watts": 100, "max_watts": 500} for name in "ab"]
    policies = {"default": {}, "packed": "MostAllocated"}
    keys = {"energy": {"switch_off_empty": False}, "seed": 1}
    sweep = run(tmp_path, [{"name": "x", "cpu": 1, "mem_gb": 1}], nodes, None, policies, **keys)
    assert "PowerAware" not in str(ksched.compare(sweep.results).answer)
