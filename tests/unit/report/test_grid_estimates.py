"""One estimate over the cells of a grid, on invented values."""

import re
from dataclasses import replace

import numpy as np
import pytest

from ksched.report.answer.differences import between
from ksched.report.answer.matchups import overall_table

from .invented import invented

METRIC = "job_wait_mean"
SEEDS = 8


def grid(factors, growth=10.0, **options):
    """Compare a baseline with policies whose values are its own times ``factors[policy][cell, seed]``."""
    cells = len(next(iter(factors.values())))
    values = {}
    for cell in range(cells):
        base = growth**cell * np.linspace(10, 20, SEEDS)
        values[f"cell {cell}"] = {"base": {METRIC: base}} | {
            name: {METRIC: base * own[cell]} for name, own in factors.items()
        }
    return invented(values, **options)


def overall(comparison, policy="mine"):
    return between(comparison, policy, "base", "", comparison.answer.column)


def test_the_estimate_is_the_change_between_the_plain_means():
    factors = np.array([0.5, 0.8, 1.25])
    scales = 15 * 10.0 ** np.arange(3)
    difference = overall(grid({"mine": np.outer(factors, np.ones(SEEDS))}))
    assert (difference.value, difference.other_value) == pytest.approx(((factors * scales).mean(), scales.mean()))


@pytest.mark.parametrize("seed", range(12))
def test_a_further_win_never_turns_a_gain_into_a_loss(seed):
    draw = np.random.default_rng(seed)
    factors = np.exp(draw.normal(-0.2, 0.7, (4, 1)) + draw.normal(0, 0.02, (4, SEEDS)))
    before = overall(grid({"mine": factors[:3]}))
    factors[3] = draw.choice([0.0, 0.5, 0.999])  # a mean of zero has no ratio
    after = overall(grid({"mine": factors}))
    assert before.is_worse or not after.is_worse


def test_a_mean_that_most_cells_contradict_depends_on_them():
    comparison = grid({"mine": np.outer([0.5, 0.8, 1.25], np.linspace(0.99, 1.01, SEEDS))}, focus=["mine"])
    (result,) = comparison.answer.grid_results
    assert (result.result.verdict, result.depends_on) == ("undecided", ("load",))
    assert re.match(
        r"mine has 20% higher mean job wait than base over all 3 settings \(.*\), but it depends on the load\. "
        r".* It is ahead on cell 0 \(−49.9%\) and cell 1 \(−19.9%\)\.",
        str(comparison.answer),
    )
    row = overall_table(comparison.answer.grid_results).iloc[0]
    assert row[["other_value", "workloads", "opposite", "depends_on"]].tolist() == [pytest.approx(555), 3, 2, "load"]


@pytest.mark.parametrize("small_cell, verdict", [(np.tile([1.02, 0.99], 4), "better"), (np.full(8, 1.5), "undecided")])
def test_one_of_two_cells_withholds_a_verdict_unless_it_is_noise(small_cell, verdict):
    assert overall(grid({"mine": np.array([small_cell, np.linspace(0.5, 0.6, SEEDS)])})).verdict == verdict


def test_six_replicates_suffice_for_a_loss_to_the_best_of_three_rivals():
    base = np.linspace(10, 20, 6)
    factors = {"base": 1.0, "first": np.linspace(0.4, 0.5, 6), "second": 0.9, "third": 0.95, "mine": 0.8}
    summary = str(invented({name: {METRIC: base * own} for name, own in factors.items()}, focus=["mine"]).answer)
    assert [line.split(":")[0] for line in summary.splitlines()[:2]] == [
        "mine is better than base",
        "mine is worse than first",
    ]


def test_ties_that_leave_too_few_replicates_are_named():
    base = np.linspace(10, 20, SEEDS)
    own = base * np.array([0.5, 0.6, 0.7, 0.8, 0.9, 1, 1, 1])
    summary = str(invented({"base": {METRIC: base}, "mine": {METRIC: own}}, focus=["mine"]).answer)
    assert summary.splitlines()[0].endswith("which may be chance.")
    assert "in 5 of 8 seeds, and equal in 3. A verdict needs 6 seeds that differ; against base, there are 5." in summary


def test_a_gain_that_no_cell_shows_is_found_over_the_grid():
    # In each cell, half of the seeds lose 10% and half gain 20%. Each seed has both.
    pattern = np.tile([[0.8, 1.1], [1.1, 0.8]], (2, SEEDS // 2)) * np.linspace(0.99, 1.01, SEEDS)
    comparison = grid({"mine": pattern}, growth=1)
    (result,) = comparison.answer.grid_results
    assert {cell.verdict for cell in result.result.cells} == {"undecided"}
    assert result.result.verdict == "better"
    assert result.result.counts == (SEEDS, 0, 0)


def test_cells_that_repeat_their_seeds_add_no_evidence():
    by_seed = [0.7, 0.8, 0.9, 0.75, 0.85, 1.3, 1.2, 1.1]
    few, many = (overall(grid({"mine": np.tile(by_seed, (cells, 1))})) for cells in (2, 8))
    assert many.verdict == "undecided"
    assert many.decision.p_holm == pytest.approx(few.decision.p_holm)


def test_the_leaders_are_those_that_no_paired_test_puts_behind_the_best():
    noise = np.exp(np.random.default_rng(1).normal(0, 0.02, (3, 4, SEEDS)))
    comparison = grid({"first": 0.6 * noise[0], "second": 0.6 * noise[1], "third": 0.9 * noise[2]})
    assert set(comparison.answer.leading) == {"first", "second"}


def test_a_significant_lead_that_depends_on_the_cell_is_not_called_a_tie():
    by_cell = {"first": [0.9, 0.9, 0.5], "second": [0.5, 0.5, 0.8]}
    comparison = grid({name: np.outer(cells, np.linspace(0.99, 1.01, SEEDS)) for name, cells in by_cell.items()})
    assert "significantly behind" not in str(comparison.answer)


def test_a_policy_does_not_become_the_best_by_lacking_a_value_in_a_cell():
    by_cell = {"partial": [0.9, np.nan], "whole": [0.5, 1.2]}
    factors = {name: np.outer(cells, np.linspace(0.999, 1.001, SEEDS)) for name, cells in by_cell.items()}
    assert grid(factors).answer.policies == ["whole"]


@pytest.mark.parametrize("changes", [(1, 1, -2), (-1, -1, 2)])
def test_gains_and_losses_that_cancel_out_depend_on_the_cell(changes):
    base = np.arange(10.0, 10 + SEEDS)
    cells = [{"base": {METRIC: base}, "mine": {METRIC: base + change}} for change in changes]
    comparison = invented(dict(zip("abc", cells, strict=True)), focus=["mine"])
    assert re.match(r"mine has the same mean job wait as base .*, but it depends on the load", str(comparison.answer))


@pytest.mark.parametrize("is_study", [True, False])
@pytest.mark.parametrize(
    "by_cell",
    [
        {"steady": [0.98, 0.98, 1.08], "best": [1.01, 1.01, 0.8]},  # it loses most cells
        {"steady": [0.01, 0.01, 0.6], "best": [0.5, 0.5, 0.4]},  # the ratios would put it behind
    ],
)
def test_the_summary_is_about_the_policy_with_the_best_overall_estimate(by_cell, is_study):
    by_cell = by_cell | {"slow": [1.2] * 3, "slower": [1.3] * 3}
    factors = {name: np.outer(cells, np.linspace(0.999, 1.001, SEEDS)) for name, cells in by_cell.items()}
    assert grid(factors, focus=list(factors) if is_study else ()).answer.policies == ["best"]


def summary_of(waits, makespans):
    """State a grid in which a policy under study has some factors of the baseline's mean wait and makespan."""
    base = np.linspace(1000, 2000, SEEDS)
    values = {}
    for cell, (wait, makespan) in enumerate(zip(waits, makespans, strict=True)):
        own = {METRIC: base * wait, "makespan": base * makespan}
        values[f"cell {cell}"] = {"base": dict.fromkeys(own, base), "mine": own}
    return str(invented(values, primary=[METRIC], focus=["mine"]).answer)


def test_a_regression_is_not_also_the_largest_gain():
    summary = summary_of(waits=[1.2, 1.2], makespans=[0.8, 1.1])
    assert "Also worse than base: 10% higher makespan on cell 1" in summary and "largest gain" not in summary


def test_the_overall_result_decides_whether_a_gain_is_named():
    assert "largest gain" not in summary_of(waits=[0.5, 1.1], makespans=[0.9, 0.9])
    summary = summary_of(waits=[0.9, 1.5], makespans=[0.5, 0.9])
    assert "largest gain of mine is 30% lower makespan" in summary


def test_a_regression_counts_every_setting_in_which_the_table_shows_a_loss():
    summary = summary_of(waits=[0.5] * 5, makespans=[1.001, 1.002, 1.4, 1.02, 0.9])
    assert "Also worse than base: up to 40% higher makespan on 4 of 5 settings." in summary
    assert "Also worse" not in summary_of(waits=[0.5] * 3, makespans=[1.001, 1.009, 0.9])


def test_each_opponent_has_one_line_in_a_fixed_order():
    base = np.linspace(10, 20, SEEDS)
    factors = {"base": 1.0, "weak": 0.9, "strong": np.tile([0.4, 0.6], SEEDS // 2), "default": 1.5, "mine": 0.5}
    summary = str(invented({name: {METRIC: base * own} for name, own in factors.items()}, focus=["mine"]).answer)
    lines = summary.splitlines()
    assert lines[0].startswith("mine is better than base: 50% lower mean job wait (7.5 s against 15.0 s; 95% CI")
    assert lines[1].startswith("mine is better than default: 67% lower mean job wait (7.5 s against 22.5 s; 95% CI")
    assert re.fullmatch(r"mine has .* than strong \(7\.50? s against .*\), which may be chance\.", lines[2])
    assert "weak" not in summary


def test_the_summary_says_where_the_panel_was_ranked():
    answer = grid({"mine": np.full((2, SEEDS), 0.5)}, focus=["mine"]).answer
    assert "base is the best of 7 built-in" in str(replace(answer, best_built_in="base", panel_size=7))
    assert "were ranked on load 1 only" in str(replace(answer, panel_size=7, panel_cell="load 1"))
    assert "a and b tie for the first place" in str(replace(answer, panel_size=7, panel_ties=("a", "b")))


@pytest.mark.slow
@pytest.mark.parametrize("grids", [40, pytest.param(1000, marks=pytest.mark.release)])
def test_equal_policies_rarely_get_a_verdict(grids):
    draw = np.random.default_rng(1)
    verdicts = 0
    for _ in range(grids):
        # Most of a seed's luck is common to all cells, which a test across cells would count four times.
        factors = np.exp(draw.normal(0, 0.2, SEEDS) + draw.normal(0, 0.05, (4, SEEDS)))
        verdicts += overall(grid({"mine": factors})).verdict != "undecided"
    assert verdicts <= 0.05 * grids + 2 * (0.05 * grids) ** 0.5
