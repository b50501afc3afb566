"""A policy may win a count of jobs with a smaller volume of work, and no other metric."""

import pytest

import ksched

pytestmark = pytest.mark.slow

JOBS = "job,submit,run,cpu\nwide,0,100,4\na,1,60,1\nb,2,60,1\nc,3,60,1\n"
POLICIES = """
class Greedy:
    name = "Greedy"
    max_cpu = 4000

    def plan_jobs(self, plan, jobs, nodes):
        is_new = ~jobs.running & (jobs.submit_s >= plan.now_s)
        plan.fill((is_new & (jobs.request("cpu") <= self.max_cpu)).nonzero()[0])


class Choosy(Greedy):
    name = "Choosy"
    max_cpu = 1000
"""


def test_a_smaller_volume_is_named_beside_more_completed_jobs(cli, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "jobs.csv").write_text(JOBS)
    (tmp_path / "nodes.csv").write_text("name,cpu\nn,4\n")
    (tmp_path / "admit.py").write_text(POLICIES)
    roles = ("--policy", "admit.py:Choosy", "--baseline", "admit.py:Greedy", "--rival", "none")
    quick = ("--draws", "0", "-j", "1", "--no-figures", "-o", "out")
    done = cli("compare", "jobs.csv", "--nodes", "nodes.csv", "--metric", "completed_jobs", *roles, *quick)
    summary = " ".join(done.out.split())
    assert "Choosy has 2 more completed jobs than Greedy" in summary
    assert "However, Choosy did less work than Greedy (31.0% vs 69.0%" in summary  # 180 and 400 of 580 core-seconds

    comparison = ksched.compare(ksched.open_results("out"))
    (workload,) = comparison.workloads
    assert comparison.row("Choosy", workload, "completed_jobs", "")["comparable"]
    assert not comparison.row("Choosy", workload, "nodes_in_use_mean", "")["comparable"]
