"""Scores that are masked or NaN, on the direct path and in the full model."""

from __future__ import annotations

import numpy as np
import pytest

import ksched
from ksched.errors import InputError
from ksched.framework import BestOnlyNormalizer, DefaultNormalizer, MinMaxNormalizer

pytestmark = pytest.mark.slow

NODES = [{"name": f"n{cores}", "cpu": cores} for cores in (2, 4, 8)]


def chosen_node(score, normalizer, **keys):
    members = {"name": "Mine", "score": lambda self, cycle, pod, nodes: score(nodes.allocatable("cpu") // 1000)}
    if normalizer is not None:
        members["normalizer"] = normalizer
    jobs = [{"submit": 0, "run": 5, "cpu": 1}]
    result = ksched.evaluate({"mine": type("Mine", (), members)}, jobs, nodes=NODES, isolate=False, **keys)
    return result.table("pods")["node"][0]


@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize("normalizer", [None, DefaultNormalizer(), BestOnlyNormalizer()])
def test_a_masked_score_is_the_lowest(normalizer, full_model):
    cluster = {"full_model": full_model}
    assert chosen_node(lambda cores: np.ma.masked_equal(cores, 8), normalizer, cluster=cluster) == "n4"


def test_a_pod_is_placed_if_all_scores_are_masked():
    assert chosen_node(lambda cores: np.ma.masked_greater(cores, 0), None) in ("n2", "n4", "n8")


@pytest.mark.parametrize("normalizer", [MinMaxNormalizer(), DefaultNormalizer(reverse=True)])
def test_a_masked_score_is_refused_where_the_lowest_depends_on_other_nodes(normalizer):
    with pytest.raises(InputError, match=r"(?s)score of node n8 is nan.*Fill a masked array"):
        chosen_node(lambda cores: np.ma.masked_equal(cores, 8), normalizer)


def test_best_only_asks_for_a_number_in_no_range():
    with pytest.raises(InputError, match="score of node n8 is nan, expected a number of any size"):
        chosen_node(lambda cores: np.where(cores == 8, np.nan, cores), BestOnlyNormalizer())
