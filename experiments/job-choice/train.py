"""Train MaskablePPO to choose jobs on a log of 256 processors, and compare it with FCFS, SJF and F1 on later jobs."""

import argparse
import time
from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd
import torch
from agent import SUMMARY, Actor, layers, summary
from sb3_contrib import MaskablePPO
from sb3_contrib.common.maskable.policies import MaskableMultiInputActorCriticPolicy
from stable_baselines3.common.vec_env import DummyVecEnv, VecMonitor, VecNormalize
from torch import nn

import ksched
import ksched.gym
from ksched.report.statistics import paired_difference

LENGTH, TRAINING = 256, 23
"""The jobs of a sequence, and the sequences to train on. The later ones are held out."""
NODES = pd.DataFrame({"name": ["machine"], "cpu": 256, "mem_gb": 1})
REPLAY = {"estimates": "run-time", "max_pods": 256}
METRICS = ["job_wait_mean", "slowdown_mean"]


def sequences(log: Path) -> list[pd.DataFrame]:
    """Cut a log in the Standard Workload Format into job tables."""
    jobs = pd.DataFrame(np.loadtxt(log, comments=";", usecols=(0, 1, 3, 4), dtype=np.int64))
    jobs = jobs.set_axis(["job", "submit", "run", "cpu"], axis=1).assign(mem_gb=0)
    return [jobs[first : first + LENGTH] for first in range(0, len(jobs) - LENGTH + 1, LENGTH)]


class Networks(nn.Module):
    """The actor and the critic, in the form of Stable-Baselines3's MlpExtractor."""

    def __init__(self, actions: int) -> None:
        super().__init__()
        self.actor, self.critic = Actor(), layers(SUMMARY, 1)
        self.latent_dim_pi, self.latent_dim_vf = actions, 1

    def forward(self, flat: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
        return self.forward_actor(flat), self.forward_critic(flat)

    def forward_actor(self, flat: torch.Tensor) -> torch.Tensor:
        return self.actor(flat[:, :5], flat[:, 5:].unflatten(1, (-1, 7)))

    def forward_critic(self, flat: torch.Tensor) -> torch.Tensor:
        return self.critic(4 * summary(flat[:, :5], flat[:, 5:].unflatten(1, (-1, 7))) - 2)


class Policy(MaskableMultiInputActorCriticPolicy):
    def _build(self, lr_schedule) -> None:
        self.mlp_extractor = Networks(int(self.action_space.n))
        self.action_net = self.value_net = nn.Identity()
        self.optimizer = self.optimizer_class(self.parameters(), lr=lr_schedule(1), **self.optimizer_kwargs)


def train(tables: list[pd.DataFrame], steps: int, seed: int, weights: Path) -> None:
    envs = [
        partial(ksched.gym.make, jobs, nodes=NODES, action="job", reward="waiting", replay=REPLAY) for jobs in tables
    ]
    env = VecNormalize(VecMonitor(DummyVecEnv(envs)), norm_obs=False, gamma=0.99)
    model = MaskablePPO(
        Policy, env, n_steps=128, batch_size=16 * len(envs), n_epochs=4, gamma=0.99, learning_rate=3e-3,
        seed=seed, verbose=1, device="cpu",
    )  # fmt: skip
    model.learn(steps, log_interval=5)
    torch.save(model.policy.mlp_extractor.actor.state_dict(), weights)
    env.close()


def compare(tables: list[pd.DataFrame], weights: Path) -> pd.DataFrame:
    """Return each policy's means over the sequences, and the interval of its difference in wait from the agent."""
    trained = f"{Path(__file__).with_name('agent.py')}:Trained"
    policies = {"trained": {"plugins": [trained], "args": {"Trained": {"weights": str(weights)}}}}
    for label, plugin in (("FCFS", "Fifo"), ("SJF", "ShortestJobFirst"), ("F1", "F1")):
        policies[f"{label}, strict"] = {"plugins": [plugin], "args": {plugin: {"headOfLine": True}}}
        policies[label] = {"plugins": [plugin]}
    traces = {"trace": dict(enumerate(tables))}
    result = ksched.evaluate(
        policies, nodes=NODES, axes=traces, replay=REPLAY, defaults="fixed", jobs=1, progress=False
    )
    values = result.summary(METRICS)
    waits, table = values[METRICS[0]].unstack(), values.groupby("policy", sort=False).mean()
    for policy in table.index[1:]:
        difference = paired_difference(waits[policy].to_numpy(), waits["trained"].to_numpy(), interval="t")
        table.loc[policy, ["low", "high"]] = difference.low, difference.high
    return table


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("log", type=Path, help="lublin_256.swf")
    arguments.add_argument("--steps", type=int, default=150_000, help="0 evaluates the stored weights")
    arguments.add_argument("--seed", type=int, default=0)
    arguments.add_argument("--weights", type=Path, default=Path("weights.pt"))
    given = arguments.parse_args()

    torch.set_num_threads(1)
    tables = sequences(given.log)
    if given.steps:
        train(tables[:TRAINING], given.steps, given.seed, given.weights)
        print(f"trained in {time.process_time():.0f} CPU seconds")
    print(compare(tables[TRAINING:], given.weights.absolute()).round(1))


if __name__ == "__main__":
    main()
