"""The capacity model of job plans: resource requests, GPU devices, node selectors and taints."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from ksched.framework.jobs.node_limits import Labels, has_labels
from ksched.framework.jobs.packing import (
    GAVE_UP,
    Devices,
    GangPods,
    Packing,
    Place,
    Turn,
    count_fitting,
    count_places,
    fullest_devices,
    largest_first,
    pack,
    pack_in_turn,
    tightest_nodes,
)
from ksched.objects import PODS, Node, PodSpec, find_untolerated
from ksched.objects.gpu import GPU_MILLI, GPU_RESOURCES, WHOLE_GPU_RESOURCES, means_whole_gpus
from ksched.objects.wellknown import MAX_PER_NODE_LABEL, ONE_PER_NODE_LABEL
from ksched.tables import NODE, WHOLE, Memo, NodeTable, NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array
from ksched.tables.unknown_names import note, note_unshown_request

if TYPE_CHECKING:
    from ksched.framework.configure.profile import Profile

CLAIMED_GPUS = "claimed GPUs"
"""A pseudo-resource, in thousandths, for GPUs that are claimed instead of requested."""
GPUS_PER_UNIT = {GPU_MILLI: 1 / WHOLE, CLAIMED_GPUS: 1 / WHOLE} | dict.fromkeys(WHOLE_GPU_RESOURCES, 1.0)
MANY = 1 << 31
_CORDON = "node.kubernetes.io/unschedulable"
_Constraints = tuple[str, Labels]
"""The node constraints of a pod's spec as text, and the node labels that a job policy requires."""
DeviceChoices = dict[int, list[Devices]]
"""By a node's row, the GPU devices for the first pod of a job that lands there, for the second, and so on."""


def count_on_devices(pod: PodView, nodes: NodeView) -> Int64Array:
    """Return how many such pods the free GPU devices of each node can hold, int64[nodes]."""
    assert pod.gpu is not None
    if pod.gpu.milli < WHOLE:
        return np.asarray((np.maximum(nodes.devices.free, 0) // pod.gpu.milli).sum(axis=1))
    return nodes.devices.wholly_free // pod.gpu.count


class Placement(NamedTuple):
    """The node row and the shape of each of some pods. The row is -1 if the node has been removed."""

    rows: list[int]
    shapes: list[int]

    @property
    def devices(self) -> Sequence[Devices]:
        """The GPU devices of each pod; empty unless pods share GPUs."""
        return ()


class OnDevices(Placement):
    """A placement in a cluster whose pods share GPUs. It still unpacks into rows and shapes."""

    devices: Sequence[Devices] = ()

    def __new__(cls, rows: list[int], shapes: list[int], devices: Sequence[Devices]) -> OnDevices:
        placement = super().__new__(cls, rows, shapes)
        placement.devices = devices
        return placement

    def __getnewargs__(self) -> tuple[object, ...]:
        return self.rows, self.shapes, self.devices

    @classmethod
    def joined(cls, placements: Iterable[Placement]) -> OnDevices:
        """Concatenate placements."""
        devices: list[Devices] = []
        joined = cls([], [], devices)
        for placement in placements:
            joined.rows.extend(placement.rows)
            joined.shapes.extend(placement.shapes)
            devices.extend(placement.devices)
        return joined


NOWHERE = Placement([], [])


def node_limit(pod: PodView) -> int:
    """Return how many pods of a pod's job may share a node; 0 if there is no limit."""
    labels = pod.plain_labels
    if ONE_PER_NODE_LABEL not in labels:
        return 0
    written = labels.get(MAX_PER_NODE_LABEL, "")
    return max(int(written), 1) if written.isdecimal() else 1


def needs_other_filters(pod: PodView) -> bool:
    """Return whether a pod has host ports, volumes, claims or rules about other pods."""
    info = pod.info
    has_rules = info.pod_affinity or info.spec.topology_spread_constraints
    return bool(has_rules or pod.host_ports or info.volumes or info.spec.resource_claims)


def devices_by_node(pods: Placement) -> DeviceChoices:
    """List the devices of the pods that have some, by their node's row."""
    choices: DeviceChoices = {}
    for node, devices in zip(pods.rows, pods.devices, strict=False):
        if devices:
            choices.setdefault(node, []).append(devices)
    return choices


class CapacityModel:
    """Fits pods by *shape*: a number that pods with equal requests and node constraints share."""

    def __init__(self, table: NodeTable, profile: Profile) -> None:
        self._table = table
        self.show_pods: Callable[[], None] | None = None
        """Set by a replay that puts pods into the node table only when somebody reads it."""
        self.covers_filters = True
        """Whether no filter can reject a pod on a node that has the capacity for it."""
        self.resources: tuple[str, ...] = (PODS,)
        self.requests: Int64Array = np.zeros((16, 1), dtype=np.int64)
        """By shape, int64[shapes, resources]."""
        self.gpus: Int64Array = np.zeros((16, 2), dtype=np.int64)  # by shape: milli of each device, and devices
        self.examples: list[PodView] = []
        """By shape, a pod with its node constraints and GPUs."""
        self._templates: Memo[tuple[SpecInfo, int], tuple[str, PodView]] = Memo()
        self._filters = {enabled.plugin.name for enabled in profile.points["filter"]}
        fit = profile.args.get("NodeResourcesFit", {})
        self._ignored = {*(fit.get("ignoredResources") or ()), *(fit.get("ignoredResourceGroups") or ())}
        self._by_limit: defaultdict[int, Memo[SpecInfo, int]] = defaultdict(Memo)
        self.apart: dict[int, int] = {}
        """The most pods of a job per node, for the shapes that have such a limit."""
        self._places_needed: Memo[tuple[int, ...], list[tuple[int, int]]] = Memo()
        self._numbers: dict[Hashable, int] = {}
        self._constraints: list[_Constraints] = []
        self._eligible: dict[_Constraints, tuple[int, int, BoolArray]] = {}
        self._exclusions: dict[_Constraints, tuple[tuple[int, int], str]] = {}
        self._kinds: set[Hashable] = set()
        """The node constraints and GPU requests that shapes have."""
        self.means: set[int] = set()
        """The shapes that are the mean of different pods."""
        self.shares_gpus = False
        self.required_labels: dict[str, Labels] = {}
        """The labels that a job policy requires of a pod's node, by uid."""

    @property
    def table(self) -> NodeTable:
        """The scheduler's node table."""
        if self.show_pods is not None:
            self.show_pods()
        return self._table

    def shape_of(self, pod: PodView, *, with_labels: bool = True) -> int:
        """Return a pod's shape, by default ``with_labels`` that a job policy requires of its node."""
        labels = self.required_labels.get(pod.uid, ()) if with_labels else ()
        limit = node_limit(pod) if "OnePodPerNode" in self._filters else 0
        by_spec = self._by_limit[limit]
        if labels:
            return self._read_shape(pod, labels, limit)
        shape = by_spec.get(pod.info)
        if shape is None:
            shape = self._read_shape(pod, labels, limit)
            by_spec[pod.info] = shape
        return shape

    def _read_shape(self, pod: PodView, labels: Labels, limit: int) -> int:
        nodes = NodeView(self.table)
        requests = {PODS: 1}
        for name, amount in pod.requests.items():
            group = name.partition("/")[0]
            if nodes.served(name):
                self.covers_filters = False
            elif amount and self._ignored.isdisjoint((name, group)):
                requests[name] = amount
        if pod.gpu is not None and pod.info.has_claimed_gpus:
            # Claims hold the devices, so a plan counts only their sum.
            if any(claim.resource_claim_name for claim in pod.spec.resource_claims):
                note_unshown_request("a job's GPUs leave out a ResourceClaim that it names, since pods may share it")
            else:
                requests[CLAIMED_GPUS] = pod.gpu.total_milli
        elif pod.gpu is not None:
            self.shares_gpus |= pod.gpu.milli < WHOLE
            if pod.requests.keys().isdisjoint(GPU_RESOURCES):
                requests[CLAIMED_GPUS] = pod.gpu.total_milli
        selection, example = self._read_template(pod, limit)
        key = (*requests.items(), selection, labels, limit)
        return self._number(key, requests, (selection, labels), example)

    def _read_template(self, pod: PodView, limit: int) -> tuple[str, PodView]:
        """Return a key of the pod's node constraints, and a pod that differs from it at most in its amounts."""
        key = pod.info.template or pod.info, limit
        if key not in self._templates:
            spec = pod.info.spec
            if needs_other_filters(pod):
                self.covers_filters = False
            selection = repr((spec.node_selector, spec.affinity and spec.affinity.node_affinity, spec.tolerations))
            self._templates[key] = selection, pod
        return self._templates[key]

    def shapes_of(self, pods: list[PodView]) -> list[int]:
        """Return :meth:`shape_of` for the pods of a job, which mostly differ in nothing that it reads."""
        first = pods[0]
        shape = self.shape_of(pods[0])
        if len(pods) == 1:
            return [shape]
        if self.required_labels:
            return list(map(self.shape_of, pods))
        info = first.info
        labels = first.plain_labels if "OnePodPerNode" in self._filters else None
        return [
            shape if pod.info is info and (labels is None or pod.plain_labels is labels) else self.shape_of(pod)
            for pod in pods
        ]

    def mean_shape(self, shapes: list[int]) -> int:
        """Return a shape with the mean request of a job's pods."""
        first = shapes[0]
        if shapes.count(first) == len(shapes):
            return first
        mean = dict(zip(self.resources, (self.requests[shapes].sum(axis=0) // len(shapes)).tolist(), strict=True))
        shape = self._number(tuple(Counter(shapes).items()), mean, self._constraints[first], self.examples[first])
        self.means.add(shape)
        return shape

    def _number(self, key: Hashable, requests: Mapping[str, int], constraints: _Constraints, pod: PodView) -> int:
        shape = self._numbers.setdefault(key, len(self._numbers))
        if shape == len(self.examples):
            added = tuple(name for name in requests if name not in self.resources)
            if added or shape == len(self.requests):
                self.resources += added
                self.requests = np.pad(self.requests, ((0, shape), (0, len(added))))
                self.gpus = np.pad(self.gpus, ((0, shape), (0, 0)))
            if ONE_PER_NODE_LABEL in pod.plain_labels and "OnePodPerNode" in self._filters:
                self.apart[shape] = node_limit(pod)
            self._kinds.add((constraints, repr(pod.gpu)))
            if pod.gpu is not None and not pod.info.has_claimed_gpus:
                self.gpus[shape] = (pod.gpu.milli, pod.gpu.count)
            self.requests[shape] = [requests.get(name, 0) for name in self.resources]
            self.examples.append(pod)
            self._constraints.append(constraints)
        return shape

    def gpus_of(self, shapes: Int64Array) -> FloatArray:
        """Return the GPUs of a pod of each shape, however they are requested."""
        per_unit = np.array([GPUS_PER_UNIT.get(name, 0.0) for name in self.resources])
        return np.asarray(self.requests[shapes] @ per_unit)

    def request_of(self, shapes: Int64Array, resource: str) -> Int64Array:
        """Return the request that a policy reads as ``resource`` for a pod of each shape."""
        if resource in self.resources:
            return np.asarray(self.requests[shapes, self.resources.index(resource)])
        note("resource", resource)
        if means_whole_gpus(resource, self.resources):
            return np.ceil(self.gpus_of(shapes)).astype(np.int64)
        return np.zeros(len(shapes), dtype=np.int64)

    def free(self, *, empty: bool = False, rows: list[int] | None = None) -> Int64Array:
        """Return the free amounts now or in an ``empty`` cluster, int64[resources, nodes]."""
        nodes = NodeView(self.table, rows)
        if CLAIMED_GPUS not in self.resources:
            return np.array(nodes.room_for(self.resources, empty=True)) if empty else nodes.room_for(self.resources)
        gpus = nodes.devices.capacity if empty else nodes.devices.milli_free
        requested = tuple(name for name in self.resources if name != CLAIMED_GPUS)
        return np.insert(nodes.room_for(requested, empty=empty), self.resources.index(CLAIMED_GPUS), gpus, axis=0)

    def free_with_devices(self, *, empty: bool = False, rows: list[int] | None = None) -> Int64Array:
        """Return :meth:`free`, followed by a row for each GPU device if pods share GPUs."""
        free = self.free(empty=empty, rows=rows)
        if not self.shares_gpus:
            return free
        devices = NodeView(self.table, rows).devices.free.T
        return np.vstack([free, np.where(devices < 0, devices, WHOLE) if empty else devices])

    @staticmethod
    def totals(free: Int64Array) -> Int64Array:
        """Add up the ``free`` amounts of the nodes that are not overcommitted, int64[resources]."""
        usable = np.maximum(free, 0)
        totals: Int64Array = usable[:, 0] if usable.shape[1] == 1 else np.add.reduce(usable, 1)
        return totals

    def placement(self, nodes: Sequence[str], shapes: list[int], devices: Sequence[Devices] = ()) -> Placement:
        """Look up the rows of named nodes. ``devices`` are those of the first pods."""
        index = self.table.index
        rows = [index.get(name, -1) for name in nodes]
        if not self.shares_gpus:
            return Placement(rows, shapes)
        return OnDevices(rows, shapes, [*devices, *[()] * (len(rows) - len(devices))])

    def devices_for(self, shapes: list[int], free: list[int]) -> list[Devices]:
        """Choose the devices of some pods on one node, where so much of each is ``free``. A pod may find none."""
        left = list(free)
        chosen = [self.take_devices(shape, left) for shape in shapes]
        if list(map(len, chosen)) == self.gpus[shapes, 1].tolist():
            return chosen
        # Only their GPUs are in question, so each pod asks for one slot of a node that has enough.
        count = len(shapes)
        ones = np.ones((count, 1), dtype=np.int64)
        pods = GangPods(ones, self.gpus[shapes], ones[:, 0], ones)
        places = pack(pods, count, np.array([[count, *free]]).T, np.array([count])).places
        return chosen if places is None else [devices for ((_, devices),) in places]

    def take_devices(self, shape: int, free: list[int], chosen: Devices = ()) -> Devices:
        """Subtract a pod from a node's ``free`` devices: the ``chosen`` ones, or else the fullest that fit, if any."""
        milli, count = self.gpus[shape].tolist()
        chosen = chosen or fullest_devices(free, milli, count)
        for device in chosen:
            free[device] -= milli
        return chosen

    def on_devices(self, pods: Placement, free: Mapping[int, list[int]], given: Sequence[Devices] = ()) -> OnDevices:
        """Give pods devices, of which so much is ``free`` on each node. Some have been ``given`` theirs."""
        devices = [*given, *[()] * (len(pods.rows) - len(given))]
        open_pods: defaultdict[int, list[int]] = defaultdict(list)
        for pod, (node, shape) in enumerate(zip(*pods, strict=True)):
            if node in free and devices[pod]:
                self.take_devices(shape, free[node], devices[pod])
            elif node in free and self.gpus.item(shape, 1):
                open_pods[node].append(pod)
        for node, members in open_pods.items():
            chosen = self.devices_for([pods.shapes[pod] for pod in members], free[node])
            for pod, own in zip(members, chosen, strict=True):
                devices[pod] = own
        return OnDevices(pods.rows, pods.shapes, devices)

    def place_in(self, free: Int64Array, rows: list[int], shapes: list[int]) -> Placement:
        """Return the placement of pods on nodes on which they fit ``free``, with their devices if pods share GPUs."""
        if not self.shares_gpus:
            return Placement(rows, shapes)
        devices = {node: free[len(self.resources) :, node].tolist() for node in set(rows)}
        return self.on_devices(Placement(rows, shapes), devices)

    def add(self, free: Int64Array, placement: Placement, sign: int = 1) -> None:
        """Add what placed pods hold to ``free``, with or without devices, or subtract it."""
        resources = len(self.resources)
        if len(placement.rows) == 1 and placement.rows[0] >= 0:
            free[:resources, placement.rows[0]] += sign * self.requests[placement.shapes[0]]
        elif placement.rows and self.table.n:
            rows = np.array(placement.rows)
            np.add.at(free[:resources].T, rows, self.requests[placement.shapes] * (sign * (rows >= 0))[:, None])
        if len(free) <= resources:  # it has no rows for devices
            return
        for node, shape, devices in zip(*placement, placement.devices, strict=False):
            if node < 0:
                continue
            for device in devices:
                free[resources + device, node] += sign * self.gpus.item(shape, 0)

    def eligible(self, shape: int) -> BoolArray:
        """Return the nodes whose labels and taints admit a shape, bool[nodes]."""
        table = self._table
        key = self._constraints[shape]
        log = table.logs[NODE]
        known = self._eligible.get(key)
        if known is not None and known[0] == table.structure:
            _, position, mask = known
            if position == log.position:
                return mask
            touched = log.touched(position)
        else:
            mask = np.zeros(table.n, dtype=np.bool_)
            touched = None
        rows = range(table.n) if touched is None else touched
        _, labels = key
        for row in rows:
            node = table.nodes[row]
            mask[row] = has_labels(node, labels) and self._exclusion(node, self.examples[shape].info.spec) is None
        self._eligible[key] = (table.structure, log.position, mask)
        return mask

    def suitable(self, shape: int) -> BoolArray:
        """Return the eligible nodes on which a pod of a shape would fit if they were empty, bool[nodes]."""
        return self.eligible(shape) & (count_fitting(self.free(empty=True), self.requests[shape]) > 0)

    def _exclusion(self, node: Node, spec: PodSpec) -> str | None:
        """Return what keeps a pod off a node whatever is free there, as the predicate of a sentence about nodes."""
        if "NodeAffinity" in self._filters and not spec.selects(node):
            return "did not match its node selector or affinity"
        is_cordoned = node.spec.unschedulable and all(t.key and t.key != _CORDON for t in spec.tolerations)
        if "NodeUnschedulable" in self._filters and is_cordoned:
            return "were cordoned"
        taint = find_untolerated(node.spec.taints, spec.tolerations, ("NoSchedule", "NoExecute"))
        if "TaintToleration" in self._filters and taint is not None:
            return f"had the untolerated taint {taint.key}{f'={taint.value}' if taint.value else ''}:{taint.effect}"
        return None

    def exclusions(self, shape: int, labels: Labels = ()) -> str:
        """Explain which nodes a shape may not use if it also needs ``labels``; "" if it may use all."""
        table = self.table
        spec = self.examples[shape].info.spec
        selection, own_labels = self._constraints[shape]
        labels = labels or own_labels
        key = (selection, labels)
        version = (table.structure, table.logs[NODE].position)
        if key not in self._exclusions or self._exclusions[key][0] != version:
            labelled = [node for node in table.nodes if has_labels(node, labels)]
            counts = Counter(filter(None, (self._exclusion(node, spec) for node in labelled)))
            ordered = sorted(counts.items(), key=lambda item: (-item[1], item[0]))
            if others := len(table.nodes) - len(labelled):
                wanted = ", ".join(map("=".join, labels))
                ordered.append((f"lacked the labels {wanted} of its flavor or policy", others))
            self._exclusions[key] = (version, ", ".join(f"{number} node(s) {text}" for text, number in ordered))
        return self._exclusions[key][1]

    def room(self, shape: int, free: Int64Array) -> Int64Array:
        """Count the pods of a shape that fit on each node, and on its devices if ``free`` has them."""
        return np.minimum(count_places(free, self.requests[shape], self.gpus[shape]), self.most(shape))

    def most(self, shape: int, limits: Int64Array | None = None) -> Int64Array:
        """Return how many pods of a shape each node may take within ``limits``, whatever is free there."""
        most = self.eligible(shape) * self.apart.get(shape, MANY)
        return most if limits is None else np.minimum(most, np.maximum(limits, 0))

    def is_pooled(self, free: Int64Array, totals: Int64Array) -> bool:
        """Return whether the ``totals`` of ``free`` alone tell what fits, now and after any pods have ended.

        That holds for one node that all pods may share, and for pods of one shape that leave no fragments.
        """
        if len(self._kinds) != 1 or self.shares_gpus or self.apart or self.means or free.min(initial=0) < 0:
            return False
        if not self.eligible(0).all() or (self.table.n != 1 and len(self.examples) > 1):
            return False
        request = self.requests[0]
        return self.table.n == 1 or bool(count_fitting(free, request).sum() == count_fitting(totals[:, None], request))

    def fit(
        self, shapes: list[int], free: Int64Array, limits: Int64Array | None = None, least: int | None = None
    ) -> list[int]:
        """Assign nodes to as many of the first pods as fit, tightest nodes first and within ``limits``.

        Other arrangements are searched for the first ``least`` pods, by default all.
        """
        if not shapes:
            return []
        if shapes.count(shapes[0]) == len(shapes):
            return tightest_nodes(self.room(shapes[0], free), limits, len(shapes))
        limits = self._shared_limits(shapes, limits)
        places = _in_order(shapes, largest_first(self._gang(shapes), free.copy(), limits.copy()))

        # Optional pods may have taken the places of those before them.
        required = shapes[:least]
        if len(places) < len(required):
            packed = self.pack(required, len(required), free, limits).places
            if packed is None:
                return [node for node, _ in places]
            places = _in_order(required, packed)

        rows = [node for node, _ in places]
        left = free.copy()
        self.add(left, OnDevices(rows, shapes[: len(rows)], [devices for _, devices in places]), -1)
        unused = limits - np.bincount(np.array(rows, dtype=np.intp), minlength=len(limits))
        for shape in shapes[len(rows) :]:
            (taken,) = largest_first(self._gang([shape]), left, unused)
            if not taken:
                break
            rows.append(taken[0][0])
        return rows

    def pack(self, shapes: list[int], least: int, free: Int64Array, limits: Int64Array | None = None) -> Packing:
        """Search for the places of any ``least`` of some pods. They are by shape, in the order of the first pods."""
        return pack(self._gang(shapes), least, free, self._shared_limits(shapes, limits))

    def turn(self, shapes: list[int], free: Int64Array, limits: Int64Array | None = None) -> Turn:
        """Describe some pods that start when so much is ``free``, for :meth:`place_second`."""
        return Turn(self._gang(shapes), free, self._shared_limits(shapes, limits))

    def place_second(self, first: Turn, second: Turn, shapes: list[int]) -> Placement | None:
        """Search for places of the ``second`` gang, whose pods have these shapes, beside which the ``first`` fits."""
        packed = pack_in_turn(first, second).places
        if packed is None:
            return None
        places = _in_order(shapes, packed)
        return OnDevices([node for node, _ in places], shapes, [devices for _, devices in places])

    def _gang(self, shapes: list[int]) -> GangPods:
        counts = Counter(shapes)
        distinct = list(counts)
        most = np.array([self.most(shape) for shape in distinct])
        return GangPods(self.requests[distinct], self.gpus[distinct], np.array(list(counts.values())), most)

    def quorum_first(self, shapes: list[int], least: int, domains: Sequence[BoolArray | None]) -> list[int]:
        """Order the positions of a gang's pods so that an empty domain holds the first ``least``, if one holds any."""
        empty = self.free_with_devices(empty=True)
        order = list(range(len(shapes)))
        options = [None if domain is None else domain * least for domain in domains]
        if any(len(self.fit(shapes[:least], empty, limits)) == least for limits in options):
            return order
        packings = (self.pack(shapes, least, empty, limits).places for limits in options)
        members = []
        for shape, places in zip(dict.fromkeys(shapes), next(filter(None, packings), ()), strict=False):
            members += [at for at in order if shapes[at] == shape][: len(places)]
        return list(dict.fromkeys(members + order))

    def _shared_limits(self, shapes: list[int], limits: Int64Array | None) -> Int64Array:
        """Return how many pods of a job each node may take, whatever their shapes."""
        most = self.apart[shapes[0]] if self.apart.keys() >= set(shapes) else MANY
        return np.full(self.table.n, most, dtype=np.int64) if limits is None else np.minimum(limits, most)

    def places_needed(self, shapes: list[int]) -> list[tuple[int, int]]:
        """List shapes with the number of such pods that must fit, or :meth:`fit` cannot place all of ``shapes``.

        The place of a pod could also hold a smaller one.
        """
        key = tuple(shapes)
        needed = self._places_needed.get(key)
        if needed is None:
            counts = Counter(shapes)
            needed = self._places_needed[key] = [
                (shape, sum(count for other, count in counts.items() if self._fits_in_place_of(shape, other)))
                for shape in counts
            ]
        return needed

    def _fits_in_place_of(self, shape: int, other: int) -> bool:
        if shape == other:
            return True
        has_same_nodes = self._constraints[shape] == self._constraints[other] and shape not in self.apart
        return has_same_nodes and bool((self.requests[shape] <= self.requests[other]).all())

    def shortage(
        self, shapes: list[int], free: Int64Array, limits: Int64Array | None = None, labels: Labels = ()
    ) -> str:
        """Explain why some pods do not fit. ``labels`` are those of the nodes that the ``limits`` allow."""
        if not self.table.n:
            return "there is no node"
        placed = len(self.fit(shapes, free, limits))
        if placed < len(shapes) and not self.pack(shapes, len(shapes), free, limits).is_impossible:
            return GAVE_UP
        shape = shapes[min(placed, len(shapes) - 1)]
        usable = self.eligible(shape)
        if limits is not None:
            usable = usable & (limits > 0)
        excluded = self.exclusions(shape, labels)
        if not usable.any():
            return f"no node is usable{excluded and ': '}{excluded}"
        short = [
            name
            for name, amounts, request in zip(self.resources, free[:, usable], self.requests[shape], strict=False)
            if request and (amounts.clip(0) // request).sum() < shapes.count(shape)
        ]
        text = f"{placed} of {len(shapes)} pods fit"
        if short:
            text += f" (Insufficient {', '.join(short)})"
        if excluded:
            text += f"; {excluded}"
        return text


def _in_order(shapes: list[int], places: list[list[Place]]) -> list[Place]:
    """Hand out the places of each shape to the pods, up to the first one that gets none."""
    by_shape = dict(zip(dict.fromkeys(shapes), map(list, places), strict=True))
    ordered = []
    for shape in shapes:
        if not by_shape[shape]:
            break
        ordered.append(by_shape[shape].pop())
    return ordered
