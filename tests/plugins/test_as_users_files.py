"""A shipped plugin gives the same tables when its file is a user's.

ksched trusts its own plugins in places, so their other tests do not take the route of a user's plugin.
"""

from __future__ import annotations

import inspect
import re
import shutil
from pathlib import Path

import pandas as pd
import pytest
import yaml
from gallery import THE_SCHEDULER, folder_of, usage
from write_reference import shipped_plugins

import ksched
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.framework.configure.about import about
from ksched.framework.configure.registry import STRATEGIES
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.score_scale import INTEGER_SCALE
from ksched.runs.simulation import simulate
from ksched.traces import from_jobs, write_trace
from tests.clusters.dumps import random_dump

PLUGINS = shipped_plugins()
DESCHEDULING = shipped_plugins(STRATEGIES)
STRATEGY_ARGS = {
    "HighNodeUtilization": {"thresholds": {"cpu": 30}},
    "LowNodeUtilization": {"thresholds": {"cpu": 30}, "targetThresholds": {"cpu": 60}},
    "PodLifeTime": {"maxPodLifeTimeSeconds": 300},
    "RemovePodsHavingTooManyRestarts": {"podRestartThreshold": 1},
}
NODES = [
    {
        "name": f"n{number}",
        "cpu": 8 + 4 * (number % 3),
        "mem_gb": 32,
        "gpus": 2 * (number % 2),
        "zone": "ab"[number // 2],
        "labels": f"rack=r{number // 2}",
    }
    for number in range(4)
]
JOBS = [
    {
        "job": f"j{number}",
        "submit": 11 * (number // 3),
        "run": 40 + 90 * (number * 7 % 5),
        "estimate": 100 + 100 * (number * 7 % 5),
        "deadline": 3000 - 70 * number,
        "instances": 3 if number % 7 == 3 else 1,
        "cpu": 1 + number * 5 % 6,
        "mem_gb": 1 + number % 7,
        "gpus": (0, 0, 0.5, 0, 1)[number % 5],
        "priority": 10 * (number % 8 == 7),
        "user": "abc"[number % 3],
    }
    for number in range(30)
]
SIGNALS = {"time": [0, 0, 7200, 7200], "zone": list("abab"), "carbon": [400, 100, 100, 400]}


@pytest.fixture(scope="module")
def traces(tmp_path_factory):
    """A queue of jobs with gangs and GPUs, and a cluster with the constraints that Kubernetes' plugins read."""
    folder = tmp_path_factory.mktemp("traces")
    write_trace(from_jobs(pd.DataFrame(JOBS), nodes=pd.DataFrame(NODES)), folder / "jobs")
    with_signals = from_jobs(pd.DataFrame(JOBS), nodes=pd.DataFrame(NODES), signals=pd.DataFrame(SIGNALS))
    write_trace(with_signals, folder / "signals")
    write_trace(ksched.load_trace(random_dump(1).write(folder)), folder / "cluster")
    return folder


def experiment(name, reference, traces):
    """Return the keys of an experiment that uses the plugin ``name`` through a ``reference`` to its class."""
    jobs = {"path": str(traces / "jobs"), "replay": {"mode": "timestamp", "horizon": "1h", "decisions": "all"}}
    if name in ("CleanestNode", "CarbonDelay"):
        jobs["path"] = str(traces / "signals")
    if name in DESCHEDULING:
        descheduler = {"interval": "2m", "strategies": {reference: STRATEGY_ARGS.get(name)}}
        return {"trace": jobs, "autoscaling": {"descheduler": descheduler}}
    cls = PLUGINS[name]
    if folder_of(cls) == THE_SCHEDULER:
        policy = {"plugins": {"multiPoint": {"disabled": [{"name": name}], "enabled": [{"name": reference}]}}}
        cluster = {"path": str(traces / "cluster"), "replay": {"mode": "snapshot", "decisions": "all"}}
        return {"trace": jobs if name == "DefaultPreemption" else cluster, "axes": {"policy": {"one": policy}}}
    named, *args = usage(name, cls, about(cls)).partition("args:")
    policy = yaml.safe_load("{" + re.sub(rf"\b{name}\b", lambda _: repr(reference), named) + "".join(args) + "}")
    keys = {"trace": jobs, "axes": {"policy": {"one": policy}}}
    if ".scaling." in cls.__module__:
        groups = {f"like-{node['name']}": {"like": node["name"], "max": 5, "price": node["cpu"]} for node in NODES}
        keys["autoscaling"] = {"groups": groups, "scaler": "karpenter"}
    return keys | ({"usage": {"cpu": {"share": 0.5}}} if folder_of(cls) in ("usage", "requests") else {})


def tables(keys, folder):
    path = folder / "experiment.yaml"
    path.write_text(yaml.safe_dump({"name": "same", **keys}, sort_keys=False), encoding="utf-8")
    (spec,) = make_plan(load_experiment(path)).selected
    return simulate(spec, lambda done, total: None).tables


@pytest.mark.sample(12)
@pytest.mark.slow
@pytest.mark.parametrize("name", [*PLUGINS, *DESCHEDULING])
def test_a_copy_of_a_shipped_plugin_gives_the_same_tables(tmp_path, traces, name, monkeypatch):
    # The one intended difference is that a user's scores are not truncated.
    monkeypatch.setattr(PluginRecord, "scale_at", lambda *_: INTEGER_SCALE)
    cls = PLUGINS.get(name) or DESCHEDULING[name]
    source = Path(inspect.getfile(cls))
    shutil.copy(source, tmp_path / "mine.py")
    for weights in source.parent.glob("*.npz"):
        shutil.copy(weights, tmp_path)
    shipped = tables(experiment(name, f"{cls.__module__}:{cls.__name__}", traces), tmp_path)
    copied = tables(experiment(name, f"mine.py:{cls.__name__}", traces), tmp_path)
    assert len(shipped["pods"])
    # The rule of quotas reads the arguments of the shipped Kueue, and cannot know what another class's mean.
    of_quotas = {"quotas", "job_queues"} if name == "Kueue" else set()
    assert copied.keys() == shipped.keys() - of_quotas
    for table in copied:
        pd.testing.assert_frame_equal(
            copied[table].to_pandas(), shipped[table].to_pandas(), check_exact=True, obj=table
        )
