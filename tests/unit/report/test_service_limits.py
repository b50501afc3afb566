"""Each service is compared with itself, and chance alone seldom bars a policy."""

import numpy as np
import pytest

from ksched.report.analysis.judge import harmed_services, judge
from ksched.report.analysis.measures import Measures, PolicyRecord, Reading

from .invented import table

OUTAGE = "service_outage_worst"


def down(service, seconds, baseline=0):
    return service, seconds, baseline


def records(replicates):
    """Return the records of the policy and of the baseline."""
    own, baseline = {}, {}
    for seed, outages in enumerate(replicates):
        for by_seed, column in ((own, 1), (baseline, 2)):
            seconds = {"": 0} | {outage[0]: outage[column] for outage in outages}
            by_seed[str(seed)] = Measures(
                readings={"risk_limits.service_outage": Reading({}), f"risk_limits.{OUTAGE}": Reading(seconds, 60)}
            )
    return PolicyRecord(own), PolicyRecord(baseline)


def bar(replicates, **keys):
    breach = judge(*records(replicates), None, table(**keys))
    return breach and (breach.metric, breach.value, breach.limit, breach.service)


@pytest.mark.parametrize("services", [6, 60, 600])
def test_a_long_outage_stands_out_among_noisy_services(services):
    noise = np.random.default_rng(1).uniform(0, 30, (8, services, 2))
    replicates = [[down(f"s{at}", *pair) for at, pair in enumerate(pairs)] for pairs in noise]
    for harms, seconds in zip(replicates, [6900, 7500] * 4, strict=True):
        harms.append(down("login", seconds))
    assert bar(replicates) == (OUTAGE, 7200, 60, "login")


@pytest.mark.parametrize(("seconds", "expected"), [(400, None), (560, None), (561, (OUTAGE, 561, 560, "a"))])
def test_the_limit_begins_at_the_services_own_baseline(seconds, expected):
    assert bar([[down("a", seconds, baseline=500), down("stuck", 9000, baseline=9000)]]) == expected


def test_one_services_gain_does_not_pay_for_anothers_loss():
    assert bar([[down("a", 0, baseline=900), down("b", 300)]] * 8) == (OUTAGE, 300, 60, "b")


def test_a_victim_that_changes_with_the_seed_is_found():
    assert bar([down(f"s{seed}", 400 + seed)] for seed in range(8)) == (OUTAGE, 407, 60, "s7")


def test_bad_luck_that_hits_both_policies_is_no_bar():
    assert bar([down(f"a{seed}", 900), down(f"b{seed}", 0, baseline=900)] for seed in range(8)) is None


def test_a_lifted_limit_still_names_the_victim():
    replicates = [[down("a", 10), down("b", 7200)]]
    assert bar(replicates, risk_limits={OUTAGE: None}) is None
    harms = harmed_services(*records(replicates), table(risk_limits={OUTAGE: None}))
    assert [harm.service for harm in harms] == ["b", "a"]


@pytest.mark.parametrize(("keys", "limit"), [({"service_outage": 500}, 500), ({"service_outage": 5}, 60)])
def test_outage_that_is_allowed_to_the_cluster_is_allowed_to_a_service(keys, limit):
    assert bar([[down("a", 900)]], risk_limits=keys) == (OUTAGE, 900, limit, "a")
