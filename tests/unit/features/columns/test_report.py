"""Own columns in metrics and reports, and the summary of a policy whose input is missing."""

from __future__ import annotations

import random

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.report import RunTables, all_metrics, metric
from ksched.report.analysis.rules import Rules, combined
from ksched.traces import from_jobs

pytestmark = pytest.mark.slow

NODES = pd.DataFrame({"name": ["a", "b"], "cpu": 2, "pue": [1.2, 1.5], "disk": ["ssd", "hdd"], "CPU Type": ["x", "y"]})


def job_table(count=40):
    rng = random.Random(1)
    jobs = pd.DataFrame({"job": [f"j{n}" for n in range(count)], "submit": range(0, 5 * count, 5), "cpu": 1})
    jobs["run"] = [rng.randint(10, 40) for _ in range(count)]
    jobs["weight"] = [rng.choice([1, 5]) for _ in range(count)]
    return jobs.assign(own=jobs["job"], blank=np.nan)


def evaluated(policies, jobs=None, **options):
    options = {"nodes": NODES, **options}
    return ksched.evaluate(policies, job_table() if jobs is None else jobs, jobs=1, progress=False, **options)


class Heaviest:
    name = "Heaviest"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(-jobs.column("weight"), kind="stable"))


class OnSsd:
    name = "OnSsd"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.column("disk") == "ssd")


@metric("weighted_jct", title="Weighted JCT", unit="s", better="lower")
def weighted_jct(run):
    assert (run.jobs["own"] == run.jobs["job"].str.extract(r"(j\d+)", expand=False)).all()
    assert (run.pods["own"] == run.pods["job"].str.extract(r"(j\d+)", expand=False)).all()
    assert run.replay.replicas["own"].notna().all()
    assert set(run.nodes["pue"]) <= {1.2, 1.5}
    return float((run.jobs["weight"] * run.jobs["jct_s"]).sum())


def test_a_metric_and_the_result_tables_have_the_columns():
    result = evaluated({"mine": Heaviest}, defaults="fixed")
    jobs = result.table("jobs")
    weights = job_table().set_index("job")["weight"]
    assert jobs["weight"].tolist() == weights[jobs["job"]].tolist()
    assert result.table("pods", ["own"])["own"].tolist() == result.table("pods")["job"].tolist()
    assert result.table("nodes", ["node", "pue"]).set_index("node")["pue"].to_dict() == {"a": 1.2, "b": 1.5}
    expected = (weights[jobs["job"]].to_numpy() * jobs["jct_s"]).sum()
    assert weighted_jct(RunTables(result.results.finished[0])) == {"": pytest.approx(expected)}
    objective = ksched.Objective(job_table(), nodes=NODES, metric=weighted_jct, defaults="fixed")
    assert objective(Heaviest).value == pytest.approx(expected)


@pytest.mark.parametrize("replicates", [{"windows": 2}, {"draws": 2}, {"cells": 2}, {"periods": 2}])
def test_the_columns_follow_the_jobs_into_replicates(tmp_path, replicates):
    nodes = NODES.assign(cpu=1, count=2)
    ksched.traces.write_trace(from_jobs(job_table(120), nodes), tmp_path / "trace")
    result = ksched.evaluate({"mine": Heaviest}, {"path": str(tmp_path / "trace"), "replicates": replicates}, jobs=1)
    jobs = result.table("jobs")
    assert (jobs["own"] == jobs["job"].str.extract(r"(j\d+)", expand=False)).all()
    for run in result.results.finished:
        assert weighted_jct(RunTables(run))[""] >= 0


def test_a_header_like_a_result_column_or_an_axis_keeps_its_prefix_and_changes_no_metric():
    jobs = job_table(12)
    headers = {"slowdown": -1, "outcome": "mine", "policy": "gold", "x_policy": 3, "position": 7}
    plain, own = (evaluated({"mine": {}}, table) for table in (jobs, jobs.assign(**headers)))
    table = own.table("jobs")
    assert table.loc[0, ["x_slowdown", "x_outcome", "x_x_policy", "x_policy"]].tolist() == [-1, "mine", "gold", 3]
    pd.testing.assert_frame_equal(table[plain.table("jobs").columns], plain.table("jobs"))
    names = ["job_wait_mean", "slowdown_by_class_mean", "nodes_used"]
    values = [[all_metrics()[name](RunTables(one.results.finished[0])) for name in names] for one in (plain, own)]
    np.testing.assert_equal(*values)


def test_the_report_names_the_columns_that_were_read_and_splits_by_them(tmp_path):
    jobs = job_table().assign(**{f"other{n}": [n, n + 1] * 20 for n in range(4)})
    jobs["weight"] = jobs.pop("weight")
    result = evaluated({"default": {}, "mine": Heaviest, "ssd": OnSsd}, jobs)
    sentence = "mine read the job column weight; ssd read the node column disk, which a real scheduler would need too."
    comparison = ksched.compare(result.results)
    assert sentence in str(comparison.answer)

    parts = comparison.causes("mine", comparison.workloads[0]).query("metric == 'job_wait_mean'")
    assert parts["by"].unique().tolist()[3:] == ["weight", "other0", "other1"]
    waits = result.table("jobs").pivot_table("wait_s", "weight", "policy", aggfunc="sum")
    expected = {
        f"jobs with weight {weight:g}": part / 40 for weight, part in (waits["mine"] - waits["default"]).items()
    }
    assert parts.query("by == 'weight'").set_index("group")["part_s"].to_dict() == pytest.approx(expected)

    page = result.report(tmp_path, figures=False).read_text()
    assert sentence in page
    on_ssd = (result.table("pods", policy="ssd")["node"] == "a").mean()
    assert f"{on_ssd:.0%}" in page.partition("Share of the placed pods by disk")[2].partition("</table>")[0]


class Reading:
    """Packs, after it has evaluated an expression."""

    name = "Reading"

    def __init__(self, expression="0"):
        self.expression = expression

    def score(self, cycle, pod, nodes):
        READS[self.expression](pod, nodes)
        return 100 * nodes.requested("cpu") // nodes.allocatable("cpu")


READS = {
    "label": lambda pod, nodes: nodes.label("site"),
    "invalid label": lambda pod, nodes: nodes.label("CPU Type"),
    "dropped": lambda pod, nodes: nodes.label("shelf"),
    "pod label": lambda pod, nodes: pod.labels.get("weight"),
    "empty": lambda pod, nodes: pod.column("blank"),
    "deadline": lambda pod, nodes: pod.deadline_s,
    "price": lambda pod, nodes: nodes.price,
    "tenant": lambda pod, nodes: pod.tenant,
    "gpu": lambda pod, nodes: nodes.free("nvidia.com/gpu"),
    "value": lambda pod, nodes: nodes.label("disk") == "nvme",
    "any owner": lambda pod, nodes: pod.tenant or pod.user,
}


def answer_of(policies, **options):
    trace = from_jobs(job_table(8).assign(user="ida"), NODES.assign(shelf="top"), drop_columns=["nodes.shelf"])
    return ksched.compare(evaluated({"default": {}, **policies}, trace, nodes=None, **options).results).answer


@pytest.mark.parametrize(
    ("read", "remedy"),
    [
        ("label", "or the node table a column of that name"),
        ("invalid label", 'read nodes.column("CPU Type")'),
        ("dropped", "without --drop-column"),
        ("pod label", 'read pod.column("weight")'),
        ("empty", "fill it in"),
        ("deadline", "--column deadline=HEADER"),
        ("price", "--price"),
        ("tenant", "--column tenant=HEADER"),
    ],
)
def test_a_policy_whose_input_is_missing_gets_no_verdict(read, remedy):
    answer = answer_of({"mine": Reading(read)})
    assert not answer.findings
    first_line = str(answer).partition("\n")[0]
    assert first_line.startswith("No winner: an input that mine read is missing")
    assert remedy in first_line


def test_optional_inputs_void_nothing_and_a_missing_one_voids_only_its_reader():
    policies = {read: Reading(read) for read in ("gpu", "value", "any owner", "label")}
    answer = answer_of(policies | {"shipped": "EarliestDeadlineFirst"})
    assert [missing.policies for missing in answer.missing_inputs] == [("label",)]
    assert str(answer).startswith("No verdict on label: ")
    assert answer.findings
    assert "label" not in answer.policies


def test_an_input_that_only_some_replicates_lack_is_not_missing():
    rare = Rules(lacked=frozenset({"column deadline", "usage"}))
    assert combined([rare, Rules(), rare]).lacked == {"usage"}
    assert combined([rare, rare]).lacked == rare.lacked


def test_a_workload_that_has_the_input_keeps_its_result(tmp_path):
    traces = {"sites": NODES.assign(site="east"), "plain": NODES}
    axes = {
        "policy": {"default": {}, "mine": Reading("label")},
        "trace": {name: {"path": from_jobs(job_table(8), nodes)} for name, nodes in traces.items()},
    }
    sweep = ksched.run_experiment({"name": "two", "axes": axes, "focus": ["mine"]}, tmp_path, jobs=1, progress=False)
    answer = ksched.compare(sweep.results).answer
    assert str(answer).startswith("No verdict on plain: an input that mine read is missing")
    assert "sites" in [finding.result.workload for finding in answer.findings if finding.result.is_comparable]
