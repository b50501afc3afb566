"""Resolve the machines of a run: its node groups, their template nodes, and the autoscaler with its settings."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

import numpy as np

from ksched.common.nouns import did_you_mean, first_of
from ksched.common.times import EPOCH
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.features.autoscaling.karpenter.catalogue import Catalogue
from ksched.features.autoscaling.karpenter.instance_types import RecordedMachine
from ksched.features.autoscaling.karpenter.node_pools import (
    ChosenPool,
    in_order,
    todays_pools,
    with_experiment,
    with_other_groups,
    with_policy,
)
from ksched.features.autoscaling.karpenter.reservations import Reservation, reservations
from ksched.features.autoscaling.karpenter.supply import AddedGroup, Supply
from ksched.features.autoscaling.options import AutoscalingOptions, NodeGroup
from ksched.features.autoscaling.recorded import UNBOUNDED, recorded_groups, recorded_scaler, with_variants
from ksched.objects.core.node import Node
from ksched.objects.manifests import parse
from ksched.objects.node_labels import BETA_LABELS, with_well_known_labels
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, NODE_POOL_LABEL, PRICE_ANNOTATION, ZONE_LABEL
from ksched.runs.feature import Setup
from ksched.runs.scaler_options.karpenter import KarpenterOptions, NodePool
from ksched.runs.scaler_options.settings import ScalerOptions, with_settings
from ksched.tables.node_view import annotated_price
from ksched.traces.kubernetes.recorded import is_cluster, recorded_node_pools
from ksched.traces.pools import NodePools, lasting_taints
from ksched.traces.price_table import PriceTable, capacity_type_of, price_table
from ksched.traces.recorded.scaled_pools import ScaledPool, node_ages_us
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS, node_names, node_of_row
from ksched.traces.replaying.pod_metadata import label_text
from ksched.traces.times import first_submission

_MAX_NAMES = 4


class Fleet:
    """What the options of an experiment, its trace and its policy together make of the machines.

    Attributes:
        groups: The node groups.
        shapes: Their template nodes.
        scaler: The options of the autoscaler, if there is one.
        recorded: The pool of the trace behind each group that was derived from one.
        added: The groups of the offerings that NodePools have added.
        reservations: The supply of Karpenter's reserved machines.
        successors: For each recorded node, the machine that takes its place at the start.
        drifted: The groups whose nodes no longer suit their NodePool.
        former_pools: For these, the NodePool that launched their nodes, if the trace shows one.
        ages: The age (ns) with which a machine begins, if that counts towards its expiry.
        pool_rows: The rows of the table ``node_pools``.
        warnings: What the user may not expect.
    """

    def __init__(self, setup: Setup, options: AutoscalingOptions) -> None:
        self._setup = setup
        self._settings = setup.scheduler.autoscaler if setup.scheduler else {}
        self._policy = (setup.scheduler and setup.scheduler.profiles[0].where) or "the policy"
        self.groups = options.groups
        self.recorded: dict[str, ScaledPool] = {}
        self.added: dict[str, AddedGroup] = {}
        self.reservations: list[Reservation] = []
        self.successors: dict[str, str] = {}
        self.drifted: frozenset[str] = frozenset()
        self.former_pools: dict[str, NodePool] = {}
        self.ages: dict[str, int] = {}
        self.pool_rows: list[dict[str, Any]] = []
        self.warnings: list[WarningRecord] = []
        self.scaler = self._choose_scaler(options)
        if options.recorded:
            assert self.scaler is not None
            derived = recorded_groups(setup.trace(), options, self.scaler, self._where)
            self.groups, self.recorded, self.successors = derived
            if isinstance(self.scaler, KarpenterOptions):
                self.scaler = with_variants(self.scaler, self.recorded)
        known = self._machines() if any(group.like for group in self.groups.values()) else {}
        self.shapes = {
            name: shape_of(name, group, known, where=self._where("groups", name)) for name, group in self.groups.items()
        }
        self.groups = {name: _with_price(group, self.shapes[name]) for name, group in self.groups.items()}
        self._check_scaler()
        if isinstance(self.scaler, KarpenterOptions):
            self._apply_node_pools(self.scaler)
            self.reservations = self._reservations() if self.recorded else []
        self.shapes = {name: self._finished(name, shape) for name, shape in self.shapes.items()}

    @property
    def origin(self) -> datetime:
        """The date at which virtual time starts, for the schedules of disruption budgets."""
        trace = None if self._setup.replay is None else self._setup.trace()
        if trace is None or trace.manifest.epoch_unix_us is None:
            return datetime.fromisoformat(EPOCH)
        since_1970 = timedelta(microseconds=trace.manifest.epoch_unix_us + first_submission(trace))
        return datetime.fromtimestamp(0, UTC) + since_1970

    def _where(self, *path: str | int) -> str:
        return self._setup.where(("autoscaling", *path))

    def _choose_scaler(self, options: AutoscalingOptions) -> ScalerOptions | None:
        usual = options.scaler
        if usual is None and options.recorded:
            usual = recorded_scaler(self._setup.trace())
        if usual is None:
            return None
        scaler = with_settings(usual, self._settings)
        if scaler.kind != usual.kind and self._settings.keys() - {"kind"}:
            text = f"the policy has settings of {scaler.kind}, which thus runs in place of {usual.kind}"
            self.warnings.append(WarningRecord("other-autoscaler", text, scaler.kind, Rank.DECISIVE))
        return scaler

    def _check_scaler(self) -> None:
        try:
            if self.scaler is not None:
                self.scaler.check_groups(self.groups)
            listing = {name: keys for name, keys in self._settings.get("pools", {}).items() if keys.get("groups")}
            KarpenterOptions.model_validate({"pools": listing}).check_groups(self.groups)
        except ValueError as error:
            raise InputError(str(error), where=self._policy if self._settings else self._where("scaler")) from None

    def _machines(self) -> dict[str, Node]:
        """Return the nodes that groups can be ``like``. A recorded one is taken from the middle of its life."""
        known = {node.name: node for node in self._setup.nodes()}
        if self._setup.replay is None:
            return known
        trace = self._setup.trace()
        rows = {pool.nodes[0]: pool.machine for pool in self.recorded.values()}
        wanted = {group.like for group in self.groups.values()} - rows.keys()
        if wanted and is_cluster(trace):
            pools = NodePools(trace.tables())
            for number, row in enumerate(pools.rows):
                rows |= {name: pools.new_node(np.array([number])) for name in node_names(row) if name in wanted}
        max_pods = self._setup.replay["max_pods"]
        return known | {name: node_of_row(trace, row, name, max_pods=max_pods) for name, row in rows.items()}

    def _apply_node_pools(self, scaler: KarpenterOptions) -> None:
        """Divide the groups among NodePools, and add the offerings that these admit."""
        table = None
        manifests = []
        if self.recorded:
            trace = self._setup.trace()
            table = price_table(trace)
            manifests = recorded_node_pools(trace.whole or trace)
        is_described = bool(table or manifests) or any(pool.has_template for pool in scaler.pools.values())
        if not (is_described or self._settings.get("pools")):  # the pools are only lists of groups
            ordered = {name: scaler.pools[name] for name in in_order(scaler.pools)}
            self.scaler = scaler.model_copy(update={"pools": ordered})
            return
        chosen = self._choose_pools(scaler, manifests, is_described)
        ages = self._ages_by_group()
        supply = self._supply(chosen, table, {group: max(own.values(), default=0) for group, own in ages.items()})
        for name, pool in supply.pools.items():
            for group in pool.groups:
                launching = chosen[name].before if group in supply.drifted else chosen[name]
                if launching is None:
                    continue
                if group in supply.drifted:
                    self.former_pools[group] = launching.pool
                # A guessed limit must not expire a node that the real one has kept.
                if launching.source in ("recorded", "given"):
                    self.ages |= ages.get(group, {})
        self.groups = supply.groups
        self.shapes = supply.shapes
        self.added = supply.added
        self.scaler = scaler.model_copy(update={"pools": supply.pools})
        self.drifted = frozenset(supply.drifted)
        self.pool_rows = supply.rows
        self.warnings += dict.fromkeys(supply.warnings)

    def _reservations(self) -> list[Reservation]:
        sizes = {}
        for group, pool in self.recorded.items():
            most = self.groups[group].max
            sizes[group] = max(pool.sizes) if most == UNBOUNDED else most
        shapes = {group: self.shapes[group] for group in (*self.recorded, *self.added)}
        return reservations(shapes, sizes, price_table(self._setup.trace()))

    def _ages_by_group(self) -> dict[str, dict[str, int]]:
        known = node_ages_us(self._setup.trace()) if self.recorded else {}
        ages = {}
        for group, pool in self.recorded.items():
            first_nodes = [node for node in pool.nodes if node in self.successors]
            ages[group] = {self.successors[node]: 1000 * known.get(node, 0) for node in first_nodes}
        return ages

    def _choose_pools(
        self, scaler: KarpenterOptions, manifests: list[dict[str, Any]], is_described: bool
    ) -> dict[str, ChosenPool]:
        nodes = [self.shapes[group] for group, pool in self.recorded.items() for _ in pool.nodes]
        today = todays_pools(manifests, nodes, self._where("recorded"))
        others = [group for group in self.recorded if NODE_POOL_LABEL not in self.shapes[group].metadata.labels]
        today = with_other_groups(today, others, self._where("recorded"))
        if len(today) > 1 and not (is_described or scaler.pools):  # the other policies would have them as one pool
            problem = f"the trace does not say what the NodePools {', '.join(today)} may currently buy"
            raise InputError(problem, where=self._policy, hint="give a price table, with --price FILE")
        ground = with_experiment(today, scaler.pools, nodes, self._where("scaler", "pools"))
        chosen = with_policy(ground, self._settings.get("pools", {}), self._policy)
        if kept := [name for name in ground if name in chosen and name not in self._settings.get("pools", {})]:
            for name in sorted(chosen.keys() - ground.keys()):
                text = f"NodePool {name} is added beside {', '.join(kept)}; to replace one, take its name"
                self.warnings.append(WarningRecord("added-node-pool", text, name, Rank.DECISIVE))
        return chosen

    def _supply(self, chosen: Mapping[str, ChosenPool], table: PriceTable | None, oldest: Mapping[str, int]) -> Supply:
        machines = []
        for group, pool in self.recorded.items():
            machines.append(RecordedMachine(pool.machine, self.shapes[group], self.groups[group].price))
        keys = {key for shape in self.shapes.values() for key in shape.metadata.labels}
        keys.update(requirement.key for one in chosen.values() for requirement in one.pool.requirements or ())
        catalogue = Catalogue(machines, table, keys)
        offerings = []
        if machines and self._setup.replay is not None:
            nodes = [*self._setup.nodes(), *self.shapes.values()]
            offerings = catalogue.offerings(self._setup.trace(), nodes, self._setup.replay["max_pods"])
        for columns, types in catalogue.unbuyable.items():
            text = f"Karpenter cannot buy {first_of(list(types), _MAX_NAMES)}: give the price table their {columns}"
            self.warnings.append(WarningRecord("sizeless-types", text))
        shapes = {group: catalogue.completed(shape) for group, shape in self.shapes.items()}
        return Supply(chosen, self.groups, shapes, offerings, oldest)

    def _finished(self, group: str, shape: Node) -> Node:
        """Give a group's template its price, and the labels that Karpenter gives every node."""
        labels = dict(shape.metadata.labels)
        if isinstance(self.scaler, KarpenterOptions) and (pool := self.scaler.pool_of(group)) is not None:
            labels = {NODE_POOL_LABEL: label_text(pool), CAPACITY_TYPE_LABEL: capacity_type_of(labels)} | labels
        annotations = {key: value for key, value in shape.metadata.annotations.items() if key != PRICE_ANNOTATION}
        if (price := self.groups[group].price) is not None:
            annotations[PRICE_ANNOTATION] = str(price)
        return shape.replaced(metadata=shape.metadata.replaced(labels=labels, annotations=annotations))


def _with_price(group: NodeGroup, shape: Node) -> NodeGroup:
    """Give a group without a price that of the node that it is like."""
    if group.price is not None:
        return group
    return group.model_copy(update={"price": annotated_price(shape)})


def shape_of(name: str, group: NodeGroup, known: Mapping[str, Node], *, where: str | None = None) -> Node:
    """Build a group's template node; raise InputError if it names an unknown node."""
    blank = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}
    if group.like is None:
        shape = parse(blank)
    elif group.like in known:
        shape = known[group.like]
        shape = shape.replaced(spec=shape.spec.replaced(taints=tuple(lasting_taints(shape)), unschedulable=None))
    else:
        hint = did_you_mean(group.like, known) or f"there are {', '.join(sorted(known)[:10]) or 'no nodes'}"
        raise InputError(
            f"node group {name!r} is like node {group.like!r}, which does not exist", where=where, hint=hint
        )
    assert isinstance(shape, Node)
    stated = {key: str(amount) for key, amount in group.resources.items()}
    offered = {"pods": str(DEFAULT_MAX_PODS)} | {key: str(amount) for key, amount in shape.status.allocatable.items()}
    capacity = offered | {key: str(amount) for key, amount in shape.status.capacity.items() if key in offered}
    sizes = {"capacity": capacity | stated, "allocatable": offered | stated}
    zone = {} if group.zone is None else {ZONE_LABEL: group.zone}
    status = parse(blank | {"status": sizes}).status  # type: ignore[attr-defined]
    outdated = {beta for beta, label in BETA_LABELS if label in group.labels}
    copied = {key: value for key, value in shape.metadata.labels.items() if key not in outdated}
    own = {**copied, **zone, **group.labels}
    return shape.replaced(
        metadata=shape.metadata.replaced(labels=with_well_known_labels(own, name, instance_type=label_text(name))),
        spec=shape.spec.replaced(taints=(*shape.spec.taints, *(taint.as_taint() for taint in group.taints))),
        status=shape.status.replaced(capacity=status.capacity, allocatable=status.allocatable),
    )
