"""A network that scores each waiting job by itself, and the plugin that runs it after training."""

import numpy as np
import torch
from torch import nn

from ksched.framework import InputFile
from ksched.framework.jobs.job_choice import JobChooser
from ksched_plugins.plugin_args import PluginArgs

SUMMARY = 5 + 2 * 5
"""The width of :func:`summary`."""


def layers(inputs: int, outputs: int) -> nn.Module:
    return nn.Sequential(nn.Linear(inputs, 32), nn.Tanh(), nn.Linear(32, 16), nn.Tanh(), nn.Linear(16, outputs))


def job_features(jobs: torch.Tensor) -> torch.Tensor:
    """Return whether each job fits, its wait, its estimate, and its size on a linear and a logarithmic scale."""
    return torch.cat([jobs[..., :4], torch.log2(1 + 256 * jobs[..., 3:4]) / 8], dim=-1)


def summary(cluster: torch.Tensor, jobs: torch.Tensor) -> torch.Tensor:
    """Describe the state without regard to the order of the jobs."""
    features, count = job_features(jobs), (jobs[..., 3:4] > 0).sum(1).clamp(min=1)
    return torch.cat([cluster, features.sum(1) / count, features.amax(1)], dim=-1)


class Actor(nn.Module):
    """The logits of the slots, and that of waiting."""

    def __init__(self) -> None:
        super().__init__()
        self.job, self.wait = layers(5 + 5, 1), layers(SUMMARY, 1)

    def forward(self, cluster: torch.Tensor, jobs: torch.Tensor) -> torch.Tensor:
        each = torch.cat([job_features(jobs), cluster[:, None].expand(-1, jobs.shape[1], -1)], dim=-1)
        return torch.cat([self.job(4 * each - 2).squeeze(-1), self.wait(4 * summary(cluster, jobs) - 2)], dim=-1)


class TrainedArgs(PluginArgs):
    weights: InputFile


class Trained(JobChooser):
    """Takes the actor's most likely valid action."""

    name = "Trained"
    Args = TrainedArgs

    def __init__(self, args: TrainedArgs) -> None:
        self.actor = Actor().requires_grad_(False)
        self.actor.load_state_dict(torch.load(args.weights))

    def choose(self, state, mask):
        logits = self.actor(torch.from_numpy(state["cluster"])[None], torch.from_numpy(state["jobs"])[None])
        return np.where(mask, logits[0].numpy(), -np.inf).argmax()
