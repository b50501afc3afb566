"""Scores that are masked or NaN, on the direct path and in the full model."""

from __future__ import annotations

import numpy as np
import pytest

import ksched
from ksched.errors import InputError
from ksched.framework import BestOnlyNormalizer, DefaultNormalizer, MinMaxNormalizer

pytestmark = pytest.mark.slow

NODES = [{"name": f"n{cores}", "cpu": cores} for cores in (2, 4, 8)]


class Squared:
    def inputs(self, raw):
        return float(raw.max()) ** 2

    def apply(self, raw, inputs):
        return 100 * raw**2 / inputs


def stretch(self, cycle, pod, scores):
    return np.asarray(100 * (scores - scores.min()) // max(scores.max() - scores.min(), 1))


SCALINGS = {
    "none": {},
    "default": {"normalizer": DefaultNormalizer()},
    "reversed": {"normalizer": DefaultNormalizer(reverse=True)},
    "min-max": {"normalizer": MinMaxNormalizer()},
    "best only": {"normalizer": BestOnlyNormalizer()},
    "own normaliser": {"normalizer": Squared()},
    "own method": {"normalize_score": stretch},
}


def used_nodes(score, members, **keys):
    members = members | {"score": lambda self, cycle, pod, nodes: score(nodes.allocatable("cpu") // 1000)}
    jobs = [{"submit": 10 * number, "run": 5, "cpu": 1} for number in range(20)]
    plugin = type("Mine", (), {"name": "Mine", **members})
    result = ksched.evaluate({"mine": plugin}, jobs, nodes=NODES, isolate=False, **keys)
    return set(result.table("pods")["node"])


@pytest.mark.parametrize(("full_model", "node_local"), [(False, False), (False, True), (True, True)])
@pytest.mark.parametrize("scaling", SCALINGS)
def test_a_masked_node_loses_although_its_score_is_the_best(scaling, full_model, node_local):
    best = 2 if scaling == "reversed" else 8
    members = SCALINGS[scaling] | {"node_local": node_local}
    used = used_nodes(lambda cores: np.ma.masked_equal(cores, best), members, cluster={"full_model": full_model})
    assert used == {"n4"}


@pytest.mark.parametrize("scaling", ["none", "min-max", "own method"])
def test_a_masked_node_loses_against_nodes_without_points(scaling):
    used = used_nodes(lambda cores: np.ma.masked_where(cores == 8, 0.0 * cores), SCALINGS[scaling])
    assert used == {"n2", "n4"}


@pytest.mark.parametrize("scaling", ["none", "min-max", "own method"])
def test_a_pod_is_placed_if_all_scores_are_masked(scaling):
    assert used_nodes(lambda cores: np.ma.masked_greater(cores, 0), SCALINGS[scaling]) == {"n2", "n4", "n8"}


def test_a_mask_hides_no_invalid_score_of_another_node():
    with pytest.raises(InputError, match=r"score of node n4 is inf"):
        used_nodes(lambda cores: np.ma.masked_where(cores != 4, np.inf * cores), {})


@pytest.mark.parametrize("node_local", [False, True])
def test_a_masked_node_loses_against_an_only_score_far_below_zero(node_local):
    used = used_nodes(lambda cores: np.ma.masked_where(cores == 2, -1e30 * cores), {"node_local": node_local})
    assert used == {"n4"}


def test_best_only_asks_for_a_number_in_no_range():
    with pytest.raises(InputError, match="score of node n8 is nan, expected a number of any size"):
        used_nodes(lambda cores: np.where(cores == 8, np.nan, cores), SCALINGS["best only"])
