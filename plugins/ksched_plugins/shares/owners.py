"""Pod ownership and the current allocation of each owner."""

from __future__ import annotations

from typing import Annotated, Literal

import numpy as np
from pydantic import Field

from ksched.framework import JobTable
from ksched.objects import CPU, MEMORY
from ksched.objects.gpu import GPU_MILLI
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.plugin_args import PluginArgs

By = Literal["user", "tenant", "queue"]
UNKNOWN = ""
"""The owner of pods of which nothing is known."""


class OwnerArgs(PluginArgs):
    """The kind of owner and each owner's entitlement."""

    by: By | None = Field(
        None, description="the kind of owner; default: the first of queue, tenant and user that a pod names"
    )
    weights: dict[str, Annotated[float, Field(gt=0)]] = Field(
        default_factory=dict, description="owner -> its relative share; default: 1"
    )

    @property
    def column(self) -> str:
        """The column of the job table that names the owner."""
        return self.by or "owner"


def owner_of(pod: PodView, by: By | None) -> str:
    """Return the user, tenant or queue of a pod."""
    return (getattr(pod, by) if by else pod.queue or pod.tenant or pod.user) or UNKNOWN


def amounts_of(pod: PodView) -> dict[str, int]:
    """Return a pod's requests, with GPUs in thousandths."""
    found = dict(pod.requests)
    if pod.gpu is not None:
        found[GPU_MILLI] = pod.gpu.total_milli
    return found


class Holdings:
    """The resources allocated to each owner, from Reserve until the pod ends."""

    def __init__(self, by: By | None) -> None:
        self._by = by
        self._pods: dict[str, tuple[str, dict[str, int]]] = {}
        self.of: dict[str, dict[str, int]] = {}
        """Owner -> resource -> amount."""

    def take(self, pod: PodView) -> str | None:
        """Charge a pod and return its owner; None if it was already charged."""
        if pod.uid in self._pods:
            return None
        owner, amounts = self._pods[pod.uid] = owner_of(pod, self._by), amounts_of(pod)
        self._add(owner, amounts, 1)
        return owner

    def release(self, pod: PodView) -> str | None:
        """Release a pod and return its owner; None if it was not charged."""
        owner, amounts = self._pods.pop(pod.uid, (None, {}))
        if owner is not None:
            self._add(owner, amounts, -1)
        return owner

    def _add(self, owner: str, amounts: dict[str, int], sign: int) -> None:
        held = self.of.setdefault(owner, {})
        for resource, amount in amounts.items():
            held[resource] = held.get(resource, 0) + sign * amount


def _totals(nodes: NodeView) -> list[int]:
    return [int(each.sum()) for each in (nodes.allocatable(CPU), nodes.allocatable(MEMORY), nodes.devices.count)]


def cluster_shares(jobs: JobTable, nodes: NodeView) -> FloatArray:
    """Return the shares of the cluster's cpu, memory and GPUs that one pod of each job takes, float64[jobs, 3]."""
    totals = np.array(_totals(nodes))
    requests = np.array([jobs.request(CPU), jobs.request(MEMORY), jobs.gpus], dtype=np.float64)
    return requests.T / np.where(totals, totals, np.inf)
