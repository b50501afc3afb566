"""Warnings about pod fields that a real kubelet acts on and the model does not."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.objects.core.node import Node
from ksched.objects.core.pod import PodSpec
from ksched.objects.resources import MEMORY
from ksched.objects.wellknown import OS_LABEL


def ignored_fields(spec: PodSpec, node: Node) -> Iterator[str]:
    """Yield a warning for each field of an admitted pod that could change what happens to it."""
    for volume in spec.volumes:
        if volume.empty_dir and volume.empty_dir.get("sizeLimit"):
            yield (
                "emptyDir.sizeLimit is not modelled and evicts no pod: to limit what a container writes, set its "
                "ephemeral-storage limit"
            )
    if spec.os is not None and spec.os.name != node.metadata.labels.get(OS_LABEL, "linux"):
        yield f"spec.os is not checked, but a real kubelet rejects a pod of another OS: select nodes by {OS_LABEL}"
    if spec.security_context and spec.security_context.get("sysctls"):
        yield "securityContext.sysctls is not checked, but a real kubelet rejects a pod with an unsafe sysctl"
    containers = spec.init_containers + spec.containers
    if spec.resources is not None and MEMORY in spec.resources.limits and len(containers) > 1:
        yield (
            "a pod-level memory limit is applied to each container, not to their sum: give the containers limits of "
            "their own"
        )
    for container in containers:
        for rule in container.restart_policy_rules:
            if rule.action != "Restart":
                yield f"the restart action {rule.action} is not modelled: the container exits and is not restarted"
    if spec.ephemeral_containers:
        yield "ephemeral containers are not started"
