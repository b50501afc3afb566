"""One refusal has all the open questions of an import, and a command that answers them."""

import pickle
import shlex
from pathlib import Path

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.edit import TraceEdits, edit_trace
from tests.e2e.conftest import cli  # noqa: F401

JOBS = """\
job,submit,run,cpu,memory
a,01/02/2026 10:00,5:30,500,985
b,01/02/2026 10:05,7:10,1000,900
c,01/02/2026 10:09,2:00,500,990
"""
NODES = "name,count,cpu,mem_gb\nn,2,8,32\n"
TIMED = {"submit": [0, 1, 2], "run_s": [60, 70, 80]}


def refusal(*tables, **options):
    with pytest.raises(InputError) as caught:
        from_jobs(*tables, **options)
    return caught.value


@pytest.mark.slow
def test_the_printed_command_answers_every_question(cli):  # noqa: F811
    Path("my jobs.csv").write_text(JOBS.replace(",500,", ",1,").replace(",1000,", ",2,"))
    Path("nodes.csv").write_text("name,count,cpu,mem_gb\nn,2,8000,32\n")
    done = cli("traces", "import", "my jobs.csv", "--nodes", "nodes.csv", "-o", "trace")
    assert done.code == 2
    assert "4 questions are open" in done.err

    command = shlex.split(done.err[done.err.index("ksched traces import") :])
    assert cli(*command[1:]).code == 0
    trace = ksched.load_trace("trace")
    assert trace.pods["run_us"].to_pylist() == [330e6, 430e6, 120e6]
    assert trace.pods["memory_b"].to_pylist() == [size * 2**20 for size in (985, 900, 990)]
    assert trace.nodes["cpu_milli"].to_pylist() == [8000]


@pytest.mark.slow
def test_compare_repeats_its_own_command(cli):  # noqa: F811
    Path("jobs.csv").write_text(JOBS)
    done = cli("compare", "jobs.csv", "--policy", "FirstFit")
    assert done.code == 2
    assert "ksched compare jobs.csv --policy FirstFit --time-format" in done.err


def test_the_nodes_of_another_workload_get_one_refusal(tmp_path):
    nodes = tmp_path / "nodes.csv"
    nodes.write_text('name,cpu,memory,disk\nn,512,100,"1,500"\n')
    with pytest.raises(InputError, match=r"(?s)2 questions.*--unit nodes.memory=GiB --decimal point"):
        edit_trace(from_jobs(pd.DataFrame(TIMED | {"cpu": 1})), TraceEdits(nodes=str(nodes)))


def test_an_answered_question_is_not_asked(tmp_path):
    (tmp_path / "jobs.csv").write_text(JOBS)
    (tmp_path / "nodes.csv").write_text(NODES)
    error = refusal(tmp_path / "jobs.csv", tmp_path / "nodes.csv", time_format="%m/%d/%Y %H:%M")
    assert "time-format" not in str(error)
    assert {"--unit run=min", "--unit cpu=millicores"} <= set(error.answer)
    assert str(pickle.loads(pickle.dumps(error))) == str(error)


def test_a_single_question_is_not_numbered():
    error = refusal(pd.DataFrame({"submit": [0], "run": ["5:30"], "cpu": [1]}))
    assert error.hint == "give --unit run=min or h"


def test_a_faulty_cell_is_listed_but_not_answered():
    error = refusal(pd.DataFrame({"submit": [0, 1], "run": ["5:30", "1:00"], "cpu": ["1", "many"]}))
    assert "'many'" in error.message
    assert error.answer == ("--unit run=min",)


def test_missing_requests_join_the_other_questions():
    error = refusal(pd.DataFrame({"submit": [0, 1], "run": ["5:30", "1:00"], "requested_cpu_slots": [4, 2]}))
    assert error.answer == ("--unit run=min", "--column cpu=requested_cpu_slots")


@pytest.mark.slow
def test_a_study_offers_every_column_that_names_a_resource():
    cpus = {f"cpu_slots_{letter}": [1, 2, 4] for letter in "wxyz"}
    jobs = pd.DataFrame(TIMED | cpus | {"cpu_time_used": [5, 6, 7], "ram_wanted_x": [512, 256, 128]})
    with pytest.raises(InputError) as caught:
        ksched.evaluate("FirstFit", jobs, jobs=1)
    for header in jobs.columns[2:]:
        assert header in str(caught.value)


def test_usage_without_requests_offers_the_request():
    jobs = TIMED | {"avg_cpu_percent": [88, 41, 97], "cpu_time_used": [9, 8, 7], "requested_cpu_slots": [4, 2, 16]}
    hint = refusal(pd.DataFrame(jobs)).hint
    assert "--column cpu=requested_cpu_slots" in hint
    assert "cpu_time_used" in hint


@pytest.mark.parametrize("form", ["{}_{}", "{}-{}", "{}.{}", "{1}-{0}", "{}-{}-usage"])
def test_a_hyphen_joins_a_pod_and_its_metric(form):
    pods = pd.DataFrame({"pod": ["web", "web-0"], "cpu_request": 1, "memory_request": "1Gi"})
    usage = {"time": [0, 60]}
    for pod, cores in (("web", 0.25), ("web-0", 0.5), ("web-canary", 0.75)):
        usage[form.format(pod, "cpu")] = [cores, cores]
    windows = from_jobs(pods, usage=pd.DataFrame(usage)).table("usage").to_pandas()
    assert windows.groupby("subject_id").cpu_mean.mean().tolist() == [250, 500]
