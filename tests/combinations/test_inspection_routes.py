"""Whatever replays a stored run again says the same on the run's own route as in the full model."""

from __future__ import annotations

from random import Random

import pandas as pd
import pytest

import ksched
from ksched.experiments.inspection import explain, queries
from ksched.runs.direct.cluster import DirectCluster

pytestmark = pytest.mark.slow

POLICIES = ["default", "BestFit", "easy", "sjf", "srtf", "FirstFit+fcfs"]


class ReadsConditions:
    name = "ReadsConditions"

    def score(self, cycle, pod, nodes):
        return nodes.free("cpu") * 0 + (len(pod.pod.status.conditions) if pod.job == "j20" else 0)


def stored(tmp_path, seed, policy, **given):
    rng = Random(seed)
    grid = rng.choice([1, 20])
    has_gangs = rng.random() < 0.4
    jobs = []
    for number in range(30):
        pods = rng.choice([1, 1, 2, 3])
        job = {"name": f"j{number}", "submit_s": rng.randrange(0, 400, grid), "run_s": rng.randrange(20, 200, grid)}
        jobs.append(
            job
            | {
                "cpu_cores": rng.choice([1, 2, 4]),
                "mem_gb": rng.choice([1, 20, 40]),
                "pods": pods,
                "gang_min": pods if has_gangs else 1,
            }
        )
    nodes = pd.DataFrame({"name": list("abcd"), "cpu": [4, 8, 8, 6], "mem_gb": 64})
    replay = {"decisions": rng.choice(["none", "counted", "all"]), "expand": rng.choice(["pods", "workloads"])}
    keys = {"nodes": nodes, "replay": replay | given, "output": tmp_path / "out", "jobs": 1, "progress": False}
    result = ksched.evaluate({"p": policy}, pd.DataFrame(jobs), defaults="fixed", **keys)
    return tmp_path / "out", rng.sample(sorted(set(result.table("pods")["pod"])), 4)


def answers(results, pods):
    texts = []
    for pod in pods:
        found = ksched.explain_run(results, pod)
        texts += [
            ksched.life(results, pod).text(),
            found.answer,
            found.state,
            found.score_table().to_csv(),
            *found.notes,
        ]
    return "\n".join(texts)


@pytest.mark.parametrize("seed", range(12))
def test_life_and_explain_equal_the_full_models(tmp_path, monkeypatch, seed):
    results, pods = stored(tmp_path, seed, POLICIES[seed % len(POLICIES)])
    monkeypatch.setattr(explain, "_EARLY_DECISIONS", 0)
    fast = answers(results, pods)
    assert "stored tables" not in fast
    monkeypatch.setenv("KSCHED_PLAIN", "direct-path")
    assert fast == answers(results, pods)


@pytest.mark.parametrize("policy", ["default", "FirstFit+fcfs"])
@pytest.mark.parametrize("decisions", ["none", "counted"])
def test_a_plain_table_needs_neither_a_session_nor_the_full_model(tmp_path, monkeypatch, policy, decisions):
    results, pods = stored(tmp_path, 0, policy, decisions=decisions)
    clusters = []
    build = queries.Simulation._build
    monkeypatch.setattr(queries.Simulation, "_build", lambda self, *args: (build(self, *args), clusters.append(self)))
    monkeypatch.setattr(explain, "_EARLY_DECISIONS", 0)
    monkeypatch.setattr(explain, "RunSession", None)
    answers(results, pods[:1])
    assert {type(simulation.cluster) for simulation in clusters} == {DirectCluster}


def test_a_session_moves_to_the_full_model_when_a_plugin_needs_it(tmp_path):
    results, _ = stored(tmp_path, 1, ReadsConditions)
    session = ksched.open_run(results)
    assert session.pod == session.step().pod.key
    session.run_to(decision=3)
    (folder,) = (results / "runs").iterdir()
    assert session.finish()["pods"]["node"].tolist() == pd.read_parquet(folder / "pods.parquet")["node"].tolist()


def test_a_session_shows_the_whole_queued_pod(tmp_path):
    results, _ = stored(tmp_path, 1, "default")
    session = ksched.open_run(results)
    while session.attempt == 1:
        session.step()
    key = session.pod
    (condition,) = session.queued_pod.pod.status.conditions
    assert (condition.reason, session.pod, session.step().pod.key) == ("Unschedulable", key, key)


def test_the_last_decision_of_a_session_can_be_read_after_its_end(tmp_path):
    results, _ = stored(tmp_path, 1, "default")
    session = ksched.open_run(results).run_to(decision=3)
    session.close()
    assert session.decision.pod.pod.to_dict()["metadata"]["name"].startswith("j")
