"""Job tables in experiment files, ``--set``, and several tables as replicates."""

import inspect
import json
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from scipy import stats

import ksched
from ksched.common.import_options import IMPORT_OPTIONS
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.replicates import build_trace
from ksched.traces.table_source import table_source

ONE_NODE = [{"name": "n", "cpu": 4, "mem_gb": 8}]
QUICK = ("-j", "1", "--no-figures", "-o", "out")
SJF = ("--policy", "sjf", "--rival", "none")
EXPERIMENT = """\
name: study
policy: default
trace: {jobs: ../jobs.csv, nodes: ../nodes.csv, columns: {cpu: xyz}}
run_time: {label: kind, factors: {quick: 2, slow: 0.5}}
"""


@pytest.fixture(autouse=True)
def tables(cli):
    Path("jobs.csv").write_text("job,submit,run,xyz,mem_gb\na,0,100,4,1\nb,0,100,4,1\n")
    Path("nodes.csv").write_text("name,cpu,mem_gb,labels\nq,4,8,kind=quick\ns,4,8,kind=slow\n")
    Path("study").mkdir()
    Path("study/experiment.yaml").write_text(EXPERIMENT)
    pd.DataFrame(ONE_NODE).to_csv("one.csv", index=False)
    for seed in (1, 2):
        drawn_jobs(seed).to_csv(f"seed{seed}.csv", index=False)


def drawn_jobs(seed):
    """Draw five jobs that each fill the node, and arrive while the first runs."""
    runs = [100, *np.random.default_rng(seed).integers(10, 500, 4)]
    return pd.DataFrame({"submit": range(5), "run": runs, "cpu": 4, "mem_gb": 1})


def mean_wait(jobs):
    """Compute the mean wait of jobs that run in the order of their rows."""
    return (jobs["run"].cumsum() - jobs["run"] - jobs["submit"]).mean()


def succeed(cli, *words):
    done = cli(*words)
    assert done.code == 0, done.err
    return " ".join((done.err + done.out).split())


def completion_times():
    return sorted(set(ksched.open_results("out").table("jobs")["jct_s"].round()))


def run_ids():
    return [run["run_id"] for run in json.loads(Path("out/plan.json").read_text())["runs"]]


def test_every_keyword_of_from_jobs_is_an_import_option():
    assert set(IMPORT_OPTIONS) == set(inspect.signature(from_jobs).parameters) - {"jobs", "name", "manifest"}


def test_a_table_that_changes_during_an_experiment_is_refused():
    source = table_source("seed1.csv", {"nodes": "one.csv"}, Path())
    Path("one.csv").write_text("name,cpu,mem_gb\nn,8,8\n")
    with pytest.raises(InputError, match=r"one.csv: changed after"):
        build_trace(source, "", None)


@pytest.mark.slow
def test_an_experiment_file_names_tables(cli):
    succeed(cli, "compare", "study", *QUICK)
    assert completion_times() == [100 / 2, 100 / 0.5]
    assert "stored tables" not in succeed(cli, "explain", "out", "--pod", "a")
    assert "0 runs done" in succeed(cli, "compare", "study", *QUICK)

    succeed(cli, "compare", "study", "--set", "trace.units.run=min", "--set", "run_time.factors.slow=1", *QUICK)
    assert completion_times() == [6000 / 2, 6000]
    assert "changed" not in succeed(cli, "explain", "out", "--pod", "a")

    Path("nodes.csv").write_text("name,cpu,mem_gb,labels\nq,8,8,kind=quick\ns,1,8,kind=slow\n")
    succeed(cli, "compare", "study", *QUICK)
    assert completion_times() == [100 / 2]


@pytest.mark.slow
def test_set_reaches_the_import_and_the_experiment(cli):
    keys = ["trace.columns.cpu=xyz", "run_time.label=kind", "run_time.factors={quick: 2, slow: 0.5}"]
    words = [word for key in keys for word in ("--set", key)]
    succeed(cli, "compare", "jobs.csv", "--nodes", "nodes.csv", "--unit", "run=min", *words, *SJF, "--draws=0", *QUICK)
    assert completion_times() == [6000 / 2, 6000 / 0.5]
    assert "0 runs done" in succeed(cli, "compare", "out/experiment.yaml", *QUICK)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("seed1.csv --set run_time.lable=kind", "did you mean 'label'"),
        ("study --set trace.gang=true", "--set: unknown key 'trace.gang'"),
        ("study --set name.first=a", "name has no keys"),
        ("study --set seed=1 --set seed=2", "set twice"),
        ("seed1.csv --draws 3 --set trace.replicates.draws=4", "conflicts with --draws"),
        ("seed1.csv --unit run=s --set trace.units.run=h", "conflicts with --unit"),
        ("quickstart --set trace.gangs=true", "applies only to a job table"),
        ("quickstart --unit run=s", "--unit applies only to a job table"),
        ("study --unit run=s", "--unit does not apply to an experiment file"),
        ("seed*.csv --draws 3", "replicates already"),
        ("seed*.csv --set trace.replicates.periods=3", "replicates already"),
        ("seed*.csv --set seed=3", "none of the 2 tables"),
        ("seed*.csv seed1.csv", "given twice"),
        ("seed*.csv one.csv --nodes one.csv", "both a job table and the node table"),
        ("study --set trace.columns={} --set trace.jobs=[seed1.csv,seed1.csv]", "the same jobs"),
        ("absent*.csv", "no file matches"),
    ],
)
def test_conflicts_are_refused_before_the_run(cli, words, message):
    done = cli("compare", *words.split())
    assert done.code == 2
    assert message in done.err
    assert not Path("results").exists()


@pytest.mark.slow
def test_few_tables_give_no_verdict_and_share_their_proposed_nodes(cli):
    drawn_jobs(3).assign(cpu=64).to_csv("seed3.csv", index=False)
    text = succeed(cli, "compare", "seed*.csv", *SJF, *QUICK)
    assert len(run_ids()) == 3 * 2
    assert "3 tables cannot give a verdict" in text
    assert "varies over 3 job tables" in text
    assert "different nodes" not in text
    clusters = {tuple(run.table("nodes")["cpu_milli"]) for run in ksched.open_results("out").finished}
    (cores,) = clusters
    assert min(cores) >= 64_000


@pytest.mark.slow
@pytest.mark.parametrize("entry", ["evaluate", "file", "by_size"])
def test_tables_share_nodes_that_suit_each_in_any_order(entry):
    wide = pd.DataFrame({"submit": 0, "run": [60, 70], "cpu": 40, "mem_gb": 1})
    many = pd.DataFrame({"submit": 0, "run": range(60, 70), "cpu": 1, "mem_gb": 100})
    wide.to_csv("wide.csv", index=False)
    many.to_csv("many.csv", index=False)
    clusters = set()
    for tables in (["wide.csv", "many.csv"], ["many.csv", "wide.csv"]):
        if entry == "evaluate":
            runs = ksched.evaluate("FirstFit", tables, progress=False, jobs=1).results.finished
        else:
            trace = {"jobs": tables, "by_size": entry == "by_size"}
            Path("shared.yaml").write_text(json.dumps({"name": "shared", "policy": "default", "trace": trace}))
            runs = ksched.run_experiment("shared.yaml", tables[0][:4], jobs=1, progress=False).results.finished
        for run in runs:
            assert (run.table("jobs")["wait_s"] == 0).all()
            clusters.add(tuple(run.table("nodes")[["cpu_milli", "memory_b"]].itertuples(index=False)))
    assert len(clusters) == 1


@pytest.mark.slow
def test_a_table_is_explained_with_its_own_seed(cli):
    pd.DataFrame([{"name": f"n{number}", "cpu": 4, "mem_gb": 8} for number in range(9)]).to_csv("nine.csv", index=False)
    succeed(cli, "compare", "seed1.csv", "seed2.csv", "--nodes", "nine.csv", *SJF, *QUICK)
    (run,) = (
        run for run in ksched.open_results("out").finished if run.axes | {"policy": "default", "seed": "2"} == run.axes
    )
    pod = run.table("pods").iloc[-1]
    text = succeed(cli, "explain", "out", "--only", "policy=default", "--only", "seed=2", "--pod", pod["job"])
    assert pod["node"] in text.splitlines()[0] and "warning" not in text


@pytest.mark.slow
def test_files_frames_and_experiments_list_the_same_replicates():
    def planned(workload, **keys):
        ksched.evaluate(["default"], workload, output="out", jobs=1, progress=False, **keys)
        return run_ids()

    paths = ["seed1.csv", "seed2.csv"]
    expected = planned(paths, nodes="one.csv", units={"run": "min"})
    assert len(expected) == 2
    assert planned({"jobs": "seed?.csv", "nodes": ONE_NODE, "units": {"run": "min"}}) == expected
    trace = {"jobs": paths, "nodes": "one.csv", "units": {"run": "min"}}
    Path("listed.yaml").write_text(json.dumps({"name": "evaluate", "trace": trace, "axes": {"policy": ["default"]}}))
    assert not ksched.run_experiment("listed.yaml", "out", jobs=1, progress=False).result.done
    assert len(planned(drawn_jobs(1).to_dict("records"), nodes=ONE_NODE)) == 1


@pytest.mark.slow
def test_the_test_across_tables_equals_that_of_scipy():
    frames = [drawn_jobs(seed) for seed in range(8)]
    policies = {"fifo": "fifo", "sjf": "sjf"}
    ksched.evaluate(policies, frames, nodes=ONE_NODE, primary=["job_wait_mean"], output="out", jobs=1, progress=False)
    frame = ksched.compare(ksched.open_results("out")).frame
    (row,) = frame[frame["metric"] == "job_wait_mean"].itertuples()

    fifo = np.array([mean_wait(jobs) for jobs in frames])
    sjf = np.array([mean_wait(pd.concat([jobs[:1], jobs[1:].sort_values("run")])) for jobs in frames])
    changes = np.log(sjf / fifo)
    changes = changes[changes != 0]  # the test drops ties
    assert row.diff == pytest.approx(np.mean(sjf - fifo))
    assert row.p_typical == pytest.approx(stats.wilcoxon(changes).pvalue)
    # The interval has the shifts that the test does not reject.
    for bound, outwards in ((row.typical_lo, -1e-6), (row.typical_hi, 1e-6)):
        shift = np.log1p(bound / 100)
        assert stats.wilcoxon(changes - shift - outwards).pvalue <= 0.05
        assert stats.wilcoxon(changes - shift + outwards).pvalue > 0.05
