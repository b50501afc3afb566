"""Apply NodePools to a catalogue: each offering that a pool admits becomes one of its node groups."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Mapping, Sequence
from itertools import product
from typing import Any, NamedTuple

from ksched.common import limits
from ksched.common.nouns import count, first_of
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.features.autoscaling.cloud import GROUP_LABEL
from ksched.features.autoscaling.karpenter.catalogue import Offering, identity_of
from ksched.features.autoscaling.karpenter.instance_labels import (
    ARCHITECTURE_LABELS,
    describes_offering,
    is_set_by_provider,
)
from ksched.features.autoscaling.karpenter.instance_types import ARCHITECTURE, Source
from ksched.features.autoscaling.karpenter.node_pools import ChosenPool, guessed_order, in_order, taints_of
from ksched.features.autoscaling.options import NodeGroup
from ksched.features.autoscaling.recorded import UNBOUNDED, unused_name
from ksched.objects import Node
from ksched.objects.node_labels import with_well_known_labels
from ksched.objects.wellknown import (
    ARCH_LABEL,
    CAPACITY_TYPE_LABEL,
    HOSTNAME_LABEL,
    INSTANCE_TYPE_LABEL,
    NODE_POOL_LABEL,
)
from ksched.runs.scaler_options.karpenter import NodePool, Requirement
from ksched.traces.price_table import SPOT
from ksched.traces.replaying.pod_metadata import label_text

_MAX_NAMES = 4
_LIMITED = ("cpu", "memory", "ephemeral-storage", "pods", "nodes")


class AddedGroup(NamedTuple):
    """The ``offering`` behind a group, and what is ``untried`` about it: an architecture that is new to its pool, or
    spot."""

    offering: Offering
    untried: tuple[str, ...]


class Supply:
    """Node groups that are divided among NodePools. ``oldest`` has the age (ns) of each one's oldest node.

    Attributes:
        groups: The given groups, and those of further offerings.
        shapes: Their template nodes.
        added: The groups of further offerings.
        pools: The pools in the order in which they are tried, each with its groups.
        drifted: The groups that their pool no longer describes. They are replaced, and never bought.
        rows: The rows of the table ``node_pools``.
        warnings: What the user may not expect.
    """

    def __init__(
        self,
        chosen: Mapping[str, ChosenPool],
        groups: Mapping[str, NodeGroup],
        shapes: Mapping[str, Node],
        offerings: Sequence[Offering],
        oldest: Mapping[str, int],
    ) -> None:
        self.groups = dict(groups)
        self.shapes = dict(shapes)
        self.added: dict[str, AddedGroup] = {}
        self.pools: dict[str, NodePool] = {}
        self.drifted: set[str] = set()
        self.rows: list[dict[str, Any]] = []
        self.warnings: list[WarningRecord] = []
        order = in_order({name: one.pool for name, one in chosen.items()}, guessed_order(chosen))
        self._chosen = {name: chosen[name] for name in order}
        self._given = shapes
        self._lacking: dict[str, set[str]] = {name: set() for name in chosen}
        self._oldest = oldest
        self._offerings = offerings
        self._absent_keys = {key for offering in offerings for key in offering.absent}
        self._offered_keys = {key for offering in offerings for key in offering.labels}
        self._given_keys = {key for shape in shapes.values() for key in shape.metadata.labels}
        owners = {group: self._owner(group) for group in groups}
        for name in self._chosen:
            self._fill(name, [group for group, owner in owners.items() if owner == name])

    def _owner(self, group: str) -> str | None:
        """Return the pool that names a group, that launched its nodes, or else the first that admits it."""
        for name, chosen in self._chosen.items():
            if group in chosen.pool.groups:
                return name
        open_pools = [name for name, chosen in self._chosen.items() if not chosen.pool.groups]
        launching = self._given[group].metadata.labels.get(NODE_POOL_LABEL)
        if launching in open_pools:
            return launching
        admitting = [name for name in open_pools if self._unmet(name, group) is None]
        return next(iter(admitting or open_pools), None)

    def _unmet(self, name: str, group: str) -> Requirement | None:
        """Return a requirement that a group's nodes are known not to meet."""
        chosen = self._chosen[name]
        if chosen.source in ("guessed", "default"):
            return None
        labels = {**self._given[group].metadata.labels, **chosen.pool.labels}
        for requirement in chosen.pool.requirements or ():
            is_known = requirement.key in self._given_keys or requirement.key in self._offered_keys
            if chosen.before and requirement in (chosen.before.pool.requirements or ()):
                is_known = requirement.key in labels  # it held at their launch, so the trace only lacks the label
            if is_known and not requirement.matches(labels):
                return requirement
        return None

    def _drift(self, name: str, group: str) -> str:
        """Say why a pool replaces a group's nodes; "" if it keeps them."""
        pool, source, _, before = self._chosen[name]
        if requirement := self._unmet(name, group):
            return f"it requires {requirement}"
        if before is None:
            return ""
        if set(pool.taints) != set(before.pool.taints):
            return "its taints differ from theirs"
        if before.source == "recorded":
            if pool.expire_after != before.pool.expire_after:
                return "its expireAfter differs from theirs"
            if pool.termination_grace_period != before.pool.termination_grace_period:
                return "its terminationGracePeriod differs from theirs"
            has_same_labels = pool.labels == before.pool.labels
        else:
            if source == "given" and pool.expire_after is not None and self._oldest.get(group, 0) > pool.expire_after:
                return "they are older than its expireAfter, which must thus have changed"
            has_same_labels = pool.labels.items() <= self._given[group].metadata.labels.items()
        return "" if has_same_labels else "its labels differ from theirs"

    def _fill(self, name: str, members: Sequence[str]) -> None:
        pool, source, _, _ = self._chosen[name]
        free_labels = self._free_labels(name)
        reasons = {group: reason for group in members if (reason := self._drift(name, group))}
        self.drifted.update(reasons)
        drifted_nodes = sum(self.groups[group].at_start for group in reasons)
        if drifted_nodes:
            nodes = count(drifted_nodes, "node")
            self._warn(name, f"has to replace {nodes} that the cluster begins with: {next(iter(reasons.values()))}")

        offered = [group for group in members if group not in reasons]
        for group in offered:
            self.shapes[group] = _in_pool(self.shapes[group], name, pool, free_labels[0])
        common = self._common_labels(name, members)
        is_decidable = self._check_labels(name, {*common, *pool.labels, *free_labels[0]})
        estimated: set[str] = set()
        if is_decidable and not pool.groups:
            present = {_variant(self.shapes[group], free_labels[0]) for group in offered}
            for labels in free_labels:
                for offering in self._admitted(name, common | labels):
                    shape = _new_shape(offering, name, pool, common | labels)
                    if _variant(shape, labels) not in present:
                        offered.append(self._add_group(name, shape, offering, members))
                    if offering.properties(Source.ASSUMED):
                        estimated.add(offering.labels[INSTANCE_TYPE_LABEL])
        if is_decidable and not offered:
            self._report_empty(name, common | free_labels[0])

        self._check_limits(name)
        if offered or reasons:
            self.pools[name] = NodePool.model_validate(pool.model_dump() | {"groups": (*offered, *reasons)})
        types = {identity_of(self.shapes[group].metadata.labels)[0] for group in offered}
        row = {"pool": name, "source": source, "offerings": len(offered), "types": len(types)}
        row |= {"estimated_types": len(estimated), "drifted_nodes": drifted_nodes}
        row["lacking_labels"] = ", ".join(sorted(self._lacking[name]))
        self.rows.append(row | {"unmodelled": ", ".join(pool.unmodelled_fields)})

    def _free_labels(self, name: str) -> list[dict[str, str]]:
        """List the combinations of the user's own labels, of which Karpenter gives a node any that a pool allows."""
        pool = self._chosen[name].pool
        values: dict[str, Sequence[str]] = {}
        for requirement in pool.requirements or ():
            key = requirement.key
            if requirement.operator != "In" or is_set_by_provider(key) or key in {*self._offered_keys, *pool.labels}:
                continue
            values[key] = requirement.values
            if key not in self._given_keys:
                self._lacking[name].add(key)
                self._warn(name, f"requires {requirement}, which no machine has; like Karpenter, it sets the label")
        return [dict(zip(values, combination, strict=True)) for combination in product(*values.values())]

    def _common_labels(self, name: str, members: Sequence[str]) -> dict[str, str]:
        """Return what kubelets and agents add to a pool's nodes: the labels that all have, apart from a template's."""
        before = self._chosen[name].before
        is_known = before is not None and bool(members)
        first, *others = [self._given[group].metadata.labels for group in (members if is_known else self._given)]
        templates = [before] if is_known else [chosen.before for chosen in self._chosen.values()]
        excluded = {HOSTNAME_LABEL, GROUP_LABEL, NODE_POOL_LABEL}
        excluded.update(key for template in templates if template for key in template.pool.labels)
        common = {key: value for key, value in first.items() if all(other.get(key) == value for other in others)}
        return {key: value for key, value in common.items() if key not in excluded and not describes_offering(key)}

    def _check_labels(self, name: str, own_keys: Collection[str]) -> bool:
        """Return whether anything tells the labels that a pool requires, and report it if not."""
        known = {*own_keys, *self._offered_keys, *self._absent_keys, *self._given_keys}
        for requirement in self._chosen[name].pool.requirements or ():
            if requirement.key not in known:
                problem = f"requires {requirement}, but neither the price table nor a node has this label"
                self._refuse(name, problem, f"give the table of --price a column {requirement.key}")
                self._lacking[name].add(requirement.key)
                return False
        return True

    def _check_limits(self, name: str) -> None:
        for resource in self._chosen[name].pool.limits:
            if resource not in _LIMITED and "/" not in resource and not resource.startswith("hugepages-"):
                text = f"has a limit on {resource!r} without effect: the resources are {', '.join(_LIMITED)}"
                self._warn(name, text, Rank.DECISIVE)

    def _admitted(self, name: str, labels: Mapping[str, str]) -> list[Offering]:
        """Select the offerings that are known to meet a pool's requirements."""
        pool, source, _, _ = self._chosen[name]
        admitted = []
        undecided: dict[str, dict[str, None]] = {}
        for offering in self._offerings:
            own = _registered({**labels, **offering.labels, **pool.labels})
            requirements = list(pool.requirements or ())
            if source in ("guessed", "default") and offering.sources[ARCHITECTURE] is Source.ASSUMED:
                # The requirement is the same guess: that all machines are like the recorded ones.
                requirements = [one for one in requirements if one.key != ARCH_LABEL]
            unknown = [one for one in requirements if one.key not in own and one.key not in offering.absent]
            if not all(one.matches(own) for one in requirements if one not in unknown):
                continue
            if unknown:
                undecided.setdefault(unknown[0].key, {})[own[INSTANCE_TYPE_LABEL]] = None
            else:
                admitted.append(offering)
        self._lacking[name].update(undecided)
        for key, types in undecided.items():
            names = first_of(list(types), _MAX_NAMES)
            self._warn(name, f"leaves out {names}, whose label {key} is unknown: give the price table this column")
        return admitted

    def _add_group(self, name: str, shape: Node, offering: Offering, members: Sequence[str]) -> str:
        group = unused_name(" ".join([name, *identity_of(shape.metadata.labels)]), self.groups)
        start_up = self.groups[next(iter(members or self._given))].start_up
        self.groups[group] = NodeGroup.model_construct(max=UNBOUNDED, price=offering.price, start_up=start_up)
        self.shapes[group] = shape
        self.added[group] = AddedGroup(offering, self._untried(offering, members))
        limits.NODES.check(len(self.groups), f"the offerings of NodePool {name}")
        return group

    def _untried(self, offering: Offering, members: Sequence[str]) -> tuple[str, ...]:
        """Compare an offering with its pool's recorded nodes. A new pool may get the pods of any node."""
        traits = {ARCH_LABEL: offering.labels.get(ARCH_LABEL, "")}
        if offering.labels[CAPACITY_TYPE_LABEL] == SPOT:
            traits[CAPACITY_TYPE_LABEL] = SPOT
        untried = []
        for key, value in traits.items():
            is_equal = [self._given[group].metadata.labels.get(key) == value for group in members or self._given]
            if value and not (any(is_equal) if members else all(is_equal)):
                untried.append(value)
        return tuple(untried)

    def _report_empty(self, name: str, labels: Mapping[str, str]) -> None:
        """Name the requirement at which the last offering drops out."""
        pool = self._chosen[name].pool
        left = [_registered({**labels, **offering.labels}) for offering in self._offerings]
        left += [dict(shape.metadata.labels) for shape in self._given.values()]
        for requirement in pool.requirements or ():
            values = sorted({own.get(requirement.key, "no value") for own in left})
            left = [own for own in left if requirement.matches({**labels, **own, **pool.labels})]
            if not left:
                problem = (
                    f"can buy nothing: it requires {requirement}, and what is left has {first_of(values, _MAX_NAMES)}"
                )
                self._refuse(name, problem, "add such machines to the table of --price, or change the requirement")
                return
        self._refuse(name, "can buy nothing: other pools have the machines that it admits", "name its 'groups'")

    def _refuse(self, name: str, problem: str, remedy: str) -> None:
        """Refuse a pool that the user wrote. A recorded one cannot be mended, and may well be unused."""
        if self._chosen[name].source == "given":
            raise InputError(f"NodePool {name} {problem}", where=self._chosen[name].where, hint=remedy)
        self._warn(name, f"{problem}; it keeps to its recorded machines, unless you {remedy}", Rank.DECISIVE)

    def _warn(self, name: str, text: str, rank: Rank = Rank.NORMAL) -> None:
        self.warnings.append(WarningRecord("node-pool", f"NodePool {name} {text}", name, rank))


def _registered(labels: Mapping[str, str]) -> dict[str, str]:
    """Add the well-known labels, but no architecture that is unknown."""
    completed = with_well_known_labels(labels, "")
    if ARCH_LABEL in labels:
        return completed
    return {key: value for key, value in completed.items() if key not in ARCHITECTURE_LABELS}


def _in_pool(shape: Node, name: str, pool: NodePool, further: Mapping[str, str]) -> Node:
    """Give a node a pool's labels and taints, and the ``further`` labels that it lacks."""
    labels = {NODE_POOL_LABEL: label_text(name), **further, **shape.metadata.labels, **pool.labels}
    taints = [taint.as_taint() for taint in pool.taints if taint not in taints_of(shape)]
    return shape.replaced(
        metadata=shape.metadata.replaced(labels=_registered(labels)),
        spec=shape.spec.replaced(taints=(*shape.spec.taints, *taints)),
    )


def _new_shape(offering: Offering, name: str, pool: NodePool, labels: Mapping[str, str]) -> Node:
    return _in_pool(offering.node.replaced(spec=offering.node.spec.replaced(taints=())), name, pool, labels)


def _variant(shape: Node, free_keys: Collection[str]) -> Hashable:
    """Return what distinguishes the groups of a pool."""
    labels = shape.metadata.labels
    return identity_of(labels), frozenset(taints_of(shape)), *map(labels.get, free_keys)
