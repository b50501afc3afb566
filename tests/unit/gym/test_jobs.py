"""An agent that chooses jobs: its observation, and the same run from a plugin that chooses as it does."""

import copy
import gc
import math
import pickle
import weakref

import numpy as np
import pandas as pd
import pytest

gymnasium = pytest.importorskip("gymnasium", reason="needs the extra rl")

from gymnasium.utils.env_checker import check_env  # noqa: E402

import ksched.gym  # noqa: E402
from ksched import start_trace  # noqa: E402
from ksched.errors import InputError, PluginError  # noqa: E402
from ksched.framework.jobs.job_choice import JobChooser  # noqa: E402

JOBS = pd.DataFrame(
    {"job": [*"abcde"], "submit": [0, 1, 1, 1, 1], "cpu": [2, 4, 2, 1, 1], "mem_gb": 1, "run": [100, 10, 50, 30, 20]}
)
NODES = pd.DataFrame({"name": ["n0"], "cpu": 4, "mem_gb": 16})
REPLAY = {"estimates": "run-time"}


def make(**keys):
    return ksched.gym.make(JOBS, **{"nodes": NODES, "action": "job", "replay": REPLAY, **keys})


class Shortest(JobChooser):
    name = "Shortest"

    def choose(self, state, mask):
        return np.where(mask[:-1], state["jobs"][:, 2], 2).argmin()


SHORTEST = Shortest()


def episode(env, choose=SHORTEST.choose, seed=1):
    (state, info), total, ends = env.reset(seed=seed), 0.0, (False, False)
    while not any(ends):
        state, reward, *ends, info = env.step(choose(state, info["action_mask"]))
        total += reward
    return total, ends


@pytest.mark.slow
def test_gymnasium_accepts_it():
    check_env(make())


@pytest.mark.slow
def test_the_observation():
    env = make(window=5)
    state, info = env.reset(seed=1)
    assert info["action_mask"].tolist() == [1, 0, 0, 0, 0, 0]  # nothing runs, so there is nothing to wait for
    state, *_, info = env.step(0)
    assert env.job_names() == [*"bcde"]
    assert info["action_mask"].tolist() == [0, 1, 1, 1, 0, 1]
    longest = math.log1p(30 * 86_400)
    assert state["jobs"][1] == pytest.approx([1, 0, math.log(51) / longest, 0.5, 1 / 16, 0, 0.5])
    assert state["cluster"] == pytest.approx([0.5, 15 / 16, 1, 4 / 9, math.log(100) / longest])
    assert not state["jobs"][4].any()


@pytest.mark.slow
def test_a_short_window_prefers_the_jobs_that_fit():
    env = make(window=2)
    env.reset(seed=1)
    env.step(0)
    assert env.job_names() == ["c", "d"]


@pytest.mark.slow
@pytest.mark.parametrize(("action", "invalid"), [(32, False), (0, True), (20, True), (-1, True)])
def test_waiting_lasts_until_a_job_ends(action, invalid):
    env = make()
    env.reset(seed=1)
    env.step(0)
    _, reward, *_, info = env.step(action)
    assert (info["time_s"], reward, info["invalid_action"]) == (100, -4 * 99 / 5, invalid)


@pytest.mark.slow
def test_the_return_is_the_mean_wait_of_the_same_policy_as_a_plugin():
    started = []
    episode(make(reward=lambda step: started.append(step.job) or 0))
    assert started == [*"aedcb"]
    result = ksched.evaluate([Shortest, "ShortestJobFirst"], JOBS, nodes=NODES, replay=REPLAY, progress=False)
    assert result.summary("job_wait_mean")["job_wait_mean"].tolist() == [(30 + 99) / 5] * 2
    assert episode(make())[0] == episode(make(reward="job_wait_mean"))[0] == pytest.approx(-(30 + 99) / 5)


@pytest.mark.parametrize("estimates", ["run-time", {"error": 0.5}])
@pytest.mark.slow
def test_an_episode_does_not_depend_on_earlier_ones(estimates):
    def states(env, seed):
        seen = []
        episode(env, lambda state, mask: seen.append(state) or mask.argmax(), seed)
        return seen

    workload, keys = {"generate": {"nodes": 6, "pods": 40}}, {"action": "job", "replay": {"estimates": estimates}}
    used = ksched.gym.make(workload, **keys)
    first, second = states(used, 1), states(used, 2)
    (setup,) = used.unwrapped._setups.values()
    ksched.runs.source.release_trace(setup.trace())
    np.testing.assert_equal(second, states(ksched.gym.make(workload, **keys), 2))
    assert estimates == "run-time" or first[0]["jobs"][0, 2] != second[0]["jobs"][0, 2]


@pytest.mark.slow
def test_the_mask_follows_the_nodes_that_the_scores_chose():
    nodes = pd.DataFrame({"name": ["n0", "n1"], "cpu": [8, 4], "mem_gb": 16})
    jobs = pd.DataFrame({"job": ["a", "b"], "submit": 0, "cpu": [2, 8], "mem_gb": 1, "run": 100})
    for policy, time_s in (("WorstFit", 100), ("BestFit", 0)):
        env = ksched.gym.make(jobs, nodes=nodes, action="job", policy=policy)
        env.reset(seed=1)
        assert env.step(0)[-1]["time_s"] == time_s
        assert env.step(0)[2]


@pytest.mark.parametrize(
    ("reward", "horizon"), [("waiting", {}), ("waiting", {"horizon": "900s"}), ("job_completion_mean", {})]
)
@pytest.mark.slow
def test_delaying_a_service_does_not_pay(reward, horizon):
    shape = {"shapes": [{"cpu": 2, "memory_gib": 1}], "sigma": 0.1}
    classes = [
        {"name": "job", "weight": 1, "median_s": 100, **shape},
        {"name": "web", "kind": "service", "weight": 0.05, "median_s": 2000, "at_start": 0.3, **shape},
    ]
    pools = [{"name": "pool", "count": 1, "cpu": 8, "memory_gib": 64}]
    workload = {"generate": {"pods": 40, "pools": pools, "classes": classes, "load": {"cpu": 3}, "rollout_s": 1}}
    env = ksched.gym.make(workload, action="job", reward=reward, window=64, replay=REPLAY | horizon)

    def services_last(state, mask):
        is_early = (state["jobs"][:, 2] == 1) & (state["jobs"][:, 1] < math.log1p(600) / math.log1p(30 * 86_400))
        return np.append(mask[:-1] & ~is_early, True).argmax()

    assert episode(env, services_last)[0] < 5 * episode(env, lambda state, mask: mask.argmax())[0] < 0


@pytest.mark.slow
def test_refusing_a_job_does_not_pay():
    def never_b(state, mask):
        return np.append(mask[:-1] & (state["jobs"][:, 3] < 1), True).argmax()

    assert episode(make(reward="job_wait_mean"), never_b)[0] < 10 * episode(make())[0]


@pytest.mark.slow
def test_a_horizon_truncates():
    assert episode(make(replay={"horizon": "40s"}))[1] == [False, True]


class ReadsConditions:
    name = "ReadsConditions"

    def filter(self, cycle, pod, nodes):
        assert pod.job != "c" or pod.pod.status.container_statuses is not self


@pytest.mark.slow
@pytest.mark.parametrize("action", ["node", "job"])
def test_an_episode_moves_to_the_full_model_when_a_plugin_needs_it(action):
    def first(state, mask):
        return mask.argmax()

    env = make(action=action, policy=ReadsConditions)
    env.reset(seed=1)
    assert not env._run.simulation.cluster.runs_kubelets
    assert episode(env, first) == episode(make(action=action), first)
    env.reset(seed=1)
    assert env._run.simulation.cluster.runs_kubelets


@pytest.mark.slow
def test_an_abandoned_episode_is_freed():
    env = make()
    env.reset(seed=1)
    run = weakref.ref(env._run)
    del env
    gc.collect()
    assert run() is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("reward", "action", "message"),
    [("waiting", None, "from 0 to 32"), (1, 0, "a metric or a function"), (lambda step: "x", 0, "returned 'x'")],
)
def test_an_action_or_reward_that_is_no_number_is_refused(reward, action, message):
    with pytest.raises(InputError, match=message):
        episode(make(reward=reward), lambda state, mask: action)


@pytest.mark.slow
def test_a_plugin_that_ignores_the_mask_fails():
    class Last(JobChooser):
        name = "Last"

        def choose(self, state, mask):
            return 7

    with pytest.raises(PluginError, match=r"returned 7, expected one of \[0\]"):
        start_trace(JOBS, nodes=NODES, policy=Last).output()


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"action": "pod"}, '"node", "job" or "job-node"'),
        ({"window": 0}, "from 1 to"),
        ({"candidates": 2}, "does not apply"),
        ({"action": "node", "window": 2}, "does not apply"),
        ({"policy": "Backfill"}, "both start jobs"),
        ({"replay": {"mode": "inflate"}}, "do not wait"),
    ],
)
def test_wrong_arguments(keys, message):
    with pytest.raises(InputError, match=message):
        make(**keys)


@pytest.mark.slow
def test_a_truncated_step_observes_the_jobs_at_the_horizon():
    env = make(replay=REPLAY | {"horizon": "40s"}, window=4)
    (state, info), ends = env.reset(seed=1), (False, False)
    while not any(ends):
        state, _, *ends, info = env.step(info["action_mask"].argmax())
    # a and c run on all four cores, and b, d and e have waited since 1 s.
    longest = math.log1p(30 * 86_400)
    assert ends == [False, True] and info["time_s"] == 40
    assert state["jobs"][:, 0].tolist() == [0, 0, 0, 0] and state["jobs"][:, 3].tolist() == [1, 0.25, 0.25, 0]
    assert state["jobs"][:3, 1] == pytest.approx(math.log1p(39) / longest)
    assert state["cluster"] == pytest.approx([0, 14 / 16, 1, 3 / 7, math.log1p(11) / longest])


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{}, {"candidates": 2}, {"cluster": {"full_model": True}}], ids=str)
def test_a_truncated_step_observes_the_nodes_at_the_horizon(keys):
    env = ksched.gym.make(JOBS[:2], nodes=NODES, replay={"horizon": "40s"}, **keys)
    env.reset(seed=1)
    state, _, *ends, _ = env.step(0)
    assert ends == [False, True] and state in env.observation_space
    assert state["nodes"][0, :2].tolist() == [0.5, 15 / 16] and state["pod"][:2].tolist() == [1, 1 / 16]


@pytest.mark.slow
@pytest.mark.parametrize("action", ["node", "job"])
def test_a_horizon_may_find_the_cluster_empty(action):
    jobs = JOBS[:2].assign(submit=[0, 500])
    env = ksched.gym.make(jobs, nodes=NODES, action=action, replay={"horizon": "200s"})
    env.reset(seed=1)
    state, _, *ends, _ = env.step(0)
    assert ends == [False, True] and state in env.observation_space
    assert (state["nodes"][0] if action == "node" else state["cluster"])[:2].tolist() == [1, 1]


@pytest.mark.slow
@pytest.mark.parametrize("action", ["node", "job"])
@pytest.mark.parametrize("copied", [copy.deepcopy, lambda env: pickle.loads(pickle.dumps(env))], ids=["deep", "pickle"])
def test_a_copy_continues_the_episode_by_itself(action, copied):
    def rest(env):
        steps, ends = [], (False, False)
        while not any(ends):
            state, reward, *ends, _ = env.step(env.action_masks().argmax())
            steps.append(({name: part.tolist() for name, part in state.items()}, reward))
        return steps, env.reset()[1]["time_s"], env.np_random.random()

    env = copied(make(action=action))
    env.reset(seed=1)
    env.step(0)
    expected = rest(copied(env))
    assert rest(env) == expected and len(expected[0]) == 4


@pytest.mark.slow
def test_each_step_is_charged_the_waits_of_its_own_time():
    steps = []
    episode(make(reward=lambda step: steps.append((step.job, step.elapsed_s, step.waited_s)) or 0))
    # b and c wait until d has ended, and b until a has.
    assert steps == [("a", 1, 0), ("e", 0, 0), ("d", 30, 60), ("c", 69, 69), ("b", 10, 0)]
