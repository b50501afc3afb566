"""The node score ExpectedWaste."""

import math

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched_plugins.gpu.expected_waste import expected_remainders


def test_a_remainder_is_what_no_arriving_share_fills():
    arrivals = np.zeros(1001)
    arrivals[[300, 500]] = [2, 1]
    remainder = expected_remainders(arrivals)
    no_300, no_500 = math.exp(-2), math.exp(-1)
    assert remainder[[0, 250, 1000]].tolist() == [0, 250, 0]
    assert remainder[300] == pytest.approx(300 * no_300)
    assert remainder[500] == pytest.approx(no_500 * (200 * (1 - no_300) + 500 * no_300))


def placed(pods, nodes, **args):
    """Return the node of each of some pods, which arrive in order and stay."""
    jobs = pd.DataFrame(
        [{"cpu": 1, "mem_gb": 1, "submit": number, "run": 1000} | pod for number, pod in enumerate(pods)]
    )
    nodes = [{"name": name, "cpu": 64, "mem_gb": 64} | node for name, node in nodes.items()]
    policy = {"score": {"ExpectedWaste": 1}, "filter": ["GpuShare"], "args": {"ExpectedWaste": args}}
    pods = ksched.evaluate({"it": policy}, jobs, nodes=nodes, jobs=1, progress=False).table("pods")
    assert (pods["t_scheduled_us"] == pods["t_create_us"]).all()
    return pods["node"].tolist()


@pytest.mark.slow
def test_it_keeps_a_gap_that_an_expected_share_fills():
    shares = [{"gpus": share} for share in (0.3, 0.3, 0.7, 0.7)]
    first, second, *_ = placed(shares, {"a": {"gpus": 1}, "b": {"gpus": 1}})
    assert first != second


@pytest.mark.slow
@pytest.mark.parametrize("resource", ["cpu", "mem_gb"])
@pytest.mark.parametrize("prior", [True, False])
def test_it_leaves_free_gpus_what_they_need(resource, prior):
    pods = [{"gpus": 1, resource: 16}, {"gpus": 0, resource: 40}]
    nodes = {"few": {"gpus": 1, resource: 128, "cpu": 128}, "many": {"gpus": 4}}
    assert placed(pods, nodes, prior=prior)[1] == "few"


@pytest.mark.slow
def test_it_spares_a_model_that_other_pods_require():
    pods = [{"gpus": 1, "gpu_model": None}] * 2 + [{"gpus": 1, "gpu_model": "T4"}] * 2
    nodes = {"t4": {"gpus": 2, "gpu_model": "T4"}, "other": {"gpus": 4, "gpu_model": "A10"}}
    assert placed(pods, nodes) == ["other", "other", "t4", "t4"]


@pytest.mark.slow
def test_it_keeps_whole_nodes_for_wide_pods():
    assert len(set(placed([{"gpus": 1}] * 4 + [{"gpus": 4}], {"a": {"gpus": 4}, "b": {"gpus": 4}})[:4])) == 1


@pytest.mark.slow
def test_without_gpus_it_packs_by_cpu():
    assert placed([{}] * 3, {"large": {}, "small": {"cpu": 2}}) == ["small", "small", "large"]
