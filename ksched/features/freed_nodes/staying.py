"""Why a node of a dump has to stay. A node stays unless it can be shown that it may go."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain

from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.features.freed_nodes.reasons import (
    CONTROL_PLANE,
    DAEMON_SET,
    KEPT,
    LOCAL_VOLUME,
    PROTECTED,
    RULES,
    SCRATCH_DATA,
    SHARED_VOLUME,
    SYSTEM_POOL,
    UNEXPLAINED,
    UNMANAGED,
    UNMODELLED,
    VIRTUAL,
    Reason,
)
from ksched.features.freed_nodes.replacements import replacements_of
from ksched.objects import KubeObject, Namespace, Node, PersistentVolume, Pod, allocatable_amounts, pod_requests
from ksched.objects.core.namespace import NAMESPACE_NAME_LABEL
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, find_untolerated
from ksched.objects.daemons import DaemonNodes
from ksched.objects.machinery.selectors import node_selector_matches
from ksched.objects.protection import DO_NOT_DISRUPT, Protection, blocking_volumes, protecting_annotation, protections
from ksched.objects.resources import PODS
from ksched.tables import PodView
from ksched.tables.affinity_terms import Namespaces, terms_of
from ksched.tables.ports import PortColumns
from ksched.traces.kubernetes import vendor_labels
from ksched.traces.kubernetes.machines import is_virtual
from ksched.traces.kubernetes.recorded import (
    daemons,
    origins_of,
    recorded_nodes,
    recorded_objects,
    unmodelled_constraints,
)
from ksched.traces.kubernetes.reduction import selected_labels
from ksched.traces.kubernetes.vendor_labels import has_mark
from ksched.traces.pools import is_cordoned, lasting_taints, pool_label
from ksched.traces.trace import Trace

_WIDE_DOMAINS = ("/zone", "/region")
_HONOURED = (Protection.ANNOTATED, Protection.CUSTOM_CONTROLLER, Protection.LOCAL_DATA)
_MANY_NODES = frozenset(["ReadWriteMany", "ReadOnlyMany"])
_Domains = dict[str, dict[str, list[PodView]]]
"""Pods by the value of one node label, and by namespace."""


class StayRules:
    """The reasons for which the nodes of a dump stay.

    Args:
        trace: The imported dump.
        nodes: Its nodes.
        pool_of: The name of each node's pool.
        pods: Its replicas, each with its row of the table ``pods``.
        keep: Nodes and pools that stay.
        release: Nodes and pools to which no rule applies, and :data:`RULES` that apply to no node.

    Attributes:
        rejected: The keys of the running pods that the scheduler would reject on their nodes, even if released.

    Raises:
        InputError: A name is unknown.
    """

    def __init__(
        self,
        trace: Trace,
        nodes: Sequence[Node],
        pool_of: Mapping[str, str],
        pods: Sequence[tuple[int, Pod]],
        keep: Collection[str] = (),
        release: Collection[str] = (),
    ) -> None:
        self._trace = trace
        self._nodes = {node.name: node for node in nodes}
        self._pool_of = pool_of
        self._kept = self._named(keep, "keep", ())
        self._released = self._named(release, "release", RULES)
        self._released_rules = set(release)
        self._pods: dict[str, list[Pod]] = {name: [] for name in self._nodes}
        recorded = recorded_nodes(trace)
        for row, pod in pods:
            if (name := recorded[row]) in self._pods:
                self._pods[name].append(pod)
        self._hosts: dict[Reason, list[str]] = defaultdict(list)
        """Sets of nodes of which one has to stay."""
        self._daemon_requests: dict[str, Counter[str]] = defaultdict(Counter)
        self._runs_control_plane: set[str] = set()
        self._protecting_daemons: dict[str, str] = {}
        self._read_daemons()
        servers = [name for name in self._nodes if self._is_server(name)]
        self._hosts[Reason(CONTROL_PLANE, "the last node of the control plane")] = servers
        system = [node.name for node in nodes if has_mark(node.metadata.labels, vendor_labels.SYSTEM_POOL)]
        self._hosts[Reason(SYSTEM_POOL, "the system pool, which cannot be empty")] = system
        self._reasons: dict[str, list[Reason]] = {}
        self.rejected: set[str] = set()
        sources = self._of_nodes(), self._of_volumes(), self._of_pods(), self._of_dropped_fields(pods)
        shared = list(self._of_shared_volumes([pod for _, pod in pods]))
        self.sharing_volumes = {reason.pod for _, reason in shared}
        """The keys of the pods whose common volume attaches to one node at a time."""
        for name, reason in chain(*sources, shared, replacements_of(trace).reasons):
            if reason.rule == UNEXPLAINED and reason.pod:
                self.rejected.add(reason.pod)
            if name in self._nodes and self._applies(name, reason):
                self._reasons.setdefault(name, []).append(reason)

    def reasons(self, leaving: Sequence[str] = ()) -> dict[str, Reason]:
        """Return the reason of each node that has to stay.

        Of the nodes that a plan wants ``leaving``, one also stays if a DaemonSet would lose its last host. That is the
        first usable one in this order.
        """
        reasons = {name: own[0] for name, own in self._reasons.items()}
        order = {name: position for position, name in enumerate(leaving)}
        # The node that is kept for a small set may serve larger ones too.
        for reason, hosts in sorted(self._hosts.items(), key=lambda item: len(item[1])):
            usable = [name for name in hosts if not is_cordoned(self._nodes[name])] or hosts
            if all(name in order and name not in reasons for name in usable):
                # No cluster can do without its control plane or system pool, so these cannot be released.
                candidates = [name for name in usable if reason.rule != DAEMON_SET or self._applies(name, reason)]
                if candidates:
                    reasons[min(candidates, key=order.__getitem__)] = reason
        return reasons

    def staying_pods(self) -> set[str]:
        """Return the keys of the pods that must not be moved."""
        return {reason.pod for own in self._reasons.values() for reason in own if reason.pod}

    def is_released(self, node: str, rule: str) -> bool:
        """Return whether the user lets a node go in spite of a rule."""
        return node in self._released or rule in self._released_rules

    def _applies(self, node: str, reason: Reason) -> bool:
        return reason.rule == KEPT or not self.is_released(node, reason.rule)

    def _named(self, names: Collection[str], option: str, others: Sequence[str]) -> set[str]:
        members: dict[str, set[str]] = {name: set() for name in others}
        for node in self._nodes.values():
            for name in filter(None, (node.name, self._pool_of[node.name], pool_label(node.metadata.labels))):
                members.setdefault(name, set()).add(node.name)
        for name in names:
            if name not in members:
                known = ", ".join(dict.fromkeys([*self._pool_of.values(), *others]))
                hint = did_you_mean(name, members) or f"name a node, or one of: {known}"
                raise InputError(f"there is no node or pool {name!r}", where=option, hint=hint)
        return {node for name in names for node in members[name]}

    def _read_daemons(self) -> None:
        for daemon in daemons(self._trace):
            template = daemon.daemon_set.spec.template
            eligible = DaemonNodes(template.spec)
            hosts = [name for name, node in self._nodes.items() if eligible.on(node)[0]]
            requests = {**pod_requests(template.spec), PODS: 1}
            for name in hosts:
                self._daemon_requests[name].update(requests)
            recorded = origins_of(self._trace).metadata(daemon.row)
            key = f"{daemon.daemon_set.namespace}/{recorded.get('variantOf', daemon.daemon_set.name)}"
            # Karpenter respects its annotation on these pods too; cluster-autoscaler does not.
            if template.metadata.annotations.get(DO_NOT_DISRUPT) == "true":
                self._protecting_daemons |= dict.fromkeys(hosts, key)
            if not recorded.get("static"):
                self._hosts[Reason(DAEMON_SET, f"DaemonSet {key}, which needs a host")] += hosts
            elif has_mark(template.metadata.labels, vendor_labels.CONTROL_PLANE_PODS):
                self._runs_control_plane.update(hosts)

    def _is_server(self, name: str) -> bool:
        labels = self._nodes[name].metadata.labels
        return has_mark(labels, vendor_labels.CONTROL_PLANE) or name in self._runs_control_plane

    def _of_nodes(self) -> Iterator[tuple[str, Reason]]:
        for name, node in self._nodes.items():
            if self._is_server(name):
                yield name, Reason(CONTROL_PLANE, "the control plane")
            if name in self._kept:
                yield name, Reason(KEPT, "your choice to keep it")
            if is_virtual(node):
                yield name, Reason(VIRTUAL, "a virtual node, which is no machine")
            if has_mark(node.metadata.labels, vendor_labels.SYSTEM_POOL) and not is_cordoned(node):
                yield name, Reason(SYSTEM_POOL, "the system pool")
            if annotation := protecting_annotation(node):
                yield name, Reason(PROTECTED, f"the node's annotation {annotation}")
            if daemon := self._protecting_daemons.get(name):
                yield name, Reason(PROTECTED, f"the annotation do-not-disrupt: true of the pods of {daemon}")

    def _of_volumes(self) -> Iterator[tuple[str, Reason]]:
        holders: defaultdict[tuple[str, str | None], set[str]] = defaultdict(set)
        for name, node in self._nodes.items():
            for label in (*node.metadata.labels.items(), ("metadata.name", name)):
                holders[label].add(name)
        unanchored = {}
        for volume in recorded_objects(self._trace):
            if not isinstance(volume, PersistentVolume) or (claim := volume.spec.claim_ref) is None:
                continue
            reason = Reason(LOCAL_VOLUME, f"the local volume of claim {claim.namespace}/{claim.name}")
            for name in self._nodes_with_data(volume, holders):
                yield name, reason
            if volume.spec.host_path is not None and volume.spec.node_affinity is None:
                unanchored[claim.namespace, claim.name] = reason
        # Nothing but its pod's node tells where the data of a hostPath volume is.
        for name, pods in self._pods.items():
            for pod in pods:
                for source in filter(None, (volume.persistent_volume_claim for volume in pod.spec.volumes)):
                    if (pod.namespace, source.claim_name) in unanchored:
                        yield name, unanchored[pod.namespace, source.claim_name]._replace(pod=pod.key)

    def _of_shared_volumes(self, pods: Sequence[Pod]) -> Iterator[tuple[str, Reason]]:
        """Keep pods whose common volume attaches to one node at a time. The scheduler does not keep them together."""
        users = Counter(key for pod in pods for key in _claim_keys(pod))
        objects = list(recorded_objects(self._trace))
        modes_of = {obj.name: obj.spec.access_modes for obj in objects if isinstance(obj, PersistentVolume)}
        exclusive = set()
        for claim in objects:
            if isinstance(claim, PersistentVolumeClaim) and users[claim.key] > 1:
                # As in the attach-detach controller, the volume's modes decide.
                modes = modes_of.get(claim.spec.volume_name or "") or claim.spec.access_modes
                if _MANY_NODES.isdisjoint(modes):
                    exclusive.add(claim.key)
        for name, own in self._pods.items():
            for pod in own:
                for key in sorted(exclusive.intersection(_claim_keys(pod))):
                    text = f"the ReadWriteOnce claim {key}, which {users[key]:,} pods share"
                    yield name, Reason(SHARED_VOLUME, text, pod.key)

    def _nodes_with_data(
        self, volume: PersistentVolume, holders: Mapping[tuple[str, str | None], set[str]]
    ) -> list[str]:
        """List the nodes of a local volume. That of a CSI driver is local if it selects a label of single nodes."""
        affinity = volume.spec.node_affinity
        if affinity is None or affinity.required is None:
            return []
        is_local = volume.spec.local is not None or volume.spec.host_path is not None
        candidates = set()
        for key, value in selected_labels(affinity.to_dict()):
            selected = holders.get((key, value), set())
            if is_local or (len(selected) == 1 and not any(domain in key for domain in _WIDE_DOMAINS)):
                candidates |= selected
        nodes = (self._nodes[name] for name in sorted(candidates))
        return [
            node.name for node in nodes if node_selector_matches(affinity.required, node.metadata.labels, node.name)
        ]

    def _of_pods(self) -> Iterator[tuple[str, Reason]]:
        requests: dict[int, Mapping[str, int]] = {}
        for name, pods in self._pods.items():
            node = self._nodes[name]
            taints = lasting_taints(node)
            used = Counter(self._daemon_requests[name])
            for pod in pods:
                yield from ((name, _protected(pod, protection)) for protection in protections(pod, _HONOURED))
                if pod.metadata.controller is None:  # even if it is safe to evict: nothing would create it again
                    yield name, _protected(pod, Protection.NO_CONTROLLER)
                if not pod.spec.selects(node):
                    yield name, _unexplained(pod, "does not select this node")
                if taint := find_untolerated(taints, pod.spec.tolerations, (NO_SCHEDULE, NO_EXECUTE)):
                    yield name, _unexplained(pod, f"does not tolerate the taint {taint.key}")
                if id(pod.spec) not in requests:
                    requests[id(pod.spec)] = {**pod_requests(pod.spec), PODS: 1}
                used.update(requests[id(pod.spec)])
            for resource in used - Counter(allocatable_amounts(node.status)):
                users = (pod for pod in pods if requests[id(pod.spec)].get(resource))
                yield from ((name, _unexplained(pod, f"finds too little {resource}")) for pod in users)
        for name, pod, conflict in conflicts(self._nodes, self._pods, recorded_objects(self._trace)):
            yield name, _unexplained(pod, conflict)

    def _of_dropped_fields(self, rows: Sequence[tuple[int, Pod]]) -> Iterator[tuple[str, Reason]]:
        """Keep the node of a pod group's member, and the whole pool of a pod whose constraint was dropped."""
        nodes = recorded_nodes(self._trace)
        origins = origins_of(self._trace)
        for row, pod in rows:
            if (node := nodes[row]) and origins.metadata(row).get("inPodGroup"):
                yield node, Reason(UNMODELLED, f"the pod group of pod {pod.key} (not modelled)", pod.key)
        constraints = unmodelled_constraints(self._trace)
        by_pool = {self._pool_of[name]: text for name, text in constraints.items() if name in self._nodes}
        for name, pods in self._pods.items():
            if text := by_pool.get(self._pool_of[name]):
                yield name, Reason(UNMODELLED, text)
            if name in constraints:
                yield from ((name, Reason(UNMODELLED, constraints[name], pod.key)) for pod in pods)


def _claim_keys(pod: Pod) -> set[str]:
    sources = filter(None, (volume.persistent_volume_claim for volume in pod.spec.volumes))
    return {f"{pod.namespace}/{source.claim_name}" for source in sources}


def _protected(pod: Pod, protection: Protection) -> Reason:
    if protection is Protection.ANNOTATED:
        return Reason(PROTECTED, f"the annotation {protecting_annotation(pod)} of pod {pod.key}", pod.key)
    if protection is Protection.LOCAL_DATA:
        volume = blocking_volumes(pod)[0]
        return Reason(SCRATCH_DATA, f"the emptyDir or hostPath volume {volume} of pod {pod.key}", pod.key)
    owner = pod.metadata.controller
    cause = "which has no controller" if owner is None else f"which its {owner.kind} may not replace"
    return Reason(UNMANAGED, f"pod {pod.key}, {cause}", pod.key)


def _unexplained(pod: Pod, rejection: str) -> Reason:
    """Describe a running pod that the scheduler would reject on its own node: some unknown rule has put it there."""
    return Reason(UNEXPLAINED, f"pod {pod.key}, which runs here although it {rejection}", pod.key)


def conflicts(
    nodes: Mapping[str, Node], pods: Mapping[str, Sequence[Pod]], objects: Iterable[KubeObject]
) -> Iterator[tuple[str, Pod, str]]:
    """Yield the node, the pod and a phrase for each conflict of host ports or anti-affinity. ``pods`` are by node.

    These are running pods that the scheduler would not have put beside each other.
    """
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
