"""Name the metrics of a user's file in stored results."""

import json
import shutil

import pytest
import yaml

import ksched
from ksched.errors import InputError
from ksched.report.analysis.primary import limits_of, metrics_of

from .fabricated import Effect, Plan, fabricate

METRIC = """
from ksched.report import metric

@metric("pod_count", title="Pods", unit="pods", better="lower")
def pod_count(run):
    return len(run.pods)
"""


def declare(directory, **keys):
    file = directory / "experiment.yaml"
    file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | keys, sort_keys=False))


@pytest.fixture
def stored(tmp_path, monkeypatch):
    monkeypatch.setenv("KSCHED_RUN_CODE", "1")
    plan = Plan({"default": Effect(), "other": Effect()}, seeds=[1], pods=10, samples=4, nodes=2)
    directory = fabricate(tmp_path / "results", plan)
    (tmp_path / "mine.py").write_text(METRIC)
    declare(directory, metrics=[f"{tmp_path}/mine.py:pod_count"])
    return directory


def test_a_limit_may_name_a_declared_metric_by_another_path(stored, tmp_path):
    declare(stored, limits={f"{stored}/../mine.py:pod_count": 9})
    results = ksched.open_results(stored)
    (limit,) = limits_of(results, metrics_of(results).known).stated
    assert limit.metric.title == "Pods"
    assert limit.bound == 9


def test_equal_names_in_two_files_are_refused(stored, tmp_path):
    (tmp_path / "other.py").write_text(METRIC)
    declare(stored, limits={f"{tmp_path}/other.py:pod_count": 9})
    with pytest.raises(InputError, match="two metrics called 'pod_count'"):
        ksched.compare(ksched.open_results(stored))


def test_the_list_of_runs_knows_a_declared_metric_by_its_name(stored):
    # A run is listed as done only if it names its files.
    for path in stored.glob("runs/*/run.json"):
        files = {file.name: {"bytes": file.stat().st_size} for file in path.parent.glob("*.parquet")}
        path.write_text(json.dumps(json.loads(path.read_text()) | {"files": files}))
    assert ksched.results(stored, metrics=["pod_count"])["pod_count"].tolist() == [10, 10]


def test_the_list_of_runs_loads_no_metric_without_consent(stored, tmp_path, monkeypatch):
    monkeypatch.delenv("KSCHED_RUN_CODE")
    copy = shutil.copytree(stored, tmp_path / "copy")
    with pytest.raises(InputError, match=r"mine\.py did not run.*--run-code"):
        ksched.results(copy, metrics=["pod_count"])
