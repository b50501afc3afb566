"""Gymnasium environments over a run: an agent chooses the node of every pod, the next job, or both (extra ``rl``).

An episode is the simulation of any experiment, with the agent in the place of the scores or of the job policy.
Importing this module registers ``ksched/Scheduling-v0`` and ``ksched/JobScheduling-v0``.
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

from ksched.framework.jobs.job_choice import JobChooser, JobNodeChooser
from ksched.gym.base import CALLER
from ksched.gym.environment import ID, SchedulingEnv
from ksched.gym.jobs import JOB_ID, JobSchedulingEnv
from ksched.gym.rewards import Step

_gymnasium.register(ID, "ksched.gym.environment:SchedulingEnv", order_enforce=False, disable_env_checker=True)
_gymnasium.register(JOB_ID, "ksched.gym.jobs:JobSchedulingEnv", order_enforce=False, disable_env_checker=True)


def make(
    source: Any,
    *,
    action: str = "node",
    nodes: Any = None,
    policy: Any = None,
    reward: str | Callable[[Step], float] | None = None,
    candidates: int | None = None,
    window: int | None = None,
    only: Iterable[str] = (),
    replay: Mapping[str, Any] | None = None,
    cluster: Mapping[str, Any] | None = None,
    data: Path | str | None = None,
    defaults: str | None = None,
    extra_observations: Iterable[str] | None = None,
    node_slots: int | None = None,
    signals: Any = None,
    limits: Mapping[str, Any] | None = None,
    risk_limits: Mapping[str, Any] | None = None,
    slowdown_bound: str | None = None,
) -> SchedulingEnv | JobSchedulingEnv:
    """Create a Gymnasium environment in which each episode is one run.

    Args:
        source: An experiment file, or a workload as :func:`ksched.evaluate` takes it. Each episode samples
            one of its draws or separate windows.
        action: What the agent chooses: each pod's "node", the "job" that starts next, or both: "job-node".
        nodes: For a workload, as in :func:`ksched.evaluate`.
        policy: For a workload, a policy as in :func:`ksched.evaluate`. Its filters define the mask of nodes, and it
            places the pods of chosen jobs. For an experiment, a policy's name (default: the first).
        reward: By default, the rewards of an episode add up to the primary metric, negated if lower is better. Another
            metric, such as "imbalance_mean.gpu", is paid at the end, or step by step with "step:" before its name.
            "waiting" is the mean wait of the pods. A function gets each :class:`Step`.
        candidates: Limit the choice of nodes to this many with the policy's highest scores.
        window: The number of waiting jobs to choose from (default: 32).
        only: ``axis=value`` selectors for an experiment; each episode samples one matching run.
        replay: Replay options for a workload.
        cluster: Cluster options for a workload.
        data: The folder of public traces (default: $KSCHED_DATA).
        defaults: For a workload, as in :func:`ksched.evaluate`.
        extra_observations: Further parts of the state, such as "usage:cpu" or "run_times": see :class:`JobChooser`.
        node_slots: With jobs, the most nodes that the cluster will have (default: those of the trace).
        signals: For a workload, as in :func:`ksched.evaluate`.
        limits: For a workload, the worst acceptable value of some metrics. An episode that breaks a limit is penalized.
        risk_limits: For a workload, how much worse than under ``policy`` alone some metrics may be.
        slowdown_bound: For a workload, the least run time by which slowdown divides, such as "100ms".

    Returns:
        A :class:`SchedulingEnv` for nodes, or a :class:`JobSchedulingEnv` for jobs.

    Raises:
        InputError: An argument is invalid, or does not apply to the action or the workload.

    Examples:
        >>> import ksched.gym
        >>> env = ksched.gym.make({"generate": {"nodes": 6, "pods": 20}}, action="job", window=8)
        >>> state, info = env.reset(seed=1)
        >>> state["jobs"].shape, info["action_mask"].shape
        ((8, 7), (9,))
        >>> state, reward, terminated, truncated, info = env.step(info["action_mask"].argmax())
        >>> env.close()
    """
    if action not in ("node", "job", "job-node"):
        raise InputError(f'action={action!r}: expected "node", "job" or "job-node"', where=CALLER)
    given = {
        "candidates": candidates,
        "window": window,
        "extra_observations": extra_observations,
        "node_slots": node_slots,
    }
    own: dict[str, Any] = {name: value for name, value in given.items() if value is not None}
    for name in own:
        if name != "extra_observations" and (name == "candidates") != (action == "node"):
            raise InputError(f"{name}= does not apply to action={action!r}", where=CALLER)
    if action != "node":
        own["action"] = action
    keys = {"nodes": nodes, "policy": policy, "reward": reward, "replay": replay, "cluster": cluster, "data": data}
    keys |= {"defaults": defaults, "signals": signals, "limits": limits, "risk_limits": risk_limits}
    keys |= {"slowdown_bound": slowdown_bound}
    env: Any = _gymnasium.make(ID if action == "node" else JOB_ID, source=source, only=tuple(only), **keys, **own)
    return env  # type: ignore[no-any-return]


__all__ = ["ID", "JOB_ID", "JobChooser", "JobNodeChooser", "JobSchedulingEnv", "SchedulingEnv", "Step", "make"]
