"""Ask the default scheduler which pods fit an empty cluster."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.framework.configure.profile import default_configuration
from ksched.framework.framework import Framework
from ksched.objects import Node, Pod, PodSpec
from ksched.tables import PodView
from ksched.tables.factories import make_table


def schedulable(specs: Sequence[PodSpec], nodes: Sequence[Node]) -> list[bool]:
    """Return whether the default profile finds a node for each spec. ``nodes`` may hold several states of a node."""
    found = [False] * len(specs)
    states: dict[str, int] = {}
    clusters: dict[int, list[Node]] = {}
    for node in nodes:
        states[node.name] = states.get(node.name, 0) + 1
        clusters.setdefault(states[node.name], []).append(node)
    for cluster in clusters.values():
        framework = Framework(default_configuration().profiles[0], make_table(cluster))
        found = [
            fits or framework.schedule(_alone(spec)).node is not None for fits, spec in zip(found, specs, strict=True)
        ]
    return found


def _alone(spec: PodSpec) -> PodView:
    """Build a pod without its pod affinity and volumes, which no empty cluster satisfies."""
    spec = spec.replaced(volumes=())
    if spec.affinity is not None and spec.affinity.pod_affinity is not None:
        spec = spec.replaced(affinity=spec.affinity.replaced(pod_affinity=None))
    return PodView(Pod.model_validate({"metadata": {"name": "pod"}, "spec": spec}))
