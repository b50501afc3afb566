"""Which running jobs a plan may move. A replay checks only ``plan.move``, and a cluster every migration."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from enum import StrEnum
from functools import cached_property
from typing import NamedTuple

from ksched.framework.jobs.plan_state import PlanState
from ksched.framework.jobs.store import Job
from ksched.framework.preempt.budgets import budgets_of
from ksched.objects import Pod
from ksched.objects.protection import Protection, protections
from ksched.tables import PodView
from ksched.units import SECOND

_HONOURED = (Protection.OF_NODE, Protection.ANNOTATED, Protection.HAD_NO_CONTROLLER, Protection.LOCAL_DATA)


class Obstacle(StrEnum):
    """What keeps a job where it is, other than the protection of a pod or its controller."""

    UNSETTLED = "does not run in full, or a plan is already changing it"
    NOT_PREEMPTIBLE = "is not preemptible"
    BUDGET = "would exceed a disruption budget"
    SEVERAL_BUDGETS = "has several disruption budgets, which the Eviction API does not support"
    REFUSED = "was refused an eviction a short time ago"
    FORBIDDEN = "cannot be moved with the permissions of the account"
    NO_NODE = "fits on none of the nodes"


class Refusal(NamedTuple):
    """Why jobs have to stay, and a pod of the first one that does."""

    reason: str
    pod: PodView


class MoveCheck:
    """Checks the jobs in ``rows`` in turn, until the first refusal: they move together or not at all.

    Each one that may move uses up budgets and retries, as do their ``victims`` and the other jobs that the plan stops.
    """

    def __init__(self, plan: PlanState, rows: Sequence[int], victims: Sequence[int] = ()) -> None:
        self._rows = rows
        self._victims = victims
        self._plan = plan
        self._planner = planner = plan.planner
        self._honoured: tuple[Protection, ...] = _HONOURED
        if not planner.resubmits(plan.policy):
            self._honoured += (Protection.NO_CONTROLLER, Protection.NO_OWNER)
        if planner.owners is not None:
            self._honoured += (Protection.CUSTOM_CONTROLLER,)

    def add(self, job: Job) -> Refusal | None:
        """Count a job as stopped, or return why it has to stay."""
        owners = self._planner.owners
        if owners is not None and not owners.allows_moves:  # reported once, at the start
            return Refusal(Obstacle.FORBIDDEN, job.template)
        for uid in job.nodes:
            pod = job.pods[uid]
            if reason := self._reason(job, pod.pod):
                self._report(job, pod, reason)
                return Refusal(reason, pod)
            if keys := self._keys(pod.pod):
                self._stopped.update(keys)
        return None

    @cached_property
    def _stopped(self) -> Counter[Hashable]:
        """The number of stopped pods, by the key of a budget or the uid of a controller."""
        rows = {row for row, change in self._plan.changes.items() if change.stops}
        rows.update(self._victims)
        rows.difference_update(self._rows)
        stopped: Counter[Hashable] = Counter()
        for job in map(self._plan.jobs.record, sorted(rows)):
            for uid in job.nodes:
                stopped.update(self._keys(job.pods[uid].pod))
        return stopped

    def _keys(self, pod: Pod) -> list[Hashable]:
        keys: list[Hashable] = [budget.key for budget in budgets_of(self._planner.objects, pod)]
        if self._planner.owners is not None and pod.metadata.controller is not None:
            keys.append(pod.metadata.controller.uid)
        return keys

    def _reason(self, job: Job, pod: Pod) -> str | None:
        if job.is_protected:
            return Obstacle.NOT_PREEMPTIBLE
        if reasons := protections(pod, self._honoured):
            return reasons[0]
        budgets = list(budgets_of(self._planner.objects, pod))
        if any(self._stopped[budget.key] >= (budget.status.disruptions_allowed or 0) for budget in budgets):
            return Obstacle.BUDGET
        owners = self._planner.owners
        if owners is None:
            return None
        if len(budgets) > 1:
            return Obstacle.SEVERAL_BUDGETS
        if self._plan.now_s < job.stays_until / SECOND:
            return Obstacle.REFUSED
        if pod.metadata.controller is None:  # an annotation allows its eviction, but nothing would replace it
            return Protection.NO_CONTROLLER
        return owners.objection(pod, self._stopped[pod.metadata.controller.uid])

    def _report(self, job: Job, pod: PodView, reason: str) -> None:
        if reason not in (job.spared_for, Obstacle.REFUSED):
            job.spared_for = reason
            self._planner.log_warning(f"{pod.key} stays on {job.nodes[pod.uid]}: it {reason}")
