"""Turn the pods that belong to nodes into templates that select exactly the nodes on which they ran.

Most DaemonSets need one template for each version. Where a node differs from these, as in a slow rollout, or has a
static pod, the node gets a label that selects other templates or none. A copy of the node inherits that label.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple
from zlib import crc32

from ksched.objects import Node, PodSpec
from ksched.objects.daemons import DaemonNodes
from ksched.traces.kubernetes.daemon_versions import DaemonPod, Period, Stage, Versions
from ksched.traces.kubernetes.reduction import Json, at, canonical, picked

DAEMON_LABEL = "daemons.ksched.dev/"
"""The prefix of these labels."""
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


class DaemonTemplate(NamedTuple):
    """A spec, and the position of an ``example`` among the ``pods`` that it stands for.

    Attributes:
        node_labels: The labels that nodes need for it, by node name.
        begin: When it replaces another template; minus infinity if it is the first.
        end: When another replaces it; infinity if it is the last.
    """

    spec: Json
    example: int
    pods: list[int]
    node_labels: dict[str, dict[str, str]]
    begin: float
    end: float


def target_node(spec: Mapping[str, Any]) -> str | None:
    """Return the node that a DaemonSet's pod is on or was made for."""
    terms = at(spec, f"affinity.nodeAffinity.{_REQUIRED}.nodeSelectorTerms") or ()
    named = (name for term in terms for field in term.get("matchFields") or () for name in field.get("values") or ())
    return spec.get("nodeName") or next(named, None)


def unpinned(spec: Json) -> Json:
    """Remove the node affinity by which the DaemonSet controller ties a pod to its node."""
    affinity = {key: value for key, value in (spec.get("affinity") or {}).items() if key != "nodeAffinity"}
    return picked({**spec, "affinity": affinity}, spec)


def with_requirement(spec: Json, requirement: Mapping[str, Any], field: str = "matchExpressions") -> Json:
    """Add a requirement to each alternative of a spec's required node affinity."""
    affinity = spec.get("affinity") or {}
    terms = at(affinity, f"nodeAffinity.{_REQUIRED}.nodeSelectorTerms") or [{}]
    required = {"nodeSelectorTerms": [{**term, field: [*term.get(field, ()), requirement]} for term in terms]}
    return {**spec, "affinity": {**affinity, "nodeAffinity": {**affinity.get("nodeAffinity", {}), _REQUIRED: required}}}


def only_on(spec: Json, requirement: Mapping[str, Any], field: str = "matchExpressions") -> Json:
    """Replace a spec's node selection by one requirement that holds whatever the taints."""
    free = {key: value for key, value in unpinned(spec).items() if key != "nodeSelector"}
    return with_requirement({**free, "tolerations": [{"operator": "Exists"}]}, requirement, field)


def daemon_templates(
    name: str, pods: Sequence[DaemonPod], nodes: Sequence[Node], *, owner: Json | None, is_static: bool
) -> Iterator[DaemonTemplate]:
    """Yield the templates of one DaemonSet or static pod, the current one first.

    Args:
        name: Its unique name.
        pods: Its pods, oldest first.
        nodes: All nodes; empty if they are unknown.
        owner: The DaemonSet, if it is known. Otherwise its node affinity is inferred from the nodes without a pod.
        is_static: Whether kubelets start the pods from their own files.
    """
    key = f"{DAEMON_LABEL}{crc32(name.encode()):08x}"
    versions = Versions(pods)
    specs = {period: _with_affinity_of(owner, pods[period.newest].spec) for period in versions.periods}
    eligible = {period: DaemonNodes(PodSpec.model_validate(spec)) for period, spec in specs.items()}

    def is_usual(stage: Stage, node: Node) -> bool:
        return not is_static and versions.is_usual(stage) and eligible[versions.period_at_start(stage)].on(node)[0]

    others: dict[str, list[Stage]] = {}
    excluded: dict[str, dict[str, str]] = {}
    for node in nodes:
        if stages := versions.stages.get(node.name):
            if not all(is_usual(stage, node) for stage in stages):
                others[node.name] = stages
        elif owner is None and any(selection.on(node)[0] for selection in eligible.values()):
            excluded[node.name] = {key: "none"}
    members: defaultdict[Period, list[int]] = defaultdict(list)
    for node_name, stages in versions.stages.items():
        if node_name not in others:
            for stage in stages:
                members[versions.period_at_start(stage)] += stage.pods
    if not is_static:
        for period in reversed(versions.periods):
            spec = specs[period]
            if others or excluded:
                spec = with_requirement(spec, {"key": key, "operator": "DoesNotExist"})
            yield DaemonTemplate(spec, period.newest, members[period], excluded, period.begin, period.end)
    yield from _labelled_templates(key, pods, others)


def _with_affinity_of(owner: Json | None, spec: Json) -> Json:
    if selection := picked(at(owner, "spec.template.spec.affinity"), ["nodeAffinity"]):
        return {**spec, "affinity": {**spec.get("affinity", {}), **selection}}
    return spec


def _labelled_templates(
    key: str, pods: Sequence[DaemonPod], stages_by_node: Mapping[str, Sequence[Stage]]
) -> Iterator[DaemonTemplate]:
    """Yield a template for each distinct stage. Nodes whose stages are all equal share a value of the label."""
    values: dict[tuple[object, ...], str] = {}
    templates: dict[object, DaemonTemplate] = {}
    for node, stages in stages_by_node.items():
        identities = tuple((canonical(pods[stage.pods[-1]].spec), stage.begin, stage.end) for stage in stages)
        value = values.setdefault(identities, str(len(values) + 1))
        for identity, stage in zip(identities, stages, strict=True):
            if identity not in templates:
                example = stage.pods[-1]
                templates[identity] = DaemonTemplate(pods[example].spec, example, [], {}, stage.begin, stage.end)
            templates[identity].pods.extend(stage.pods)
            templates[identity].node_labels[node] = {key: value}
    for template in templates.values():
        selected = sorted({labels[key] for labels in template.node_labels.values()})
        yield template._replace(spec=only_on(template.spec, {"key": key, "operator": "In", "values": selected}))
