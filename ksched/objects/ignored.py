"""Warnings about pod fields that a real kubelet acts on and the model does not."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ksched.objects.core.node import Node
from ksched.objects.core.pod import PodSpec
from ksched.objects.resources import MEMORY
from ksched.objects.wellknown import OS_LABEL


def ignored_fields(spec: PodSpec, node: Node | None = None, labels: Mapping[str, str] | None = None) -> Iterator[str]:
    """Yield a warning for each field or label of a pod that could change what happens to it on ``node``."""
    for volume in spec.volumes:
        if volume.empty_dir and volume.empty_dir.get("sizeLimit"):
            yield (
                "emptyDir.sizeLimit is not modelled and evicts no pod: to limit what a container writes, set its "
                "ephemeral-storage limit and give the nodes that resource"
            )
    system = "linux" if node is None else node.metadata.labels.get(OS_LABEL, "linux")
    if labels and labels.get(OS_LABEL, system) != system:
        yield f"the pod label {OS_LABEL} is not checked, but a real kubelet rejects a pod of another OS"
    if spec.os is not None and spec.os.name != system:
        yield f"spec.os is not checked, but a real kubelet rejects a pod of another OS: select nodes by {OS_LABEL}"
    if _mapping(spec.security_context).get("sysctls"):
        yield "securityContext.sysctls is not checked, but a real kubelet rejects a pod with an unsafe sysctl"
    containers = spec.init_containers + spec.containers
    if spec.resources is not None and MEMORY in spec.resources.limits and len(containers) > 1:
        yield (
            "a pod-level memory limit is applied to each container, not to their sum: give the containers limits of "
            "their own"
        )
    for container in containers:
        security = _mapping(spec.security_context) | _mapping(container.security_context)
        if _mapping(security.get("appArmorProfile")).get("type") == "Localhost":
            yield "appArmorProfile is not checked, but a real node does not start a pod whose profile it lacks"
        if security.get("runAsNonRoot") and security.get("runAsUser") == 0:
            yield "runAsNonRoot is not checked, but a real kubelet does not start such a container as user 0"
        for rule in container.restart_policy_rules:
            if rule.action != "Restart":
                yield (
                    f"the restart action {rule.action} is not modelled: the container exits and is not restarted, and "
                    "NodeDeclaredFeatures keeps the pod off nodes that do not declare the feature"
                )
    if spec.ephemeral_containers:
        yield "ephemeral containers are not started"


def _mapping(value: object) -> dict[str, Any]:
    """Read a field that the model of a pod leaves untyped."""
    return dict(value) if isinstance(value, Mapping) else {}
