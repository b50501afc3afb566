"""The baselines of policy search and ranking by unrounded scores, on cases computed by hand."""

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.framework import BestOnlyNormalizer
from ksched.testing import ask, make_node, make_pod
from ksched_plugins.packing.alpha_evolve import AlphaEvolve
from ksched_plugins.queues.priority_functions import F1, UNICEP, WFP3, PriorityFunctionArgs
from tests.unit.experiments.small import S, columns, make_trace, run_one

REPLAY = {"mode": "timestamp", "estimates": "run-time", "expand": "pods"}


def write_jobs(folder, jobs, nodes):
    """Write a trace of jobs given as (submission, run time, cores), on nodes given by their cores."""
    pods = [{"t_submit": at * S, "run_us": run * S, "cpu_milli": 1000.0 * cores} for at, run, cores in jobs]
    make_trace(folder, pods, [{"cpu_milli": 1000.0 * cores} for cores in nodes])


@pytest.mark.parametrize(("policy", "rank"), [(WFP3, -(2**3) * 8), (UNICEP, -2 / 3), (F1, 2 * 8 + 870 * 3)])
def test_the_rank_of_a_job(policy, rank):
    wait_s, run_s, size, submit_s = np.array([[200.0], [100], [8], [1000]])
    assert policy(PriorityFunctionArgs()).ranks(wait_s, run_s, size, submit_s) == pytest.approx([rank])


def test_unicep_puts_jobs_of_at_most_one_core_first():
    ranks = UNICEP(PriorityFunctionArgs()).ranks(np.array([1e6, 1, 2]), np.ones(3), np.array([2, 1, 0.5]), np.ones(3))
    assert ranks.argsort().tolist() == [2, 1, 0]


@pytest.mark.parametrize(
    ("policy", "starts"),
    [
        # At 1100 s: 1 * 5, 8 * 8 and 9.0 * 6 (rounded). At 1145 s: 3.0 * 5 against 61.9 * 6.
        ("WFP3", [0, 1170, 1100, 1145]),
        # At 1100 s: 1 / 2.32, 2 / 3 and 2.08 / 2.58. At 1125 s: 1.25 / 2.32 against 2.56 / 3.
        ("UNICEP", [0, 1170, 1125, 1100]),
        # 10 + 2610, 13.2 + 2613.8 and 8.4 + 2627.7.
        ("F1", [0, 1100, 1200, 1245]),
    ],
)
@pytest.mark.slow
def test_the_order_of_three_jobs_that_run_one_at_a_time(tmp_path, policy, starts):
    write_jobs(tmp_path, [(0, 1100, 8), (1000, 100, 5), (1010, 45, 8), (1048, 25, 6)], [8])
    output = run_one(tmp_path, REPLAY, policy={"plugins": [policy]})
    assert [start / S for _, start in sorted(columns(output, "jobs", "job", "t_start_us"))] == starts


def test_alpha_evolve_scores_the_shares_of_the_free_resources():
    nodes = [make_node("even", cpu=6, memory="10Gi"), make_node("odd", cpu=8, memory="4Gi")]
    placed = [(make_pod("other", cpu=2, memory="2Gi"), "even")]
    raw = ask(AlphaEvolve(), make_pod(cpu=1, memory="2Gi"), nodes, placed).raw
    assert raw == {"even": -(1 / 4 + 1 / 4 + 1 + 1), "odd": -(1 / 8 + 1 / 2 + 1 / 4 + 4)}
    assert ask(AlphaEvolve(), make_pod(cpu=1, memory=0), nodes, placed).raw == {"even": -1 / 4, "odd": -1 / 8}


@pytest.mark.slow
def test_aligned_end_times_joins_the_node_that_it_delays_least(tmp_path):
    """The first jobs end at 100, 500 and 1000 s on a node each, and one node stays empty."""
    jobs = [(0, 100, 5), (0, 500, 5), (0, 1000, 5), (50, 60, 1), (50, 40, 1), (50, 451, 1), (50, 2000, 1)]
    write_jobs(tmp_path, jobs, [8] * 4)
    output = run_one(tmp_path, REPLAY, policy={"score": {"AlignedEndTimes": 1}})
    short, medium, long, *later = [node for _, node in sorted(columns(output, "pods", "pod", "node"))]
    assert later == [medium, short, long, long]


class NearlyEqual:
    """Tells nodes apart by 1e-12 for each free core, beside one node that it rules out."""

    name = "NearlyEqual"
    node_local = True
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return np.where(nodes.allocatable("cpu") == 9000, -np.inf, 50 + nodes.free("cpu") * 1e-15)


@pytest.mark.parametrize("decisions", [{}, {"decisions": "none"}])
@pytest.mark.slow
def test_the_smallest_difference_decides_on_every_path(tmp_path, monkeypatch, decisions):
    write_jobs(tmp_path, [(at, 100, 2) for at in range(5)], [4, 9, 7.5, 5])
    policy = {"score": {f"{__name__}:NearlyEqual": 1}}
    direct = run_one(tmp_path, REPLAY | decisions, policy=policy)
    full = run_one(tmp_path, REPLAY | decisions, policy=policy, cluster={"full_model": True})
    monkeypatch.setenv("KSCHED_PLAIN", "1")
    plain = run_one(tmp_path, REPLAY | decisions, policy=policy)
    assert (direct.path, full.path) == ("direct", "full")
    assert columns(direct, "pods", "node") == [("n2",), ("n2",), ("n3",), ("n0",), ("n2",)]
    assert direct.tables == full.tables == plain.tables


class Undefined(NearlyEqual):
    def score(self, cycle, pod, nodes):
        return np.where(nodes.allocatable("cpu") == 9000, np.nan, np.inf)


@pytest.mark.slow
def test_a_score_of_nan_is_reported_with_its_node(tmp_path):
    write_jobs(tmp_path, [(0, 100, 2)], [4, 9])
    with pytest.raises(PluginError, match="score of node n1 is nan"):
        run_one(tmp_path, REPLAY, policy={"score": {f"{__name__}:Undefined": 1}})
