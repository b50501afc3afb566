"""An agent's episode is an ordinary run: the same bytes where it chooses as the policy would."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest

gymnasium = pytest.importorskip("gymnasium", reason="needs the extra rl")

from gymnasium.utils.env_checker import check_env  # noqa: E402

import ksched.gym  # noqa: E402
from ksched import start_trace  # noqa: E402
from ksched.errors import InputError  # noqa: E402
from tests.unit.experiments.recorded import MOODY, NODES, PODS  # noqa: E402
from tests.unit.experiments.small import S, experiment_file, make_trace  # noqa: E402

BUSY = [{**pod, "t_submit": i * S // 9} for i, pod in enumerate(PODS * 2)]
"""So many at once that some have to wait."""


@pytest.fixture(scope="module")
def trace(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("gym")
    (folder / "moody.py").write_text(MOODY)
    return make_trace(folder, BUSY, NODES)


def episode(env, choose, seed=1):
    """The rewards of an episode, and the last info."""
    _, info = env.reset(seed=seed)
    rewards, over = [], False
    while not over:
        _, reward, over, truncated, info = env.step(choose(info))
        assert not truncated
        rewards.append(reward)
    return rewards, info


def preferred(info):
    return info["preferred"]


def last(info):
    return int(np.flatnonzero(info["action_mask"])[-1])


@pytest.mark.sample(2)
@pytest.mark.parametrize("candidates", [None, 2])
@pytest.mark.parametrize("policy", [{}, {"score": {"moody.py:Moody": 1}}], ids=["default", "with state"])
@pytest.mark.slow
def test_an_agent_that_takes_what_the_policy_prefers_makes_the_policys_own_run(
    trace: Path, monkeypatch: pytest.MonkeyPatch, candidates: int | None, policy: dict[str, object]
) -> None:
    monkeypatch.chdir(trace.parent)
    outputs = []

    def kept(run):
        outputs.append(run)
        return 0.0

    env = ksched.gym.make(
        trace,
        policy=policy,
        candidates=candidates,
        reward=ksched.report.metric("k", title="", unit="", better="lower")(kept),
    )
    episode(env, preferred, seed=3)
    expected = start_trace(trace, policy=policy, seed=3).output().tables
    (run,) = outputs
    for name, table in expected.items():
        assert run.run.arrow(name).equals(table), name


@pytest.mark.slow
def test_gymnasium_has_nothing_to_say_against_it(trace: Path) -> None:
    env = ksched.gym.make(trace)
    check_env(env)
    env.close()
    env.close()


@pytest.mark.slow
def test_the_same_seed_gives_the_same_states_and_rewards(trace: Path) -> None:
    env = ksched.gym.make(trace)
    seen = []
    for _ in range(2):
        state, info = env.reset(seed=5)
        states, over = [state], False
        while not over:
            state, reward, over, _, info = env.step(last(info))
            states += [state, reward]
        seen.append(states)
    np.testing.assert_equal(seen[0], seen[1])


@pytest.mark.parametrize("choose", [preferred, last])
@pytest.mark.slow
def test_the_reward_adds_up_to_the_mean_pending_time(trace: Path, choose) -> None:
    by_step, _ = episode(ksched.gym.make(trace), choose)
    at_end, _ = episode(ksched.gym.make(trace, reward="pending_mean"), choose)
    assert at_end[:-1] == [0.0] * (len(at_end) - 1)
    assert at_end[-1] < -0.1
    assert sum(by_step) == pytest.approx(at_end[-1])


@pytest.mark.slow
def test_a_function_of_the_cluster_is_asked_after_every_choice(trace: Path) -> None:
    def used(step: ksched.gym.Step) -> float:
        assert step.decision.node in step.nodes.names
        return float((step.nodes.requested("pods") > 0).sum())

    rewards, _ = episode(ksched.gym.make(trace, reward=used), preferred)
    assert rewards[0] == 1
    assert max(rewards) == len(NODES)


@pytest.mark.slow
def test_a_pod_whose_node_cannot_run_it_waits_and_the_run_still_ends(trace: Path) -> None:
    env = ksched.gym.make(trace)
    _, info = env.reset(seed=1)
    first, over, invalid = info["pod"], False, 0
    env.action_masks()[:] = False  # changes the mask that the environment goes by
    *_, info = env.step(0)
    assert info["invalid_action"]
    assert info["pod"] != first or info["time_s"] > 0
    while not over:
        _, _, over, _, info = env.step(99)
        invalid += info["invalid_action"]
    assert invalid >= len(BUSY) - 1


@pytest.mark.slow
def test_slots_are_all_nodes_or_the_best_by_the_policys_scores(trace: Path) -> None:
    env = ksched.gym.make(trace)
    state, _ = env.reset(seed=1)
    assert state["nodes"].shape == (3, 8)
    assert len(env.node_names()) == 3
    best = ksched.gym.make(trace, candidates=2)
    state, info = best.reset(seed=1)
    assert state["nodes"].shape == (2, 8)
    assert info["preferred"] == 0
    assert best.node_names()[0] == start_trace(trace, seed=1).step().node


@pytest.mark.slow
def test_environments_run_side_by_side(trace: Path) -> None:
    envs = gymnasium.make_vec(ksched.gym.ID, num_envs=2, vectorization_mode="sync", source=trace)
    _, infos = envs.reset(seed=1)
    ended = np.zeros(2, dtype=bool)
    for _ in range(2 * len(BUSY)):
        _, _, terminated, _, infos = envs.step(np.array([mask.argmax() for mask in infos["action_mask"]]))
        ended |= terminated
    envs.close()
    assert ended.all()


def test_episodes_of_an_experiment_are_its_runs_of_one_policy(trace: Path) -> None:
    axes = {"policy": {"default": {}, "free": {"score": {"FreeMemory": 1}}}, "seed": [1, 2]}
    path = experiment_file(trace.parent, axes=axes)
    env = ksched.gym.make(path, policy="free")
    env.reset(seed=1)
    assert env.node_names()
    with pytest.raises(InputError, match="axis"):
        ksched.gym.make(path, only=["colour=red"])
    with pytest.raises(InputError, match="experiment file"):
        ksched.gym.make(path, replay={"mode": "inflate"})


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"reward": "pending_men"}, "did you mean 'pending_mean'"),
        ({"reward": "nodes_used"}, "lower or higher"),
        ({"candidates": 0}, "at least 1"),
        ({"only": ["policy=a"]}, "experiment file"),
    ],
)
def test_what_cannot_be_is_said_when_the_environment_is_made(trace: Path, keys, message: str) -> None:
    with pytest.raises(InputError, match=message):
        ksched.gym.make(trace, **keys)


@pytest.mark.slow
def test_waiting_counts_the_pods_that_a_job_policy_holds_back(trace):
    waiting, mean = (
        sum(episode(ksched.gym.make(trace, policy={"plugins": ["Fifo"]}, reward=reward), preferred)[0])
        for reward in ("waiting", "pending_mean")
    )
    assert mean < 0
    assert waiting == pytest.approx(mean)


@pytest.mark.parametrize("reward", ["waiting", "job_wait_mean"])
@pytest.mark.slow
def test_refusing_pods_does_not_pay(trace, reward):
    env = ksched.gym.make(trace, reward=reward)
    honest, seen = sum(episode(env, preferred)[0]), []

    def refusing(info):
        seen.append(info["pod"])
        return -1 if info["pod"] == seen[0] else info["preferred"]

    assert sum(episode(env, refusing)[0]) < 10 * honest < 0


def test_a_horizon_truncates(trace):
    env = ksched.gym.make(trace, replay={"mode": "timestamp", "horizon": "1s"})
    info, ends = env.reset(seed=1)[1], (False, False)
    while not any(ends):
        _, _, *ends, info = env.step(info["preferred"])
    assert ends == [False, True]


@pytest.mark.slow
def test_a_warning_of_the_run_is_printed_after_the_first_episode_only(trace, tmp_path, capsys):
    path = tmp_path / "experiment.yaml"
    path.write_text(f"name: warned\ntrace: {{path: {trace}}}\nusage: {{}}\naxes: {{policy: [default]}}\n")
    env = ksched.gym.make(path)
    for expected in (1, 0):
        episode(env, preferred)
        assert capsys.readouterr().err.count("no measured usage") == expected
