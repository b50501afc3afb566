"""A run keeps no objects of pods that have ended, however many there were."""

from __future__ import annotations

import gc
from collections import Counter
from dataclasses import replace

import pyarrow.parquet as pq
import pytest

from ksched.cluster.apiserver import storage
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.runs.recording import decision_log
from ksched.runs.simulation import Simulation, simulate
from tests.unit.experiments.small import S, experiment_file, make_trace

KINDS = {
    "Pod",
    "ObjectMeta",
    "PodSpec",
    "PodStatus",
    "ContainerStatus",
    "QueuedPod",
    "PodWorker",
    "_Workload",
    "_Change",
    "Attempt",
    "Replica",
    "_Run",
}


def _spec(folder, pods):
    make_trace(folder, [{"t_submit": i * S, "run_us": S // 2} for i in range(pods)])
    controllers = {"controllers": {"terminated_pods": 5}}
    replay = {"expand": "pods", "decisions": "counted"}
    file = experiment_file(folder, trace={"path": "trace", "replay": replay}, cluster=controllers)
    return make_plan(load_experiment(file)).selected[0]


@pytest.mark.slow
@pytest.mark.usefixtures("frozen_heap")
def test_twice_the_pods_leave_no_more_objects(tmp_path, monkeypatch):
    monkeypatch.setattr(storage, "_REVISIONS", 100)

    def left(pods):
        folder = tmp_path / str(pods)
        folder.mkdir()
        run = Simulation(_spec(folder, pods), lambda *_: None)
        run.run()
        gc.collect()
        assert run.recorder.pods.scheduled == pods
        return Counter(type(thing).__name__ for thing in gc.get_objects())

    few, many = left(400), left(800)
    assert all(many[kind] < few[kind] + 150 for kind in KINDS), (few, many)


@pytest.mark.slow
def test_long_tables_are_written_as_the_run_goes_with_the_same_values(tmp_path, monkeypatch):
    spec = _spec(tmp_path, 300)
    whole = simulate(spec, lambda *_: None).tables
    monkeypatch.setattr(decision_log, "ROWS", 100)
    written = simulate(replace(spec, folder=tmp_path), lambda *_: None).tables
    file = pq.ParquetFile(written["decisions"].path)
    assert file.metadata.num_row_groups > 1 and written["decisions"].num_rows == 300
    assert file.read().to_pylist() == whole["decisions"].to_pylist()
