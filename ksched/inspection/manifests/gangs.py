"""Shows the gang plugins of an explanation the other members of the pod's gang."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.framework.framework import Framework
from ksched.framework.gangs import tracked_gang
from ksched.inspection.manifests.objects import Manifests
from ksched.inspection.manifests.replicas import missing_replicas
from ksched.inspection.manifests.target import Target
from ksched.objects import Pod
from ksched.objects.wellknown import FINISHED
from ksched.tables import PodView


def add_gang(given: Manifests, framework: Framework, target: Target, pod: PodView) -> tuple[str, ...]:
    """Enqueue the pod with its gang, including pods that its workload has yet to create. Return any warning."""
    name = tracked_gang(pod.pod)
    if name is None:
        return ()
    if not framework.permits:
        return (f"the gang {name} is ignored: pass a --profile that enables Coscheduling",)
    for member in (pod, *_others(given, target, pod)):
        framework.objects.gangs.put(member)
        if not member.spec.node_name:
            framework.pre_enqueue(member)
    return ()


def _others(given: Manifests, target: Target, pod: PodView) -> Iterator[PodView]:
    for other in given.every(Pod):
        is_member = other.namespace == pod.pod.namespace and tracked_gang(other) == tracked_gang(pod.pod)
        if is_member and other.status.phase not in FINISHED and other.key not in (pod.key, *target.instead_of):
            is_alike = other.spec.containers == pod.spec.containers and not other.spec.node_name
            yield PodView(other.replaced(spec=pod.spec) if is_alike else other)
    for index in range(1, 0 if target.workload is None else missing_replicas(given, target.workload)):
        yield PodView(pod.pod.replaced(metadata=pod.pod.metadata.replaced(name=f"{pod.name}+{index}", uid=None)))
