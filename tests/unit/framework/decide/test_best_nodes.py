"""A user's different scores never tie by rounding: decisions are checked against exact arithmetic."""

import random
from fractions import Fraction

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.framework import DefaultNormalizer, Framework, MinMaxNormalizer
from ksched.framework.decide.cached import Algorithm
from ksched.framework.explain.explain import explain
from tests.unit.framework.build import filtering, framework, pod, scoring, table_of

NODES = [f"n{number}" for number in range(6)]
CLUSTERS = {
    np.int64: [0, 2**53, 512 * 2**30 * 10**6, 2**63 - 10, -(2**63) + 1],
    np.uint64: [0, 2**63 - 2, 2**64 - 10],
    np.float64: [0.0, 1e-300, 0.7, 1e17, 1e300, -1e300],
}
"""By type, the numbers just above which scores are drawn."""
NORMALIZERS = {
    "none": None,
    "min-max": MinMaxNormalizer(),
    "default": DefaultNormalizer(),
    "reverse": DefaultNormalizer(reverse=True),
}


def draw_scores(rng, dtype, starts):
    """Draw scores in one or two clusters, whose members are neighbouring numbers of their type."""
    starts = rng.choices(starts, k=2)
    scores = np.array([rng.choice(starts) for _ in range(3 * len(NODES))], dtype=dtype)
    for _ in range(3):
        moves = np.array([rng.random() < 0.5 for _ in scores])
        scores[moves] = np.nextafter(scores[moves], np.inf) if dtype is np.float64 else scores[moves] + 1
    return scores.reshape(3, len(NODES))


def exact_points(scores, kind):
    values = [Fraction(score) for score in scores]
    low, high = min(values), max(values)
    if kind == "none":
        return values
    if kind == "min-max":
        return [100 * (value - low) / (high - low or 1) for value in values]
    shares = [100 * value / (high or 1) for value in values]
    return [100 - share for share in shares] if kind == "reverse" else shares


@pytest.mark.parametrize("kind", NORMALIZERS)
@pytest.mark.parametrize("is_alone", [True, False])
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 24))])
def test_the_best_nodes_are_those_of_exact_arithmetic(seed, is_alone, kind):
    rng = random.Random(f"{seed} {is_alone} {kind}")
    dtype = rng.choice(list(CLUSTERS))
    starts = [start for start in CLUSTERS[dtype] if start >= 0 or kind in ("none", "min-max")]
    if kind == "none" and not is_alone:
        dtype = np.float64
        starts = [0.0, 1e-300, 0.7, 99.0]
    by_load = draw_scores(rng, dtype, starts)
    # No difference of the large clusters makes up for the other score's points.
    bonus = np.array([0 if is_alone else rng.choice([0, 3]) for _ in NODES])
    weight = rng.choice([1, 3, 1000])

    def score(pod, nodes):
        return by_load[np.minimum(nodes.requested("pods"), 2), nodes.rows]

    plugins = [scoring(score, local=rng.random() < 0.7, normalizer=NORMALIZERS[kind])]
    plugins.append(filtering(lambda pod, nodes: nodes.requested("pods") < 3, local=rng.random() < 0.7))
    if not is_alone:
        plugins.append(scoring(lambda pod, nodes: bonus[nodes.rows], name="Bonus"))
    table = table_of(NODES)
    cached = framework(table, *plugins, weights={"S": weight})
    plain = Framework(cached.profile, table, tie_break=cached.tie_break, algorithm=Algorithm.PLAIN)

    view = pod()  # the caches belong to it
    load = np.zeros(len(NODES), dtype=int)
    for number in range(12):
        rows = np.flatnonzero(load < 3)
        points = exact_points(by_load[load[rows], rows].tolist(), kind)
        totals = {NODES[row]: weight * own + int(bonus[row]) for row, own in zip(rows, points, strict=True)}
        expected = sorted(totals, key=lambda node: -totals[node])
        tied = [node for node in expected if totals[node] == totals[expected[0]]]
        for scheduler in (plain, cached):
            decision = scheduler.schedule(view, top=len(NODES))
            assert (decision.node, decision.tied) == (tied[0], len(tied))
            assert [candidate.node for candidate in decision.top][: len(tied)] == tied
        if number % 6 == 0:
            assert explain(cached, view).ranking()["node"].tolist() == expected
        row = rng.choice(rows.tolist())
        load[row] += 1
        table.add_pod(pod(f"p{number}"), NODES[row])


def decide(values, **options):
    plugin = scoring(lambda pod, nodes: values[nodes.rows], **options)
    return framework(table_of(NODES[: len(values)]), plugin).schedule(pod())


class Unchanged:
    """A normaliser of the user's."""

    def inputs(self, raw):
        return None

    def apply(self, raw, inputs):
        return raw


@pytest.mark.parametrize("local", [True, False])
@pytest.mark.parametrize(
    ("values", "options"),
    [
        (np.ma.array([2**60, 2**60 + 1, 2**61], mask=[0, 0, 1]), {}),
        (np.ma.array([2**60, 2**60 + 1, 0, 2**61], mask=[0, 0, 0, 1]), {"normalizer": MinMaxNormalizer()}),
        (np.ma.array([-2e30, -1e30, 0.0], mask=[0, 0, 1]), {"normalizer": MinMaxNormalizer()}),
        (np.array([-1.7e308, 1.7e308, 0.0]), {"normalizer": MinMaxNormalizer()}),
        (np.array([2**60 + 1, 2**60]), {"normalize": np.negative}),
        (np.array([1, 1 + np.finfo(np.longdouble).eps], dtype=np.longdouble), {}),
        (np.array([1, 1 + np.finfo(np.longdouble).eps], dtype=np.longdouble), {"normalizer": Unchanged()}),
    ],
)
def test_masks_and_own_normalisation_keep_the_order(values, options, local):
    decision = decide(values, local=local, **options)
    assert (decision.node, decision.tied) == ("n1", 1)


@pytest.mark.parametrize("local", [True, False])
def test_scores_that_the_user_maps_to_the_same_points_tie(local):
    assert decide(np.array([11, 12, 3]), local=local, normalize=lambda scores: scores // 10).tied == 2


@pytest.mark.parametrize("local", [True, False])
@pytest.mark.parametrize("reverse", [True, False])
@pytest.mark.parametrize("values", [(0, -35, -2), (5, -35, 2), (0, -1e-20, 0), (2**62, -1, 0)])
def test_the_default_normalizer_refuses_negative_scores(values, reverse, local):
    with pytest.raises(PluginError, match="score of node n1 is") as caught:
        decide(np.array(values), local=local, normalizer=DefaultNormalizer(reverse=reverse))
    assert "DefaultNormalizer takes non-negative numbers" in caught.value.hint


@pytest.mark.parametrize(
    ("values", "hint"),
    [
        (np.array([10**30, 10**30 + 1]), "large integers"),
        (np.ma.array([2**63, 0], mask=[0, 1], dtype=np.uint64), "fit into int64"),
    ],
)
def test_integers_that_no_array_can_order_are_refused(values, hint):
    with pytest.raises(PluginError) as caught:
        decide(values)
    assert hint in caught.value.hint


@pytest.mark.parametrize("values", [[2**60, 2**60 + 1, 0.0], [2**63, 2**63 + 1, 0]])
def test_a_list_is_not_rounded(values):
    plugin = scoring(lambda pod, nodes: values, local=False)
    with pytest.raises(PluginError) as caught:
        framework(table_of(NODES[:3]), plugin).schedule(pod())
    assert "large integers" in caught.value.hint


def test_a_cache_refuses_to_round_large_integers_to_the_floats_of_another_call():
    def score(pod, nodes):
        return np.full(len(nodes), 0.5) if nodes.requested("pods").any() else 2**60 + nodes.rows

    table = table_of(NODES)
    scheduler = framework(table, scoring(score))
    view = pod()
    scheduler.schedule(view)
    table.add_pod(pod("first"), "n0")
    with pytest.raises(PluginError, match="int64 for some nodes and float64 for others"):
        scheduler.schedule(view)
