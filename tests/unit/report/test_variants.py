"""The best of several variants: its corrected verdict, the choice among ties, and how a report shows them."""

import io
import math
import re
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from rich.console import Console

import ksched
from ksched.framework import BestOnlyNormalizer
from ksched.report.analysis.comparison import change_on_shared_scale
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.estimates import of_replicates
from ksched.report.analysis.preferences import preference_warnings
from ksched.report.analysis.variants import corrected_p, variant_sets
from ksched.report.analysis.work import Work
from ksched.report.answer.record import Assumptions
from ksched.report.answer.sentences import headline
from ksched.report.charts.by_policy import change
from ksched.report.charts.trade_off import main_cost, trade_off
from ksched.report.export.latex import main_table
from ksched.report.metrics.registry import all_metrics
from ksched.report.page.screen import one_screen
from ksched.report.page.sections.explanation import best_variants
from ksched.report.page.sections.times import jct_section
from ksched.report.page.tables import metric_cell
from ksched.report.statistics.trace_bootstrap import trace_change

from .invented import invented

NODES = "nodes_in_use_mean"
BASE = 30.0 + np.arange(8)
WOBBLE = np.array([1, -2, 3, -4, -1, 2, -3, 5]) / 100
LUCKY = BASE * (1 - np.array([1, 2, 3, 4, 5, 6, 30, -0.5]) / 1000)


def compared(nodes, costs=None, **options):
    """Compare policies by their nodes. ``costs``: metric -> each policy's values."""
    values = {policy: {NODES: own} for policy, own in nodes.items()}
    for metric, by_policy in (costs or {}).items():
        for policy, own in zip(values, by_policy, strict=True):
            values[policy][metric] = own * np.ones(8)
    return invented(values, primary=[NODES], **options)


def twins(count):
    return {f"twin-{number}": BASE * (1 + np.roll(WOBBLE, number)) for number in range(count)}


def data_of(figure):
    return pd.read_csv(io.StringIO(figure.spec["data"]["values"]))


def test_a_lucky_variant_wins_alone_but_not_among_five():
    alone = compared({"base": BASE, "lucky": LUCKY}).row("lucky", "demo", NODES)
    assert alone["verdict"] == "better" and math.isnan(alone["p_variants"])
    swept = compared({"base": BASE, "lucky": LUCKY} | twins(4))
    row = swept.row("lucky", "demo", NODES)
    assert row["verdict"] == "undecided" and row["p_holm"] == alone["p_holm"] < 0.05 < row["p_variants"]
    assert "not as one of 5 policies tried" in str(swept.answer)


def test_a_clear_gain_wins_among_nine_variants_on_eight_replicates():
    answer = compared({"base": BASE} | twins(8) | {"good": BASE * (0.8 + WOBBLE)}).answer
    assert (answer.policies, answer.findings[0].result.verdict) == (["good"], "better")


def test_copies_ties_and_rivals_are_no_further_chances():
    copies = compared({"base": BASE, "lucky": LUCKY, "copy": LUCKY, "tie": BASE})
    assert copies.row("lucky", "demo", NODES)["verdict"] == "better"
    cells = {(name, "demo"): {"policy": name[0]} for name in ("a1", "a2", "b", "r1", "r2", "s")}
    assert variant_sets(cells, ["a", "b"]) == [["a1", "a2", "b"], ["r1", "r2"], ["s"]]
    assert len(variant_sets(cells, [])) == 1


def test_the_lead_over_a_rival_is_corrected_too():
    nodes = {"base": 2 * BASE, "rival": BASE, "lucky": LUCKY}
    assert compared(nodes, focus=["lucky"]).answer.matchups[-1].result.verdict == "better"
    answer = compared(nodes | twins(4), focus=["lucky", *twins(4)]).answer
    assert [matchup.result.verdict for matchup in answer.matchups] == ["better", "undecided"]
    assert answer.findings[0].chosen_from == 5


def test_draws_of_a_trace_get_holms_correction():
    tests = []
    for name, factor in (("good", 0.9), ("fair", 0.95), ("equal", 1.0)):
        values = BASE * (factor + WOBBLE)
        pairs = dict(enumerate(zip(values, BASE, strict=True)))
        estimate = of_replicates((name, "base"), "", all_metrics()[NODES], "", pairs)
        tests.append(replace(estimate, typical=trace_change((30 * factor, 30), values, BASE), is_resampled=True))
    expected = {(test.policy, "base"): (3 - rank) * test.typical.p for rank, test in enumerate(tests)}
    assert corrected_p(tests) == pytest.approx(expected)


@pytest.mark.parametrize(
    ("factor", "moves", "chosen"),
    [(1, 0, "kind"), (1.01 + WOBBLE, 0, "kind"), (1.02 + WOBBLE / 10, 0, "blind"), (1, 50, "blind")],
    ids=["equal", "noise", "a real loss", "another cost"],
)
def test_among_ties_the_lower_costs_decide(factor, moves, chosen):
    nodes = {"base": 2 * BASE, "blind": BASE, "kind": BASE * factor}
    costs = {"preferences_met": [10, 17, 100], "lost_pods": [0, 0, moves]}
    assert compared(nodes, costs).answer.policies == [chosen]


def test_a_cheap_variant_that_did_less_work_is_not_chosen_and_dominates_nothing():
    nodes = {"base": 2 * BASE, "lazy": BASE, "honest": BASE}
    comparison = compared(nodes, {"lost_pods": [0, 0, 9]}, work={"lazy": Work(0.5, 0.5)})
    assert comparison.answer.policies == ["honest"]
    standings = data_of(trade_off(comparison, "demo")[0])["standing"]
    assert standings.tolist() == ["not dominated", "incomparable", "not dominated"]


def test_a_lead_over_a_rival_names_its_cost():
    nodes = {"base": 2 * BASE, "rival": 1.2 * BASE, "mover": BASE}
    words = headline(compared(nodes, {"lost_pods": [0, 10, 108]}, focus=["mover"]).answer)
    openings = [line.partition(":")[0] for line in words.lead.splitlines()]
    assert openings == ["mover is better than base", "mover is better than rival", "Also worse than base"]
    assert "(108 against 0)" in words.lead and not words.others


def test_a_regression_against_a_rival_alone_is_named():
    nodes = {"base": 2 * BASE, "rival": 1.2 * BASE, "mover": BASE}
    summary = str(compared(nodes, {"lost_pods": [200, 10, 108]}, focus=["mover"]).answer)
    assert "Also worse than rival: 98 more interrupted pods (108 against 10)." in summary


def test_several_policies_under_study_get_a_sentence_each():
    nodes = {"base": BASE, "a": 0.8 * BASE, "b": BASE * (1 + WOBBLE), "c": 1.3 * BASE}
    first, regression, second, third, *_ = headline(
        compared(nodes, {"lost_pods": [0, 7, 0, 0]}, focus=list("abc")).answer
    ).lead.splitlines()
    assert "a is better" in first and regression.startswith("a is also worse than base: 7 more")
    assert second.startswith("b has") and "may be chance" in second and "c is worse" in third


@pytest.mark.parametrize(
    ("factor", "is_named"), [(1.009, False), (1.02 + 2 * WOBBLE, False), (1.02, True), (1.1 + 10 * WOBBLE, False)]
)
def test_noise_is_in_the_table_but_not_in_the_headline(factor, is_named):
    answer = compared({"base": BASE, "mine": BASE / 2}, {"deadline_misses": [BASE / 10, BASE / 10 * factor]}).answer
    assert ("Also worse" in str(answer)) == is_named
    assert "deadline_misses" in [column.metric for column in answer.columns]


def test_noise_hides_no_other_cost_of_its_group():
    costs = {"job_wait_mean": [BASE, BASE * 1.0001], "job_wait_p99": [BASE, BASE * 2]}
    [matchup] = compared({"base": BASE, "mine": BASE / 2}, costs).answer.matchups
    assert [cost.metric.name for cost in matchup.regressions] == ["job_wait_p99"]


def test_cells_are_not_suggested_with_a_recorded_start():
    answer = compared({"base": BASE, "mine": BASE / 2}).answer
    answer = replace(answer, findings=(replace(answer.findings[0], outlasts_periods=True),))
    assert "cells" in str(replace(answer, assumptions=Assumptions(allows_cells=True)))
    assert "cells" not in str(replace(answer, assumptions=Assumptions(allows_cells=True, starts_as_recorded=True)))


def test_a_winner_and_its_baseline_print_differently():
    comparison = compared({"base": 4.04 + WOBBLE, "mine": 3.96 + WOBBLE})
    texts = [metric_cell(comparison, name, "demo", comparison.answer.column).text for name in comparison.policies]
    assert texts == ["4.04", "3.96"]


def test_the_chart_of_changes_has_each_replicate_and_the_interval():
    comparison = compared({"base": BASE, "mine": BASE * (0.8 + WOBBLE)})
    drawn = data_of(change(comparison, "demo")[0])
    assert drawn["dot"].dropna().tolist() == pytest.approx(100 * WOBBLE - 20)
    row = comparison.row("mine", "demo", NODES)
    assert drawn.loc[0, ["lo", "hi"]].tolist() == pytest.approx([row["typical_lo"], row["typical_hi"]], rel=1e-4)


def test_a_zero_under_one_policy_puts_all_changes_into_the_metrics_unit():
    comparison = compared({"base": BASE, "none": 0 * BASE, "half": BASE / 2})
    assert data_of(change(comparison, "demo")[0])["panel"].nunique() == 1
    typical = change_on_shared_scale(comparison, comparison.row("half", "demo", NODES))
    assert (typical.size, typical.is_relative) == (pytest.approx(-BASE.mean() / 2), False)
    assert comparison.row("half", "demo", NODES)["typical"] == pytest.approx(-50)


def test_a_negligible_share_is_no_named_cost():
    answer = compared({"base": BASE, "mine": BASE / 2}, {"deadline_misses": [0, 0.00004]}).answer
    assert "deadline_misses" in [column.metric for column in answer.columns] and not answer.matchups[0].regressions


def test_the_trade_off_is_with_the_cost_that_differs_most():
    nodes = {"base": BASE, "mine": BASE / 2}
    costs = {"job_wait_mean": [0, 0.1], "job_completion_mean": [900, 900.1], "preferences_met": [90, 70]}
    column = MetricColumn(NODES, "", "")
    assert main_cost(compared(nodes, costs), "demo", column).metric == "preferences_met"
    costs = {"deadline_misses": [60, 10, 61], "preferences_met": [90, 70, 90]}
    assert main_cost(compared(nodes | {"near": 0.9 * BASE}, costs), "demo", column).metric == "preferences_met"
    assert trade_off(compared(nodes, {"preferences_met": [90, 90]}), "demo") == []


class Weighted:
    name = "Weighted"
    normalizer = BestOnlyNormalizer()

    def __init__(self, ssd=1):
        self.ssd = ssd

    def score(self, cycle, pod, nodes):
        return self.ssd * (nodes.label("disk") == "ssd") - nodes.name_ranks / nodes.total_nodes


@pytest.mark.slow
def test_a_sweep_reads_the_same_in_every_form():
    jobs = [{"submit": 10 * at, "run": 65, "cpu": 1, "mem_gb": 1, "prefers": "disk=ssd"} for at in range(12)]
    nodes = [{"name": disk, "count": 4, "cpu": 4, "mem_gb": 8, "labels": f"disk={disk}"} for disk in ("hdd", "ssd")]
    policies = {"default": {}, "mine": {"score": {Weighted: 1}, "args": {"Weighted": {"ssd": "${ssd}"}}}}
    keys = {"axes": {"ssd": [0, 1, 10, 100]}, "focus": ["mine"], "primary": [NODES], "jobs": 1, "progress": False}
    result = ksched.evaluate(policies, jobs, nodes=nodes, studies=["preferences"], **keys)
    comparison = result.comparison
    assert result.answer.policies == ["mine, ssd 1"]

    console = Console(width=80, file=io.StringIO())
    console.print(one_screen(comparison, 80))
    assert all(policy.removeprefix("mine, ") in console.file.getvalue() for policy in comparison.policies)
    assert "ssd 0 ties with ssd 1" in console.file.getvalue()
    assert not preference_warnings(result.results)

    assert data_of(result.plot("trade_off"))["standing"].tolist() == 2 * ["dominated"] + 3 * ["not dominated"]
    sweep = result.plot("sweep-ssd")
    assert data_of(sweep)["panel"].unique().tolist() == ["Node-hours (h)", "Preferences met (%)"]
    assert not re.search(r">\de\+\d<", sweep.svg(7))
    assert not jct_section(comparison, comparison.workloads[0]).is_open

    table = main_table(comparison)
    assert len(re.search(r"\\caption.*", table)[0].split()) < 50
    comments, _, printed = table.partition(r"\begin{table*}")
    assert "--autoscale" in str(result.answer) and "autoscale" not in printed and "Empty nodes count" in comments


@pytest.mark.parametrize(("factor", "expected"), [(1 + 1e-8, "have equal"), (1.1, "is best with weight 1 (")])
def test_variants_that_differ_negligibly_have_no_best(factor, expected):
    comparison = compared({"base": BASE, "one": BASE / 2, "two": factor * BASE / 2})
    axes = {"base": {"policy": "base"}, "one": {"policy": "a", "weight": "1"}, "two": {"policy": "a", "weight": "2"}}
    cells = {(policy, "demo"): values for policy, values in axes.items()}
    (sentence,) = best_variants(replace(comparison, cells=cells, variants=("weight",)))
    assert expected in sentence


def test_the_best_variant_is_that_of_the_answer():
    """The lower mean comes from one replicate, and is not significant."""
    comparison = compared({"base": BASE, "steady": 0.95 * BASE, "erratic": BASE * np.append(np.full(7, 1.01), 0.1)})
    cells = {(name, "demo"): {"policy": "a", "mode": name} for name in ("steady", "erratic")}
    comparison = replace(comparison, cells=cells, variants=("mode",))
    assert comparison.mean("erratic", "demo", NODES) < comparison.mean("steady", "demo", NODES)
    assert comparison.answer.policies == ["steady"]
    (sentence,) = best_variants(comparison)
    assert "is best with mode steady (" in sentence


def test_a_shortened_list_of_best_variants_counts_the_others():
    values = {"base": BASE, "w0": BASE} | {f"w{weight}": BASE / 2 for weight in range(1, 6)}
    cells = {(f"w{weight}", "demo"): {"policy": "a", "weight": str(weight)} for weight in range(6)}
    (sentence,) = best_variants(replace(compared(values), cells=cells, variants=("weight",)))
    assert "weight 3 or 2 other variants" in sentence
