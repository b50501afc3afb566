"""When simulated policies get a verdict, and what is stated beside it."""

import io
import re

import numpy as np
import pandas as pd
import pytest
from rich.console import Console
from scipy import stats

import ksched
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.reasons import Reason
from ksched.report.answer.differences import gap_closed
from ksched.report.export.latex import escape, main_table
from ksched.report.page import html
from ksched.report.page.screen import one_screen
from ksched.report.page.sections.explanation import cause
from ksched.traces import from_jobs
from ksched.traces.edit import TraceEdits, edit_trace
from tests.unit.report.answers import bounds_of, finding

from .invented import invented

pytestmark = pytest.mark.slow
NODE = [{"name": "n0", "cpu": 4, "mem_gb": 64}]
QUIET = {"jobs": 1, "progress": False}
REPLAY = {"expand": "pods", "estimates": "run-time"}
POLICIES = {"fifo": "Fifo", "sjf": "ShortestJobFirst"}


def queue(count=48, **columns):
    """Jobs of 90 to 130 s that arrive every 80 s at one node."""
    run = np.random.default_rng(3).integers(90, 130, count)
    names = [f"j{number}" for number in range(count)]
    return pd.DataFrame({"job": names, "submit": 80 * np.arange(count), "run": run, "cpu": 4, "mem_gb": 1, **columns})


def evaluate(policies, jobs, **keys):
    return ksched.evaluate(policies, jobs, nodes=NODE, replay=REPLAY, **QUIET, **keys)


def wait_row(comparison):
    return comparison.row(comparison.policies[1], comparison.workloads[0], "job_wait_mean")


def test_small_gains_in_most_draws_and_a_few_large_losses_name_no_winner():
    waits = 100.0 + np.arange(20)
    gambled = waits * np.repeat([0.9, 200], [18, 2])
    comparison = invented({"fifo": {"job_wait_mean": waits}, "gambler": {"job_wait_mean": gambled}})
    row = wait_row(comparison)
    assert (row["n_better"], row["n_worse"]) == (18, 2)
    assert row["diff"] > 1000 and row["typical_hi"] < 0 and row["p_holm"] < 0.05
    assert row["verdict"] == "undecided" and row["note"].startswith(Reason.OPPOSITE_MEANS)
    assert Reason.OPPOSITE_MEANS in finding(comparison) and "is better" not in finding(comparison)


@pytest.mark.parametrize("factor", [0.5, 2])
def test_a_regression_has_its_size_and_is_no_trade_off(factor):
    waits = 100.0 + np.arange(8)
    fifo = {"job_wait_mean": waits, "moved_pods": 2 * waits}
    comparison = invented({"fifo": fifo, "it": {"job_wait_mean": factor * waits, "moved_pods": 4 * waits}})
    assert "\nAlso worse than fifo: 100% more moved pods (414 against 207)." in str(comparison.answer)
    assert "trade-off" not in str(comparison.answer).lower()


def test_enough_replicates_that_mostly_tie_are_not_called_too_few():
    waits = 100.0 + np.arange(12)
    lower = waits * np.repeat([0.5, 1], [3, 9])
    comparison = invented({"fifo": {"job_wait_mean": waits}, "it": {"job_wait_mean": lower}})
    assert (wait_row(comparison)["verdict"], wait_row(comparison)["p_typical"]) == ("undecided", 2 / 2**3)
    assert "equal in 9" in finding(comparison) and "needs 6 seeds that differ" in finding(comparison)


@pytest.mark.parametrize("ties", [0, 3])
def test_the_summary_says_that_the_typical_change_leaves_out_ties(ties):
    waits = 100.0 + np.arange(8 + ties)
    lower = waits * np.concatenate([np.linspace(0.5, 0.6, 8), np.ones(ties)])
    comparison = invented({"fifo": {"job_wait_mean": waits}, "it": {"job_wait_mean": lower}})
    assert "95% CI per seed" in finding(comparison)
    assert ("per seed that differs" in finding(comparison)) == bool(ties)


class Superstitious:
    """Shortest job first, but longest first if the very first job runs for 77 s."""

    name = "Superstitious"
    sign = 0

    def plan_jobs(self, plan, jobs, nodes):
        if not self.sign and len(jobs.estimate_s):
            self.sign = -1 if jobs.estimate_s[0] == 77 else 1
        plan.fill(np.argsort(self.sign * jobs.estimate_s, kind="stable"))


def test_a_change_that_the_draws_reverse_has_no_verdict():
    jobs, keys = queue(), {"primary": ["job_wait_mean"], "replicates": {"draws": 10}}
    jobs.loc[0, "run"] = 77
    trace = from_jobs(jobs, NODE)
    drawn = {draw: edit_trace(trace, TraceEdits(draw=draw, blocks=7)).pods for draw in range(1, 11)}
    seeds = [draw for draw, pods in drawn.items() if pods["run_us"][0].as_py() != 77_000_000]
    comparison = evaluate({"fifo": "Fifo", "it": Superstitious}, jobs, seed=seeds[:6], **keys).comparison
    row = wait_row(comparison)
    assert row["typical_lo"] < 0 < row["typical"] and row["n_better"] > 5
    assert row["verdict"] == "undecided" and "is better" not in finding(comparison)


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("incidents", "verdict"), [(3, "undecided"), (1, "undecided"), (12, "better"), (2, "undecided")]
)
def test_a_few_incidents_give_no_verdict(incidents, verdict):
    """Jobs wait only in bursts of three, each of which has the same ratio of waits."""
    rows = [(10_000 * number, 100) for number in range(12)]
    for number in range(0, 12, 12 // incidents):
        rows += [(10_000 * number + 1, 1000), (10_000 * number + 2, 10)]
    jobs = pd.DataFrame(sorted(rows), columns=["submit", "run"]).assign(cpu=4, mem_gb=1)
    comparison = evaluate(POLICIES, jobs, primary=["job_wait_mean"], replicates={"draws": 6}).comparison
    row = wait_row(comparison)
    assert row["relative"] == pytest.approx(-100 * 990 / 1197)
    assert row["verdict"] == verdict
    assert ("is better" in finding(comparison)) == (verdict == "better")
    if incidents == 3:
        assert row["p_holm"] < 0.05 and Reason.FEW_INCIDENTS in finding(comparison)


@pytest.mark.parametrize("users", [6, 7])
def test_draws_of_users_need_seven_of_them(users):
    jobs = queue(21, user=[f"u{number % users}" for number in range(21)])
    replicates = {"draws": 6, "resample": "users"}
    comparison = evaluate(POLICIES, jobs, primary=["job_wait_mean"], replicates=replicates).comparison
    assert (wait_row(comparison)["verdict"] == "untested") == (users < 7)
    assert (Reason.FEW_USERS in finding(comparison)) == (users < 7)


@pytest.fixture(scope="module")
def eight_draws():
    return evaluate(POLICIES, queue(), replicates={"draws": 8}, defaults="fixed").comparison


def test_eight_draws_give_a_verdict_on_the_default_metrics(eight_draws):
    row = wait_row(eight_draws)
    pairs = eight_draws.pairs.query("metric == 'job_wait_mean'")
    distances = np.log(pairs["value"] / pairs["baseline"]) - np.log(row["value"] / row["baseline"])
    error = np.sqrt((distances**2).mean() * 7 / 6)
    assert (row["verdict"], row["n_better"], row["typical"]) == ("better", 8, pytest.approx(row["relative"]))
    assert row["p_typical"] == pytest.approx(2 * stats.t.cdf(np.log(row["value"] / row["baseline"]) / error, 6))
    assert eight_draws.row("sjf", eight_draws.workloads[0], "job_wait_p99")["verdict"] == "worse"
    assert "sjf is better" in finding(eight_draws) and "draws, which resample" in finding(eight_draws)


def test_the_draws_of_a_trace_are_never_counted_as_wins(eight_draws):
    console = Console(width=1000, file=io.StringIO())
    console.print(one_screen(eight_draws, 1000))
    page = re.sub(r"(?s)<script.*?</script>", "", html.render(eight_draws, {}))
    for text in (console.file.getvalue(), page, main_table(eight_draws)):
        assert not re.findall(r"in\s\d+\sof\s\d+\sdraws|\b\d/\d/\d\b|/tie[sd]/|typical change", text)


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("gap", "by", "parts", "block_min"),
    [
        (300, "days", "blocks of time", 34.3),  # 48 jobs in four hours
        (12_600, "days", "blocks of time", 1440),  # in seven days
        (37_800, "days", "blocks of time", 3 * 1440),  # in 21 days
        (300, "users", "users", 0),
    ],
)
def test_the_finding_names_what_was_resampled(gap, by, parts, block_min):
    jobs = queue(user=list("abcd") * 12).assign(submit=gap * np.arange(48))
    result = evaluate(POLICIES, jobs, replicates={"draws": 2, "resample": by})
    block_us = max(run.replicate.get("block_us") or 0 for run in result.results.finished)
    assert block_us / 60e6 == pytest.approx(block_min, abs=0.05)
    console = Console(width=1000, file=io.StringIO())
    console.print(one_screen(result.comparison, 1000))
    for text in (console.file.getvalue(), html.render(result.comparison, {})):
        assert f"2 draws, which resample its {parts}." in text.replace("\u00a0", " ")


def test_eight_draws_of_a_generator_give_a_verdict_on_the_default_metrics():
    trace = {"generate": {"pods": 120, "nodes": 6}, "replicates": {"draws": 8}}
    late = {"plugins": ["tests.unit.report.window_policies:Delay"], "args": {"Delay": {"seconds": 600}}}
    comparison = ksched.evaluate({"fifo": "Fifo", "late": late}, trace, **QUIET).comparison
    assert wait_row(comparison)["verdict"] == "worse" and comparison.test_count("late", comparison.workloads[0]) <= 6


@pytest.mark.parametrize("declared", [False, True])
def test_latex_has_every_primary_metric(eight_draws, declared):
    names = [
        "job_wait_p999",
        "slowdown_mean",
        "job_completion_max",
        "makespan",
        "pending_p50",
        "job_wait_p95",
        "goodput",
    ]
    comparison = ksched.compare(eight_draws.results, primary=names) if declared else eight_draws
    rows = main_table(comparison).partition(r"\midrule")[2].replace(r"}\\{", " ")  # long headings are wrapped
    assert len(comparison.primary) >= 7
    for metric, part in comparison.primary:
        means = [comparison.mean(*cell, metric, part) for cell in comparison.cells]
        if any(means) and metric != "scheduled_pods":  # the table counts the unscheduled ones
            assert escape(comparison.metrics[metric].heading(part)) in rows, metric


def test_causes_and_bounds_of_three_jobs():
    """Under Fifo, the jobs wait 0, 99 and 1,098 s. Shortest first makes that 0, 109 and 98 s."""
    jobs = queue(3).assign(submit=[0, 1, 2], run=[100, 1000, 10], user=["ann", "ann", "bob"])
    comparison = evaluate(POLICIES, jobs, primary=["job_wait_mean"]).comparison
    (workload,) = comparison.workloads
    parts = comparison.causes("sjf", workload).query("metric == 'job_wait_mean'").set_index("group")["part_s"]
    expected = {"jobs of user ann": 10 / 3, "jobs of user bob": -1000 / 3, "jobs that run 10 to 60 minutes": 10 / 3}
    assert parts[list(expected)].to_dict() == pytest.approx(expected)
    assert "33% of all, make 100% of the gain" in cause(comparison, workload)
    assert "10 to 60 minutes (33%) lose 10.0 s" in cause(comparison, workload)
    assert bounds_of(comparison, workload) == {
        "job_completion_mean": 370,
        "makespan": 1110,
        "nodes_used": 1,
        "node_hours_in_use": pytest.approx(1110 / 3600),
        "nodes_in_use_max": 1,
    }
    assert gap_closed(comparison, "sjf", workload, MetricColumn("job_completion_mean", "", ""), 370) == pytest.approx(
        990 / 1197
    )


def test_the_recorded_wait_is_beside_a_verdict_and_a_capacity_answer(tmp_path):
    jobs = queue(4).assign(run=100, start=80 * np.arange(4) + 45)  # simulated waits are 0, 20, 40 and 60 s
    text = "mean wait is 30.0 s simulated under fifo, and 45.0 s recorded"
    result = evaluate(POLICIES, jobs)
    for shown in (repr(result), result.report(tmp_path, figures=False).read_text()):
        assert text in " ".join(shown.split())
    found = ksched.capacity({"fifo": "Fifo"}, jobs, nodes=NODE, target="job_wait_mean<=1s", around=1, **QUIET)
    assert found.answers["fifo"].value == 2 and text in " ".join(str(found).split())
