"""The cause of a near tie is stated in times, not as shares of a difference that is almost zero."""

from unittest.mock import Mock, patch

import pandas as pd
import pytest

import ksched
from ksched.report import all_metrics
from ksched.report.page.sections.explanation import cause


@pytest.mark.slow
@pytest.mark.parametrize(
    ("baseline", "word", "own", "others"), [("fifo", "gain", "lower", "raise"), ("sjf", "loss", "raise", "lower")]
)
def test_parts_that_offset_each_other_are_times(baseline, word, own, others):
    """Shortest first makes one job wait 90 s less and another 81 s more, which is 3 s less on average."""
    jobs = [{"submit": at, "run": run, "cpu": 4, "mem_gb": 1} for at, run in enumerate([100, 90, 81])]
    jobs = [job | {"user": user} for job, user in zip(jobs, ["ann", "ann", "bob"], strict=True)]
    policies = {"fifo": "Fifo", "sjf": "ShortestJobFirst"}
    comparison = ksched.evaluate(
        {baseline: policies[baseline]} | policies,
        jobs,
        nodes=[{"name": "n", "cpu": 4, "mem_gb": 64}],
        replay={"expand": "pods", "estimates": "run-time"},
        primary=["job_wait_mean"],
        jobs=1,
        progress=False,
    ).comparison
    text = cause(comparison, comparison.workloads[0])
    assert text.startswith(f"The {word} of ") and ", 3.0 s, is the net of opposite effects: " in text
    assert f"33% of all, {own} the mean by 30.0 s, and the other jobs {others} it by 27.0 s." in text
    assert "% of the" not in text


def test_parts_of_one_sign_are_not_called_opposite():
    """Small jobs gain 8 s of the mean, medium ones 7 s, and large ones lose 5 s."""
    parts = pd.DataFrame({"group": ["small jobs", "medium jobs", "large jobs"], "part_s": [-8.0, -7.0, 5.0]})
    parts = parts.assign(metric="job_wait_mean", by="size", job_share=1 / 3, largest_job_s=-1.0)
    parts["difference_s"] = 3 * parts["part_s"]
    choices = {"explained": Mock(return_value=("mine", "job_wait_mean")), "_explains_answer": Mock()}
    with patch.multiple("ksched.report.page.sections.explanation", **choices):
        text = cause(Mock(causes=lambda policy, workload: parts, metrics=all_metrics()), "")
    assert "make 80% of the gain" in text and "Large jobs (33%) lose 15.0 s" in text


@pytest.mark.slow
@pytest.mark.parametrize("owner", ["user", "tenant", "queue"])
def test_an_owner_who_loses_is_named_although_no_size_does(owner):
    """Shortest first makes one job wait 300 s less, and a similar one 100 s more."""
    jobs = pd.DataFrame({"submit": [0, 1, 2], "run": [200, 300, 100], "cpu": 4, "mem_gb": 1, owner: ["a", "b", "a"]})
    comparison = ksched.evaluate(
        {"fifo": "Fifo", "sjf": "ShortestJobFirst"},
        jobs,
        nodes=[{"name": "n", "cpu": 4, "mem_gb": 64}],
        replay={"expand": "pods", "estimates": "run-time"},
        primary=["job_wait_mean"],
        jobs=1,
        progress=False,
    ).comparison
    assert f"Jobs of {owner} b (33%) lose 100.0 s each" in cause(comparison, comparison.workloads[0])
