"""Slurm's multifactor fair share: owners with high recent usage wait longer."""

from __future__ import annotations

import math
from typing import Any

import numpy as np
from pydantic import Field

from ksched.framework import Cycle, JobPlan, JobTable, Status
from ksched.objects import CPU
from ksched.objects.gpu import GPU_MILLI
from ksched.tables import NodeView, PodView
from ksched.units import RESOURCE_UNITS, SECOND
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.shares.owners import Holdings, OwnerArgs, amounts_of
from ksched_plugins.subclasses import refuse_sort_key

_UNITS = {name: RESOURCE_UNITS[name].size for name in ("cpu", "memory")} | {GPU_MILLI: RESOURCE_UNITS["gpu"].size}


class BillingWeights(PluginArgs):
    """The weight of each resource in usage."""

    cpu: float = Field(1.0, ge=0, description="weight of a core-second")
    memory: float = Field(0.0, ge=0, description="weight of a GiB-second")
    gpu: float = Field(0.0, ge=0, description="weight of a GPU-second")


class FairShareArgs(OwnerArgs):
    """As in slurm.conf, with times in seconds."""

    priority_decay_half_life: float = Field(7 * 86400, gt=0, description="half-life of recorded usage, in seconds")
    priority_max_age: float = Field(7 * 86400, gt=0, description="the wait at which the age factor peaks, in seconds")
    priority_weight_fairshare: float = Field(1.0, ge=0, description="weight of the fair-share factor, which is 0 to 1")
    priority_weight_age: float = Field(0.0, ge=0, description="weight of the wait, as a fraction of `priorityMaxAge`")
    priority_weight_job_size: float = Field(
        0.0, ge=0, description="weight of the requested fraction of the cluster's CPUs"
    )
    fair_share_dampening_factor: float = Field(1.0, gt=0, description="the larger, the less usage beyond a share costs")
    tres_billing_weights: BillingWeights = Field(BillingWeights(), description="what counts as usage")


class _Usage:
    """An owner's exponentially decaying usage and its rate per second."""

    __slots__ = ("at", "decayed", "rate")

    def __init__(self) -> None:
        self.at = 0
        self.decayed = 0.0
        self.rate = 0.0

    def until(self, now: int, half_life_s: float) -> float:
        """Return the usage at a later time."""
        decay = math.log(2) / half_life_s
        left = math.exp(-decay * (now - self.at) / SECOND)
        return self.decayed * left + self.rate * (1 - left) / decay

    def change(self, now: int, half_life_s: float, rate: float) -> None:
        """Add ``rate`` to the usage per second from ``now`` on."""
        self.decayed, self.at = self.until(now, half_life_s), now
        self.rate += rate


class FairShare:
    """Prefers the owner with the least recent usage relative to its share; job age and size may also count.

    Source: priority/multifactor of Slurm, with its classic fair-share factor
    Claimed: over weeks every owner gets its share, however much it submits at once
    """

    name = "FairShare"
    Args = FairShareArgs
    order_changes = True
    saves_work = False

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        refuse_sort_key(cls, "override plan_jobs(self, plan, jobs, nodes)")

    def __init__(self, args: FairShareArgs) -> None:
        self._args = args
        self._holdings = Holdings(args.by)
        self._usage: dict[str, _Usage] = {}
        self.named_owners = [(args.column, name) for name in args.weights]
        self._now = 0
        self._cluster_cpu = math.inf
        self._factors: dict[str, float] = {}

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        """Start jobs by pod priority, then by Slurm's priority, then by age."""
        for row in jobs.changed.tolist():
            for pod in jobs.members(row):
                if pod.info.spec.node_name:  # bound before this scheduler started
                    self._change(self._holdings.take(pod), pod, round(plan.now_s * SECOND), 1)
        if not plan.waiting.any():
            return
        names, owner = jobs.groups(self._args.column)
        self._usage |= {name: _Usage() for name in names if name not in self._usage}
        self._now, self._factors = max(self._now, round(plan.now_s * SECOND)), {}
        self._cluster_cpu = float(nodes.allocatable(CPU).sum()) or math.inf
        factors = np.array([self.factor(name) for name in names])[owner]
        points = self._points(factors, plan.now_s - jobs.submit_s, jobs.request(CPU) / self._cluster_cpu * jobs.pods)
        plan.fill(np.lexsort((-points, -jobs.priority)))

    def _points(self, factor: Any, age_s: Any, size: Any) -> Any:
        """Return Slurm's priority of one job or of an array of jobs."""
        args = self._args
        age = np.minimum(age_s / args.priority_max_age, 1)
        return (
            args.priority_weight_fairshare * factor
            + args.priority_weight_age * age
            + args.priority_weight_job_size * size
        )

    def factor(self, owner: str) -> float:
        """Return Slurm's fair-share factor: 1 for an owner that used nothing, 0.5 for one that used its share."""
        if not self._factors:
            half_life, weights = self._args.priority_decay_half_life, self._args.weights
            usage = {name: one.until(self._now, half_life) for name, one in self._usage.items()}
            used, shares = sum(usage.values()), sum(weights.get(name, 1.0) for name in usage)
            for name, amount in usage.items():
                ratio = amount / used / (weights.get(name, 1.0) / shares) if used else 0.0
                self._factors[name] = 2 ** -(ratio / self._args.fair_share_dampening_factor)
        return self._factors[owner]

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Start charging the pod's usage."""
        self._change(self._holdings.take(pod), pod, cycle.now, 1)
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        self._change(self._holdings.release(pod), pod, cycle.now, -1)

    def pod_gone(self, pod: PodView, now: int) -> None:
        self._change(self._holdings.release(pod), pod, now, -1)

    def _change(self, owner: str | None, pod: PodView, now: int, sign: int) -> None:
        self._now = max(self._now, now)
        if owner is None:
            return
        weights, amounts = self._args.tres_billing_weights, amounts_of(pod)
        billed = zip(_UNITS.items(), (weights.cpu, weights.memory, weights.gpu), strict=True)
        rate = sum(weight * amounts.get(name, 0) / unit for (name, unit), weight in billed)
        self._usage.setdefault(owner, _Usage()).change(now, self._args.priority_decay_half_life, sign * rate)
        self._factors.clear()
