"""Numbers and verdicts as sentences."""

from __future__ import annotations

import math
import re
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from ksched.report import Comparison, all_metrics, compare, open_results
from ksched.report.analysis.diagnosis import STILL_COMPARED, Fingerprint, seed_variation
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.estimates import of_replicates
from ksched.report.answer import validity
from ksched.report.answer.columns import answer_column
from ksched.report.answer.leaders import ranks
from ksched.report.answer.sentences import clause, names
from ksched.report.page.numbers import Change, change_text, range_text, scale, shown_change
from ksched.report.page.tables import metric_cell
from ksched.report.views.series import unscheduled_table
from tests.unit.messages import Mentions
from tests.unit.report.answers import finding

from .fabricated import Effect, Plan, fabricate
from .invented import invented

NAN = math.nan


def fact(
    metric: str, title: str, unit: str, value: float, base: float, lo: float, hi: float, verdict: str, **more: object
):
    diff = value - base
    relative = more.pop("is_relative", bool(base) and unit != "%")
    scale = 100 / base if relative else 1
    return {
        "metric": metric, "title": title, "part": "", "unit": unit, "value": value, "baseline": base, "diff": diff,
        "relative": 100 * diff / base if base else NAN, "typical_is_relative": relative,
        "typical": diff * scale, "typical_lo": lo * scale, "typical_hi": hi * scale,
        "verdict": verdict, "n": 10, "note": "", **more,
    }  # fmt: skip


PODS = ("scheduled_pods", "Scheduled pods", "pods")
WAIT = ("pending_p95", "Pending time, p95", "s")
SPAN = ("makespan", "Makespan", "s")
CPU = ("imbalance_mean", "Imbalance, mean: CPU", "%")
REASON = ("unscheduled_by_reason", "Unscheduled: Insufficient cpu", "pods")
CHANGES = [
    ("1.3% fewer", "−1.3%", fact(*PODS, 987, 1000, -19, -7, "worse")),
    ("2.0% more", "+2.0%", fact(*PODS, 1020, 1000, NAN, NAN, "untested", n=1)),
    ("3.0 pp lower CPU", "−3.0 pp", fact(*CPU, 7, 10, -4, -2, "better", part="cpu")),
    ("1.0% higher", "+1.0%", fact(*SPAN, 101, 100, -0.01, 2, "undecided")),
    ("5 more", "+5", fact(*REASON, 5, 0, 2, 8, "worse", part="Insufficient cpu")),
    ("80% lower", "−80.0%", fact(*WAIT, 2, 10, -9, -5, "better")),
    ("99.97% lower", "−100.0%", fact(*WAIT, 0.003, 10, -9.999, -5, "better")),
    ("12.0 s higher", "+12.0 s", fact(*WAIT, 12, 0, 1, 23, "worse")),
    ("80% lower", "−8.0 s", fact(*WAIT, 2, 10, -11, -5, "better", is_relative=False)),
    ("80% lower", "−30.0%", fact(*WAIT, 2, 10, -9, 1, "undecided", typical=-30)),
    ("80% lower", "0.0%", fact(*WAIT, 2, 10, -9, 1, "undecided", typical=0)),
    ("80% lower", "−80.0%", fact(*WAIT, 2, 10, NAN, NAN, "undecided", typical=-95)),
    ("1.1% higher", "+1.1%", fact(*SPAN, 101.06545, 100, 0.00003, 5.90866, "worse")),
    ("under 0.01%", "+0.003%", fact(*SPAN, 100.003, 100, 0.001, 0.005, "worse")),
    ("the same", "0.0%", fact(*SPAN, 100 + 1e-8, 100, NAN, NAN, "untested", n=1)),
]


@pytest.mark.parametrize(("size", "cell", "row"), CHANGES)
def test_a_difference_as_a_clause_and_in_a_cell(size: str, cell: str, row: dict) -> None:
    metric = all_metrics()[row["metric"]]
    difference = of_replicates(("a", "b"), "", metric, row["part"], {"1": (row["value"], row["baseline"])})
    assert clause(difference).startswith(size)
    assert change_text(shown_change(row), scale(row["unit"], row["value"], row["baseline"])) == cell


@pytest.mark.slow
def test_the_headline_counts_actual_tests_and_keeps_to_the_first_metric_that_differs() -> None:
    names = ("scheduled_pods", "pending_p99", "pending_mean", "makespan", "failed_pods")
    values = {
        "default": ([9] * 8, around(10), around(7), around(5), [0] * 8),
        "other": ([9] * 8, [8] * 6 + [13.7, 8], [2] * 8, [6, 5, 8, 5, 7, 8, 5, 7], [0] * 8),
    }
    comparison = invented({policy: dict(zip(names, rows, strict=True)) for policy, rows in values.items()})
    row = comparison.row("other", "demo", "pending_mean")
    assert comparison.test_count("other", "demo") == round(row["p_holm"] / row["p_typical"]) == 3
    assert finding(replace(comparison, declared=True)) == Mentions("p99", "may be chance")
    assert answer_column(replace(comparison, declared=False)).metric == "pending_p99"


@pytest.mark.slow
def test_a_verdict_that_only_the_correction_explains_names_it() -> None:
    values = {"default": (range(10, 16), range(5, 11)), "other": ([8] * 6, [6, 5, 8, 7, 10, 9])}
    comparison = invented({p: {"pending_mean": wait, "makespan": span} for p, (wait, span) in values.items()})
    row = comparison.row("other", "demo", "pending_mean")
    assert row["typical_hi"] < 0 and (row["p_typical"], row["p_holm"]) == (2 / 64, 4 / 64)
    cell = metric_cell(comparison, "other", "demo", MetricColumn("pending_mean", "", ""))
    assert cell.verdict == "too few replicates"
    assert finding(comparison) == Mentions("may be chance", "A verdict on 2 metrics needs 7 seeds, and there are 6")

    # With one more seed, the correction could have been passed.
    values = {"default": (range(10, 17), range(5, 12)), "other": ([8] * 6 + [16.1], [6, 5, 8, 7, 10, 9, 12])}
    comparison = invented({p: {"pending_mean": wait, "makespan": span} for p, (wait, span) in values.items()})
    assert finding(comparison) == Mentions("may be chance", "not as one of 2 metrics tested (p = 0.062)")


VALUES = [
    ("s", 0.0123, "12.3 ms"), ("s", 45.0, "45.0 s"), ("s", 600.0, "10.0 min"), ("s", 7200.0, "2.00 h"),
    ("s", 864_000.0, "10.0 d"), ("s", 0.0, "0.00 s"), ("%", 12.345, "12.3%"), ("%", 0.5, "0.50%"),
    ("pods", 1931.4, "1,931"), ("pods", 39.0, "39"), ("pods", 39.5, "39.5"), ("nodes", 3.0, "3"), ("pods", NAN, "–"),
    ("%", -1.0, "−1.0%"), ("frames", 3.14159, "3.14 frames"),
    ("kWh", 0.0084, "8.40 Wh"), ("kWh", 0.1037, "103.7 Wh"), ("kWh", 0.0, "0.00 kWh"), ("kg", 0.025, "25.0 g"),
    ("kWh", 1.0, "1.00 kWh"), ("kg", 0.149, "149.0 g"),
]  # fmt: skip


@pytest.mark.parametrize(("unit", "value", "text"), VALUES)
def test_values_with_units(unit: str, value: float, text: str) -> None:
    assert scale(unit, value).value(value) == text


def made(tmp_path: Path, plan: Plan) -> Comparison:
    return compare(open_results(fabricate(tmp_path, plan)))


STEADY = [0.0, 1.0, 2.0, 0.5, 1.5, 2.5, 0.2, 1.2]
"""What eight seeds add to every policy alike, but for a little."""


def around(mean: float, spread: float = 0.1, seeds: int = 8) -> list[float]:
    return [mean + STEADY[i % 8] + spread * math.sin(7 * mean + i) for i in range(seeds)]


@pytest.mark.slow
def test_the_finding_names_the_best_policy_its_gain_and_its_price() -> None:
    comparison = invented(
        {
            "default": {"pending_mean": around(100), "imbalance_mean.cpu": around(10)},
            "good": {"pending_mean": around(20), "imbalance_mean.cpu": around(15)},
            "bad": {"pending_mean": around(140), "imbalance_mean.cpu": around(10, 2)},
        }
    )
    assert finding(comparison) == Mentions(
        "good is better than default",
        "79% lower",
        "21.1 s",
        "101.1 s",
        "Also worse than default",
        "CPU",
        "16.1%",
        "this workload only",
    )
    assert finding(comparison).splitlines()[1].startswith("good is better than bad")


def test_two_policies_that_tie_at_the_top_are_both_named() -> None:
    comparison = invented(
        {name: {"pending_mean": around(mean)} for name, mean in (("default", 100), ("one", 50), ("two", 50))}
    )
    assert finding(comparison) == Mentions(
        "one is better than default", "49% lower", "has the same mean wait per pod as two"
    )


def test_a_policy_that_may_be_as_good_as_the_leader_is_named_beside_it() -> None:
    values = {"default": around(100), "one": around(50, 2), "near": around(50.1, 2), "behind": around(80)}
    text = finding(invented({name: {"pending_mean": seeds} for name, seeds in values.items()}))
    assert text in (
        Mentions("one is better", "than near", "may be chance"),
        Mentions("near is better", "than one", "may be chance"),
    )
    assert "behind" not in text


def test_the_baseline_may_lead_and_share_the_lead() -> None:
    values = {"default": around(50), "same": around(50), "bad": around(90)}
    text = finding(invented({name: {"pending_mean": seeds} for name, seeds in values.items()}))
    assert text == Mentions("No policy does better than default", "same has the same")


@pytest.mark.slow
def test_where_the_leader_is_not_sure_those_that_are_stand_beside_it() -> None:
    values = {"default": [100, 101, 102] * 2, "wild": [5, 20, 5, 20, 10, 130], "steady": [60, 61, 62.1] * 2}
    text = finding(invented({name: {"pending_mean": seeds} for name, seeds in values.items()}))
    assert text == Mentions("steady is better than default", "than wild", "31.7 s", "may be chance")


HEDGES = re.compile(r"may be chance|not tested|no winner", re.I)
FORBIDDEN = re.compile(r"\bnan\b", re.I)
EFFECTS = {"much better": -80.0, "slightly better": -1.0, "equal": 0.0, "slightly worse": 1.0, "much worse": 80.0}


@pytest.mark.parametrize("seeds", [1, 2, 3, 12, 40])
@pytest.mark.parametrize("spread", [0.0, 1.0, 40.0])
@pytest.mark.slow
@pytest.mark.sample(4)
def test_no_sentence_claims_more_than_the_corrected_test(seeds: int, spread: float) -> None:
    """Over the range of seeds, effects and spreads, with several metrics tested or only one."""
    for name, effect in EFFECTS.items():
        for primary in (None, ["job_wait_p95"], []):
            mine = [max(0.0, v + effect + spread * math.sin(9 * i)) for i, v in enumerate(around(100, seeds=seeds))]
            other = [v + spread * math.cos(5 * i) for i, v in enumerate(around(10, seeds=seeds))]
            values = {
                "default": {"job_wait_p95": around(100, seeds=seeds), "imbalance_mean.cpu": around(10, seeds=seeds)},
                "other": {"job_wait_p95": mine, "imbalance_mean.cpu": other},
            }
            comparison = invented(values, primary=primary)
            text = finding(comparison)
            case = (name, primary, text)
            assert not FORBIDDEN.search(text) and len(str(comparison.answer).split()) <= 80, case
            rows = [comparison.row("other", "demo", *key) for key in (("job_wait_p95", ""), ("imbalance_mean", "cpu"))]
            if rows[0]["diff"]:
                assert ("other is better" in text) == (rows[0]["verdict"] == "better"), case
                assert ("other is worse" in text) == (rows[0]["verdict"] == "worse"), case
                assert "imbalance" in text or rows[1]["verdict"] != "worse", case
                assert "imbalance" not in text or rows[1]["diff"] > 0, case
            if rows[0]["diff"] < 0 and rows[0]["verdict"] != "better":
                assert HEDGES.search(text), case
            if rows[0]["diff"] > 0:
                assert text.startswith("No policy does better than default"), case


def workload_with_gain(gain: float, spread: float) -> dict:
    other = [v - gain + spread * math.sin(9 * i) for i, v in enumerate(around(100))]
    return {"default": {"pending_mean": around(100)}, "other": {"pending_mean": other}}


@pytest.mark.slow
def test_an_overall_gain_names_the_workload_with_a_loss() -> None:
    workloads = {
        "a": workload_with_gain(50, 1),
        "b": workload_with_gain(30, 1),
        "c": workload_with_gain(-40, 1),
        "d": workload_with_gain(1, 20),
    }
    text = finding(invented(workloads))
    assert text == Mentions(
        "other is better than default over all 4 settings",
        "wait",
        "ranges from −49 to +40%",
        "and worse on c",
        "behind on c",
    )
    assert " on d" not in text


@pytest.mark.slow
def test_each_of_a_few_workloads_gets_its_own_verdict() -> None:
    workloads = {"a": workload_with_gain(50, 1), "c": workload_with_gain(-40, 1), "d": workload_with_gain(1, 60)}
    assert finding(invented(workloads)) == Mentions("Tested alone, it is better on a, and worse on c.")


@pytest.mark.slow
def test_ranks_name_all_who_lead() -> None:
    def workload(i: int) -> dict:
        ahead, behind = around(40), around(45)
        one, two = (ahead, behind) if i % 2 else (behind, ahead)
        return {"default": {"pending_mean": around(100)}, "one": {"pending_mean": one}, "two": {"pending_mean": two}}

    comparison = invented({f"t{i}": workload(i) for i in range(8)})
    found = ranks(comparison, answer_column(comparison))
    assert found.workloads == 8 and found.policies[-1] == "default" and found.ranks[-1] == 3.0
    assert finding(comparison) == Mentions(
        "one is better than default over all 8 settings", "as two", "it depends on the load", "behind on t0"
    )
    few = invented({"t0": workload(0), "t1": workload(1)})
    assert ranks(few, answer_column(few)) is None


@pytest.mark.slow
def test_a_difference_that_is_not_established_is_no_win(found: Comparison) -> None:
    """best-fit schedules about 1% more pods on four seeds: too few to say so."""
    text = finding(compare(found.results.of_seeds(found.seeds[:5]), primary=["scheduled_pods"]))
    assert text == Mentions("best-fit has", "more scheduled pods than default", "may be chance")
    assert "397" in text
    assert HEDGES.search(text) and "is better" not in text


@pytest.mark.slow
def test_a_policy_that_placed_no_pod_is_named_first_with_the_reason_and_gets_no_marks(tmp_path: Path) -> None:
    policies = {"default": Effect(), "picky": Effect(fail=1.0, imbalance=0.0, stranded=0.0), "other": Effect(wait_s=1)}
    comparison = made(tmp_path, Plan(policies, seeds=(1, 2)))
    found = finding(comparison)
    assert re.match(r"picky placed no pod: Insufficient cpu \(pods: \d+ of 400\)", found)
    assert set(comparison.frame.loc[comparison.frame["policy"] == "picky", "metric"]) <= set(STILL_COMPARED)
    assert math.isnan(comparison.mean("picky", "demo", "imbalance_mean", "cpu"))
    assert comparison.answer.policies == ["other"]


@pytest.mark.slow
def test_nothing_is_judged_against_a_baseline_that_placed_no_pod(tmp_path: Path) -> None:
    comparison = made(tmp_path, Plan({"default": Effect(fail=1.0), "other": Effect()}, seeds=(1,)))
    assert finding(comparison).startswith("default placed no pod: ")
    assert set(comparison.frame["metric"]) <= set(STILL_COMPARED)


@pytest.mark.slow
def test_ties_are_said_loudly(tmp_path: Path) -> None:
    comparison = made(tmp_path, Plan({"default": Effect(), "same": Effect()}, seeds=(1, 2), pods=80))
    assert validity.cannot_separate(comparison)
    assert finding(comparison).startswith("No difference: ")
    assert validity.warnings(comparison)[0] == Mentions("workload", "cannot", "policies")


@pytest.mark.slow
def test_pods_that_never_ran_are_counted_with_the_reasons(found: Comparison, found_inflated: Comparison) -> None:
    told = [text for text in validity.warnings(found) if "never ran" in text]
    pods = found.mean("default", "demo", "unscheduled_pods", "")
    assert told[0] == Mentions("default", "default-again", f"{pods:.0f} of 400", "Insufficient cpu")
    assert not any("never ran" in text for text in validity.warnings(found_inflated))


WARNINGS = [
    ("One seed only", {"seeds": (1,)}),
    ("The seed changes nothing", {"seeds": (1, 2, 3), "seed_matters": False}),
    ("1 of 4 runs failed", {"seeds": (1, 2), "failed": [("other", "demo", 2)]}),
]


@pytest.mark.sample(1)
@pytest.mark.parametrize(("start", "options"), WARNINGS, ids=[w[0] for w in WARNINGS])
@pytest.mark.slow
def test_what_limits_the_result_is_said(tmp_path: Path, start: str, options: dict) -> None:
    effects = {"default": Effect(), "other": Effect(fail=0.1, placement=1)}
    comparison = made(tmp_path, Plan(effects, pods=100, **options))
    assert any(text.startswith(start) for text in validity.warnings(comparison))


def test_times_of_a_column_are_in_one_unit() -> None:
    values = {"a": 7800.0, "b": 6480.0, "c": 70.0, "d": 0.0}
    comparison = invented({policy: {"pending_mean": [value, value]} for policy, value in values.items()})
    column = MetricColumn("pending_mean", "", "")
    assert [metric_cell(comparison, policy, "demo", column).text for policy in values] == [
        "7,800 s",
        "6,480 s",
        "70 s",
        "0 s",
    ]


WARNED = [
    ("everywhere", {"a on x", "a on y", "b on x", "b on y"}, "Odd."),
    ("one workload", {"a on x", "b on x"}, "On x: odd."),
    ("one policy", {"b on x", "b on y"}, "b: odd."),
    ("one cell", {"b on y"}, "b on y: odd."),
    ("some cells", {"a on x", "b on y"}, "a on x and b on y: odd."),
]


@pytest.mark.parametrize(("cells", "told"), [w[1:] for w in WARNED], ids=[w[0] for w in WARNED])
def test_a_warning_names_the_policies_and_workloads_it_is_about(cells: set[str], told: str) -> None:
    named = {(policy, workload): {"policy": policy, "trace": workload} for policy in "ab" for workload in "xy"}
    runs = [
        SimpleNamespace(
            replicate={},
            replicate_label="",
            axes={**axes, "seed": "1"},
            facts={"warnings": ["odd"] if " on ".join(cell) in cells else []},
        )
        for cell, axes in named.items()
    ]
    results = SimpleNamespace(finished=runs, plan={})
    comparison: Any = SimpleNamespace(cells=named, results=results, policies=("a", "b"), workloads=("x", "y"))
    assert [warning.text for warning in validity.of_runs(comparison)] == [told]


@pytest.mark.slow
def test_runs_that_are_not_there_yet_are_counted(tmp_path: Path) -> None:
    import shutil

    fabricate(tmp_path, Plan({"a": Effect(), "b": Effect(fail=0.1)}, seeds=(1, 2), pods=60))
    shutil.rmtree(sorted((tmp_path / "runs").iterdir())[-1])
    texts = validity.warnings(compare(open_results(tmp_path)))
    assert Mentions("1 of 4", "not finished", "3") in texts


@pytest.mark.slow
def test_one_policy_alone_is_reported_without_a_comparison(tmp_path: Path) -> None:
    comparison = made(tmp_path, Plan({"only": Effect()}, seeds=(1, 2), pods=60))
    assert "nothing to compare" in finding(comparison)
    assert len(comparison.frame) == 0 and len(comparison.per_run) > 0


def prints(**differing: str) -> Fingerprint:
    return Fingerprint(**{"pods": "", "order": "", "times": "", "nodes": "", "placement": "", **differing})


TIES = ["tie-breaking and other random choices"]
VARIES = [
    ("nothing", [prints(), prints()], []),
    ("ties alone", [prints(placement="1"), prints(placement="2")], TIES),
    (
        "the order, and placements as a consequence",
        [prints(order="1", placement="1"), prints(order="2", placement="2")],
        ["arrival order"],
    ),
    (
        "the pods, and all that follows from it",
        [prints(pods="1", order="1", times="1"), prints(pods="2", order="2", times="2")],
        ["the sample of pods"],
    ),
    ("one run says nothing", [prints()], []),
]


@pytest.mark.parametrize(("runs", "changing"), [v[1:] for v in VARIES], ids=[v[0] for v in VARIES])
def test_what_the_seeds_vary(runs: list[Fingerprint], changing: list[str]) -> None:
    assert seed_variation(runs) == changing


@pytest.mark.slow
def test_reasons_are_averaged_over_all_runs_of_a_policy(found: Comparison) -> None:
    comparison = found
    table = unscheduled_table(comparison, "demo")
    assert list(table.columns) == list(comparison.policies)
    unscheduled = comparison.summary()
    mine = unscheduled[unscheduled["metric"] == "unscheduled_pods"].set_index("policy")["mean"]
    assert table.sum().to_dict() == pytest.approx(mine.to_dict())
    assert table.sum(axis=1).is_monotonic_decreasing


@pytest.mark.parametrize(("low", "text"), [(-54.2, "54%"), (-55.2, "54 to 55%")])
def test_an_interval_whose_ends_round_alike_is_one_number(low, text):
    assert range_text(Change(-54, low, -53.9, is_relative=True), "nodes", signed=False) == text


def test_a_single_further_policy_is_named_instead_of_counted():
    assert names(list("abcd")) == "a, b, c and d"
    assert names(list("abcde")) == "a, b, c and 2 more policies"
