"""An agent that chooses a job and its node: its mask, its observations, and a known rule that it imitates."""

import copy
import math

import numpy as np
import pandas as pd
import pytest

pytest.importorskip("gymnasium", reason="needs the extra rl")

from gymnasium.utils.env_checker import check_env

import ksched.gym
from ksched.errors import KschedError
from ksched.traces import from_jobs

pytestmark = pytest.mark.slow

REPLAY = {"estimates": "run-time"}
JOBS = pd.DataFrame(
    {"job": [*"abc"], "submit": [0, 10, 10], "cpu": [2, 4, 1], "mem_gb": 4, "run": [100, 60, 30]}
    | {"weight": [1, -2.5, None], "type": ["web", "db", "web"]}
)
NODES = pd.DataFrame({"name": ["n0", "n1"], "cpu": [4, 8], "mem_gb": 16, "speed": [1, 2], "site": ["edge", "cloud"]})
CARBON = pd.DataFrame({"time": [0, 5, 5000], "carbon_intensity": [100, 300, 300]})
EXTRAS = ["job:weight", "job:type=web", "node:speed", "node:site=edge", "signal:carbon", "run_times", "busy_s"]


def make(source=None, **keys):
    source = from_jobs(JOBS, NODES, signals=CARBON) if source is None else source
    defaults = {"action": "job-node", "replay": REPLAY, "window": 3, "reward": "step:job_completion_mean"}
    return ksched.gym.make(source, **defaults | keys)


@pytest.mark.parametrize("action", ["job", "job-node"])
def test_gymnasium_accepts_it(action):
    check_env(make(action=action, extra_observations=EXTRAS))


def test_the_observation():
    env = make(extra_observations=EXTRAS, node_slots=3)
    state, info = env.reset(seed=1)
    assert env.node_names() == ["n0", "n1"]
    assert info["action_mask"].nonzero()[0].tolist() == [0, 1]
    assert state["signal:carbon"].tolist() == [100, 100, 0]

    state, *_, info = env.step(0)
    assert env.job_names() == ["b", "c"]
    assert info["action_mask"].tolist() == [0, 1, 0, 1, 1, 0, 0, 0, 0, 1]
    busy = math.log(91) / math.log1p(30 * 86_400)
    assert state["nodes"] == pytest.approx(np.array([[1, 2 / 8, 12 / 16, 0, busy], [1, 1, 1, 0, 0], [0] * 5]))
    assert {key: state[key].tolist() for key in EXTRAS} == {
        "job:weight": [-2.5, 0, 0],
        "job:type=web": [0, 1, 0],
        "node:speed": [1, 2, 0],
        "node:site=edge": [1, 0, 0],
        "signal:carbon": [300, 300, 0],
        "run_times": [[60, 30, 0], [30, 15, 0], [0, 0, 0]],
        "busy_s": [90, 0, 0],
    }
    assert copy.deepcopy(env).step(4)[0]["busy_s"].tolist() == [90, 15, 0]
    assert env.step(0)[-1]["invalid_action"]


def test_the_state_at_a_horizon():
    env = make(extra_observations=EXTRAS, replay=REPLAY | {"horizon": "8s"})
    env.reset(seed=1)
    state, _, _, truncated, _ = env.step(1)
    assert truncated
    assert state in env.observation_space
    assert state["signal:carbon"].tolist() == [300, 300]


@pytest.mark.parametrize("seed", range(3))
def test_the_mask_equals_brute_force(seed):
    """Follow a random agent with a separate account of the nodes."""
    rng = np.random.default_rng(seed)
    nodes = pd.DataFrame({"name": ["n0", "n1", "n2"], "cpu": [4, 6, 8], "mem_gb": [16, 8, 12], "gpu": [0, 2, 1]})
    nodes = nodes.assign(labels=["disk=ssd", "disk=hdd", "disk=ssd"], taints=["", "", "team=a:NoSchedule"])
    jobs = pd.DataFrame({"job": [f"j{number}" for number in range(25)], "submit": np.sort(rng.integers(0, 99, 25))})
    jobs["submit"] -= jobs.submit[0]
    jobs = jobs.assign(cpu=rng.integers(1, 5, 25), mem_gb=rng.integers(1, 9, 25), run=rng.integers(5, 60, 25))
    jobs = jobs.assign(gpu=rng.choice([0, 0, 1], 25), tolerations=rng.choice(["", "*"], 25))
    jobs["node_selector"] = np.where(jobs.gpu == 0, rng.choice(["", "disk=ssd"], 25), "")
    env = make(jobs, nodes=nodes, window=25)
    jobs, nodes = jobs.set_index("job"), nodes.set_index("name")
    started = {}

    def fits(job, node, now):
        running = [other for other, (place, end) in started.items() if place == node and end > now]
        resources = ["cpu", "mem_gb", "gpu"]
        has_space = (jobs.loc[[job, *running], resources].sum() <= nodes.loc[node, resources]).all()
        is_selected = jobs.node_selector[job] in ("", nodes.labels[node])
        return has_space and is_selected and bool(jobs.tolerations[job] or not nodes.taints[node])

    _, info = env.reset(seed=seed)
    is_over = False
    while not is_over:
        now, waiting = info["time_s"], env.job_names()
        assert set(waiting) == set(jobs.index[jobs.submit <= now]) - set(started)
        expected = np.zeros((25, 3), bool)
        expected[: len(waiting)] = [[fits(job, node, now) for node in env.node_names()] for job in waiting]
        assert info["action_mask"].tolist() == [*expected.flat, any(end > now for _, end in started.values())]
        action = rng.choice(info["action_mask"].nonzero()[0])
        if action < expected.size:
            job = waiting[action // 3]
            started[job] = env.node_names()[action % 3], now + jobs.run[job]
        _, _, is_over, _, info = env.step(action)
    assert len(started) == 25


class Imitator(ksched.gym.JobNodeChooser):
    """Minimum completion time, from nothing but the state."""

    name = "Imitator"
    extra_observations = ("job:number", "run_times", "busy_s")

    def __init__(self):
        self.node_of = {}

    def choose(self, state, mask):
        ready = state["busy_s"].copy()
        pairs = mask[:-1].reshape(self.window, -1)
        starts = []
        for slot in state["job:number"].nonzero()[0]:
            times = np.where(state["run_times"][slot] > 0, state["run_times"][slot], np.inf)
            node = self.node_of.setdefault(state["job:number"][slot], (ready + times).argmin())
            if not ready[node] and pairs[slot, node]:
                starts.append(slot * len(ready) + node)
            ready[node] += times[node]
        return starts[0] if starts else len(mask) - 1


def test_an_agent_that_imitates_minimum_completion_time_gets_its_schedule():
    rng = np.random.default_rng(0)
    names = [f"j{number:02}" for number in range(24)]
    submits = np.cumsum([0, *rng.integers(0, 25, 23)])
    times = rng.integers(10, 200, (24, 3)) + np.array([0, 1 / 64, 1 / 32])
    times[::5, 0] = np.nan
    jobs = pd.DataFrame({"job": names, "submit": submits, "cpu": 4, "mem_gb": 1, "number": range(1, 25)})
    nodes = pd.DataFrame({"name": ["n0", "n1", "n2"], "cpu": 4, "mem_gb": 16})
    trace = from_jobs(jobs, nodes, run_times=pd.DataFrame(times, names, nodes.name).reset_index(names="job"))

    expected, ready = {}, np.zeros(3)
    for name, submit, row in zip(names, submits, times, strict=True):
        ends = np.maximum(ready, submit) + row
        node = np.nanargmin(ends)
        expected[name] = f"n{node}", pytest.approx(max(ready[node], submit), abs=1e-3)
        ready[node] = ends[node]

    env = make(trace, window=Imitator.window, extra_observations=Imitator.extra_observations)
    agent, started, is_over = Imitator(), {}, False
    state, info = env.reset(seed=1)
    while not is_over:
        action = agent.choose(state, info["action_mask"])
        if action < agent.window * 3:
            started[env.job_names()[action // 3]] = env.node_names()[action % 3], info["time_s"]
        state, _, is_over, _, info = env.step(action)
    assert started == expected

    pods = ksched.evaluate(["mct", Imitator], trace, replay=REPLAY, progress=False).table("pods")
    for _, own in pods.groupby("policy", observed=True):
        assert {pod.workload: (pod.node, pod.t_running_us / 1e6) for pod in own.itertuples()} == expected


class FirstPair(ksched.gym.JobNodeChooser):
    name = "FirstPair"

    def choose(self, state, mask):
        return mask.argmax()


@pytest.mark.parametrize(("gangs", "expected"), [(True, ["n0"] * 2 + ["n2"] * 3), (False, ["n0"] * 2 + ["n1"] * 3)])
def test_the_node_gets_as_many_pods_as_fit(gangs, expected):
    jobs = pd.DataFrame({"job": ["a"], "submit": 0, "cpu": 2, "mem_gb": 1, "run": 9, "pods": 5})
    nodes = pd.DataFrame({"name": ["n0", "n1", "n2"], "cpu": [4, 6, 8], "mem_gb": 16})
    pods = ksched.evaluate([FirstPair], from_jobs(jobs, nodes, gangs=gangs), progress=False).table("pods")
    assert sorted(pods.node) == expected
    assert not pods.t_running_us.any()


class NotOnFirst:
    name = "NotOnFirst"

    def filter(self, cycle, pod, nodes):
        return (np.array(nodes.names) != "n0") & (pod.job != "b")


def test_the_mask_covers_the_filters_of_the_policy():
    class OneSlot(FirstPair):
        window = 1

    pods = ksched.evaluate([[OneSlot, NotOnFirst]], JOBS, nodes=NODES, progress=False).table("pods")
    started = {pod.workload: (pod.node, pod.t_running_us) for pod in pods.dropna(subset="node").itertuples()}
    assert started == {"a": ("n1", 0), "c": ("n1", 10e6)}


def test_a_gang_of_unequal_pods_starts():
    jobs = pd.DataFrame({"job": "a", "submit": 0, "cpu": [7, 3], "mem_gb": 1, "run": 9})
    pods = ksched.evaluate([FirstPair], from_jobs(jobs, NODES, gangs=True), progress=False).table("pods")
    assert dict(zip(pods.cpu_milli, pods.node, strict=True)) == {7000: "n1", 3000: "n0"}


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"extra_observations": ["jobs.weight"]}, "unknown observation 'jobs.weight'"),
        ({"extra_observations": ["job:"]}, "unknown observation"),
        ({"extra_observations": ["job:wieght"]}, "weight"),
        ({"extra_observations": ["job:type"]}, "job:type=web"),
        ({"extra_observations": ["node:speed=fast"]}, "has numbers"),
        ({"extra_observations": ["signal:price"]}, "price"),
        ({"node_slots": 1}, "at least 2"),
        ({"candidates": 1}, "candidates= does not apply"),
        ({"action": "node", "window": None, "node_slots": 2}, "node_slots= does not apply"),
    ],
)
def test_an_error_names_the_argument(keys, message):
    with pytest.raises(KschedError, match=message):
        make(**keys).reset(seed=1)


def test_a_chooser_needs_a_slot_for_each_node():
    class Small(FirstPair):
        node_slots = 1

    with pytest.raises(KschedError, match="has 2 nodes, but the agent has 1 slots"):
        ksched.evaluate([Small], JOBS, nodes=NODES, progress=False)
