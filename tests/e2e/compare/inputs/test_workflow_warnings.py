"""A comparison refuses a dependency on no job, and says when it does not judge a workflow by its length."""

from pathlib import Path

import pytest

import ksched

pytestmark = pytest.mark.slow

QUICK = ("-j", "1", "--no-figures", "-o", "out")
JOBS = "job,run,cpu,after\na,10,1,\nb,20,1,a\nc,5,1,\n"
EXPERIMENT = (
    "name: flow\ntrace: {jobs: jobs.csv, nodes: nodes.csv}\naxes: {policy: {default: {}, packing: MostAllocated}}\n"
)


def test_a_dependency_on_no_job_is_refused(cli):
    Path("jobs.csv").write_text(JOBS + "d,5,1,gone\n")
    done = cli("compare", "jobs.csv", "--policy", "heft", *QUICK)
    assert done.code == 2
    assert "--drop-faulty" in done.err
    assert not Path("out").exists()


@pytest.mark.parametrize("primary", ["", "primary: [makespan]"])
def test_an_experiment_file_judges_a_workflow_by_its_makespan(cli, primary):
    Path("jobs.csv").write_text(JOBS)
    Path("nodes.csv").write_text("name,cpu\np,1\n")
    Path("flow.yaml").write_text(EXPERIMENT + primary)
    done = cli("compare", "flow.yaml", *QUICK)
    assert done.code == 0
    assert ksched.compare(ksched.open_results("out")).question.metric == "makespan"
