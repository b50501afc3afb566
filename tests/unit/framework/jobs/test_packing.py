"""Gangs of unequal pods start whenever their quorum fits, as a search through all arrangements decides it."""

import random
from itertools import product

import numpy as np
import pytest

from ksched.framework.jobs import packing, packing_programme
from ksched.framework.jobs.packing import GangPods, pack
from tests.unit.experiments.small import GIB, S, columns, make_trace, run_one

TIMED = {"mode": "timestamp"}


def most_that_fit(pods, nodes, admitted=None, limits=None):
    """Try each node, and none, for each pod. Pods and nodes are rows of amounts."""
    choices = np.array(list(product(range(len(nodes) + 1), repeat=len(pods))))
    is_on = choices[:, None, :] == np.arange(len(nodes))[:, None]  # arrangement, node, pod
    fits = (is_on @ np.array(pods) <= np.array(nodes)).all(axis=(1, 2))
    if admitted is not None:
        fits &= (is_on <= admitted.T).all(axis=(1, 2)) & (is_on.sum(axis=2) <= limits).all(axis=1)
    return int(is_on[fits].sum(axis=(1, 2)).max())


def pack_on(requests, pods, least, nodes, admitted=True, limits=None, gpus=None):
    """Return the pods of each shape on each node, or whether it is proven that they do not fit."""
    requests = np.array(requests)
    most = np.full((len(pods), len(nodes)), 99) * admitted
    gang = GangPods(requests, np.array(gpus or [[0, 0]] * len(pods)), np.array(pods), most)
    places, is_impossible = pack(gang, least, np.array(nodes).T, np.full(len(nodes), 99) if limits is None else limits)
    if places is None:
        return is_impossible
    return np.array([np.bincount([node for node, _ in own], minlength=len(nodes)) for own in places])


@pytest.mark.parametrize("seed", range(40))
def test_pack_agrees_with_trying_every_arrangement(seed):
    rng = np.random.default_rng(seed)
    requests = rng.integers(1, 5, (3, 2)) * [1000, GIB]
    nodes = rng.integers(2, 9, (3, 2)) * [1000, GIB]
    pods = rng.integers(1, 3, 3)
    admitted = rng.random((3, 3)) < 0.85
    limits = rng.integers(1, 5, 3)
    most = most_that_fit(requests.repeat(pods, axis=0), nodes, admitted.repeat(pods, axis=0), limits)

    counts = pack_on(requests, pods, most, nodes, admitted, limits)
    assert counts.sum() == most and (counts.sum(axis=1) <= pods).all() and (counts.sum(axis=0) <= limits).all()
    assert (counts.T @ requests <= nodes).all() and not counts[~admitted].any()
    assert pack_on(requests, pods, most + 1, nodes, admitted, limits) is True


def test_a_byte_too_many_does_not_fit():
    nodes = [[1, 1], [2, 1000 * GIB], [1, 1]]
    assert pack_on([[1, 400 * GIB], [1, 600 * GIB], [1, 1]], [1, 1, 1], 3, nodes).sum() == 3
    nodes.append([1, 300 * GIB])
    assert isinstance(pack_on([[1, 400 * GIB], [1, 600 * GIB + 1], [1, 2]], [1, 1, 1], 3, nodes), bool)


@pytest.fixture
def weak_solver(monkeypatch):
    monkeypatch.setattr(packing_programme, "_MAX_VARIABLES", 0)
    packing._solve_cached.cache_clear()
    yield
    packing._solve_cached.cache_clear()


def test_beyond_the_solvers_limit_only_single_resources_prove_anything(weak_solver):
    assert pack_on([[5], [4], [3]], [2, 2, 6], 10, [[12]] * 3) is False  # they fit, but not largest first
    assert pack_on([[size] for size in range(11, 20)], [1] * 9, 9, [[20]] * 8) is True  # no two share a node
    assert pack_on([[1]] * 3, [1] * 3, 3, [[9, 1000, 1000]], gpus=[[600, 1], [700, 1], [800, 1]]) is True


def test_shares_and_whole_gpus_get_devices_that_hold_them():
    gpus = np.array([[300, 1], [400, 1], [350, 1], [1000, 2]])
    gang = GangPods(np.ones((4, 1), dtype=np.int64), gpus, np.array([3, 1, 2, 1]), np.full((4, 1), 9))
    places, _ = pack(gang, 7, np.array([[9, 1000, 1000, 1000, 1000]]).T, np.array([9]))
    used = np.zeros(4)
    for (milli, count), own in zip(gpus, places, strict=True):
        for _, devices in own:
            assert len(set(devices)) == count
            used[list(devices)] += milli
    assert used.tolist() == [1000] * 4


def replay(folder, pods, nodes, quorum, **keys):
    """Replay a gang and a small job after it. Return the gang's reason, and how many of its pods start in a second."""
    members = [
        {"workload_id": 0, "index": at, "cpu_milli": 1000.0 * cpu, "memory_b": memory * GIB}
        for at, (cpu, memory) in enumerate(pods)
    ]
    machines = [{"cpu_milli": 1000.0 * cpu, "memory_b": memory * GIB} for cpu, memory in nodes]
    make_trace(folder, [*members, {"workload_id": 1, "t_submit": S}], machines, gangs=True, gang_min=quorum)
    output = run_one(folder, TIMED, **keys)
    (_, state, reason), small = sorted(columns(output, "jobs", "job", "state", "reason"))
    assert small[1] == "completed"
    assert state == ("never_started" if reason else "completed")
    starts = [start for job, start in columns(output, "replicas", "job", "t_start_us") if job == "w0"]
    return reason, sum(start is not None and start < S for start in starts)


def cores(*amounts, memory):
    return [(cpu, memory) for cpu in amounts]


@pytest.mark.slow
@pytest.mark.parametrize("shortcut", ["", "direct-path"])
@pytest.mark.parametrize(
    ("pods", "nodes", "quorum", "started"),
    [
        (cores(3, 3, 1, memory=1), cores(4, 2, memory=8), 2, 2),  # the first pods are no quorum
        (cores(1, 1, 2, 4, 4, memory=1), cores(4, 2, memory=8), 2, 3),  # optional pods would take all places
        (cores(1, 4, 2, 3, 3, memory=1), cores(5, 5, 3, memory=8), 5, 5),  # the scores scatter the small pods
        ([(1, 1), (2, 4), (4, 3), (3, 4), (2, 1)], [(8, 5), (4, 5), (3, 8)], 5, 5),  # the greedy order fails
        ([(3, 1), (2, 2), (1, 7)], [(4, 8)], 2, 2),  # only one pair fits
    ],
)
def test_a_gang_that_fits_starts_at_once(tmp_path, monkeypatch, shortcut, pods, nodes, quorum, started):
    monkeypatch.setenv("KSCHED_PLAIN", shortcut)
    assert replay(tmp_path, pods, nodes, quorum, policy="fcfs") == (None, started)


@pytest.mark.slow
def test_a_scattered_gang_starts_despite_latencies(tmp_path):
    latencies = {"apiserver": {"request": "5ms", "watch": "10ms"}, "scheduler": {"decision": "2ms"}}
    gang = cores(1, 4, 2, 3, 3, memory=1)
    assert replay(tmp_path, gang, cores(5, 5, 3, memory=8), 5, policy="fcfs", cluster=latencies) == (None, 5)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(24))
def test_a_gang_starts_at_once_or_is_rejected(tmp_path, seed):
    rng = random.Random(seed)
    nodes = [(4, 4), *[(rng.randint(2, 8), rng.randint(3, 8)) for _ in range(2)]]
    pods = [(rng.randint(1, 4), rng.randint(1, 4)) for _ in range(rng.randint(4, 6))]
    most = most_that_fit(pods, nodes)
    quorum = min(max(most + (seed % 4 == 0), 2), len(pods))
    reason, started = replay(tmp_path, pods, nodes, quorum, policy=("fcfs", "easy", "srtf")[seed % 3])
    if most >= quorum:
        assert (reason, started) == (None, quorum)
    else:
        assert (reason, started) == ("Rejected: the gang exceeds the empty cluster", 0)


@pytest.mark.slow
def test_a_gang_starts_in_part_within_a_topology(tmp_path):
    policy = {"plugins": ["TopologyAware"], "args": {"TopologyAware": {"levels": ["node"], "preferred": "node"}}}
    assert replay(tmp_path, cores(4, 4, 1, memory=1), cores(4, 4, memory=8), 2, policy=policy) == (None, 2)


@pytest.mark.slow
def test_a_policy_that_asks_once_for_a_start_gets_the_second_attempt(tmp_path):
    source = """
class Once:
    name = "Once"

    def __init__(self):
        self.started = set()

    def plan_jobs(self, plan, jobs, nodes):
        for row, name in enumerate(jobs.name):
            if name not in self.started and plan.start(row):
                self.started.add(name)
"""
    (tmp_path / "once.py").write_text(source)
    policy = {"plugins": ["once.py:Once"]}
    assert replay(tmp_path, cores(2, 8, memory=1), cores(8, 4, memory=8), 2, policy=policy) == (None, 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("shares", "start"),
    [([600, 600, 600], None), ([600, 600, 700], None), ([500] * 4, 0), ([300, 300, 700, 700], 0), ([0, 600, 600], 0)],
)
def test_no_share_spans_two_gpus(tmp_path, shares, start):
    gpus = [{"gpu_count": int(share > 0), "gpu_milli": share} for share in shares]
    pods = [{"workload_id": 0, "index": at, **gpu} for at, gpu in enumerate(gpus)]
    machines = [{"cpu_milli": 8000.0, "gpu_count": 2}]
    make_trace(tmp_path, [*pods, {"workload_id": 1, "t_submit": S}], machines, gangs=True)
    starts = columns(run_one(tmp_path, TIMED, policy="fcfs"), "jobs", "job", "t_start_us")
    assert dict(starts) == {"w0": start, "w1": S}


@pytest.mark.slow
def test_the_first_pods_are_the_quorum_if_they_can_run(tmp_path):
    pods = [{"workload_id": 0, "index": at, "cpu_milli": cpu} for at, cpu in enumerate([2000.0, 2000.0, 1000.0])]
    make_trace(tmp_path, pods, [{"cpu_milli": 4000.0}], gangs=True, gang_min=2)
    starts = columns(run_one(tmp_path, TIMED, policy="fcfs"), "replicas", "cpu_milli", "t_start_us")
    assert sorted(starts) == [(1000, 10 * S), (2000, 0), (2000, 0)]


@pytest.mark.slow
def test_a_plan_books_added_workers_as_copies_of_the_first_pod(tmp_path):
    """After the first two pods, the small ones that are left have no room for such a copy."""
    pods = [(4, 1), *cores(1, 1, 1, 1, memory=1)]
    policy = {"plugins": ["TopologyAware"], "args": {"TopologyAware": {"levels": ["node"], "preferred": "node"}}}
    assert replay(tmp_path, pods, [(5, 8)], 2, policy=policy, run_time={"scaling": {2: 1.8}}) == (None, 2)
