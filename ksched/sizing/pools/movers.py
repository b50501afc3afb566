"""The pods that a drain has to place, as arrays: what they request, where they could go, and whom they exclude."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import NamedTuple

import numpy as np

from ksched.framework.listers import Listers
from ksched.objects import LabelSelectorMatcher, Node, PersistentVolume, TopologySpreadConstraint
from ksched.objects.core.storage import CSINode, PersistentVolumeClaim
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, find_untolerated
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.sizing.pools.packing import Packing, cordoned
from ksched.tables import NodeView, PodSelector, PodView
from ksched.tables.affinity_terms import terms_of
from ksched.tables.arrays import BoolArray, Int64Array

_VOLUMES = "volumes of "


class Spread(NamedTuple):
    """A hard spread constraint of one kind of pod.

    Attributes:
        domains: The domain of each node, int64[n].
        included: The nodes that count, bool[n].
        residents: The matching pods that stay on each node, int64[n].
        matches: The kinds that it counts, bool[k].
        margin: How many pods more than the smallest domain another one needs to refuse the pod.
        min_domains: With fewer domains than this, the smallest counts as empty.
    """

    domains: Int64Array
    included: BoolArray
    residents: Int64Array
    matches: BoolArray
    margin: int
    min_domains: int


class Movers:
    """The ``replicas`` that are on no kept node, in kinds that no filter can tell apart.

    ``packing`` holds only the pods that stay. Nodes are numbered with the kept ones first, and then those that leave,
    in their order.

    Attributes:
        replicas: The p pods, as they return.
        kind_of: The kind of each, int64[p].
        home: Its present node, int64[p]; -1 if it is pending.
        pods: A pod of each of the k kinds.
        requests: Theirs, including devices and volumes, int64[k, r].
        free: What the pods that stay leave of each node, int64[n, r].
        possible: The nodes that the filters may ever allow for a kind, bool[k, n].
        certain: Those that they allow unless other movers come first, apart from spread constraints, bool[k, n].
        conflicts: For each kind and topology key, the kinds that cannot share a domain with it.
        spreads: The hard spread constraints of each kind.
    """

    def __init__(self, cluster: SizedCluster, packing: Packing, replicas: Sequence[Replica]) -> None:
        self._packing = packing
        kept = NodeView(packing.table).objects
        self.kept = len(kept)
        self.nodes = [*kept, *map(cordoned, cluster.removal_order(kept))]
        numbers = {node.name: number for number, node in enumerate(self.nodes)}
        staying = [replica for replica in replicas if replica.node in packing.table.index]
        self.replicas = [replica.replaced() for replica in replicas if replica.node not in packing.table.index]
        kinds: dict[Hashable, int] = {}
        self.kind_of = np.array([kinds.setdefault(_kind(one), len(kinds)) for one in self.replicas], dtype=np.int64)
        self.home = np.array([numbers.get(replica.node or "", -1) for replica in self.replicas], dtype=np.int64)
        examples = [self.replicas[first] for first in np.unique(self.kind_of, return_index=True)[1].tolist()]
        self.pods = [replica.pod for replica in examples]
        self._counts = np.bincount(self.kind_of)
        self._domains: dict[str, Int64Array] = {}
        self._inclusions: dict[str, BoolArray] = {}
        self._kinds_in: defaultdict[str, list[int]] = defaultdict(list)
        for kind, pod in enumerate(self.pods):
            self._kinds_in[pod.namespace].append(kind)
        self.requests, self.free = _amounts(cluster, packing.objects, examples, staying, self.nodes)
        self.possible = np.zeros((len(self.pods), len(self.nodes)), dtype=np.bool_)
        self.certain = self.possible.copy()
        unsettled = _claims_that_move(self.replicas, staying)
        for kind, replica in enumerate(examples):
            self._filter(kind, follows_claim=any(claim.key in unsettled for claim in replica.claims))
        self.conflicts = self._conflicts()
        self.spreads = [list(self._spreads(pod)) for pod in self.pods]

    def domains(self, key: str) -> Int64Array:
        """Number the values of a label, int64[n]. A node without it is a domain of its own."""
        if key not in self._domains:
            numbers: dict[object, int] = {}
            values = (node.metadata.labels.get(key, number) for number, node in enumerate(self.nodes))
            self._domains[key] = np.array([numbers.setdefault(value, len(numbers)) for value in values], dtype=np.int64)
        return self._domains[key]

    def _filter(self, kind: int, *, follows_claim: bool) -> None:
        """Ask the policy's filters. Spread constraints and pod affinity may allow more nodes as other pods arrive."""
        pod = self.pods[kind]
        spec = pod.spec
        if any(_hard_spreads(pod)):
            spec = spec.replaced(topology_spread_constraints=())
            pod = PodView(pod.pod.replaced(spec=spec))
        rows = self._packing.feasible_rows(pod)
        self.certain[kind, rows] = not (follows_claim or self._follows_its_own(pod))
        if spec.affinity is not None and terms_of(pod).required:
            spec = spec.replaced(affinity=spec.affinity.replaced(pod_affinity=None))
            rows = self._packing.feasible_rows(PodView(pod.pod.replaced(spec=spec)))
        self.possible[kind, rows] = True

    def _follows_its_own(self, pod: PodView) -> bool:
        """Return whether the pod belongs to a group with affinity to itself whose first member may go anywhere."""
        terms = terms_of(pod).required
        if not terms or not all(term.matcher.matches(pod.labels) for term in terms):
            return False
        selector = PodSelector([term.matcher for term in terms], frozenset([pod.namespace]), terminating=True)
        if NodeView(self._packing.table).pods_matching(selector).any():
            return False
        return bool(self._counts[self._matching(selector)].sum() > 1)

    def _matching(self, selector: PodSelector) -> BoolArray:
        matches = np.zeros(len(self.pods), dtype=np.bool_)
        for namespace in self._kinds_in if selector.namespaces is None else selector.namespaces:
            for kind in self._kinds_in.get(namespace, ()):
                matches[kind] = selector.matches(namespace, self.pods[kind].labels, False)
        return matches

    def _conflicts(self) -> list[dict[str, set[int]]]:
        conflicts: list[dict[str, set[int]]] = [defaultdict(set) for _ in self.pods]
        by_port = defaultdict[tuple[str, int], set[int]](set)
        for kind, pod in enumerate(self.pods):
            for port in (*pod.host_ports, *pod.info.sidecar_ports):
                by_port[port.protocol, port.port].add(kind)
            for term in terms_of(pod).required_anti:
                namespaces = term.namespaces if term.namespace_selector is None else None
                for other in np.flatnonzero(self._matching(PodSelector([term.matcher], namespaces, terminating=True))):
                    conflicts[kind][term.topology_key].add(int(other))
                    conflicts[other][term.topology_key].add(kind)
        for kinds in by_port.values():
            for kind in kinds:
                conflicts[kind][HOSTNAME_LABEL] |= kinds
        return conflicts

    def _spreads(self, pod: PodView) -> Iterator[Spread]:
        for rule in _hard_spreads(pod):
            values = {key: pod.labels[key] for key in rule.match_label_keys if key in pod.labels}
            matcher = LabelSelectorMatcher(rule.label_selector).with_labels(values)
            selector = PodSelector([matcher], frozenset(() if matcher.empty else [pod.namespace]), terminating=False)
            residents = np.zeros(len(self.nodes), dtype=np.int64)
            residents[: self.kept] = NodeView(self._packing.table).pods_matching(selector)
            margin = (rule.max_skew or 1) + (not matcher.matches(pod.labels))
            domains = self.domains(rule.topology_key or "")
            included = self._included(pod, rule)
            yield Spread(domains, included, residents, self._matching(selector), margin, rule.min_domains or 1)

    def _included(self, pod: PodView, rule: TopologySpreadConstraint) -> BoolArray:
        keys = sorted(other.topology_key or "" for other in _hard_spreads(pod))
        tests: list[Callable[[Node], bool]] = [lambda node: all(key in node.metadata.labels for key in keys)]
        identity: list[object] = [keys]
        if rule.node_affinity_policy != "Ignore":
            tests.append(pod.spec.selects)
            identity += [pod.spec.node_selector, pod.spec.required_nodes]
        if rule.node_taints_policy == "Honor":
            tests.append(
                lambda node: not find_untolerated(node.spec.taints, pod.tolerations, (NO_SCHEDULE, NO_EXECUTE))
            )
            identity.append(pod.tolerations)
        key = repr(identity)
        if key not in self._inclusions:
            self._inclusions[key] = np.array([all(test(node) for test in tests) for node in self.nodes])
        return self._inclusions[key]


def _kind(replica: Replica) -> Hashable:
    """Tell pods apart. Those without a node are kinds of their own, since they need no guarantee."""
    pod = replica.pod
    return replica.workload, pod.info, pod.namespace, pod.label_key, replica.node is None


def _hard_spreads(pod: PodView) -> list[TopologySpreadConstraint]:
    return [rule for rule in pod.spec.topology_spread_constraints if rule.when_unsatisfiable == "DoNotSchedule"]


def _claims_that_move(movers: Sequence[Replica], staying: Sequence[Replica]) -> set[str]:
    """Collect the device claims that several pods share, and that the first of them would take along."""
    users = Counter(claim.key for replica in movers for claim in replica.claims)
    held = {claim.key for replica in staying for claim in replica.claims}
    return {key for key, count in users.items() if count > 1} - held


def _amounts(
    cluster: SizedCluster, objects: Listers, kinds: Sequence[Replica], staying: Sequence[Replica], nodes: Sequence[Node]
) -> tuple[Int64Array, Int64Array]:
    """Return what each kind requests and what each node has free, for the resources that some kind requests."""
    requests = [replica.requests | _volumes(replica.pod, objects) for replica in kinds]
    resources = sorted({name for request in requests for name in request})
    free = {node.name: cluster.free(node) for node in nodes}
    for csi_node in objects.list(CSINode):
        for driver in csi_node.spec.drivers:
            if csi_node.name in free and driver.allocatable is not None:
                free[csi_node.name][f"{_VOLUMES}{driver.name}"] = driver.allocatable.count or 0
    for replica in staying:
        free[replica.node or ""].subtract(replica.requests | _volumes(replica.pod, objects))
    return (
        np.array([[request.get(name, 0) for name in resources] for request in requests], dtype=np.int64),
        np.array([[amounts[name] for name in resources] for amounts in free.values()], dtype=np.int64),
    )


def _volumes(pod: PodView, objects: Listers) -> Counter[str]:
    """Count a pod's volumes by their CSI driver, which may limit those of a node."""
    counts: Counter[str] = Counter()
    for source in filter(None, (volume.persistent_volume_claim for volume in pod.info.volumes)):
        claim = objects.get(PersistentVolumeClaim, pod.namespace, source.claim_name or "")
        volume = None if claim is None else objects.get(PersistentVolume, "", claim.spec.volume_name or "")
        if volume is not None and volume.spec.csi is not None:
            counts[f"{_VOLUMES}{volume.spec.csi.driver}"] += 1
    return counts
