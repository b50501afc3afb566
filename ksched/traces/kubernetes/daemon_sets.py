"""Turn the pods that belong to nodes into templates that select exactly the nodes on which they ran.

Most DaemonSets need one template. Where a node differs from it, as during a rollout, or has a static pod, the node gets
a label that selects another template or none. A copy of the node inherits that label.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple
from zlib import crc32

from ksched.objects import Node, PodSpec
from ksched.objects.daemons import DaemonNodes
from ksched.traces.kubernetes.reduction import Json, at, canonical, picked

DAEMON_LABEL = "daemons.ksched.dev/"
"""The prefix of these labels."""
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


class DaemonTemplate(NamedTuple):
    """A spec, the position of a pod that has it, and the labels that nodes need for it, by node name."""

    spec: Json
    example: int
    node_labels: dict[str, dict[str, str]]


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
    name: str, pods: Sequence[tuple[str | None, Json]], nodes: Sequence[Node], *, owner: Json | None, is_static: bool
) -> Iterator[DaemonTemplate]:
    """Yield the templates of one DaemonSet or static pod.

    Args:
        name: Its unique name.
        pods: The node and the unpinned spec of each pod, oldest first. Equal specs are one object.
        nodes: All nodes; empty if they are unknown.
        owner: The DaemonSet, if it is known. Otherwise its node affinity is inferred from the nodes without a pod.
        is_static: Whether kubelets start the pods from their own files.
    """
    key, latest = f"{DAEMON_LABEL}{crc32(name.encode()):08x}", {node: at for at, (node, _) in enumerate(pods)}
    newest = pods[-1][1]
    selection = picked(at(owner, "spec.template.spec.affinity"), ["nodeAffinity"])
    usual = {**newest, "affinity": {**newest.get("affinity", {}), **selection}} if selection else newest
    eligible = DaemonNodes(PodSpec.model_validate(usual))
    others: dict[str, DaemonTemplate] = {}
    excluded: dict[str, dict[str, str]] = {}
    for node in nodes:
        position, is_wanted = latest.get(node.name), not is_static and eligible.on(node)[0]
        if position is None:
            if is_wanted and owner is None:
                excluded[node.name] = {key: "none"}
        elif not is_wanted or pods[position][1] is not newest:
            spec, value = pods[position][1], str(len(others) + 1)
            if (text := canonical(spec)) not in others:
                others[text] = DaemonTemplate(
                    only_on(spec, {"key": key, "operator": "In", "values": [value]}), position, {}
                )
            labels = others[text].node_labels
            labels[node.name] = next(iter(labels.values()), {key: value})
    if not is_static:
        spec = with_requirement(usual, {"key": key, "operator": "DoesNotExist"}) if others or excluded else usual
        yield DaemonTemplate(spec, len(pods) - 1, excluded)
    yield from others.values()


def template_numbers(templates: Sequence[DaemonTemplate]) -> dict[str | None, int]:
    """Return the position of each labelled node's template. All other nodes have the first."""
    return {node: number for number, template in enumerate(templates) for node in template.node_labels}
