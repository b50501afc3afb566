"""The summary names an input that decided nothing."""

from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

QUICK = ("--baseline", "default", "--rival", "none", "--draws", "0", "-j", "1", "--no-figures", "-o", "out")
PLUGIN = """
class Near:
    name = "Near"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.column("hall") == pod.column("wanted"))
"""


@pytest.fixture(autouse=True)
def _tables(cli):
    Path("jobs.csv").write_text("job,submit,run,cpu,wanted\na,0,10,1,north\nb,0,20,1,south\n")
    Path("nodes.csv").write_text("name,cpu,hall\np,4,north\nq,4,south\n")
    Path("near.py").write_text(PLUGIN)


@pytest.mark.parametrize(("policy", "is_named"), [("MostAllocated", True), ("near.py", False)])
def test_a_likely_selector_is_named_unless_a_policy_reads_it(cli, policy, is_named):
    done = cli("compare", "jobs.csv", "--nodes", "nodes.csv", "--policy", policy, *QUICK)
    assert done.code == 0
    assert ("--column node_selector=wanted" in " ".join(done.out.split())) == is_named


def test_the_summary_repeats_a_decisive_warning_of_the_import(cli):
    done = cli("compare", "jobs.csv", "--nodes", "nodes.csv", "--gangs", "--policy", "near.py", *QUICK)
    assert "--gangs formed no gang" in " ".join(done.out.split())
