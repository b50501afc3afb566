"""One estimate over the cells of a grid, on invented values."""

import re
from dataclasses import replace

import numpy as np
import pytest
from ksched.report.answer.grid_estimates import GridEstimates, overall_table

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
    return GridEstimates(comparison, comparison.answer.column).result((policy, "base")).difference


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
    assert (result.difference.verdict, result.depends_on) == ("undecided", ("load",))
    assert re.match(
        r"It depends on the load: over all 3 settings, mine has 20% higher mean job wait than base \(.*\), "
        r"but a lower value on cell 0 and cell 1\.",
        str(comparison.answer),
    )
    row = overall_table(comparison.answer.grid_results).iloc[0]
    assert row[["other_value", "workloads", "opposite", "depends_on"]].tolist() == [pytest.approx(555), 3, 2, "load"]


@pytest.mark.parametrize("small_cell, verdict", [(np.tile([1.02, 0.99], 4), "better"), (np.full(8, 1.5), "undecided")])
def test_one_of_two_cells_withholds_a_verdict_unless_it_is_noise(small_cell, verdict):
    assert overall(grid({"mine": np.array([small_cell, np.linspace(0.5, 0.6, SEEDS)])})).verdict == verdict


def test_a_loss_to_one_of_three_rivals_in_all_six_replicates_says_how_many_it_needs():
    base = np.linspace(10, 20, 6)
    factors = {"base": 1.0, "first": np.linspace(0.4, 0.5, 6), "second": 0.9, "third": 0.95, "mine": 0.8}
    summary = str(invented({name: {METRIC: base * own} for name, own in factors.items()}, focus=["mine"]).answer)
    assert summary.startswith("Too few replicates for a verdict (6; 3 tests need 7): mine has ")
    assert "not significant" not in summary.lower()


def test_ties_that_leave_too_few_replicates_are_named():
    base = np.linspace(10, 20, SEEDS)
    own = base * np.array([0.5, 0.6, 0.7, 0.8, 0.9, 1, 1, 1])
    summary = str(invented({"base": {METRIC: base}, "mine": {METRIC: own}}, focus=["mine"]).answer)
    assert summary.startswith("Too many ties for a verdict (5 replicates differ; it needs 6)")


def test_a_gain_that_no_cell_shows_is_found_over_the_grid():
    # In each cell, half of the seeds lose 10% and half gain 20%. Each seed has both.
    pattern = np.tile([[0.8, 1.1], [1.1, 0.8]], (2, SEEDS // 2)) * np.linspace(0.99, 1.01, SEEDS)
    comparison = grid({"mine": pattern}, growth=1)
    (result,) = comparison.answer.grid_results
    assert {cell.verdict for cell in result.cells} == {"undecided"}
    assert result.difference.verdict == "better"
    assert (result.difference.evidence.wins, result.difference.evidence.replicates) == (SEEDS, SEEDS)


def test_cells_that_repeat_their_seeds_add_no_evidence():
    by_seed = [0.7, 0.8, 0.9, 0.75, 0.85, 1.3, 1.2, 1.1]
    few, many = (overall(grid({"mine": np.tile(by_seed, (cells, 1))})) for cells in (2, 8))
    assert many.verdict == "undecided"
    assert many.evidence.p_holm == pytest.approx(few.evidence.p_holm)


def test_the_leaders_are_those_that_no_paired_test_puts_behind_the_best():
    noise = np.exp(np.random.default_rng(1).normal(0, 0.02, (3, 4, SEEDS)))
    comparison = grid({"first": 0.6 * noise[0], "second": 0.6 * noise[1], "third": 0.9 * noise[2]})
    assert set(GridEstimates(comparison, comparison.answer.column).leading()) == {"first", "second"}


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
    assert str(comparison.answer).startswith("It depends on the load: over all 3 settings, mine has the same mean")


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


def test_a_trade_off_is_not_also_the_largest_gain():
    summary = summary_of(waits=[1.2, 1.2], makespans=[0.8, 1.1])
    assert "higher makespan on cell 1" in summary and "largest gain" not in summary


def test_the_overall_result_decides_whether_a_gain_is_named():
    assert "largest gain" not in summary_of(waits=[0.5, 1.1], makespans=[0.9, 0.9])
    summary = summary_of(waits=[0.9, 1.5], makespans=[0.5, 0.9])
    assert re.search(r"largest gain of mine is lower makespan \(.*\) on cell 0", summary)


def test_two_sentences_in_a_row_do_not_begin_with_the_same_caveat():
    base = np.linspace(10, 20, SEEDS)
    factors = {"base": 1.0, "rival": np.tile([0.7, 1.2], SEEDS // 2), "mine": np.tile([1.2, 0.6], SEEDS // 2)}
    summary = str(invented({name: {METRIC: base * own} for name, own in factors.items()}, focus=["mine"]).answer)
    assert re.match(
        r"Not significant: mine [^:]* than rival [^:]*\nAlso not significant: mine [^:]* than base", summary
    )


def test_the_summary_says_where_the_panel_was_ranked():
    answer = grid({"mine": np.full((2, SEEDS), 0.5)}, focus=["mine"]).answer
    assert "than base, the best of 7 built-in" in str(replace(answer, best_built_in="base", panel_size=7))
    assert "were ranked on load 1 only" in str(replace(answer, panel_size=7, panel_cell="load 1"))
    assert "a and b tie for the first place" in str(replace(answer, panel_size=7, panel_ties=("a", "b")))


def test_a_caveat_that_ends_the_cells_is_not_repeated_word_for_word():
    factors = {"rival": np.tile([0.7, 1.2], (2, SEEDS // 2)), "mine": np.tile([1.2, 0.6], (2, SEEDS // 2))}
    assert "not significant.\nAlso not significant: overall" in str(grid(factors, focus=["mine"]).answer)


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
