"""Worker processes: what they import, and what their death costs."""

from __future__ import annotations

import itertools
import json
import os
import signal
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

import ksched
from ksched.common.files import read_json
from ksched.errors import InputError
from ksched.experiments import executors, load_experiment
from ksched.experiments.executors import Processes, make_executor, worthwhile_jobs
from ksched.experiments.plan import make_plan
from ksched.experiments.runner import Watcher
from ksched.experiments.store import ResultStore
from ksched.experiments.worker import Task
from ksched.runs.run_spec import RunOutcome

from .fakes import contents, open_store, run_and_close, simulate, simulate_and_list_modules, spec, sweep
from .small import experiment_file, make_trace


def planned(path: Path, output: Path):
    plan = make_plan(load_experiment(path))
    return plan, ResultStore.create(output, experiment=plan.experiment.name, plan=plan.to_json(), source="")


@pytest.mark.slow
def test_a_worker_imports_neither_charts_nor_statistics_nor_the_terminal(tmp_path):
    make_trace(tmp_path, [{}])
    plan, store = planned(experiment_file(tmp_path), tmp_path / "r")
    run_and_close(plan.selected, store, simulate_and_list_modules, Processes(1))
    modules = set(store.facts(plan.selected[0].run_id)["notes"])
    assert "ksched.runs.simulation" in modules
    assert not modules & {
        "altair",
        "pandas",
        "scipy",
        "jinja2",
        "rich",
        "typer",
        "duckdb",
        "distributed",
        "ksched.report",
    }


@pytest.mark.slow
def test_a_run_of_the_quickstart_stays_below_300_mib(tmp_path):
    path = Path(__file__).parents[3] / "experiments" / "quickstart"
    plan, store = planned(path, tmp_path / "r")
    from ksched.runs.simulation import simulate as real

    run_and_close(plan.selected[:1], store, real, Processes(1))
    assert store.timing(plan.selected[0].run_id)["max_rss_kib"] < 300 * 1024


class KillOnce(Watcher):
    """Kills the process that computes a run when the run is first heard of."""

    def __init__(self, executor: Processes, run_id: str) -> None:
        self.executor = executor
        self.run_id: str | None = run_id

    def running(self, run_id: str, done: int, total: int) -> None:
        if run_id == self.run_id:
            self.run_id = None
            (process,) = [worker for worker, task in self.executor._busy.items() if task.spec.run_id == run_id]
            os.kill(process._process.pid, signal.SIGTERM)


@pytest.mark.slow
def test_a_killed_worker_costs_no_run_and_changes_no_byte(tmp_path):
    specs = [spec(n, "slow") for n in range(6)]
    sweep(specs, tmp_path / "calm")
    executor = Processes(2)
    watcher = KillOnce(executor, specs[3].run_id)
    result = run_and_close(specs, open_store(tmp_path / "r"), simulate, executor, watcher)
    assert watcher.run_id is None, "the worker was never killed"
    assert (len(result.done) + len(result.kept), result.failed) == (6, {})
    assert contents(tmp_path / "r") == contents(tmp_path / "calm")


@pytest.mark.slow
def test_workers_that_cannot_start_are_one_message(tmp_path, monkeypatch):
    monkeypatch.setattr("ksched.experiments.executors.prepare_for_runs", os.abort)
    with pytest.raises(InputError, match="worker processes crashed"):
        run_and_close([spec(n) for n in range(5)], open_store(tmp_path / "r"), simulate, Processes(1))


def test_nothing_is_left_running_when_a_sweep_is_over(tmp_path):
    executor = Processes(2)
    with executor:
        for n in range(2):
            executor.submit(Task(spec(n, "slow"), open_store(tmp_path / "r"), simulate))
        processes = [p._process for p in executor._busy]
        assert executor.room() == []
    assert not any(process.is_alive() for process in processes)


@pytest.mark.slow
def test_a_run_says_what_its_identity_is_made_of(tmp_path):
    make_trace(tmp_path, [{}])
    plan, store = planned(experiment_file(tmp_path), tmp_path / "r")
    (one,) = plan.selected
    from ksched.runs.simulation import simulate as real

    outcome = Task(one, store, real)(lambda run_id, done, total: None)
    assert outcome == RunOutcome(one.run_id, "done", seconds=outcome.seconds)
    facts = read_json(store.run_folder(one.run_id) / "run.json")
    assert set(facts["ksched"]) == {"version", "source"}
    assert facts["plugins"]["NodeResourcesFit"] == one.plugin_hashes["NodeResourcesFit"]


@pytest.mark.slow
def test_another_ksched_than_the_one_that_planned_a_run_does_not_compute_it(tmp_path):
    from dataclasses import replace

    store = open_store(tmp_path / "r")
    other = replace(spec(1), ksched={"version": "0", "source": "another"})
    result = run_and_close([other, spec(2)], store, simulate, Processes(1))
    assert result.done == [spec(2).run_id]
    assert "ksched itself changed" in result.failed[other.run_id]


@pytest.mark.parametrize(
    ("tasks", "seconds", "cpus", "jobs"),
    [(9, 0.07, 2, 1), (9, 1, 2, 2), (1, 600, 8, 1), (3, 60, 8, 3), (100, 60, 1, 1), (2, 1.4, 8, 1), (2, 1.6, 8, 2)],
)
def test_workers_must_save_more_time_than_they_need_to_start(tasks, seconds, cpus, jobs):
    assert worthwhile_jobs(tasks, seconds, cpus) == jobs


@pytest.fixture
def pools(monkeypatch):
    """The sizes of the pools that are started. Their tasks are done here."""
    sizes = []
    monkeypatch.setattr(executors, "Processes", lambda jobs, *_: sizes.append(jobs) or executors.ThisProcess())
    monkeypatch.setattr(executors, "default_jobs", lambda: 4)
    return sizes


@pytest.mark.parametrize(("jobs", "limit", "sizes"), [(None, None, []), (2, None, [2]), (1, None, []), (None, 5, [4])])
def test_jobs_and_time_limits_start_workers_for_short_runs(pools, tmp_path, jobs, limit, sizes):
    run_and_close([spec(1), spec(2)], open_store(tmp_path), simulate, make_executor("processes", jobs, limit))
    assert pools == sizes


def test_large_traces_start_workers_before_the_first_run(pools, tmp_path):
    specs = [replace(spec(number), pods=100_000) for number in (1, 2)]
    sweep(specs, tmp_path, jobs=None)
    assert pools == [2]


@pytest.mark.parametrize(("seconds", "sizes"), [(60, [2]), (0.01, [])])
def test_the_time_of_earlier_runs_counts_more_than_the_size_of_the_trace(pools, tmp_path, seconds, sizes):
    specs = [replace(spec(number), pods=10 if sizes else 100_000) for number in (1, 2, 3)]
    sweep(specs[:1], tmp_path)
    store = open_store(tmp_path)
    store.write(store.timing_file(specs[0].run_id), json.dumps({"wall_s": seconds}).encode())
    sweep(specs, tmp_path, jobs=None)
    assert pools == sizes


def test_a_slow_first_run_starts_workers_for_the_others(pools, tmp_path, monkeypatch):
    clock = itertools.count(step=10)
    monkeypatch.setattr(executors, "time", SimpleNamespace(monotonic=lambda: next(clock)))
    result = sweep([spec(1), spec(2), spec(3)], tmp_path, jobs=None)
    assert pools == [2]
    assert len(result.done) == 3


def test_workers_that_a_sweep_has_started_serve_the_next_ones(monkeypatch):
    pools = []
    monkeypatch.setattr(executors, "Processes", lambda jobs: pools.append(Processes(jobs)) or pools[-1])
    with executors.WorkersIfWorthwhile(8) as executor:
        for runs, seconds_each, jobs in [(2, 60, 2), (100, 0.001, 2), (5, 60, 5), (3, 60, 5)]:
            executor.expect(runs, seconds_each)
            assert [pool.jobs for pool in pools] == [jobs]


@pytest.fixture
def sweeps(monkeypatch):
    """The time limit of each sweep, for each pool that is made. Its tasks are done here."""
    by_pool = []

    class Here(Processes):
        def __init__(self, *arguments):
            super().__init__(*arguments)
            here = executors.ThisProcess()
            self.room, self.submit, self.completed = here.room, here.submit, here.completed
            self.limits = []
            by_pool.append(self.limits)

        def expect(self, runs, seconds_each):
            self.limits.append(self._time_limit_s)

    monkeypatch.setattr(executors, "Processes", Here)
    return by_pool


@pytest.fixture
def study(tmp_path, monkeypatch):
    """The keys of a study whose rival is chosen by first replays."""
    monkeypatch.chdir(tmp_path)
    for name, run_s in (("jobs", 50), ("train", 60)):
        Path(f"{name}.csv").write_text(f"submit,run,cpu,mem_gb\n0,{run_s},1,1\n9,20,1,1\n")
    Path("nodes.csv").write_text("name,cpu,mem_gb\na,2,4\nb,2,4\n")
    return {
        "name": "one-pool",
        "defaults": "auto",
        "trace": {"jobs": "jobs.csv", "nodes": "nodes.csv", "replicates": {"draws": 0}},
        "axes": {"policy": {"mine": {"score": {"BestFit": 1}}}},
    }


@pytest.mark.slow
def test_all_sweeps_of_a_study_share_one_pool(sweeps, study):
    ksched.run_experiment(study, jobs=2, progress=False)
    (limits,) = sweeps
    assert len(limits) > 1


@pytest.mark.slow
def test_a_search_has_one_pool_whose_time_limit_is_only_for_trials(sweeps, study):
    pytest.importorskip("optuna")
    study["axes"]["policy"]["mine"]["score"]["BestFit"] = "${weight}"
    train = {"trace": {"train": study["trace"] | {"jobs": "train.csv"}}}
    study["tune"] = {"arguments": {"weight": [1]}, "goal": "nodes_in_use_mean", "train": train, "time_limit": "1m"}
    Path("tune.yaml").write_text(json.dumps(study))
    ksched.tune("tune.yaml", trials=1, jobs=2)
    (limits,) = sweeps
    assert [limit for limit, _ in itertools.groupby(limits)] == [None, 60, None]
