"""A Gymnasium environment over a run: an agent chooses the node of every pod (extra ``rl``).

::

    import ksched.gym

    env = ksched.gym.make("quickstart", policy={"filter": ["GpuShare"]})
    state, info = env.reset(seed=1)
    state, reward, terminated, truncated, info = env.step(int(info["action_mask"].argmax()))

It is the simulation of every experiment: the same arrivals, filters, reservation and binding, with the agent's choice
in the place of the scores. :func:`make` says what can be set, :class:`~ksched.gym.environment.SchedulingEnv` what an
episode is. Importing this module registers the environment as ``ksched/Scheduling-v0``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from ksched.errors import InputError

try:
    import gymnasium as _gymnasium
except ImportError as error:
    raise InputError("gymnasium is not installed", where="ksched.gym", hint="pip install 'ksched[rl]'") from error

from ksched.gym.environment import ID, SchedulingEnv
from ksched.gym.rewards import Step

_gymnasium.register(ID, "ksched.gym.environment:SchedulingEnv", order_enforce=False, disable_env_checker=True)


def make(
    source: Path | str,
    *,
    policy: Mapping[str, Any] | str | None = None,
    reward: str | Callable[[Step], float] = "waiting",
    candidates: int | None = None,
    only: Iterable[str] = (),
    replay: Mapping[str, Any] | None = None,
    cluster: Mapping[str, Any] | None = None,
    data: Path | str | None = None,
) -> SchedulingEnv:
    """Create a Gymnasium environment in which each episode is one run.

    Args:
        source: A trace (folder or name) or an experiment file.
        policy: For a trace, a policy as in an experiment file; its filters define the action mask. For an experiment, a
            policy's name (default: the first).
        replay: Replay options for a trace.
        cluster: Cluster options for a trace.
        only: ``axis=value`` selectors for an experiment; each episode samples one matching run.
        reward: "waiting" (per step; sums to minus the mean wait in seconds), a function of a :class:`Step`, or a metric
            such as "pending_p99" or "imbalance_mean.gpu" (at the end; negated if lower is better).
        candidates: Limit the choice to this many nodes with the policy's highest scores.
    """
    return _gymnasium.make(
        ID,
        source=source,
        policy=policy,
        reward=reward,
        candidates=candidates,
        only=tuple(only),
        replay=replay,
        cluster=cluster,
        data=data,
    )  # type: ignore[return-value]


__all__ = ["ID", "SchedulingEnv", "Step", "make"]
