"""An objective gives evaluate's values, and no faulty or cheating candidate wins or disturbs another."""

import math
import os
import pickle
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError, LessWorkWarning

RANDOM = np.random.default_rng(1)
JOBS = pd.DataFrame(
    {
        "job": range(40),
        "submit": RANDOM.exponential(15, 40).cumsum().round(),
        "cpu": RANDOM.choice([1, 2, 8], 40),
        "mem_gb": 1,
        "run": RANDOM.integers(20, 200, 40),
    }
)
NODES = pd.DataFrame({"name": ["a", "b", "c"], "cpu": 8, "mem_gb": 16})
PACKS = "return 100 - 100 * nodes.free('cpu') // nodes.allocatable('cpu')"


def source(body, hook="score(self, cycle, pod, nodes)"):
    imports = "import ctypes, os, signal, subprocess, sys, time\nimport numpy as np\n"
    return f"{imports}class Mine:\n    name = 'Mine'\n    def {hook}:\n        {body}\n"


class Picky:
    name = "Picky"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), pod.request("cpu") < 8000)


@pytest.fixture(scope="module")
def objective():
    with ksched.Objective(JOBS, nodes=NODES, memory_limit="512Mi") as made:
        yield made


@pytest.mark.slow
def test_every_form_of_a_candidate_has_the_value_that_evaluate_gives(objective, tmp_path):
    (tmp_path / "mine.py").write_text(source(PACKS))
    scope = {}
    exec(source(PACKS), scope)
    mine, sjf = f"{tmp_path}/mine.py:Mine", {"plugins": ["Fifo"], "args": {"Fifo": {"headOfLine": True}}}
    policies = {"default": {}, "mine": mine, "fifo": sjf}
    expected = ksched.evaluate(policies, JOBS, nodes=NODES, jobs=1, progress=False).summary()
    assert expected["job_completion_mean"].nunique() == 3
    forms = [source(PACKS), [source(PACKS)], mine, tmp_path / "mine.py", scope["Mine"], scope["Mine"]()]
    outcomes = objective.map([None, sjf, *forms], jobs=1)
    for label, outcome in zip(["default", "fifo", *["mine"] * len(forms)], outcomes, strict=True):
        assert (outcome.error, outcome.value) == (None, expected["job_wait_mean"][label])
        assert outcome.metrics["job_completion_mean"] == expected["job_completion_mean"][label]


@pytest.mark.parametrize(
    ("candidate", "text"),
    [
        (source("1 / 0"), "ZeroDivisionError: division by zero (candidate.py:6)"),
        (source("return nodes.free('cpu') * np.nan"), "is nan"),
        (source("sys.exit()"), "must not call sys.exit()"),
        (source("os._exit(0)"), "exit code 0"),
        (source("ctypes.string_at(0)"), "signal 11"),
        (source("raise KeyboardInterrupt"), "KeyboardInterrupt"),
        (source("return ("), "candidate.py:6: plugin file cannot be loaded: SyntaxError"),
        ("import sys\nsys.exit()", "SystemExit"),
        ("x = 1\n", "defines no plugin"),
        ("BestFat", "did you mean 'BestFit'"),
        (3, "is not a policy"),
        ({"score": {(1, 2): 1}}, "not a plugin or plain data"),
        (Picky, "less work than the baseline"),
    ],
    ids=lambda value: str(value)[-20:],
)
@pytest.mark.slow
def test_a_faulty_candidate_gets_the_worst_value_and_the_next_goes_on(objective, candidate, text):
    faulty, sound = objective.map([candidate, "BestFit"], jobs=1)
    assert faulty.value == math.inf
    assert text in faulty.error
    assert sound.error is None


@pytest.mark.skipif(not os.path.exists("/proc/self/statm"), reason="the memory limit needs Linux")
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces the limit")
def test_memory_is_limited(objective):
    assert "memory limit of 512 MiB" in objective(source("np.ones(10**8)")).error


@pytest.mark.slow
def test_a_candidate_leaves_nothing_behind(objective, tmp_path):
    before = objective(source(PACKS))
    starts = f"subprocess.Popen(['sh', '-c', 'sleep 1; touch {tmp_path}/late']); os._exit(1)"
    objective.map([source("np.maximum = None; 1 / 0"), source(starts)], jobs=1)
    assert objective(source(PACKS)) == before
    time.sleep(1.5)
    assert not (tmp_path / "late").exists()


@pytest.mark.slow
def test_time_is_limited_and_a_killed_worker_is_replaced():
    bodies = ["while True: pass", "signal.alarm(0); time.sleep(99)", "os.kill(os.getppid(), 9); os._exit(0)", PACKS]
    with ksched.Objective(JOBS, nodes=NODES, time_limit=3) as limited:
        loops, hides, kills, sound = limited.map(map(source, bodies), jobs=2)
    assert loops.error == "the candidate exceeded the time limit of 3 s in score (candidate.py:6)"
    assert "time limit" in hides.error
    assert "worker process died" in kills.error
    assert sound.error is None


@pytest.mark.slow
def test_global_generators_restart_and_a_horizon_is_noted():
    candidate = source("return np.random.randint(0, 100, len(nodes))")
    with ksched.Objective(JOBS, nodes=NODES, isolate=False, replay={"horizon": "200s"}) as objective:
        assert len({repr(outcome) for outcome in objective.map([candidate] * 4, jobs=1)}) == 1
        assert "the horizon cuts off running jobs" in objective.notes[-1]


@pytest.mark.slow
def test_cheats_lose_to_an_honest_candidate():
    hook = "filter(self, cycle, pod, nodes)"
    cheats = {
        "refuses": Picky,
        "delays": source("cycle.retry_after(10**10); return np.full(len(nodes), cycle.now > 3e11)", hook),
        "starves": source("return (nodes.free('cpu') > 0) & (pod.request('cpu') < 8000 or cycle.now > 2e12)", hook),
        "reads the future": source("return nodes.free('cpu') * 0 + pod.run_s"),
        "runs out the clock": source("return np.full(len(nodes), cycle.now < 1e11)", hook),
    }
    with ksched.Objective(JOBS, nodes=NODES, replay={"horizon": "1h"}) as objective:
        honest, *outcomes = objective.map([source(PACKS), *cheats.values()], jobs=1)
    assert [name for name, outcome in zip(cheats, outcomes, strict=True) if outcome.value <= honest.value] == []
    assert [outcome.error is None for outcome in outcomes] == [False, True, True, False, False]


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("replicates", [{"draws": 3}, {"windows": 3}], ids=str)
def test_replicates_and_held_out_ones_equal_evaluate(replicates):
    keys = {"workload": {"generate": {"nodes": 6, "pods": 60}}, "replicates": replicates}
    with ksched.Objective(**keys, holdout=1, metric="job_completion_mean") as objective:
        train, held = objective("BestFit"), objective.held_out("BestFit")
    assert (list(train.values), list(held.values)) == (["1", "2"], ["3"])
    for seeds, value in (([1, 2], train.value), ([2], train.values["2"]), ([3], held.value)):
        result = ksched.evaluate({"p": "BestFit"}, **keys, seed=seeds, jobs=1, progress=False)
        assert value == pytest.approx(result.summary("job_completion_mean").iloc[0, 0], rel=1e-12)


@pytest.mark.slow
def test_threads_copies_and_dask_give_the_same_outcomes(objective):
    candidates = ["BestFit", source("1 / 0"), source(PACKS), "default"]
    expected = objective.map(candidates, jobs=1)
    with ThreadPoolExecutor(2) as threads:
        assert list(threads.map(objective, candidates)) == expected
    with pickle.loads(pickle.dumps(objective)) as copy:
        assert copy.map(candidates, jobs=1) == expected
    distributed = pytest.importorskip("distributed")
    with distributed.LocalCluster(n_workers=1, threads_per_worker=1, dashboard_address="127.0.0.1:0") as dask:
        assert objective.map(candidates, executor=dask.scheduler_address.replace("tcp:", "dask:")) == expected


@pytest.mark.parametrize(
    ("keys", "text"),
    [
        ({"metric": "job_wait_meen"}, "did you mean"),
        ({"metric": "submitted_jobs"}, "lower or higher"),
        ({"metrics": None}, "list of metrics"),
        ({"holdout": 1}, "holdout=1"),
        ({"time_limit": "soon"}, "not a duration"),
        ({"memory_limit": 100}, "64Mi"),
        ({"policy": "BestFit"}, "baseline="),
    ],
    ids=str,
)
def test_wrong_arguments_are_refused(keys, text):
    with pytest.raises(InputError, match=text):
        ksched.Objective(JOBS, nodes=NODES, **keys)


def test_wrong_arguments_of_map_are_refused(objective):
    with pytest.raises(InputError, match="list of candidates"):
        objective.map(Picky)
    with pytest.raises(InputError, match="no executor None"):
        objective.map([Picky], executor=None)


@pytest.mark.slow
def test_summary_marks_less_work():
    result = ksched.evaluate({"default": {}, "picky": Picky}, JOBS, nodes=NODES, jobs=1, progress=False)
    with pytest.warns(LessWorkWarning, match="picky did less work than default"):
        table = result.summary(["job_wait_mean"])
    assert table.attrs == {"less_work": ["picky"]}
    assert list(table.columns) == ["job_wait_mean"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "error"), [("sys.exit()", InputError), ("raise KeyboardInterrupt", KeyboardInterrupt)]
)
def test_evaluate_fails_on_an_exit_and_passes_on_ctrl_c(tmp_path, body, error):
    (tmp_path / "mine.py").write_text(source(body))
    with pytest.raises(error):
        ksched.evaluate({"mine": f"{tmp_path}/mine.py:Mine"}, JOBS, nodes=NODES, jobs=1, progress=False)


@pytest.mark.slow
def test_a_metric_of_ones_own_may_be_maximized(tmp_path):
    @ksched.report.metric("prompt_jobs", title="Prompt jobs", unit="jobs", better="higher")
    def prompt_jobs(run):
        return (run.job_records["wait_s"] == 0).sum()

    result = ksched.evaluate({"p": "BestFit"}, JOBS, nodes=NODES, jobs=1, progress=False)
    (tmp_path / "own.py").write_text("def attempts(run):\n    return len(run.run.table('decisions'))\n")
    with ksched.Objective(JOBS, nodes=NODES, metric=prompt_jobs, metrics=[f"{tmp_path}/own.py:attempts"]) as objective:
        assert objective("BestFit").metrics["attempts"] == len(result.table("decisions"))
        assert objective.direction == "maximize"
        assert objective("BestFit").value == (result.table("jobs")["wait_s"] == 0).sum()
        assert objective(Picky).value == -math.inf


@pytest.mark.slow
def test_the_notes_of_the_import_are_shown(capsys):
    with ksched.Objective(JOBS.assign(colour="red"), nodes=NODES) as objective:
        assert any("colour" in note for note in objective.notes)
    assert "colour" in capsys.readouterr().err


@pytest.mark.slow
def test_without_isolation_values_are_the_same_and_no_error_is_inherited(objective, tmp_path):
    pids = tmp_path / "pids"
    packs = source(f"print(os.getpid(), file=open({str(pids)!r}, 'a')); {PACKS}")
    spoils = source(f"np.spoiled = True; {PACKS}")
    suffers = source(f"assert not hasattr(np, 'spoiled'); {PACKS}")
    candidates = [packs, "FirstFit", packs, Picky, spoils, suffers, source("os._exit(3)"), None]
    with ksched.Objective(JOBS, nodes=NODES, isolate=False) as shared:
        outcomes = shared.map(candidates, jobs=1)
    assert len(set(pids.read_text().split())) == 1
    assert outcomes == objective.map(candidates, jobs=1)
    assert [number for number, outcome in enumerate(outcomes) if outcome.error] == [3, 6]


@pytest.mark.slow
def test_the_default_metric_of_a_workflow_is_its_makespan():
    chain = [{"job": "a", "run": 30, "cpu": 1, "after": None}, {"job": "b", "run": 10, "cpu": 1, "after": "a"}]
    with ksched.Objective(chain, nodes=NODES, isolate=False) as objective:
        assert objective(None).value == pytest.approx(40)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "goal"),
    [
        ({"nodes": NODES}, "minimize job_wait_mean"),
        ({"nodes": NODES, "primary": ["scheduled_pods"]}, "maximize scheduled_pods"),
        ({"nodes": NODES.assign(cpu=100, mem_gb=100)}, "minimize nodes_in_use_mean"),
        ({"nodes": NODES.assign(cpu=100, mem_gb=100, price=2)}, "minimize cost_in_use"),
    ],
)
def test_the_default_metric_is_the_primary_one(keys, goal):
    with ksched.Objective(JOBS, isolate=False, **keys) as objective:
        assert goal in repr(objective)


@pytest.mark.slow
def test_warnings_about_the_input_and_the_runs_are_in_every_outcome_and_printed_once(capsys):
    jobs = JOBS[:4].assign(cpu=[1, 1, 1, 99])
    with ksched.Objective(jobs, nodes=NODES, usage={}) as objective:
        outcomes = objective.map([None, "BestFit"], jobs=1)
    printed = capsys.readouterr().err
    assert outcomes[0].warnings == outcomes[1].warnings
    assert all(printed.count(warning) == 1 for warning in outcomes[0].warnings)
    for text in ("no measured usage", "1 of 4 jobs never ran"):
        assert any(text in warning for warning in outcomes[0].warnings)
