"""Check that all exporters in a store describe one cluster, whatever the labels that tell them apart.

Replicas and successors of an exporter report the same pods or machines. Shards report pods on each other's nodes.
Exporters that nothing connects in these ways belong to different clusters.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence

from ksched.common import nouns
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.traces.prometheus.queries import Queries, Span, name_in_option, name_in_query, own_label

_OWN_LABELS = "uid,namespace,pod,node,host_ip,pod_ip,created_by_kind,created_by_name,priority_class,host_network"
_TARGETS = f"count without ({_OWN_LABELS},exported_namespace,exported_pod,exported_node) "
_TARGETS += "(count_over_time(kube_pod_info{$selected}[$range]))"

_Exporter = tuple[str, ...]
"""The values of the labels in which exporters differ."""


def require_one_cluster(queries: Queries, span: Span) -> None:
    """Raise InputError if the selected series of a time belong to several clusters."""
    pieces_of: defaultdict[frozenset[tuple[str, str]], list[Span]] = defaultdict(list)
    values: defaultdict[str, dict[str, str]] = defaultdict(dict)
    for piece in span.pieces():
        for labels, _ in queries.over(_TARGETS, piece):
            pieces_of[frozenset(labels.items())].append(piece)
            for name, value in labels.items():
                values[name].setdefault(value.lower(), value)
        for name in sorted(values):
            if "cluster" in name.lower() and len(values[name]) > 1:
                raise _several_clusters(queries, name, [[value] for value in values[name].values()])
    if len(pieces_of) < 2:
        return
    differing = frozenset.union(*pieces_of) - frozenset.intersection(*pieces_of)
    names = sorted({name for name, _ in differing})
    # An exporter meets its predecessor when it begins, and its successor when it ends.
    pieces = {piece for own in pieces_of.values() for piece in (own[0], own[-1])}
    clusters = _clusters(queries, names, sorted(pieces))
    if len(clusters) < 2:
        return
    choices = {name: [{exporter[at] for exporter in cluster} for cluster in clusters] for at, name in enumerate(names)}
    name = min(names, key=lambda name: (*_ambiguity(choices[name]), name == "instance"))
    if f'{name_in_query(name)}=~".*"' not in queries.selected:
        advice = f"; if they are one cluster, give --select {quoted(name_in_option(name) + '=~.*')}"
        raise _several_clusters(queries, name, choices[name], advice)


def _clusters(queries: Queries, names: Sequence[str], pieces: Sequence[Span]) -> list[set[_Exporter]]:
    """Group the exporters that have pods on nodes."""

    def rows(metric: str, identifier: str) -> Iterator[tuple[_Exporter, str, str]]:
        grouping = ",".join([*map(name_in_query, names), "node", "exported_node", identifier])
        query = f"count by ({grouping}) (count_over_time({metric}{{$selected}}[$range]))"
        for piece in pieces:
            for labels, _ in queries.over(query, piece):
                if node := own_label(labels, "node").lower():
                    yield tuple(labels.get(name, "") for name in names), node, labels.get(identifier, "").lower()

    reporters: defaultdict[Hashable, set[_Exporter]] = defaultdict(set)
    with_node: defaultdict[str, set[_Exporter]] = defaultdict(set)
    with_pods_on: defaultdict[str, set[_Exporter]] = defaultdict(set)
    for exporter, node, machine in rows("kube_node_info", "system_uuid"):
        with_node[node].add(exporter)
        if machine:  # two clusters may have nodes of one name
            reporters[node, machine].add(exporter)
    for exporter, node, uid in rows("kube_pod_info", "uid"):
        with_pods_on[node].add(exporter)
        reporters[node, uid].add(exporter)
    for node, exporters in with_pods_on.items():
        if shards := exporters - with_node[node]:
            reporters[node] = shards | with_node[node]
    with_pods = set[_Exporter]().union(*with_pods_on.values())
    return [group & with_pods for group in _connected(reporters.values()) if group & with_pods]


def _connected(links: Iterable[set[_Exporter]]) -> list[set[_Exporter]]:
    """Merge the sets that overlap."""
    groups: list[set[_Exporter]] = []
    for link in links:
        merged = link.union(*(group for group in groups if not group.isdisjoint(link)))
        groups = [group for group in groups if group.isdisjoint(link)]
        groups.append(merged)
    return groups


def _ambiguity(values: Sequence[set[str]]) -> tuple[int, int]:
    """Rank a label by its values in each cluster: few that are shared, and then few at all."""
    total = sum(map(len, values))
    return total - len(set.union(*values)), total


def _several_clusters(queries: Queries, name: str, values: Sequence[Collection[str]], advice: str = "") -> InputError:
    texts = sorted("|".join(sorted(own)) or '""' for own in values)
    operator = "=~" if "|" in texts[0] else "="
    message = f"has {len(texts):,} clusters: {nouns.first_of(texts, 10)}"
    hint = f"choose one, such as --select {quoted(name_in_option(name) + operator + texts[0])}{advice}"
    return InputError(message, where=queries.address, hint=hint)
