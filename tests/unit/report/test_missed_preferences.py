"""A policy is barred if it ignores a preference, and misses it by more than a point more often than another."""

from types import SimpleNamespace

import pytest

from ksched.report.analysis import preferences
from ksched.report.analysis.eligibility import Claim
from ksched.report.analysis.preferences import MissedPreferences

SCORE = "NodeAffinity"
IGNORES = {"unscored": [SCORE]}
HAS_OWN_SCORE = IGNORES | {"has_own_score": True}
WEIGHS = HAS_OWN_SCORE | {"reads_preferences": True}


@pytest.fixture(autouse=True)
def _stated_shares(monkeypatch):
    """Let a run state the percentage of its pods that miss their preferred nodes."""
    monkeypatch.setattr(preferences, "RunTables", lambda run: SimpleNamespace(replay=run))
    monkeypatch.setattr(preferences, "studied_rules", lambda run: ())
    monkeypatch.setattr(preferences, "_missed_in", lambda run, score: run.missed if score == SCORE else float("nan"))


def run(facts, missed, **axes):
    return SimpleNamespace(facts=facts, missed=missed, axes=axes)


@pytest.mark.parametrize(
    ("own", "missed", "other", "is_barred"),
    [
        ([IGNORES], 11.1, {}, True),
        ([IGNORES], 11, {}, False),
        ([IGNORES, {}], 50, {}, True),
        ([HAS_OWN_SCORE], 50, {}, True),
        ([IGNORES | {"reads_preferences": True}], 50, {}, True),
        ([WEIGHS], 50, {}, False),
        ([{}], 50, {}, False),
        ([IGNORES], 50, IGNORES, False),
    ],
)
def test_only_ignoring_a_preference_bars_a_policy(own, missed, other, is_barred):
    measured = MissedPreferences()
    for seed, facts in enumerate(own, 1):
        for policy, one in (("mine", run(facts, missed)), ("other", run(other, 10))):
            measured.add("w", policy, str(seed), SimpleNamespace(run=one, replay=one))
    assert (measured.violation("w", "mine", "other") is not None) == is_barred


@pytest.mark.parametrize(
    ("runs", "warning"),
    [
        ([run(IGNORES, 0)], "mine does not score"),
        ([run(IGNORES, 0), run({}, 0)], "mine does not score"),
        ([run(HAS_OWN_SCORE, 11.1)], "mine does not score"),
        ([run(HAS_OWN_SCORE, 11)], ""),
        ([run(HAS_OWN_SCORE, 50, weight="0"), run(IGNORES, 5, weight="1")], ""),
        ([run(WEIGHS, 11.1), run({}, 50)], "Fewer pods get a node"),
        ([run(WEIGHS, 11)], ""),
    ],
)
def test_an_own_score_is_enough_if_it_does_as_well_as_any_policy_with_the_default_one(monkeypatch, runs, warning):
    by_policy = {"default": [run({}, 10)], "best": [run({}, 2)], "mine": runs}
    monkeypatch.setattr(preferences, "runs_by_policy", lambda results: by_policy)
    warnings = preferences.preference_warnings(SimpleNamespace(finished=[]))
    assert [record.text[: len(warning)] for record in warnings] == [warning] * bool(warning)


@pytest.mark.parametrize(("better", "ahead"), [("lower", [1]), ("higher", [3]), ("none", [])])
def test_a_tie_is_no_lead(better, ahead):
    claims = {value: Claim("w", SimpleNamespace(better=better), "", {"a": value, "b": 2}, None) for value in (1, 2, 3)}
    assert [value for value, claim in claims.items() if claim.is_ahead] == ahead
