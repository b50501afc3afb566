"""Replay the bursts that record_bursts.py has recorded on a real control plane. With -s, the errors are printed."""

import json
from pathlib import Path

import pandas as pd
import pytest

import ksched

DATA = Path(__file__).parent / "data" / "bursts"
IN_CI = {"public/many-deployments", "finishing/many-jobs"}


def scenarios():
    for path in sorted(DATA.glob("*/scenarios.json")):
        plan = json.loads(path.read_text())
        for scenario in plan["scenarios"]:
            name = f"{path.parent.name}/{scenario['name']}"
            yield pytest.param(path.parent, plan, scenario, id=name, marks=[] if name in IN_CI else pytest.mark.release)


def replayed(plan, scenario, objects):
    """Return the binding times (s) of a table with the Jobs, and with a service for each Deployment."""
    rows = []
    for submitted in objects:
        service = submitted["name"] if submitted["kind"] == "Deployment" else None
        sizes = {"pods": submitted["pods"], "run": scenario.get("run", 3600), **plan["pod"]}
        rows.append({"job": submitted["name"], "service": service, "submit": submitted["at"], **sizes})
    cluster = {"preset": "realistic", "controllers": {"client": scenario["controller"]}}
    if "run" not in scenario:  # there were no kubelets
        cluster["runtime"] = {"run_pod_sandbox": "1h"}
    nodes = pd.DataFrame([{"name": "n", **plan["nodes"]}]).drop(columns="pods")
    jobs = pd.DataFrame(rows).dropna(axis="columns", how="all")
    trace = ksched.traces.from_jobs(jobs, nodes, columns={"service": "service"} if "service" in jobs else {})
    policy = {"configuration": {"clientConnection": scenario["scheduler"]}}
    keys = {"cluster": cluster, "kubernetes": "1.34", "replay": {"horizon": "60s"}}
    result = ksched.evaluate({"p": policy}, trace, jobs=1, progress=False, **keys)
    return result.table("pods")["t_scheduled_us"].astype(float) / 1e6


@pytest.mark.slow
@pytest.mark.parametrize(("folder", "plan", "scenario"), list(scenarios()))
def test_the_median_and_the_last_binding_are_within_a_tenth(folder, plan, scenario):
    pods = pd.read_csv(folder / "pods.csv.gz")
    # In the second repetition of finishing/one-job, the machine was short of CPU.
    real = pods["bound"][(pods["scenario"] == scenario["name"]) & (pods["repetition"] == 1)]
    ours = replayed(plan, scenario, scenario["runs"][0]["objects"])
    errors = [ours.median() / real.median() - 1, ours.max() / real.max() - 1]
    print(f"{folder.name}/{scenario['name']}: median {errors[0]:+.1%}, last {errors[1]:+.1%}")
    assert ours.count() == len(real)
    assert errors == pytest.approx([0, 0], abs=0.1)
