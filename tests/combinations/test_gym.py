"""On random combinations of features, an agent's episode is the run of a policy that chooses as the agent does."""

import warnings
from dataclasses import replace

import pytest
import yaml

pytest.importorskip("gymnasium", reason="needs the extra rl")

import ksched.gym
from ksched.errors import InputError
from ksched.experiments.study.facts import Purpose
from ksched.framework.jobs.job_choice import JobChooser, JobNodeChooser
from ksched.gym.base import Episodes
from ksched.gym.rewards import OfResults
from ksched.runs.simulation import simulate

from .features import draw_features, draw_scenario


class Youngest(JobChooser):
    name = "Agent"

    def choose(self, state, mask):
        return mask.nonzero()[0][-1] if state["cluster"][0] < 0.3 else mask[:-1].nonzero()[0][-1]


class YoungestOnLast(Youngest, JobNodeChooser):
    name = "Agent"
    node_slots = 30
    extra_observations = ("run_times", "busy_s")


@pytest.mark.sample(2)
@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "seed"), [("node", 1), ("node", 5), ("job", 0), ("job", 19), ("job-node", 0), ("job-node", 19)]
)
def test_an_episode_has_the_tables_of_a_run(seed, action, tmp_path, monkeypatch):
    scenario = draw_scenario(seed, draw_features(seed, direct=bool(seed % 2)))
    scenario.rival = None
    experiment = yaml.safe_load(scenario.write(tmp_path).read_text())
    monkeypatch.chdir(tmp_path)
    warnings.simplefilter("ignore")
    runs, policy, cluster, trace = [], scenario.policy, experiment["cluster"], experiment["trace"]
    at_end = OfResults.at_end

    def keep_tables(reward, episode):
        runs.append(episode.tables)
        return at_end(reward, episode)

    # A metric of our own could not tell the episode from the run that it is compared with.
    monkeypatch.setattr(OfResults, "at_end", keep_tables)
    try:
        options = {"candidates": 50} if action == "node" else {}
        if action == "job-node":
            options = {name: getattr(YoungestOnLast, name) for name in ("node_slots", "extra_observations")}
        env = ksched.gym.make(trace, action=action, policy=policy, cluster=cluster, reward="lost_jobs", **options)
        state, info = env.reset(seed=1)
    except InputError as error:
        pytest.skip(f"refused: {error}")
    ends = [False]
    while not any(ends):
        chosen = info.get("preferred", 0) if action == "node" else Youngest().choose(state, info["action_mask"])
        state, _, *ends, info = env.step(chosen)
        assert state in env.observation_space
    if action != "node":
        chooser = "Youngest" if action == "job" else "YoungestOnLast"
        policy = {**policy, "plugins": [*policy.get("plugins", ()), f"{__name__}:{chooser}"]}
    keys = {"cluster": cluster, "replay": {"decisions": "none"}}
    (spec,) = Episodes(
        trace, keys, nodes=None, only=(), policy=policy, data=None, purpose=Purpose.NODE_AGENT, reward="waiting"
    ).runs
    expected = simulate(replace(spec, seed=1), lambda done, total: None).tables
    for name in ("jobs", "replicas", "pods"):
        assert runs[-1].run.arrow(name).to_pydict() == expected[name].to_pydict(), name
