"""Find which version of a DaemonSet each node ran, and when.

Versions differ in resources, node selector or tolerations. A new image alone changes no decision.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

from ksched.traces.kubernetes.reduction import Json, picked

_BATCH_S = 1800
"""The nodes that a rollout reaches within this time change together, so that they can share templates."""


class DaemonPod(NamedTuple):
    """A recorded pod with its unpinned spec. Equal specs are one object. Times are Unix seconds."""

    node: str | None
    spec: Json
    submit: float
    end: float | None


@dataclass
class Stage:
    """The positions of successive ``pods`` of one version on one node, and when it replaced or gave way to another."""

    pods: list[int]
    begin: float = -math.inf
    end: float = math.inf


class Period(NamedTuple):
    """The time between the beginnings of two rollouts, and the position of its ``newest`` pod."""

    begin: float
    end: float
    newest: int


class Versions:
    """The ``periods`` of a DaemonSet with these pods, oldest first, and the ``stages`` of each node."""

    def __init__(self, pods: Sequence[DaemonPod]) -> None:
        self.stages: defaultdict[str | None, list[Stage]] = defaultdict(list)
        self._pods = pods
        self._rollouts: list[float] = []
        rolled_out = None
        for position, pod in enumerate(pods):
            stages = self.stages[pod.node]
            if not stages:
                stages.append(Stage([]))
            elif self._replaces(pod, pods[stages[-1].pods[-1]]):
                if _version(pod.spec) != rolled_out and pod.submit not in self._rollouts[-1:]:
                    self._rollouts.append(pod.submit)
                rolled_out = _version(pod.spec)
                begin = self._batch_time(pod.submit)
                if begin > stages[-1].begin:
                    stages[-1].end = begin
                    stages.append(Stage([], begin))
            stages[-1].pods.append(position)
        submits = [pod.submit for pod in pods]
        bounds = pairwise([-math.inf, *self._rollouts, math.inf])
        self.periods = [Period(begin, end, bisect_left(submits, end) - 1) for begin, end in bounds]

    def _replaces(self, pod: DaemonPod, previous: DaemonPod) -> bool:
        # A snapshot, or the beginning of a history, may show both pods of a node. The newer one counts.
        if previous.end is None or pod.submit == self._pods[0].submit:
            return False
        return _version(pod.spec) != _version(previous.spec)

    def _batch_time(self, time: float) -> float:
        begun = bisect_right(self._rollouts, time)
        if not begun:
            return time
        rollout = self._rollouts[begun - 1]
        return rollout + (time - rollout) // _BATCH_S * _BATCH_S

    def period_at_start(self, stage: Stage) -> Period:
        """Return the period in which a stage's first pod was created."""
        return self.periods[bisect_right(self._rollouts, self._pods[stage.pods[0]].submit)]

    def is_usual(self, stage: Stage) -> bool:
        """Return whether a stage has the spec of its period, and fills it for as long as its node had pods."""
        period = self.period_at_start(stage)
        last = self._pods[stage.pods[-1]]
        if last.spec is not self._pods[period.newest].spec or stage.begin > period.begin:
            return False
        if stage.end == math.inf and last.end is not None:
            return self._batch_time(last.end) <= period.end
        return stage.end == period.end


def _version(spec: Json) -> Json:
    containers = (*spec.get("containers", ()), *spec.get("initContainers", ()))
    resources = {container["name"]: container.get("resources") for container in containers}
    return picked(spec, ("nodeSelector", "tolerations", "resources")) | {"containers": resources}
