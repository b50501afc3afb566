"""The rounding of float32 passes the plugin check, and a dependence on the nodes' order does not, however small."""

import zlib

import numpy as np
import pytest

from ksched.framework import MinMaxNormalizer, Status
from ksched.framework.observation import observe
from ksched.testing import PluginContractError, ask, check_plugin, make_node, make_pod, plugin_checks

pytestmark = pytest.mark.slow
WEIGHTS = np.random.default_rng(3).normal(size=(13, 37)).astype(np.float32)


def rows(scores):
    return np.arange(len(scores))


def network(cycle, pod, nodes):
    """Evaluate a network, with errors in the last bits that differ by row, as with some libraries of linear algebra."""
    state = observe(cycle, pod, nodes)
    inputs = np.hstack([state["nodes"], np.tile(state["pod"], (len(nodes), 1))])
    scores = np.tanh(inputs @ WEIGHTS[:12]) @ WEIGHTS[12]
    errors = [zlib.crc32(seen.tobytes(), row) % 5 - 2 for row, seen in enumerate(inputs)]
    return scores + np.spacing(scores) * np.array(errors, np.float32)


def percent(scores):
    return 100 * (scores - scores.min()) / (np.ptp(scores) + 1e-3)


def free_cores(cycle, pod, nodes):
    return (nodes.free("cpu") - pod.request("cpu")) / 1000


def check_order(model, transform):
    class Model:
        name = "Model"
        normalizer = MinMaxNormalizer()

        def score(self, cycle, pod, nodes):
            return transform(model(cycle, pod, nodes))

    next(check for check in plugin_checks(Model) if check.name == "permutation")()


ROUNDED = {
    "raw": lambda scores: scores,
    "float64": lambda scores: scores.astype(np.float64) / 3,
    "normalised": percent,
    "truncated": lambda scores: percent(scores).astype(int),
    "rounded": lambda scores: np.rint(percent(scores)),
}
BY_ORDER = {
    "a tiny tie-breaker": lambda scores: scores - 1e-9 * rows(scores),
    "noise by row": lambda scores: scores + 1e-7 * np.random.default_rng(0).random(len(scores)),
    "a point for the first": lambda scores: percent(scores).astype(int) + (rows(scores) == 0),
    "a point for odd rows": lambda scores: percent(scores).astype(int) + rows(scores) % 2,
    "under a large offset": lambda scores: 1e6 + (rows(scores) == 0),
    "the neighbour": lambda scores: scores + 0.01 * np.roll(scores, 1),
}


@pytest.mark.parametrize("name", ROUNDED)
def test_rounding_passes(name):
    check_order(network, ROUNDED[name])


@pytest.mark.parametrize("name", BY_ORDER)
def test_a_dependence_on_order_fails_with_a_remedy(name):
    with pytest.raises(PluginContractError, match=r"(?s)another order.*follows_node_order.*float64"):
        check_order(free_cores, BY_ORDER[name])


class LocalNetwork:
    name = "LocalNetwork"
    node_local = True
    normalizer = MinMaxNormalizer()

    def score(self, cycle, pod, nodes):
        inputs = np.log1p(np.maximum(nodes.free_of(("cpu", "memory", "pods")), 0).T).astype(np.float32) / 30
        scores = np.tanh(inputs @ WEIGHTS[:3]) @ WEIGHTS[12]
        return scores + np.spacing(scores) * np.float32(len(nodes) % 2)


class RelativeToTheLargest:
    name = "RelativeToTheLargest"
    normalizer = MinMaxNormalizer()

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") >= pod.request("cpu")

    def score(self, cycle, pod, nodes):
        return nodes.free("cpu") - nodes.free("cpu").max()


def test_a_node_local_network_passes():
    check_plugin(LocalNetwork)


def test_a_score_is_never_called_without_nodes():
    check_plugin(RelativeToTheLargest)
    assert ask(RelativeToTheLargest(), make_pod(cpu=9), [make_node("small", cpu=1)]).raw == {}


class SkipsSmallPods:
    name = "SkipsSmallPods"
    node_local = True

    def pre_score(self, cycle, pod, nodes):
        return None if pod.request("cpu") > 1000 else Status.skip()

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.requested("cpu") > 0)


def test_a_node_local_score_may_skip_pods_although_the_last_node_leaves():
    check_plugin(SkipsSmallPods)
