"""Decide which NodePools a run has: today's, then those of the experiment, then those of the policy."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple

from ksched.common.documents import Document
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.objects import Node
from ksched.objects.wellknown import ARCH_LABEL, CAPACITY_TYPE_LABEL, NODE_POOL_LABEL
from ksched.runs.scaler_options.karpenter import DEFAULT_POOL, GroupTaint, NodePool, Requirement
from ksched.runs.scaler_options.manifests import pools_of
from ksched.traces.price_table import capacity_type_of

_OTHERS = "other-node-groups"
_TEMPLATE = ("requirements", "labels", "taints")


class ChosenPool(NamedTuple):
    """A NodePool, where its requirements come from, and the place to name in a message.

    ``before`` is the pool under which the recorded nodes were launched, if they were Karpenter's.
    """

    pool: NodePool
    source: Literal["recorded", "guessed", "default", "given"]
    where: str
    before: ChosenPool | None = None


def todays_pools(manifests: Sequence[dict[str, Any]], nodes: Sequence[Node], where: str) -> dict[str, ChosenPool]:
    """Return the recorded NodePools, and a guess for each other one that a node names. The largest comes first."""
    members: dict[str, list[Node]] = {}
    for node in nodes:
        if name := node.metadata.labels.get(NODE_POOL_LABEL):
            members.setdefault(name, []).append(node)
    pools = {}
    for name in sorted(members, key=lambda name: -len(members[name])):
        pools[name] = ChosenPool(guessed_pool(members[name]), "guessed", where)
    for name, keys in pools_of(Document(manifest, f"{where}: a recorded NodePool") for manifest in manifests).items():
        pools[name] = ChosenPool(NodePool.model_validate(keys), "recorded", where)
    return {name: chosen._replace(before=chosen) for name, chosen in pools.items()}


def with_other_groups(pools: Mapping[str, ChosenPool], groups: Sequence[str], where: str) -> dict[str, ChosenPool]:
    """Add a pool for the groups that something else has scaled, such as managed ones. No NodePool applies to them."""
    if not (pools and groups):
        return dict(pools)
    return {**pools, _OTHERS: ChosenPool(NodePool.model_validate({"groups": groups}), "default", where)}


def guessed_pool(nodes: Sequence[Node]) -> NodePool:
    """Allow any type and zone, but only what the pods are known to accept: these capacity types and architectures."""
    if not nodes:
        return NodePool()
    seen = {
        CAPACITY_TYPE_LABEL: {capacity_type_of(node.metadata.labels) for node in nodes},
        ARCH_LABEL: {node.metadata.labels[ARCH_LABEL] for node in nodes},
    }
    requirements = [Requirement(key=key, operator="In", values=tuple(sorted(values))) for key, values in seen.items()]
    taints = [taint for taint in taints_of(nodes[0]) if all(taint in taints_of(node) for node in nodes)]
    return NodePool.model_validate({"requirements": requirements, "taints": taints})


def taints_of(node: Node) -> list[GroupTaint]:
    """Return a node's taints in the form that a pool has."""
    return [GroupTaint(key=one.key or "", value=one.value, effect=one.effect or "") for one in node.spec.taints]


def with_experiment(
    today: Mapping[str, ChosenPool], given: Mapping[str, NodePool], nodes: Sequence[Node], where: str
) -> dict[str, ChosenPool]:
    """Let an experiment's pools replace today's. One without requirements keeps the template that its nodes have."""
    usual = ChosenPool(guessed_pool(nodes), "default", where)
    if not (today or given):
        return {DEFAULT_POOL: usual}
    # A pool that has neither a known name nor requirements is defined by its groups, and so divides them anew.
    regroups = any(name not in today and pool.requirements is None for name, pool in given.items())
    pools = {} if regroups else dict(today)
    for name, pool in given.items():
        known = pools.get(name, usual)
        if pool.requirements is None and not pool.groups:
            template = {key: getattr(pool, key) or getattr(known.pool, key) for key in _TEMPLATE}
            pools[name] = known._replace(pool=pool.model_copy(update=template))
        else:
            pools[name] = ChosenPool(pool, "given", where, known.before)
    return pools


def with_policy(
    ground: Mapping[str, ChosenPool], given: Mapping[str, Mapping[str, Any]], where: str
) -> dict[str, ChosenPool]:
    """Apply a policy's pools. As with ``kubectl apply``, a manifest replaces the pool of its name, or adds one."""
    pools = dict(ground)
    for name, keys in given.items():
        known = ground.get(name)
        if known is None and "requirements" not in keys:
            hint = did_you_mean(name, ground) or f"there are {', '.join(ground)}; a new one needs 'requirements'"
            raise InputError(f"there is no NodePool {name!r}", where=where, hint=hint)
        kept = {} if known is None or keys.get("is_manifest") else known.pool.model_dump()
        pool = NodePool.model_validate(kept | dict(keys))
        if known is not None and "requirements" not in keys:
            pools[name] = known._replace(pool=pool)
        else:
            pools[name] = ChosenPool(pool, "given", where, known and known.before)
    if given.keys() - ground.keys():  # a stand-in for a cluster without NodePools is no longer needed
        pools = {
            name: one for name, one in pools.items() if name in given or one.source != "default" or one.pool.groups
        }
    return pools


def in_order(pools: Mapping[str, NodePool], guessed: Sequence[str] = ()) -> list[str]:
    """Order pools as Karpenter tries them: by descending weight, and then name (pkg/utils/nodepool).

    Among equal weights, the ``guessed`` ones come first, as listed, and the groups that have no NodePool last.
    """
    names = [*guessed, *sorted(pools.keys() - {*guessed, _OTHERS}, reverse=True)]
    if _OTHERS in pools:
        names.append(_OTHERS)
    return sorted(names, key=lambda name: -pools[name].weight)


def guessed_order(pools: Mapping[str, ChosenPool]) -> list[str]:
    """List today's pools, the largest first, if the weight of any is unknown. Their sizes then stand for weights."""
    if all(chosen.source != "guessed" for chosen in pools.values()):
        return []
    return [name for name, chosen in pools.items() if chosen.before is not None]
