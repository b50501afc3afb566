"""What a policy has to know about the cluster and the workload that it will run on."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from ksched.objects import KubeObject, PodSpec
from ksched.objects.apis.coscheduling import CoschedulingGroup
from ksched.objects.gpu import GPU_MILLI, MILLI_PER_GPU
from ksched.objects.resources import pod_limits, pod_requests
from ksched.objects.wellknown import DEFAULT_SCHEDULER, GANG
from ksched.runs.replay_options import claims_gpus
from ksched.traces import Trace
from ksched.traces.analysis.load import requests
from ksched.traces.kubernetes.recorded import recorded_queues
from ksched.traces.kubernetes.scheduler_names import scheduler_names
from ksched.traces.replaying.pod_metadata import gang_count, node_limits
from ksched.traces.trace import column


@dataclass(frozen=True)
class ClusterTraits:
    """The properties of a workload that call for plugins beyond a policy's own.

    Attributes:
        shares_gpus: Whether a pod asks for a part of a GPU.
        has_gangs: Whether some pods must start together.
        one_per_node: Whether a job limits its pods per node.
        queues: The recorded objects of Kueue as JSON, if there are any.
        enforces_quotas: Whether their quotas apply.
        scheduler_names: The schedulers that pods name; None if the pods are not known in advance.
        has_node_order: Whether a user's table lists the nodes in another order than that of their names.
    """

    shares_gpus: bool = False
    has_gangs: bool = False
    one_per_node: bool = False
    queues: str = ""
    enforces_quotas: bool = False
    scheduler_names: frozenset[str] | None = None
    has_node_order: bool = False

    @classmethod
    def of_trace(cls, trace: Trace) -> ClusterTraits:
        """Return the traits of a trace that is replayed at its recorded times."""
        has_multi_node_jobs = bool(column(trace.workloads, "one_per_node", False).any())
        queues = recorded_queues(trace)
        return cls(
            shares_gpus=bool((requests(trace)["gpu"] % MILLI_PER_GPU).any()),
            has_gangs=has_multi_node_jobs or gang_count(trace) > 0,
            one_per_node=bool(node_limits(trace).any()),
            queues=json.dumps(queues) if queues else "",
            enforces_quotas=bool(queues),
            scheduler_names=scheduler_names(trace),
            has_node_order=_has_node_order(trace),
        )

    @classmethod
    def of_objects(cls, objects: Iterable[KubeObject]) -> ClusterTraits:
        """Return the traits of pods, workloads and pod groups."""
        shares_gpus = False
        has_gangs = False
        names = set()
        for obj in objects:
            has_gangs |= isinstance(obj, CoschedulingGroup)
            for pod in _pods_and_templates(obj):
                has_gangs |= pod.metadata is not None and GANG in pod.metadata.annotations
                amounts = pod_limits(pod.spec) | pod_requests(pod.spec)  # requests default to limits
                shares_gpus |= amounts.get(GPU_MILLI, 0) % MILLI_PER_GPU > 0
                names.add(pod.spec.scheduler_name or DEFAULT_SCHEDULER)
        return cls(shares_gpus, has_gangs, scheduler_names=frozenset(names))

    def in_replay(self, replay: Mapping[str, Any]) -> ClusterTraits:
        """Return what is left of a trace's traits under resolved replay options."""
        traits = self
        if replay["mode"] == "inflate":  # pods arrive one by one
            traits = replace(traits, has_gangs=False, one_per_node=False)
        if replay["mode"] != "timestamp":
            traits = replace(traits, enforces_quotas=False)
        if claims_gpus(replay):  # DynamicResources allocates them
            traits = replace(traits, shares_gpus=False)
        return traits


ANY_CLUSTER = ClusterTraits(shares_gpus=True, has_gangs=True)
"""A cluster whose pods are not known in advance. The plugins for these traits leave other pods where they would go."""


def _has_node_order(trace: Trace) -> bool:
    has_table = any(field.startswith("nodes.") for field in trace.manifest.columns)
    if not (has_table or trace.manifest.applied.has_other_nodes):
        return False
    names = trace.nodes["name"].to_pylist()
    return bool(names != sorted(names))


def _pods_and_templates(obj: Any) -> Iterator[Any]:
    """Yield a pod itself, or the pod template of a workload."""
    spec = getattr(obj, "spec", None)
    if isinstance(spec, PodSpec):
        yield obj
    for key in ("template", "job_template"):
        if (template := getattr(spec, key, None)) is not None:
            yield from _pods_and_templates(template)
