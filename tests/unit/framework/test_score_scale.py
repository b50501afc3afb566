"""A user's scores are floats, an only score has any range, and built-in scores stay integers."""

import itertools
import sys

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.framework import Framework, load_configuration
from ksched.framework.decide.cached import Algorithm
from ksched.framework.decide.verification import NotNodeLocal
from ksched.framework.explain.explain import explain
from ksched.framework.plugin_record import read_plugin
from ksched.framework.score_scale import INTEGER_SCALE, ScoreScale
from ksched.live.extender import ranked
from ksched_plugins.gpu.tetris import Tetris
from tests.unit.framework.build import filtering, framework, pod, scoring, table_of

NODES = ("a", "b", "c")
LARGEST = sys.float_info.max
RANGES = [(0.1, 0.3, 0.2), (-3, -1, -2), (1e-300, 3e-300, 2e-300), (-LARGEST, LARGEST, 0), (2**40, 2**40 + 1, -1)]


def fixed(*values, **options):
    return scoring(lambda pod, nodes: np.array(values)[nodes.rows], **options)


@pytest.mark.parametrize("local", [True, False])
@pytest.mark.parametrize("values", RANGES)
def test_an_only_score_ranks_by_its_exact_values(values, local):
    scheduler = framework(table_of(NODES), fixed(*values, local=local))
    view = pod()
    for _ in range(3):  # the later decisions come from the caches
        assert {best.node: best.total for best in scheduler.schedule(view, top=3).top} == dict(
            zip(NODES, values, strict=True)
        )
    explanation = explain(scheduler, view)
    assert explanation.totals.tolist() == list(values)
    assert explanation.answer.startswith("default/pod goes to b")


@pytest.mark.parametrize("values", RANGES)
def test_the_extender_gives_its_highest_priority_to_the_best_node_alone(values):
    priorities = ranked(np.array(values), np.array([1]))
    assert priorities[1] == 10 and 0 <= min(priorities) <= max(priorities[[0, 2]]) <= 9


@pytest.mark.parametrize("local", [True, False])
@pytest.mark.parametrize(("value", "weight"), [(np.nan, 1), (np.inf, 1), (-np.inf, 1), (LARGEST, 3)])
def test_an_only_score_must_be_finite_with_its_weight(value, weight, local):
    with pytest.raises(PluginError, match=r"score of node b is .*, expected a finite number \("):
        framework(table_of(NODES), fixed(1, value, 2, local=local), weights={"S": weight}).schedule(pod())


def test_an_extender_is_another_score():
    extender = {"urlPrefix": "http://extender.invalid", "prioritizeVerb": "prioritize", "weight": 1}
    only = {"score": {"disabled": [{"name": "*"}], "enabled": [{"name": "BestFit"}]}}
    alone, extended = (
        load_configuration({"profiles": [{"plugins": only}], "extenders": extenders}).profiles[0]
        for extenders in ([], [extender])
    )
    mine = read_plugin(fixed(1, 2, 3)())
    assert alone.score_scale("score", mine).has_any_range
    assert not extended.score_scale("score", mine).has_any_range


def test_a_score_is_an_integer_as_long_as_its_code_is_built_in():
    class Renamed(Tetris):
        name = "Renamed"

    class Changed(Tetris):
        def score(self, cycle, pod, nodes):
            return super().score(cycle, pod, nodes) / 2

    scales = [read_plugin(cls()).scale_at("score", [1, 1]) for cls in (Tetris, Renamed, Changed)]
    assert scales == [INTEGER_SCALE, INTEGER_SCALE, ScoreScale.among_others(2)]


@pytest.mark.parametrize("weights", [(1, 1, 1), (3, 101, 7), (2**31 - 1, 1, 5)])
def test_weighted_points_have_the_same_sum_in_any_order(weights):
    scores = np.random.default_rng(0).uniform(0, 100, (3, 1000))
    scale = ScoreScale.among_others(sum(weights))
    points = scale.points(scores)
    assert np.abs(points - scores).max() <= np.spacing(100.0 * sum(weights))
    assert points[0].tolist() == [scale.point(score) for score in scores[0].tolist()]
    terms = [weight * row for weight, row in zip(weights, points, strict=True)]
    assert len({sum(order).tobytes() for order in itertools.permutations(terms)}) == 1


@pytest.mark.parametrize("local", list(itertools.product([True, False], repeat=3)))
def test_nodes_with_the_same_points_from_different_plugins_tie(local):
    rotations = [(0.1, 0.2, 0.3), (0.2, 0.3, 0.1), (0.3, 0.1, 0.2)]
    plugins = [fixed(*values, name=f"S{number}", local=local[number]) for number, values in enumerate(rotations)]
    assert framework(table_of(NODES), *plugins).schedule(pod()).tied == 3


@pytest.mark.parametrize("others", [0, 2])
def test_the_caches_follow_a_filling_cluster_as_the_plain_algorithm_does(others):
    def used(pod, nodes):
        return np.sqrt(nodes.requested("cpu") / 7e3)

    plugins = [
        filtering(lambda pod, nodes: nodes.requested("pods") < 4),
        scoring(used if others else lambda pod, nodes: -1e6 * used(pod, nodes) - 1),
        *(scoring(lambda pod, nodes: 1 / (3 + nodes.requested("pods")), name=f"O{n}", local=n) for n in range(others)),
    ]
    table = table_of([f"n{number}" for number in range(20)])
    cached = framework(table, *plugins)
    plain = Framework(cached.profile, table, tie_break=cached.tie_break, algorithm=Algorithm.PLAIN)
    views = [pod(cpu=cpu) for cpu in ("100m", "300m")]
    for number, size in enumerate(np.random.default_rng(1).integers(2, size=70).tolist()):
        expected, found = (scheduler.schedule(views[size], top=5) for scheduler in (plain, cached))
        assert (found.node, found.score, found.tied, found.top) == (
            expected.node,
            expected.score,
            expected.tied,
            expected.top,
        )
        table.add_pod(pod(f"p{number}", cpu=("100m", "300m")[size]), expected.node)


def test_a_score_whose_last_bit_depends_on_the_number_of_nodes_is_not_cached():
    plugin = scoring(lambda pod, nodes: np.full(len(nodes), 0.3 if len(nodes) == 1 else 0.1 + 0.2))
    scheduler = framework(table_of(NODES), plugin)
    scheduler.verify_node_local()
    with pytest.raises(NotNodeLocal, match="rounded differently"):
        scheduler.schedule(pod())
