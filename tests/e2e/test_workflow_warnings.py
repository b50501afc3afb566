"""A comparison says when it leaves out a dependency, or judges a workflow by something other than its length."""

from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

QUICK = ("-j", "1", "--no-figures", "-o", "out")
JOBS = "job,run,cpu,after\na,10,1,\nb,20,1,a\nc,5,1,gone\n"
EXPERIMENT = (
    "name: flow\ntrace: {jobs: jobs.csv, nodes: nodes.csv}\naxes: {policy: {default: {}, packing: MostAllocated}}\n"
)


def test_the_summary_repeats_that_a_dependency_was_left_out(cli):
    Path("jobs.csv").write_text(JOBS)
    done = cli("compare", "jobs.csv", "--policy", "heft", "--rival", "none", "--draws", "0", *QUICK)
    assert "1 of 2 dependencies name no job" in " ".join(done.out.split())


@pytest.mark.parametrize("primary", ["", "primary: [makespan]"])
def test_fixed_defaults_warn_that_they_judge_a_workflow_by_waits(cli, primary):
    Path("jobs.csv").write_text(JOBS)
    Path("nodes.csv").write_text("name,cpu\np,1\n")
    Path("flow.yaml").write_text(EXPERIMENT + primary)
    done = cli("compare", "flow.yaml", *QUICK)
    assert done.code == 0
    assert ("judges workflows by the waits" in " ".join(done.err.split())) == (not primary)
