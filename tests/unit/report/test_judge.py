"""Verdicts and their wording, from constructed values and the table of limits."""

import math

import pytest

from ksched.report.analysis.judge import Breach, Shortfall, judge
from ksched.report.analysis.measures import Measures, PolicyRecord, Reading
from ksched.report.analysis.rules import Conflict, Rules, Violation
from ksched.report.analysis.work import Work
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import all_metrics

from .invented import invented, record, table

METRICS = all_metrics()
BASE = {
    "slowdown_mean": 2,
    "preferences_met": 90,
    "untolerated_taints": 10,
    "job_wait_mean": 80,
    "imbalance_mean.cpu": 10,
    "imbalance_mean.memory": 10,
}


def gap_of(changes, gain="energy", *, baseline=None, **keys):
    limits = table(**keys)
    own, other = (
        record({name: [value] for name, value in values.items()}, limits) for values in (BASE | changes, BASE)
    )
    source = baseline and record({name: [value] for name, value in (BASE | baseline).items()}, limits)
    return judge(own, other, METRICS.get(gain), limits, source)


def key_of(*arguments, **keys):
    gap = gap_of(*arguments, **keys)
    return gap and gap.key


@pytest.mark.parametrize(
    ("metric", "allowed", "beyond", "gains"),
    [
        ("slowdown_mean", 2.1, 2.11, {"energy", "nodes_in_use_mean", "imbalance_mean"}),
        ("preferences_met", 85, 84.9, {"energy", "nodes_in_use_mean", "imbalance_mean", "job_wait_mean"}),
        ("untolerated_taints", 15, 15.1, {"energy", "nodes_in_use_mean", "imbalance_mean", "job_wait_mean"}),
    ],
)
def test_each_default_limit_restricts_its_kinds_of_gains(metric, allowed, beyond, gains):
    for gain in ("energy", "nodes_in_use_mean", "imbalance_mean", "job_wait_mean", None):
        assert key_of({metric: allowed}, gain) is None
        assert key_of({metric: beyond}, gain) == (f"risk_limits.{metric}" if gain in gains else None)


@pytest.mark.parametrize(
    ("written", "allowed", "beyond"), [("20%", 96, 96.1), (20, 100, 100.1), (0, 80, 80.1), ("0.5 %", 80.4, 80.5)]
)
def test_a_tolerance_is_relative_or_in_the_unit_of_its_metric(written, allowed, beyond):
    keys = {"risk_limits": {"job_wait_mean": written}}
    assert gap_of({"job_wait_mean": allowed}, **keys) is None
    breach = gap_of({"job_wait_mean": beyond}, None, **keys)
    assert (breach.value, breach.other_value, breach.limit) == (beyond, 80, pytest.approx(allowed))


@pytest.mark.parametrize(
    "keys",
    [
        {"risk_limits": {"preferences_met": None}},
        {"risk_limits": {"preferences_met": "50%"}},
        {"limits": {"preferences_met": 50}},
        {"studies": ["preferences"]},
    ],
)
def test_a_stated_limit_replaces_the_default_of_its_metric_alone(keys):
    assert key_of({"preferences_met": 50}, **keys) is None
    assert key_of({"preferences_met": 50, "slowdown_mean": 3}, **keys) == "risk_limits.slowdown_mean"


@pytest.mark.parametrize("gain", ["preferences_met", "untolerated_taints"])
def test_waiting_cannot_buy_preferences(gain):
    assert key_of({"slowdown_mean": 2.11}, gain) == "risk_limits.slowdown_mean"
    assert key_of({"slowdown_mean": 2.1}, gain) is None


def test_a_bound_holds_whatever_the_other_policy_has():
    assert key_of({"job_wait_mean": 70}, limits={"job_wait_mean": 60}) == "limits.job_wait_mean"
    assert key_of({"job_wait_mean": 100}, limits={"job_wait_mean": 100}) is None
    assert key_of({"preferences_met": 94}, limits={"preferences_met": 95}) == "limits.preferences_met"


def test_the_bound_baseline_is_the_baselines_value_also_against_a_rival():
    keys = {"limits": {"job_wait_mean": "baseline"}}
    assert key_of({"job_wait_mean": 81}, **keys) == "limits.job_wait_mean"
    assert key_of({"job_wait_mean": 90}, baseline={"job_wait_mean": 90}, **keys) is None
    assert gap_of({"job_wait_mean": 70}, baseline={"job_wait_mean": 60}, **keys).limit == 60


def test_a_limit_without_a_part_holds_for_each():
    assert gap_of({"imbalance_mean.memory": 12}, risk_limits={"imbalance_mean": 1}).noun == "memory load imbalance"
    assert gap_of({"imbalance_mean.memory": 12}, risk_limits={"imbalance_mean.cpu": 1}) is None


def test_a_stated_limit_that_cannot_be_checked_is_not_met():
    unmeasured = PolicyRecord({"0": Measures()})
    assert judge(unmeasured, unmeasured, METRICS["energy"], table()) is None
    assert judge(unmeasured, unmeasured, None, table(risk_limits={"job_wait_mean": None})) is None
    assert math.isnan(judge(unmeasured, unmeasured, None, table(risk_limits={"job_wait_mean": 5})).value)

    limits = table(limits={"job_wait_mean": 100})
    breach = judge(record({}, limits), record({"job_wait_mean": [1]}, limits), None, limits)
    assert breach.fault("mine", "default") == "mine may break the limit on mean job wait"


def test_the_trace_itself_decides_where_it_was_replayed():
    limits = table(risk_limits={"job_wait_mean": 1})

    def waits(**by_seed):
        readings = {seed: {"risk_limits.job_wait_mean": Reading({"": wait})} for seed, wait in by_seed.items()}
        return PolicyRecord({seed: Measures(readings=own) for seed, own in readings.items()})

    other = waits(a=10, b=10, **{ALL_WINDOWS: 10})
    assert judge(waits(a=10, b=13), other, None, limits).value == 11.5
    assert judge(waits(a=10, b=13, **{ALL_WINDOWS: 10}), other, None, limits) is None
    assert judge(waits(c=99), other, None, limits) is None


@pytest.mark.parametrize(
    ("allowed", "is_barred"), [({}, True), ("9%", True), ("10%", False), (10, False), (None, False)]
)
def test_the_user_may_allow_less_work(allowed, is_barred):
    limits = table() if allowed == {} else table(risk_limits={"work_done": allowed})
    gap = judge(record({}, limits, Work(0.9, 0.9, lost=0.1)), record({}, limits), None, limits)
    assert isinstance(gap, Shortfall) == is_barred


KEY = frozenset({"on_preemption"})


@pytest.mark.parametrize(
    ("own", "other", "evidence"),
    [
        (Rules(stops=KEY), Rules(victims=KEY), "suspended jobs kept their work"),
        (Rules(stops=KEY, victims=KEY), Rules(victims=KEY), "suspended jobs kept their work"),
        (Rules(stops=KEY, victims=KEY), Rules(stops=KEY, victims=KEY), None),
        (Rules(stops=KEY), Rules(), None),
        (Rules(has_unpriced_suspensions=True), Rules(), "one suspends jobs"),
        (Rules(handover_s=1), Rules(handover_s=2), "freed quota"),
        (Rules(handover_s=1), Rules(), None),
        (Rules(lacked=frozenset({"usage"})), Rules(), "one reads what the replay lacks: usage"),
    ],
)
def test_unequal_conditions_void_a_win_of_either_side(own, other, evidence):
    sides = [record({}, table(), rules=rules) for rules in (own, other)]
    for pair in (sides, sides[::-1]):
        gap = judge(*pair, None, table())
        assert isinstance(gap, Conflict) and gap.evidence.startswith(evidence) if evidence else gap is None


# --- wording --------------------------------------------------------------------------------------------------------


def seeds(**means):
    return {name: [mean * (1 + seed / 100) for seed in range(8)] for name, mean in means.items()}


def study(*, focus=("mine",), primary=("energy",), **arguments):
    options = {name: arguments.pop(name) for name in ("limits", "risk_limits", "rules", "work") if name in arguments}
    values = {"default": seeds(energy=100, slowdown_mean=1, job_wait_mean=10)}
    values |= {policy: values["default"] | seeds(**means) for policy, means in arguments.items()}
    return invented(values, primary=primary, focus=focus, **options)


def verdicts(comparison, metric="energy"):
    return comparison.frame.query("metric == @metric").set_index("policy")["verdict"].to_dict()


@pytest.mark.parametrize("focus", [("mine",), ()])
def test_a_trade_off_begins_with_the_gain_and_names_the_loss_and_the_key(focus):
    comparison = study(mine={"energy": 77, "slowdown_mean": 3.7}, focus=focus)
    text = str(comparison.answer)
    assert verdicts(comparison) == {"mine": "trade-off"}
    assert text.startswith("mine is a trade-off against default: 23% lower energy (")
    assert "but it breaks the limit on mean slowdown (3.83 x against 1.04 x; limit: 1.09 x)." in text
    assert text.count("`risk_limits.slowdown_mean` sets that limit") == 1
    assert "is better" not in text


def test_raising_the_limit_gives_the_verdict():
    comparison = study(mine={"energy": 77, "slowdown_mean": 3.7}, risk_limits={"slowdown_mean": "300%"})
    assert str(comparison.answer).startswith("mine is better than default")
    assert not comparison.answer.bars


def test_the_baseline_is_judged_like_any_policy():
    comparison = study(mine={"energy": 130, "slowdown_mean": 0.5})
    assert verdicts(comparison) == {"mine": "trade-off"}
    assert "but default breaks the limit on mean slowdown" in str(comparison.answer)


def test_a_policy_that_is_worse_in_both_is_worse():
    comparison = study(mine={"energy": 130, "slowdown_mean": 2})
    assert verdicts(comparison) == {"mine": "worse"}
    assert not comparison.answer.bars


def test_a_secondary_row_needs_only_equal_work():
    comparison = study(mine={"energy": 77, "slowdown_mean": 3.7, "job_wait_mean": 20}, primary=["job_wait_mean"])
    assert comparison.frame["comparable"].all()


def test_a_broken_rule_is_named_in_place_of_the_result():
    rules = {"mine": Rules((Violation("gangs", "2 gangs ran below their quorum"),))}
    comparison = study(mine={"energy": 77}, rules=rules)
    assert verdicts(comparison) == {"mine": "incomparable"}
    assert str(comparison.answer).startswith("mine cannot be compared with default in energy")
    assert "it broke a rule on gangs that default kept (2 gangs ran below" in str(comparison.answer)
    assert (
        comparison.row("mine", "demo", "energy")["why_incomparable"] == "mine broke a rule on gangs that default kept"
    )


def test_less_work_is_stated_with_the_result_and_its_key():
    text = str(study(mine={"energy": 77}, work={"mine": Work(0.8, 0.8)}).answer)
    assert text.count("did less work than default (80.0% vs 100.0% of the requested resource-seconds)") == 1
    assert (
        text.startswith("mine cannot be compared with default") and "`risk_limits.work_done` sets that limit." in text
    )


@pytest.mark.parametrize(
    "third",
    [
        {"work": {"default": Work(0.5, 0.5), "mine": Work(0.5, 0.5)}},
        {"rules": {"default": Rules(victims=KEY), "other": Rules(stops=KEY)}},
    ],
)
def test_a_third_policy_changes_no_verdict(third):
    comparison = study(mine={"energy": 77}, other={"energy": 90}, **third)
    assert verdicts(comparison)["mine"] == "better"
    assert "mine" not in [bar.policy for bar in comparison.answer.bars]
    assert "mine is better than default" in str(comparison.answer)


def test_limits_do_not_choose_the_rival():
    comparison = study(mine={"energy": 77}, fast={"energy": 90}, slow={"energy": 60, "slowdown_mean": 2})
    rival = comparison.answer.matchups[-1].result
    assert (rival.other, rival.verdict, rival.decision.bar.policy) == ("slow", "trade-off", "slow")
    assert "but slow breaks the limit on mean slowdown" in str(comparison.answer)


def test_only_a_loss_to_the_best_rival_is_corrected_for_their_number():
    rivals = {f"rival{number}": {"energy": 90 + number} for number in range(7)}
    ahead, behind = (study(mine={"energy": energy}, **rivals).answer.matchups[-1].result for energy in (77, 99))
    assert (ahead.verdict, ahead.decision.variants) == ("better", 1)
    assert behind.decision.variants == 7 and behind.decision.p_variants >= behind.typical.p


def test_the_only_policy_that_meets_the_users_limits_is_named_first():
    policies = {"mine": {"energy": 77, "job_wait_mean": 5}, "other": {"energy": 70, "job_wait_mean": 90}}
    assert str(study(**policies, limits={"job_wait_mean": 7}).answer).startswith("Only mine meets your limits.")
    assert "meets your limits" not in str(study(**policies, limits={"job_wait_mean": 200}).answer)


def test_the_best_of_several_respects_a_bound():
    variants = {f"v{wait}": {"energy": 100 - wait, "job_wait_mean": wait} for wait in (10, 20, 30, 40)}
    comparison = study(focus=(), limits={"job_wait_mean": 25}, **variants)
    assert comparison.answer.policies == ["v20"]
    assert [(bar.policy, type(bar.gap)) for bar in comparison.answer.bars] == [("v30", Breach), ("v40", Breach)]
    assert "A limit also rules out v40." in str(comparison.answer)


def test_a_limit_that_is_broken_in_one_setting_makes_the_overall_gain_a_trade_off():
    base = seeds(energy=100, slowdown_mean=1)
    grid = {
        load: {"default": base, "mine": seeds(energy=80, slowdown_mean=slowdown)}
        for load, slowdown in (("low", 1), ("high", 2))
    }
    answer = invented(grid, primary=["energy"], focus=["mine"]).answer
    assert answer.grid_results[0].result.verdict == "trade-off"
    assert str(answer).count("breaks the limit on mean slowdown on high") == 1
