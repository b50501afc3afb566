"""A policy with a ``command``: a small scheduler of our own, and the real kube-scheduler."""

import json
import sys
from pathlib import Path

import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.experiments import load_experiment, make_plan
from ksched.report.write import write_report

SCHEDULER = '''
"""Binds pods to the first node with a free CPU, and never marks one as unschedulable."""
import base64, json, os, ssl, sys, time, urllib.request
import yaml

config = yaml.safe_load(open(os.environ["KUBECONFIG"]))
cluster, token = config["clusters"][0]["cluster"], config["users"][0]["user"]["token"]
tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

def call(path, body=None):
    data = body and json.dumps(body).encode()
    return json.load(opener.open(urllib.request.Request(cluster["server"] + "/api/v1/" + path, data, headers)))

fault, limit = sys.argv[1], int(sys.argv[2])
while limit:
    pods = [pod for pod in call("pods")["items"] if pod["status"]["phase"] != "Succeeded"]
    free = sorted({"a", "b"} - {pod["spec"].get("nodeName") for pod in pods})
    waiting = sorted(pod["metadata"]["name"] for pod in pods if "nodeName" not in pod["spec"])
    for name, node in list(zip([name for name in waiting if "huge" not in name], free))[:limit]:
        call(f"namespaces/default/pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": node}})
        print("bound", name, flush=True)
        limit -= 1
    time.sleep(0.02)
print("giving up", flush=True)
sys.exit(3) if fault == "exit" else time.sleep(600)
'''
JOBS = pd.DataFrame({"job": ["j0", "j1", "j2", "j3"], "submit": [0, 10, 20, 86_400], "cpu": 1, "run": 3600})
HUGE = pd.DataFrame({"job": ["huge"], "submit": 30, "cpu": 9, "run": 1})


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "scheduler.py").write_text(SCHEDULER)


def script(fault="exit", limit=100, **keys):
    return {"command": [sys.executable, "scheduler.py", fault, str(limit)], "skip_after": "500ms", **keys}


def run(policy, jobs=JOBS, replay=None, **keys):
    nodes = pd.DataFrame({"name": ["a", "b"], "cpu": 1, "mem_gb": 4})
    trace = ksched.traces.from_jobs(jobs.assign(mem_gb=1), nodes)
    experiment = {
        "name": "external",
        "axes": {"policy": {"default": {}, "external": policy}},
        "trace": {"path": trace, "replay": replay or {"mode": "timestamp", "expand": "pods", "unfit_jobs": "wait"}},
        **keys,
    }
    return ksched.run_experiment(experiment, "out", jobs=1, progress=False)


def waits(sweep):
    pods = sweep.table("pods", policy="external")
    return ((pods["t_scheduled_us"] - pods["t_create_us"]) / 1e6).tolist()


@pytest.mark.slow
def test_idle_time_is_skipped_and_the_run_is_marked():
    sweep = run(script())
    sweep.raise_failures()
    assert waits(sweep) == pytest.approx([0, 0, 3580, 0], abs=30)
    external = next(each for each in sweep.results.finished if each.axes["policy"] == "external")
    assert external.facts["reproducible"] is False
    assert (sweep.directory / "runs" / external.run_id / "scheduler.log").read_text().count("bound") == 4
    assert "not reproducible" in write_report(Path("out"), figures=False).read_text()
    pod = sweep.table("pods", policy="external")["pod"].iloc[2]
    assert "goes to a" in ksched.explain_run("out", pod, policy="external").answer
    life = ksched.life("out", pod, policy="external")
    assert "external scheduler" in life.notes[0]
    assert "feasible" not in str(life)
    with pytest.raises(InputError, match="cannot be repeated"):
        ksched.open_run("out", policy="external")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "limit", "jobs", "problem"),
    [
        ("exit", 0, JOBS, "exited with code 3"),
        ("exit", 2, JOBS, "exited with code 3"),
        ("hang", 0, JOBS, "did not list or watch pods"),
        ("hang", 2, JOBS, "neither bound nor rejected pod default/j2"),
        ("hang", 4, pd.concat([JOBS, HUGE]), "did not respond to a new one"),
    ],
)
@pytest.mark.sample(1)
def test_a_scheduler_that_dies_or_stalls_fails_the_run_with_its_log(fault, limit, jobs, problem):
    sweep = run(script(fault, limit, timeout="5s"), jobs)
    ((run_id, message),) = sweep.result.failed.items()
    assert problem in message
    assert "giving up" in message
    assert [each.axes["policy"] for each in sweep.results.finished] == ["default"]
    assert "giving up" in (sweep.directory / "runs" / f"{run_id}.failed" / "traceback.txt").read_text()


@pytest.mark.slow
@pytest.mark.needs("kube-scheduler")
def test_kube_scheduler_preempts_and_rejects_as_the_model_does():
    jobs = pd.concat([JOBS.assign(priority=[0, 1, 100, 0]), HUGE.assign(priority=0)])
    policy = {"command": "kube-scheduler", "args": {"NodeResourcesFit": {"scoringStrategy": {"type": "MostAllocated"}}}}
    replay = {"mode": "timestamp", "expand": "pods", "unfit_jobs": "wait"}
    sweep = run(policy, jobs, replay, cluster={"preset": "realistic"}, kubernetes="1.34")
    sweep.raise_failures()
    columns = ["workload", "outcome", "reason"]
    real, modelled = (sweep.table("pods", columns, policy=name)[columns] for name in ("external", "default"))
    assert real.astype(str).to_numpy().tolist() == modelled.astype(str).to_numpy().tolist()
    assert real["outcome"].tolist() == [
        "preempted",
        "scheduled",
        "scheduled",
        "scheduled",
        "unschedulable",
        "scheduled",
    ]
    ideas = json.loads((sweep.directory / "policies.json").read_text())["ideas"]
    assert any("kube-scheduler --config" in idea for idea in ideas.values())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "keys", "message"),
    [
        ({"command": "no-such-scheduler"}, {}, "there is no program 'no-such-scheduler'"),
        ({"command": ""}, {}, "the command is empty"),
        ({"command": "python 'x"}, {}, "cannot be split"),
        ({"timeout": "1s"}, {}, "apply only to a policy with a 'command'"),
        (script(args={"NodeResourcesFit": {}}), {}, "'args' has no effect"),
        (script(), {"replay": {"mode": "snapshot"}}, "mode other than timestamp"),
        (script(), {"cluster": {"scheduler": {"instances": 2}}}, "several scheduler instances"),
        (script(), {"cluster": {"etcd": {"commit": "1ms"}}}, "etcd options"),
        (script(), {"faults": {"schedule": [{"at": "1s", "for": "1s", "apiserver_restart": {}}]}}, "apiserver_restart"),
    ],
)
def test_what_cannot_work_is_refused_before_any_run(tmp_path, policy, keys, message):
    with pytest.raises(InputError, match=message):
        run(policy, **keys)
    assert not (tmp_path / "out" / "runs").exists()


def test_a_scenario_refuses_a_command(tmp_path):
    (tmp_path / "play.yaml").write_text("nodes: 1\npolicy: {command: kube-scheduler}\n")
    result = CliRunner().invoke(app, ["play", "play.yaml"])
    assert "runs only in an experiment" in str(result.exception)


@pytest.mark.slow
def test_editing_the_program_changes_the_run(tmp_path):
    (tmp_path / "e.yaml").write_text(json.dumps({"name": "e", "policy": script(), "trace": {"generate": {"pods": 5}}}))

    def run_id():
        return make_plan(load_experiment("e.yaml")).selected[0].run_id

    before = run_id()
    assert run_id() == before
    (tmp_path / "scheduler.py").write_text(SCHEDULER + "\n# edited")
    assert run_id() != before
