"""Recognize the plugins and files of neighbouring tools, so that an error names them and the next step."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any, NamedTuple

from ksched.common.documents import Document
from ksched.errors import InputError


class Foreign(NamedTuple):
    """What a plugin or file is, and what to do instead of using it."""

    what: str
    advice: str


POLICY_FILES = (
    "pass the file or ConfigMap with the scheduler's configuration, a NodePool of karpenter.sh, "
    "the cluster-autoscaler's Deployment, Helm values or flags, VerticalPodAutoscalers with their status, "
    "or a CSV file with the columns namespace, name, container, cpu_request and memory_request"
)
_CHART_KEYS = {"extraArgs", "fullnameOverride", "image", "nameOverride", "replicaCount", "serviceAccount", "settings"}
_OWN_PLUGIN = "remove it, or write it as a Python plugin and name it as path/to/file.py:Class"
_QUOTAS = "write the quotas as ClusterQueues, for the plugin Kueue"
_SCHEDULER_PLUGINS = {
    "CapacityScheduling": _QUOTAS,
    "Peaks": "remove it, or pack nodes by their load with TargetLoadPacking",
    **dict.fromkeys(("CrossNodePreemption", "PreemptionToleration"), "remove it, and keep DefaultPreemption"),
    "QOSSort": "remove it, and keep PrioritySort",
    **dict.fromkeys(("NodeMetadata", "NodeResourceTopologyMatch", "PodState", "SySched"), _OWN_PLUGIN),
}
# The Helm chart of scheduler-plugins enables these three at multiPoint, with Coscheduling.
CHART_PLUGINS = {
    "NodeResourcesAllocatable": "ksched_plugins.packing.node_resources_allocatable:NodeResourcesAllocatable",
}
"""The references of the plugins that ksched has only for that chart's profile."""
IDLE_WITHOUT = {"CapacityScheduling": "ElasticQuotas", "NodeResourceTopologyMatch": "NodeResourceTopologies"}
"""The plugins that act only on custom resources which ksched does not read."""
_RETIRED = {
    "NodeResourcesLeastAllocated": "use NodeResourcesFit, whose default scoringStrategy is LeastAllocated",
    "NodeResourcesMostAllocated": "use NodeResourcesFit with scoringStrategy: {type: MostAllocated}",
    "RequestedToCapacityRatio": "use NodeResourcesFit with scoringStrategy: {type: RequestedToCapacityRatio}",
    **dict.fromkeys(("DefaultPodTopologySpread", "SelectorSpread"), "use PodTopologySpread"),
    "NodeLabel": "use NodeAffinity",
    "NodePreferAvoidPods": "taint the nodes instead",
    "NodeResourceLimits": "remove it",
    "ServiceAffinity": "use InterPodAffinity",
}
_SIMULATOR_SUFFIX = "Wrapped"

_VOLCANO = Foreign(
    "a configuration of Volcano",
    "name similar policies instead: Coscheduling for gang, DominantResourceFairness for drf, MostAllocated for "
    "binpack, and Kueue for proportion or capacity",
)
_YUNIKORN = Foreign("a configuration of YuniKorn", f"{_QUOTAS}; MostAllocated resembles its binpacking")
_SIMULATOR = "a file of kube-scheduler-simulator"
_POLICY = Foreign(
    "a scheduler Policy, which Kubernetes 1.23 removed",
    "write a KubeSchedulerConfiguration, with predicates as filter plugins and priorities as score plugins; "
    "`ksched profile show` prints one to start from",
)
_EMBEDDED = {
    r"^[ \t\"]*tiers\"? *:": _VOLCANO,
    r"^[ \t\"]*partitions\"? *:": _YUNIKORN,
    r"^[ \t\"]*(predicates|priorities)\"? *:": _POLICY,
}
"""What marks each format in the text of a ConfigMap's entry."""
_OLDER_VERSION = re.compile(r"(kubescheduler\.config\.k8s\.io|componentconfig)/v1(alpha|beta)\d")


def foreign_plugin(name: str, installed: Collection[str]) -> Foreign | None:
    """Describe a plugin that is not ``installed``, if it is known to exist elsewhere."""
    if name in _SCHEDULER_PLUGINS:
        return Foreign("a plugin of scheduler-plugins that ksched does not have", _SCHEDULER_PLUGINS[name])
    if name in _RETIRED:
        return Foreign("a plugin that kube-scheduler no longer has", _RETIRED[name])
    if name == "LoadAwareScheduling":
        return Foreign("Koordinator's name for LoadAware", "write LoadAware")
    if name.casefold() == "trimaran":
        advice = "name one: TargetLoadPacking, LoadVariationRiskBalancing or LowRiskOverCommitment"
        return Foreign("a family of load-aware plugins", advice)
    wrapped = name.removesuffix(_SIMULATOR_SUFFIX)
    if wrapped != name and wrapped in installed:
        return Foreign(f"kube-scheduler-simulator's name for {wrapped}", f"write {wrapped}")
    return None


def refuse_foreign_file(document: Document) -> None:
    """Raise InputError if a document configures another scheduler, or an old kube-scheduler."""
    if foreign := _foreign_file(document.data):
        raise InputError(f"ksched does not read {foreign.what}", where=document.place(), hint=foreign.advice)


def _foreign_file(data: Any) -> Foreign | None:
    match data:
        case {"tiers": list()} | {"actions": str()}:
            return _VOLCANO
        case {"partitions": list()}:
            return _YUNIKORN
        case {"kind": "SimulatorConfiguration"}:
            return Foreign(_SIMULATOR, "pass the KubeSchedulerConfiguration that its kubeSchedulerConfigPath names")
        case {"schedulerConfig": dict(), "nodes": _}:
            return Foreign(_SIMULATOR, "copy the value of schedulerConfig into a file of its own")
        case {"kind": "Policy"} if data.keys() & {"predicates", "priorities", "extenders"}:
            return _POLICY
        case {"apiVersion": str(version)} if _OLDER_VERSION.fullmatch(version):
            advice = "write apiVersion: kubescheduler.config.k8s.io/v1, and remove the keys that are then refused"
            return Foreign(f"{version}, an older version that kube-scheduler has removed", advice)
        case {"kind": "List" | "ConfigMapList", "items": list(items)}:
            return next(filter(None, map(_foreign_file, items)), None)
        case {"kind": "ConfigMap", "data": dict(entries)}:
            text = "\n".join(map(str, entries.values()))
            return next((foreign for mark, foreign in _EMBEDDED.items() if re.search(mark, text, re.MULTILINE)), None)
        case dict() if data.keys() & _CHART_KEYS and not data.keys() & {"kind", "profiles"}:
            return Foreign("Helm values without a scheduler configuration or cluster-autoscaler flags", POLICY_FILES)
    return None
