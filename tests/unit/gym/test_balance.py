"""An agent that balances load: what it sees of usage, and its reward at each step."""

import copy

import numpy as np
import pandas as pd
import pytest

pytest.importorskip("gymnasium", reason="needs the extra rl")

import ksched.gym
from ksched.errors import InputError
from ksched.framework import BestOnlyNormalizer
from ksched.framework.observation import observe
from tests.unit.features.usage.traces import Replica, trace_of

pytestmark = pytest.mark.slow
EXTRAS = ["usage:cpu", "usage:memory", "node:risk", "node:tier=edge", "job:weight", "run_times", "busy_s"]
NODES = pd.DataFrame({"name": [*"abcd"], "cpu": [4, 4, 8, 8], "mem_gb": 16, "speed": [0.5, 1, 1, 2]})
NODES = NODES.assign(risk=[3, 1, 4, 2], tier=["edge", "core"] * 2)
DRAWN = {"share": 0.6, "spread": 0.5, "varies": 0.4}
USAGE = {"cpu": DRAWN, "memory": DRAWN, "step": "40s"}
SETTING = {"cluster": {"usage": USAGE}, "replay": {"estimates": "run-time"}, "defaults": "fixed"}
# A breach would add a penalty to the metric.
SETTING["risk_limits"] = dict.fromkeys(["slowdown_mean", "unserved_cpu", "memory_evictions", "oom_kills"])


def workload(seed, nodes=NODES):
    rng = np.random.default_rng(seed)
    jobs = pd.DataFrame({"submit": np.sort(rng.integers(0, 400, 24)), "run": rng.integers(30, 300, 24)})
    jobs = jobs.assign(cpu=rng.integers(1, 5, 24), mem_gb=rng.integers(1, 4, 24), weight=rng.integers(1, 9, 24))
    return ksched.traces.from_jobs(jobs, nodes)


def play(env, preference):
    """Take the valid slot with the highest preference, and return the rewards and the states."""
    state, info = env.reset(seed=1)
    rewards, states, ends = [], [], [False]
    while not any(ends):
        assert state in env.observation_space
        states.append((state, info["action_mask"]))
        action = np.where(info["action_mask"], preference(state), -np.inf).argmax()
        state, reward, *ends, info = env.step(action)
        rewards.append(reward)
    assert state in env.observation_space
    return rewards, states


def least_used(state):
    return -state["usage:cpu"] - 0.01 * state["node:risk"] * state["job:weight"] - state["busy_s"] / 1e4


PREFERENCES = {
    "used": least_used,
    "slow": lambda state: state["run_times"],
    "fast": lambda state: -state["run_times"],
    "free": lambda state: state["nodes"][:, 0] / state["nodes"][:, 3],
}


def plugin_of(label):
    class Agent:
        name = "Agent"

        def score(self, cycle, pod, nodes):
            state = observe(cycle, pod, nodes, EXTRAS)
            cycle.record(seen=repr([state[key].tolist() for key in ("nodes", "pod", "queue", *EXTRAS)]))
            return 100 * (np.arange(len(nodes)) == PREFERENCES[label](state).argmax())

    return Agent


@pytest.mark.parametrize("action", ["node", "job", "job-node"])
def test_each_agent_sees_the_used_share_at_the_last_scrape(action):
    first = Replica("first", {0: (3, 2)}, run=900)
    trace = trace_of(first, Replica("second", {0: (1, 1)}, submit=100, run=10), nodes=2)
    keys = ["usage:cpu", "usage:memory"]
    env = ksched.gym.make(trace, action=action, cluster={"usage": {"scrape": "15s"}}, extra_observations=keys)
    state, _ = env.reset(seed=1)
    assert state["usage:cpu"].tolist() == [0, 0]
    state, *_ = env.step(0)
    assert [sorted(state[key].tolist()) for key in keys] == [[0, 3 / 4], [0, 2 / 8]]


def test_a_plugin_sees_the_arrays_of_the_agent_and_repeats_its_episode():
    trace = workload(0)
    rewards, states = play(ksched.gym.make(trace, reward="waiting", extra_observations=EXTRAS, **SETTING), least_used)
    result = ksched.evaluate([plugin_of("used")], trace, seed=1, jobs=1, progress=False, **SETTING)
    assert -sum(rewards) == pytest.approx(result.summary("job_wait_mean").iloc[0, 0], abs=1e-9)
    assert sum(rewards) < 0

    expected = []
    for state, mask in states:
        shown = {key: part if key in ("pod", "queue", "job:weight") else part[mask] for key, part in state.items()}
        expected.append(repr([shown[key].tolist() for key in ("nodes", "pod", "queue", *EXTRAS)]))
    assert result.table("plugin_values")["seen"].tolist() == expected
    assert any(state["usage:cpu"].any() for state, _ in states)


def test_a_model_of_all_nodes_repeats_its_episode_although_some_are_full():
    weights = np.random.default_rng(0).normal(size=(9 * len(NODES), len(NODES)))

    def model(state):
        return np.append(state["nodes"], state["usage:cpu"]) @ weights

    class Agent:
        name = "Agent"
        normalizer = BestOnlyNormalizer()

        def score(self, cycle, pod, nodes):
            return model(observe(cycle, pod, cycle.cluster, ["usage:cpu"]))[nodes.select]

    trace = workload(0)
    env = ksched.gym.make(trace, extra_observations=["usage:cpu"], reward="step:usage_imbalance.cpu", **SETTING)
    rewards, states = play(env, model)
    assert any(1 < mask.sum() < len(NODES) for _, mask in states)
    own = ksched.evaluate([Agent], trace, seed=1, jobs=1, progress=False, **SETTING)
    assert -sum(rewards) == pytest.approx(own.summary("usage_imbalance.cpu").iloc[0, 0])


def test_unused_slots_and_the_state_at_a_horizon_have_the_extra_arrays():
    setting = SETTING | {"replay": {"estimates": "run-time", "horizon": "100s"}}
    _, states = play(ksched.gym.make(workload(0), candidates=6, extra_observations=EXTRAS, **setting), least_used)
    assert sorted(states[0][0]["node:risk"].tolist()) == [0, 0, 1, 2, 3, 4]


@pytest.mark.parametrize(
    ("reward", "expected"),
    [
        # Shares of (1/2, 0) for 100 s, then (1/2, 1/4) for 100 s and (1/2, 0) for 200 s: 200, 300 and 400 core-seconds.
        ("step:imbalance_mean.cpu", [-25 * 200 / 900, -(12.5 * 300 + 25 * 400) / 900]),
        # The first pod uses 1 core and from second 50 on 2, and the second one 1: 50, 100, 300 and 400 core-seconds.
        ("step:usage_imbalance.cpu", [-(12.5 * 50 + 25 * 100) / 850, -(12.5 * 300 + 25 * 400) / 850]),
    ],
)
def test_a_step_pays_for_the_imbalance_of_its_own_time(reward, expected):
    first = Replica("first", {0: (1, 1), 50: (2, 1)}, cpu=2, run=400)
    trace = trace_of(first, Replica("second", {100: (1, 1)}, submit=100, run=100), nodes=2)
    env = ksched.gym.make(trace, reward=reward, cluster={"usage": {}})
    env.reset(seed=1)
    rewards = [env.step(0)[1]]
    twin = copy.deepcopy(env)
    assert [*rewards, env.step(1)[1]] == pytest.approx(expected, abs=1e-3)
    assert twin.step(1)[1] == pytest.approx(expected[1], abs=1e-3)


@pytest.mark.parametrize("metric", ["imbalance_mean.cpu", "usage_imbalance.memory"])
@pytest.mark.parametrize("seed", [1, 2])
def test_the_sum_of_the_steps_ranks_policies_as_a_comparison_does(metric, seed):
    trace = workload(seed)
    env = ksched.gym.make(trace, reward=f"step:{metric}", extra_observations=EXTRAS, **SETTING)
    returns = {label: sum(play(env, preference)[0]) for label, preference in PREFERENCES.items()}
    policies = {label: plugin_of(label) for label in PREFERENCES}
    results = ksched.evaluate(policies, trace, seed=1, jobs=1, progress=False, **SETTING).results
    assert len({run.t_end_us for run in results.finished}) > 1
    name, part = metric.split(".")
    rows = ksched.compare(results).per_run
    values = rows[(rows["metric"] == name) & (rows["part"] == part)].set_index("policy")["value"]
    assert returns == pytest.approx((-values).to_dict(), rel=1e-4)
    assert max(returns.values()) < 0


@pytest.mark.parametrize("metric", ["imbalance_mean.memory", "usage_imbalance.cpu"])
@pytest.mark.parametrize("action", ["node", "job", "job-node"])
def test_the_steps_leave_nothing_to_settle_at_the_end(metric, action, monkeypatch):
    settled = []
    at_end = ksched.gym.rewards.Stepwise.at_end
    monkeypatch.setattr(ksched.gym.rewards.Stepwise, "at_end", lambda *both: settled.append(at_end(*both)) or 0)
    # Steps are weighted by the reference's total load. With equal speeds and steady usage, that is the agent's too.
    trace = workload(3, NODES.drop(columns="speed"))
    steady = {"share": 0.6}
    setting = SETTING | {"cluster": {"usage": {"cpu": steady, "memory": steady}}}
    env = ksched.gym.make(trace, action=action, reward=f"step:{metric}", **setting)
    rewards, _ = play(env, lambda state: 0)
    assert sum(rewards) < -1
    assert settled == pytest.approx([0], abs=1e-3)


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ({"reward": "usage_imbalance.cpu"}, "needs resource usage"),
        ({"reward": "step:usage_imbalance.cpu"}, "needs resource usage"),
        ({"reward": "imbalance_mean.gpu"}, "needs nodes with GPUs"),
        ({"reward": "imbalance_mean"}, "one of imbalance_mean.cpu"),
        ({"reward": "service_outage"}, "needs services"),
        ({"reward": "step:job_wait_p99"}, "can be paid at each step"),
        ({"reward": "step:imbalance_mean.cpu", "replay": {"mode": "snapshot"}}, "needs a replay with times"),
        ({"extra_observations": ["usage:cpu"]}, "usage:cpu needs usage"),
        ({"extra_observations": ["usage:cpu"], "action": "job"}, "usage:cpu needs usage"),
        ({"extra_observations": ["usage:gpu"]}, "unknown observation"),
    ],
)
def test_make_refuses_what_the_workload_cannot_have(keys, problem):
    with pytest.raises(InputError, match=problem):
        ksched.gym.make(workload(0), **keys)
