"""The summary's sentences agree with its table, and a policy that did not act as written gets none."""

from pathlib import Path

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.framework import BestOnlyNormalizer
from ksched.report.answer.service_sentences import no_loss
from ksched.report.export.latex import main_table
from ksched.report.page.overview import describe_workload

pytestmark = pytest.mark.slow

ONCE = ("--baseline", "default", "--rival", "none", "--draws", "0", "-j", "1", "--no-figures", "-o", "out")
QUIET = {"progress": False, "jobs": 1}
EMPTY_NODES = "An empty node draws no power"
TWO_NODES = [{"name": name, "cpu": 4, "mem_gb": 8, "disk_gb": 100} for name in "ab"]


def summary(cli, jobs, nodes, *words):
    Path("jobs.csv").write_text(jobs)
    Path("nodes.csv").write_text(nodes)
    done = cli("compare", "jobs.csv", "--nodes", "nodes.csv", *words, *ONCE)
    assert done.code == 0, done.err
    return " ".join(done.out.split())


def score_file(expression):
    Path("mine.py").write_text(
        "from ksched.framework import BestOnlyNormalizer\n\n"
        'class Mine:\n    name = "Mine"\n    normalizer = BestOnlyNormalizer()\n\n'
        f"    def score(self, cycle, pod, nodes):\n        return {expression}\n"
    )
    return "mine.py"


def test_an_incomparable_change_is_no_trade_off_and_its_mark_says_why(cli):
    """The policy saves a node by never placing the large job."""
    Path("mine.py").write_text(
        'class Mine:\n    name = "Mine"\n\n'
        '    def filter(self, cycle, pod, nodes):\n        return nodes.names == "little"\n'
    )
    jobs = "job,submit_s,run_s,cpu\nsmall,0,600,1\nlarge,0,600,16\n"
    text = summary(cli, jobs, "name,cpu\nbig,16\nlittle,6\n", "--policy", "mine.py", "--metric", "nodes_in_use_mean")
    reason = "mine did less work than default"
    assert text.startswith("mine cannot be compared with default")
    assert f"‡ no win: {reason}" in text
    assert "trade-off" not in text.lower()
    assert reason in Path("out/report/tables/main.tex").read_text()


@pytest.mark.parametrize(("full_watts", "change"), [(200, "29% lower"), (400, "43% higher")])
def test_energy_leaves_empty_nodes_out_and_says_so(cli, full_watts, change):
    """The job takes an hour on the one node, at 140 W, and half of that on the other, which it fills."""
    nodes = f"name,cpu,speed,idle_watts,max_watts\nslow,8,1,100,180\nquick,4,2,100,{full_watts}\n"
    policy = score_file("nodes.speed(pod)")
    text = summary(cli, "job,submit_s,run_s,cpu\na,0,3600,4\n", nodes, "--policy", policy, "--metric", "energy")
    own_wh = full_watts / 2
    assert text.startswith(f"mine has {change} energy than default ({own_wh:.1f} Wh against 140.0 Wh)")
    assert EMPTY_NODES in text
    printed = [line for line in Path("out/report/tables/main.tex").read_text().splitlines() if not line.startswith("%")]
    assert EMPTY_NODES in " ".join(printed)


def test_a_grid_says_that_empty_nodes_draw_no_power_too(cli):
    Path("jobs.csv").write_text("job,submit_s,run_s,cpu\na,0,3600,4\nb,4000,3600,4\n")
    Path("nodes.csv").write_text("name,cpu,speed,idle_watts,max_watts\nslow,8,1,100,180\nquick,4,2,100,200\n")
    Path("grid.yaml").write_text(
        "name: grid\nprimary: [energy]\nfocus: [mine]\nbaseline: {policy: default}\nseed: 1\n"
        f"axes: {{policy: {{default: {{}}, mine: {score_file('nodes.speed(pod)')}}}, load: [0.5, 1]}}\n"
        "trace: {jobs: jobs.csv, nodes: nodes.csv, edit: {load: '${load}'}}"
    )
    comparison = ksched.compare(ksched.run_experiment("grid.yaml", "out", **QUIET).results)
    assert str(comparison.answer).startswith("mine has 29% lower energy than default over both settings")
    assert EMPTY_NODES in str(comparison.answer)
    assert EMPTY_NODES in main_table(comparison)


def test_no_loss_is_denied_beside_an_outage():
    assert no_loss({"service_outage_worst": 0.0}, "default", has_rollout=False) == "no service loses uptime"
    assert "no service" not in no_loss({"service_outage_worst": 4800.0}, "default", has_rollout=False)


@pytest.mark.parametrize(("jobs", "is_unused"), [("a,0,600,2\nb,1,600,2\n", False), ("a,0,600,2\n", True)])
def test_a_model_is_called_unused_only_if_it_slows_no_policy(cli, jobs, is_unused):
    model = ("--set", "run_time.neighbours={slowdown: 4, by: requests}", "--metric", "job_completion_mean")
    policy = score_file('-nodes.requested("pods")')
    text = summary(cli, f"job,submit_s,run_s,cpu\n{jobs}", "name,cpu\nbig,16\nlittle,4\n", "--policy", policy, *model)
    assert ("`run_time` has no effect" in text) == is_unused


def test_a_batch_has_a_demand_and_no_offered_load():
    jobs = pd.DataFrame({"submit": range(3), "run": 600, "cpu": 1, "mem_gb": 1})
    comparison = ksched.compare(ksched.evaluate(["default", "FirstFit"], jobs, nodes=TWO_NODES, **QUIET).results)
    assert "Demand over capacity: CPU 38%" in describe_workload(comparison, comparison.workloads[0])


class ByDisk:
    name = "ByDisk"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.requested("disk")


def test_a_misnamed_resource_is_refused_with_the_right_name():
    jobs = pd.DataFrame({"submit": range(3), "run": 600, "cpu": 1, "disk_gb": 10})
    with pytest.raises(InputError, match=r'(?s)resource "disk".*write "ephemeral-storage"'):
        ksched.evaluate(ByDisk, jobs, nodes=TWO_NODES, **QUIET)
