"""Build the states of the nodes in the series, and add them to a history.

Sizes and taints come from the series. Labels come from the snapshot, or from ``gone_nodes`` if it lacks the node.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from ksched.objects import Node, Quantity
from ksched.objects.protection import KARPENTER_TAINT, REMOVAL_TAINTS
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, HOSTNAME_LABEL, INSTANCE_TYPE_LABEL, NODE_POOL_LABEL
from ksched.traces.kubernetes.node_history import NodeHistory
from ksched.traces.kubernetes.reduction import Json, at
from ksched.traces.pools import is_passing_taint, lasting_taints
from ksched.traces.prometheus.coverage import Coverage
from ksched.traces.prometheus.gone_nodes import GoneNodes, Machine, Size
from ksched.traces.prometheus.label_evidence import PodSelectors, Selector
from ksched.traces.prometheus.losses import NodeGuesses
from ksched.traces.prometheus.names import Names
from ksched.traces.prometheus.node_series import TAINTS, NodeSeries, Period, SeenNode, Taint
from ksched.traces.replaying.nodes import CORDON_TAINT


class NodeManifests:
    """Joins the nodes of ``series`` with a snapshot, and notes what it had to guess in ``guesses``."""

    def __init__(self, series: NodeSeries, snapshot: Sequence[Json], names: Names, coverage: Coverage) -> None:
        self.guesses = NodeGuesses()
        self._series = series
        self._names = names
        self._coverage = coverage
        nodes = {manifest["metadata"]["name"]: manifest for manifest in snapshot if manifest["kind"] == "Node"}
        self._snapshot = dict(sorted(nodes.items()))
        self._gone = GoneNodes([_machine(manifest) for manifest in self._snapshot.values()])
        self._pod_selectors = PodSelectors(snapshot)
        self._selectors: defaultdict[str, dict[Selector, None]] = defaultdict(dict)
        self._evictions: defaultdict[str, list[float]] = defaultdict(list)
        self._removal_keys = {taint.key for node in series.nodes.values() for taint in node.taints} & {*REMOVAL_TAINTS}

    def lasting_taints(self, name: str) -> list[Taint]:
        """List the taints that describe a node's purpose, and not its state."""
        if TAINTS not in self._series.metrics and name in self._snapshot:
            return _lasting_taints(self._snapshot[name])
        node = self._series.nodes.get(name)
        if node is None or not node.lives:
            return []
        kept = (taint for taint, periods in node.taints.items() if periods[-1].last >= node.lives[-1].last)
        return sorted(taint for taint in kept if not is_passing_taint({"key": taint.key}))

    def note_pod(self, name: str, pod: Json, last_seen: float) -> None:
        """Note that a node had the labels that a pod on it requires."""
        if name not in self._snapshot:
            self._selectors[name] |= dict.fromkeys(self._pod_selectors.of(pod, last_seen))

    def note_drain(self, name: str, time: float) -> None:
        """Note that a drain had begun to evict a node's pods."""
        self._evictions[name].append(time)

    def add_to(self, history: NodeHistory) -> None:
        """Add all nodes. If the series have none, those of the snapshot exist throughout."""
        seen = {name: node for name, node in sorted(self._series.nodes.items()) if node.lives}
        if not seen:
            whole = Period(self._coverage.begin, self._coverage.end)
            seen = {name: SeenNode(lives=[whole]) for name in self._snapshot}
        for name, node in seen.items():
            manifest = self._manifest(name, node)
            if manifest is not None:
                for life in node.lives:
                    self._add_life(history, manifest, node, life)
                self._weigh(manifest, node)

    def _manifest(self, name: str, node: SeenNode) -> Json | None:
        """Build a node with the taints that it always had. Return None if its size is unknown."""
        known = self._snapshot.get(name)
        allocatable = self._names.quantities(node.allocatable) or _allocatable(known)
        allocatable = allocatable or self._names.quantities(node.capacity)
        if not allocatable:
            return None
        labels = self._names.labels(node.labels.items()) | node.known_labels
        example = known
        if known is None:
            labels, example = self._complete(name, Size.of(allocatable), labels)
        else:
            labels |= at(known, "metadata.labels") or {}
        labels.setdefault(HOSTNAME_LABEL, name)
        taints = _lasting_taints(example) if example is not None and TAINTS not in self._series.metrics else []
        # A resource that the exporter does not report, such as the disk, keeps the example's amount.
        status = {**(at(known, "status") or {}), "allocatable": _allocatable(example) | allocatable}
        if node.kubelet_version:
            status["nodeInfo"] = {"kubeletVersion": node.kubelet_version}
        metadata = {"name": name, "labels": labels, "annotations": at(known, "metadata.annotations")}
        return {"kind": "Node", "metadata": metadata, "spec": _spec(taints), "status": status}

    def _complete(self, name: str, size: Size, labels: Mapping[str, str]) -> tuple[dict[str, str], Json | None]:
        """Return all labels of a node that is gone, and a node of its size and purpose."""
        taints = tuple(self.lasting_taints(name)) if TAINTS in self._series.metrics else None
        absent = sorted(self._series.nodes[name].absent_labels)
        completion = self._gone.complete(Machine(name, size, labels, taints), self._selectors[name], absent)
        if INSTANCE_TYPE_LABEL not in completion.labels:
            self.guesses.without_type.append(name)
        elif INSTANCE_TYPE_LABEL in completion.uncertain:
            self.guesses.of_type.append(name)
        if CAPACITY_TYPE_LABEL in completion.labels and CAPACITY_TYPE_LABEL in completion.uncertain:
            self.guesses.of_capacity_type.append(name)
        if completion.twin is None:
            self.guesses.unmatched.append(name)
            return completion.labels, None
        self.guesses.copied.append(name)
        return completion.labels, self._snapshot[completion.twin]

    def _weigh(self, manifest: Json, node: SeenNode) -> None:
        cpu_milli = Quantity.parse(_allocatable(manifest).get("cpu", "0")).milli_value()
        seconds = sum(life.last - life.first + self._coverage.interval_s for life in node.lives)
        self.guesses.capacity[manifest["metadata"]["name"]] = cpu_milli * seconds
        self.guesses.has_types |= INSTANCE_TYPE_LABEL in manifest["metadata"]["labels"]

    def _add_life(self, history: NodeHistory, manifest: Json, node: SeenNode, life: Period) -> None:
        coverage = self._coverage
        previous = max((other.last for other in node.lives if other < life), default=-math.inf)
        joined = max((created for created in node.creations if previous < created <= life.first), default=None)
        if joined is None and not coverage.is_first(life.first):
            joined = life.first - coverage.interval_s / 2
        if joined is not None and joined <= coverage.begin:
            joined = None
        changes = list(self._taint_changes(node, life))
        if removal := self._unseen_removal(manifest, node, life):
            last_change, taints = changes[-1]
            changes.append((max(removal[0], last_change or life.first), [*taints, removal[1]]))
        for time, taints in changes:
            spec = _spec(taints)
            spec["taints"] += manifest["spec"]["taints"]
            if time is None:
                history.update(joined or coverage.begin, {**manifest, "spec": spec}, joined=joined)
            else:
                history.update(time, {**manifest, "spec": spec})
        if not coverage.is_last(life.last):
            # The pods that vanished with it end half an interval earlier. Only pods that outlast a node prove a crash.
            history.delete(min(life.last + coverage.interval_s, coverage.end), manifest["metadata"]["name"])

    def _unseen_removal(self, manifest: Json, node: SeenNode, life: Period) -> tuple[float, Taint] | None:
        """Return when and how an autoscaler closed a node, if its drain was inferred and no scrape shows that."""
        closures = node.periods_of([CORDON_TAINT, *REMOVAL_TAINTS])
        ends = [period.last + self._coverage.interval_s for period in closures if period.first <= life.last]
        reopened = max([life.first, *ends])
        if self._coverage.is_last(life.last) or reopened > life.last:
            return None
        times = [time for time in self._evictions[manifest["metadata"]["name"]] if reopened <= time <= life.last]
        key = min(self._removal_keys, default=None)
        if NODE_POOL_LABEL in manifest["metadata"]["labels"]:
            key = KARPENTER_TAINT
        if not times or key is None:
            return None
        return min(times), Taint(key, "", "NoSchedule")

    def _taint_changes(self, node: SeenNode, life: Period) -> Iterator[tuple[float | None, list[Taint]]]:
        """Yield the taints in a node's first scrape, without a time, and those after each change."""
        half = self._coverage.interval_s / 2
        periods = [(taint, period) for taint, own in sorted(node.taints.items()) for period in own]
        bounds = {time for _, period in periods for time in (period.first - half, period.last + half)}
        for time in (None, *sorted(time for time in bounds if life.first < time < life.last)):
            moment = time or life.first
            yield time, [taint for taint, period in periods if period.first - half <= moment < period.last + half]


def _allocatable(node: Json | None) -> dict[str, str]:
    return dict(at(node, "status.allocatable") or at(node, "status.capacity") or {})


def _machine(node: Json) -> Machine:
    labels = at(node, "metadata.labels") or {}
    return Machine(node["metadata"]["name"], Size.of(_allocatable(node)), labels, tuple(_lasting_taints(node)))


def _lasting_taints(node: Json) -> list[Taint]:
    taints = lasting_taints(Node.model_validate({"metadata": {}, "spec": node.get("spec") or {}}))
    return sorted(Taint(taint.key or "", taint.value or "", taint.effect or "") for taint in taints)


def _spec(taints: Sequence[Taint]) -> Json:
    """Write the ``spec`` of a node. It has one taint for each key and effect."""
    unique = {(taint.key, taint.effect): taint for taint in taints}
    written = [{name: text for name, text in taint._asdict().items() if text} for taint in unique.values()]
    return {"taints": written, "unschedulable": any(taint.key == CORDON_TAINT for taint in taints)}
