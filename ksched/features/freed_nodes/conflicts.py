"""Find the running pods of a dump that the scheduler would not have put beside each other."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from ksched.objects import KubeObject, Namespace, Node, Pod
from ksched.objects.core.namespace import NAMESPACE_NAME_LABEL
from ksched.tables import PodView
from ksched.tables.affinity_terms import Namespaces, terms_of
from ksched.tables.ports import PortColumns

_Domains = dict[str, dict[str, list[PodView]]]
"""Pods by the value of one node label, and by namespace."""


def conflicts(
    nodes: Mapping[str, Node], pods: Mapping[str, Sequence[Pod]], objects: Iterable[KubeObject]
) -> Iterator[tuple[str, Pod, str]]:
    """Yield the node, the pod and a phrase for each conflict of host ports or anti-affinity. ``pods`` are by node."""
    views = {name: list(map(PodView, own)) for name, own in pods.items()}
    yield from _of_host_ports(views)
    namespaces = Namespaces()
    for obj in objects:
        if isinstance(obj, Namespace):
            namespaces.put(obj.name, {**obj.metadata.labels, NAMESPACE_NAME_LABEL: obj.name})
    yield from _of_anti_affinity(nodes, views, namespaces)


def _of_host_ports(pods: Mapping[str, Sequence[PodView]]) -> Iterator[tuple[str, Pod, str]]:
    for name, own in pods.items():
        users = [pod for pod in own if pod.host_ports]
        ports = PortColumns()
        for row, pod in enumerate(users):
            ports.hold(row, pod.host_ports, 1)
        for pod in users:
            if ports.conflicts(pod.host_ports, None, len(users)).sum() > 1:
                yield name, pod.pod, "shares a host port"


def _of_anti_affinity(
    nodes: Mapping[str, Node], pods: Mapping[str, Sequence[PodView]], namespaces: Namespaces
) -> Iterator[tuple[str, Pod, str]]:
    terms = [(name, pod, term) for name, own in pods.items() for pod in own for term in terms_of(pod).required_anti]
    domains = {key: _domains(nodes, pods, key) for key in {term.topology_key for _, _, term in terms}}
    for name, pod, term in terms:
        domain = nodes[name].metadata.labels.get(term.topology_key)
        if domain is None:
            continue
        by_namespace = domains[term.topology_key][domain]
        scope = term.selected_namespaces(namespaces)
        neighbours = (other for key, own in by_namespace.items() if scope is None or key in scope for other in own)
        for other in neighbours:
            if other is not pod and term.matcher.matches(other.labels):
                yield name, pod.pod, f"has anti-affinity to pod {other.key}"
                break


def _domains(nodes: Mapping[str, Node], pods: Mapping[str, Sequence[PodView]], key: str) -> _Domains:
    domains: _Domains = defaultdict(lambda: defaultdict(list))
    for name, node in nodes.items():
        if key in node.metadata.labels:
            for pod in pods[name]:
                domains[node.metadata.labels[key]][pod.namespace].append(pod)
    return domains
