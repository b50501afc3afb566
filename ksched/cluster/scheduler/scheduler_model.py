"""The options under ``cluster.scheduler``."""

from __future__ import annotations

from typing import Any

from pydantic import Field, SerializerFunctionWrapHandler, model_serializer

from ksched.common.options import Options
from ksched.framework import (
    TieBreak,
)
from ksched.framework.decide.cached import Algorithm
from ksched.sim.delays import Constant, Delay, Duration


class SchedulerModel(Options):
    """Scheduler options that are not part of KubeSchedulerConfiguration.

    ``decision``: the duration of one scheduling cycle; cycles run serially. ``tie_break``: how to choose among equally
    good nodes. ``candidates``: the number of top nodes in a decision record. ``queueing_hints``: let plugins decide
    whether a registered event warrants a retry (feature gate SchedulerQueueingHints; the default follows the version,
    on since 1.32). ``algorithm``: ``cached`` reuses a node's filter and score results until it changes; ``plain``
    recomputes them for every pod, as a slower check with the same results. ``instances``: the number of schedulers that
    share the pods, each with its own cache, which lags by the cluster's latencies. If two choose the same capacity, the
    kubelet rejects the second pod (OutOfcpu) and its controller replaces it. ``rate_limit``: limit the scheduler's
    requests to ``clientConnection.qps`` and ``burst`` of its configuration, and let each failed attempt wait for the
    update of the pod's status, as kube-scheduler does. ``decision_per_node``: what a cycle also takes for each node
    that it examines; ``percentageOfNodesToScore`` lowers their number.
    """

    decision: Delay = Constant()
    decision_per_node: Duration = 0
    tie_break: TieBreak = TieBreak.RANDOM
    candidates: int = 5
    queueing_hints: bool | None = None
    algorithm: Algorithm = Algorithm.CACHED
    instances: int = Field(default=1, ge=1, le=100)
    rate_limit: bool = False

    @property
    def decides_at_once(self) -> bool:
        """Whether a scheduling cycle takes no time."""
        return self.decision.is_zero and not self.decision_per_node

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit a later addition that is unset, so that it leaves stored configurations unchanged."""
        return {
            key: value for key, value in dump(self).items() if value or key not in ("rate_limit", "decision_per_node")
        }
