"""How a workload's controller replaces its pods after a change of the template."""

from __future__ import annotations

from typing import Any, NamedTuple

from ksched.objects import Deployment
from ksched.traces.recorded.recorded_sizing import RecordedOwner


class Strategy(NamedTuple):
    """The rollout of a workload.

    Attributes:
        replicas: The pods to replace.
        unavailable: The pods that may stop at once.
        obstacle: Why some pods would keep their requests, if any would.
        is_known: False if these are only the defaults of its kind.
        name: The setting that ``unavailable`` follows from, for a message.
    """

    replicas: int
    unavailable: int = 1
    obstacle: str = ""
    is_known: bool = True
    name: str = "maxUnavailable"


def rollout_strategy(owner: RecordedOwner, workload: Any, pods: int) -> Strategy:
    """Read the strategy of a snapshot's ``workload``, which may be None. ``pods`` is how many it had last."""
    if owner.kind == "Deployment":
        return _of_deployment(workload or Deployment.model_validate({"spec": owner.deployment_spec or {}}), pods)
    if workload is None:
        return Strategy(pods, is_known=False)
    if owner.kind == "CronJob" and workload.spec.suspend:
        return Strategy(pods, obstacle="it is suspended")
    if owner.kind not in ("StatefulSet", "DaemonSet"):
        return Strategy(pods)
    if workload.spec.update_strategy.type == "OnDelete":
        return Strategy(pods, obstacle="its update strategy is OnDelete")
    if owner.kind == "StatefulSet":
        return _of_stateful_set(workload, pods)
    from ksched.cluster.controllers.apps.daemon_pods import limits  # most runs load no controller

    return Strategy(pods, unavailable=limits(workload, pods)[1])


def _of_deployment(deployment: Deployment, pods: int) -> Strategy:
    from ksched.cluster.controllers.apps.rollout import rolls, surge_and_unavailable

    # One that is scaled to zero may run again by the time of the patch.
    replicas = deployment.spec.replicas or pods
    _, unavailable = surge_and_unavailable(deployment.replaced(spec=deployment.spec.replaced(replicas=replicas)))
    obstacle = ""
    if deployment.spec.paused:
        obstacle = "it is paused"
    elif any(condition.reason == "ProgressDeadlineExceeded" for condition in deployment.status.conditions):
        obstacle = "its last rollout is stuck"
    if not rolls(deployment):
        return Strategy(replicas, replicas, obstacle, name="strategy Recreate")
    return Strategy(replicas, unavailable, obstacle, is_known=deployment.spec.strategy is not None)


def _of_stateful_set(stateful_set: Any, pods: int) -> Strategy:
    from ksched.cluster.controllers.apps.rollout import resolve

    replicas = stateful_set.spec.replicas or pods
    rolling = stateful_set.spec.update_strategy.rolling_update
    if rolling is None:
        return Strategy(replicas)
    if rolling.partition:
        return Strategy(replicas, obstacle=f"its rolling update stops at partition {rolling.partition}")
    return Strategy(replicas, unavailable=max(resolve(rolling.max_unavailable, replicas, up=False, default=1), 1))
