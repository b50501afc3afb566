"""Minor versions of Kubernetes as data: default plugins, features, queue constants and texts.

``1.30.yaml`` is complete; every later file holds what changed since the one before. Plugins never check the version:
like upstream's, a plugin whose behaviour changed receives :class:`Features` (a parameter ``features`` of its
constructor) and reads the one it needs.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cache
from importlib import resources
from typing import Annotated, Any

from pydantic import AfterValidator, Field

from ksched.common.documents import load_documents
from ksched.common.options import Options
from ksched.errors import InputError, nearest
from ksched.objects import KubeObject, Node


class Texts(Options):
    """Reasons whose wording changed; what differs from pod to pod is in braces."""

    untolerated_taint: str
    volume_node_affinity: str
    read_write_once_pod: str
    preempting: str = Field(description="message for a pod whose preemption found victims")
    pod_group_scheduled: str = Field(description="The condition of a PodGroup that says whether it could start")
    left_out: str = Field(description="reason for nodes excluded by PreFilter {plugins}; empty: not reported")


class Features(Options):
    """Version-dependent behaviour of the scheduler, the api-server and the controllers.

    Named after upstream's feature gate where there is one.
    """

    balance_improvement: bool = Field(
        description="NodeResourcesBalancedAllocation scores how much a pod improves the balance, not the balance itself"
    )
    balance_skips_best_effort: bool = Field(
        description="NodeResourcesBalancedAllocation skips pods that request none of its resources"
    )
    fit_tells_too_small: bool = Field(
        description="A node whose whole allocatable is less than the request is UnschedulableAndUnresolvable"
    )
    sidecars_in_scores: bool = Field(description="Scores count the sidecars of running pods")
    sidecar_host_ports: bool = Field(description="NodePorts looks at the host ports of sidecars")
    image_volumes: bool = Field(description="ImageLocality counts images mounted as volumes")
    match_label_keys_in_pod_affinity: bool = Field(
        description="The api-server merges matchLabelKeys and mismatchLabelKeys of pod affinity into the selector"
    )
    match_label_keys_in_spread_selector: bool = Field(
        description="The api-server merges matchLabelKeys of topology spread constraints into the selector"
    )
    extended_resources_from_devices: bool = Field(
        description="Devices of a class with an extendedResourceName serve that resource on nodes without it"
    )
    device_shares: bool = Field(description="A claim may ask for a share of a device (DRAConsumableCapacity)")
    attachable_volumes_resources: bool = Field(
        description="Without a count in the CSINode, attachable-volumes-* of a node limit its volumes"
    )
    attached_volumes: bool = Field(description="NodeVolumeLimits counts volumes still attached to the node")
    rbd_migration: bool = Field(description="There is a CSI driver for the volumes of the in-tree plugin for rbd")
    storage_capacity_scoring: bool = Field(description="VolumeBinding scores nodes by free storage capacity")
    scheduler_queueing_hints: bool = Field(description="An event requeues only the pods that it can make schedulable")
    scheduler_pop_from_backoff_q: bool = Field(
        description="Pods in back-off are tried when no other pod is ready to be"
    )
    scheduler_async_preemption: bool = Field(description="Preemption victims are deleted asynchronously")
    errors_keep_backoff: bool = Field(description="An error does not lengthen a pod's back-off")
    binding_failures_back_off: bool = Field(
        description="A pod that PreBind or Bind failed is retried after back-off, without waiting for an event"
    )
    nominated_node_name_for_expectation: bool = Field(
        description="A pod whose binding takes time is nominated to its node; binding it clears every nomination"
    )
    pod_groups: bool = Field(description="PodGroups are API objects and are scheduled as a unit (GangScheduling)")
    hpa_pod_level_requests: bool = Field(
        False, description="An autoscaler measures utilization against the requests of the pod (PodLevelResources)"
    )
    hpa_configurable_tolerance: bool = Field(False, description="An autoscaler's scaling rules may have a tolerance")
    hpa_scale_to_zero: bool = Field(False, description="An autoscaler's minReplicas may be 0")
    hpa_generation: bool = Field(
        False, description="Autoscalers have a generation, and a new or edited one is synced at once"
    )
    texts: Texts

    @property
    def merged_label_keys(self) -> dict[str, bool]:
        """In whose selectors the api-server merges label keys: arguments of :mod:`ksched.objects.core.label_keys`."""
        return {
            "affinity": self.match_label_keys_in_pod_affinity,
            "spread": self.match_label_keys_in_spread_selector,
        }


class Queue(Options):
    """Scheduling queue constants, in seconds, that KubeSchedulerConfiguration does not set."""

    unschedulable_s: int = Field(description="Maximum time in the unschedulable queue before a retry")


class Version(Options):
    """One minor version."""

    name: str
    recorded: str | None = Field(description="the patch version whose recorded decisions ksched agrees with, if any")
    plugins: tuple[dict[str, Any], ...] = Field(description="multiPoint of the default profile, in running order")
    removed: tuple[str, ...] = Field(description="plugins of earlier versions: a profile may disable them")
    also_at: dict[str, tuple[str, ...]] = Field(
        description="extension points that upstream's plugin implements and ksched's does not need"
    )
    not_yet: dict[str, tuple[str, ...]] = Field(
        default={}, description="extension points and arguments added or enabled in later versions"
    )
    features: Features
    queue: Queue


def kubernetes_version(name: str | None = None) -> Version:
    """Return the minor version ``name`` ("1.36", "v1.36.2"); without one :data:`DEFAULT`."""
    if name is None:
        return DEFAULT
    minor = re.fullmatch(r"v?(\d+\.\d+)(\..*)?", name.strip())
    found = _versions().get(minor.group(1) if minor else name)
    if found is None:
        guess = nearest(name, _versions())
        known = ", ".join(_versions())
        raise InputError(
            f"there is no Kubernetes version {name!r} here" + (f"; did you mean {guess!r}?" if guess else ""),
            hint=f"known: {known}",
        )
    return found


def known_versions() -> list[Version]:
    """Return all supported versions, oldest first."""
    return list(_versions().values())


@cache
def _versions() -> dict[str, Version]:
    folder = resources.files("ksched.framework.kubernetes")
    names = [entry.name.removesuffix(".yaml") for entry in folder.iterdir() if entry.name.endswith(".yaml")]
    found: dict[str, Version] = {}
    data: dict[str, Any] = {}
    for name in sorted(names, key=lambda text: [int(part) for part in text.split(".")]):
        changes = load_documents(folder.joinpath(f"{name}.yaml").read_text(encoding="utf-8"))[0].data
        data = {**_merged(data, changes), "name": name, "recorded": changes.get("recorded")}
        found[name] = Version.model_validate(data)
    return found


def _merged(before: dict[str, Any], changes: dict[str, Any]) -> dict[str, Any]:
    """Overlay ``changes`` on ``before``, merging mappings recursively."""
    merged = dict(before)
    for key, value in changes.items():
        old = before.get(key)
        merged[key] = _merged(old, value) if isinstance(old, dict) and isinstance(value, dict) else value
    return merged


def _known(name: str) -> str:
    try:
        return kubernetes_version(name).name
    except InputError as error:
        raise ValueError(f"{error.message} ({error.hint})") from None


VersionName = Annotated[str, AfterValidator(_known)]
"""A version as a key of a configuration: "v1.36.2" is kept as "1.36"."""

DEFAULT = [version for version in known_versions() if version.recorded][-1]
"""The default version: the newest whose recorded decisions ksched agrees with."""

DEFAULT_FEATURES = DEFAULT.features
"""For plugins constructed directly, as in tests."""


def version_of_nodes(objects: Iterable[KubeObject]) -> str | None:
    """Return the known Kubernetes version closest to the newest kubelet's, or None if no node reports one."""
    reports = (obj.status.node_info for obj in objects if isinstance(obj, Node))
    minors = {
        int(found[1]) for info in reports if info and (found := re.match(r"v?1\.(\d+)", info.kubelet_version or ""))
    }
    if not minors:
        return None
    known = [int(version.name.partition(".")[2]) for version in known_versions()]
    return f"1.{min(max(*minors, known[0]), known[-1])}"
