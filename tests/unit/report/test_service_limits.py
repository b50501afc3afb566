"""Each service is compared with itself, and chance alone seldom bars a policy."""

import math

import numpy as np
import pytest

from ksched.report.analysis.eligibility import Eligibility, check_win, first_bar, gaps_to_others
from ksched.report.analysis.risks import Harm, Risk
from ksched.report.analysis.work import Shortfall, Work, harmed_services, summarized

OUTAGE = "service_outage_worst"
SAFE = {str(seed): Work(1, 1) for seed in range(8)}


def down(service, seconds, baseline=0, allowance=60):
    return Harm(service, OUTAGE, seconds, baseline, allowance)


def work(replicates):
    return {str(seed): Work(1, 1, harms=tuple(harms)) for seed, harms in enumerate(replicates)}


def bar(replicates):
    return check_win(work(replicates), SAFE).bar


@pytest.mark.parametrize("services", [6, 60, 600])
def test_a_long_outage_stands_out_among_noisy_services(services):
    noise = np.random.default_rng(1).uniform(0, 30, (8, services, 2))
    replicates = [[down(f"s{at}", *pair) for at, pair in enumerate(pairs)] for pairs in noise]
    for harms, seconds in zip(replicates, [6900, 7500] * 4, strict=True):
        harms.append(down("login", seconds))
    assert bar(replicates) == Risk(OUTAGE, 7200, 60, "login")


@pytest.mark.parametrize(("seconds", "expected"), [(400, None), (560, None), (561, Risk(OUTAGE, 561, 560, "a"))])
def test_the_limit_begins_at_the_services_own_baseline(seconds, expected):
    assert bar([[down("a", seconds, baseline=500), down("stuck", 9000, baseline=9000)]]) == expected


def test_one_services_gain_does_not_pay_for_anothers_loss():
    assert bar([[down("a", 0, baseline=900), down("b", 300)]] * 8) == Risk(OUTAGE, 300, 60, "b")


def test_a_victim_that_changes_with_the_seed_is_found():
    assert bar([down(f"s{seed}", 400 + seed)] for seed in range(8)) == Risk(OUTAGE, 407, 60, "s7")


def test_bad_luck_that_hits_both_policies_is_no_bar():
    assert bar([down(f"a{seed}", 900), down(f"b{seed}", 0, baseline=900)] for seed in range(8)) is None


def test_a_lifted_limit_still_names_the_victim():
    replicates = [[down("a", 10, allowance=math.inf), down("b", 7200, allowance=math.inf)]]
    assert bar(replicates) is None
    assert [harm.service for harm in harmed_services(work(replicates))] == ["b", "a"]


def test_nobody_has_to_match_the_work_of_a_risky_policy():
    policies = summarized({"base": {"0": Work(1, 0.5)}, "risky": work([[down("a", 100)]])})
    assert gaps_to_others("base", policies) == {}
    assert gaps_to_others("risky", policies) == {"base": Risk(OUTAGE, 100, 60, "a")}


def test_a_risk_is_named_before_idling():
    risk = Risk(OUTAGE, 100, 60)
    idling = Shortfall("load", 0.5, 1)
    assert first_bar([Eligibility(idling=idling), Eligibility(risk)]) == risk
    assert first_bar([Eligibility(), Eligibility(idling=idling)]) == idling
