"""Make one policy's plan: repeat the search for sizes whenever it shows that some node or pod has to stay."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ksched.features.freed_nodes.reasons import Reason
from ksched.objects import Node
from ksched.sizing.pools.cluster import IMMOVABLE, Replica, SizedCluster
from ksched.sizing.pools.limits import obstacle
from ksched.sizing.pools.packing import Pending
from ksched.sizing.pools.rehearsal import Setback
from ksched.sizing.pools.search import NoSize, Pack, PoolSearch, PoolSizes
from ksched.sizing.pools.spare_nodes import Loss, NewTrials, SpareNodes, SpareNodeSearch
from ksched.sizing.pools.templates import WorkloadTemplate


class PoolPlan(NamedTuple):
    """The last search of a plan, and what was decided before it.

    Attributes:
        reasons: Why each node stays that the search could not remove.
        unplaceable: The replicas that find no node at any size. The others are sized without them.
        unsaved: Those that find none after some loss, at any size.
        losses: The rollouts and Jobs that work today, and not on the plan's nodes.
        unmended: Those of them for which further nodes were sought in vain.
        in_place_for: The rollout or Job for whose sake pods were left in place, if any.
        afresh: The size that scheduling all pods by age takes, if pods were left in place to avoid new nodes.
    """

    sized: PoolSizes
    reasons: dict[str, Reason]
    unplaceable: list[Pending]
    unsaved: list[Pending]
    losses: list[Loss]
    unmended: list[Loss]
    in_place_for: str | None = None
    afresh: int | None = None


class PoolPlanner:
    """Decides which nodes and replicas a :class:`PoolSearch` may move. It changes that state of ``cluster``."""

    def __init__(
        self,
        cluster: SizedCluster,
        pack: Pack,
        rehearse: Callable[[Sequence[Node], Sequence[Sequence[Replica]]], list[Setback]],
        templates: Sequence[WorkloadTemplate],
        new_trials: NewTrials,
        seeds: Sequence[int],
        survive: str | None,
        progress: Callable[[str], object],
    ) -> None:
        self._cluster = cluster
        self._pack = pack
        self._rehearse = rehearse
        self._templates = templates
        self._new_trials = new_trials
        self._least = [0] * len(cluster.pools)
        """The sizes below which a drain has left pods pending in the cluster model."""
        self._seeds = seeds
        self._survive = survive
        self._progress = progress
        self._unplaceable: dict[str, Pending] = {}
        self._unsaved: dict[str, Pending] = {}
        self._hard_to_drain: set[str] = set()

    def run(self) -> PoolPlan:
        """Make the plan. A cluster is not told to grow for pods that it runs today."""
        cluster = self._cluster
        cluster.reset()
        if cluster.drain:
            running = [replica for replica in cluster.replicas if replica.node is not None]
            today = self._pack(list(cluster.present.values()), running, self._seeds[0])
            self._hard_to_drain = {pending.loss or "" for pending in today.losses("node")} | today.anchors()
        plan = self._plan()
        if plan.unmended and not (cluster.drain or self._survive):
            # Scheduled afresh, pods may spread over the very capacity that is spare today.
            settled = cluster.settled
            cluster.settled = {replica.pod.uid for replica in cluster.replicas}
            in_place = self._plan()
            if len(in_place.unmended) < len(plan.unmended):
                return in_place._replace(in_place_for=plan.unmended[0].template.purpose)
            cluster.settled = settled
        residents = self._residents_of_grown_groups(plan.sized)
        if self._survive or residents <= cluster.settled:
            return plan
        cluster.settled |= residents
        in_place = self._plan()
        if self._added(in_place) < self._added(plan) and in_place.unplaceable == plan.unplaceable:
            return in_place._replace(afresh=len(plan.sized.nodes))
        return plan

    def _residents_of_grown_groups(self, sized: PoolSizes) -> set[str]:
        pools = self._cluster.pools
        grown = [group for group in sized.groups if any(sized.sizes[number] > pools[number].usable for number in group)]
        nodes = [node for group in grown for number in group for node in pools[number].nodes]
        return {replica.pod.uid for node in nodes for replica in self._cluster.residents[node.name]}

    def _added(self, plan: PoolPlan) -> int:
        return sum(node.name not in self._cluster.present for node in plan.sized.nodes)

    def _plan(self) -> PoolPlan:
        """Search until some size is enough, leaves every DaemonSet a host, and can be reached by a drain."""
        cluster = self._cluster
        while True:
            search = self._new_search()
            try:
                sized = search.run(self._least)
            except NoSize as error:
                if not self._leave_in_place(error.pending):
                    self._set_aside(error.pending)
                continue
            reasons = cluster.rules.reasons(cluster.leaving(sized.nodes))
            if reasons.keys() <= cluster.reasons.keys():
                spare = self._with_spare_nodes(search, sized)
                reasons = self._failed_drains(spare.sized)
                if not reasons:
                    return self._finished(spare)
            cluster.reasons = reasons | cluster.reasons

    def _with_spare_nodes(self, search: PoolSearch, sized: PoolSizes) -> SpareNodes:
        if not (self._templates and self._cluster.removal_order(sized.nodes)):
            return SpareNodes(sized, {}, [], [])
        self._progress(f"{len(sized.nodes):,} nodes: trying rollouts and CronJobs in the cluster model")
        return SpareNodeSearch(self._cluster, search, self._templates, self._new_trials, self._least).run(sized)

    def _finished(self, spare: SpareNodes) -> PoolPlan:
        reasons = self._cluster.reasons | spare.reasons
        unplaceable = list(self._unplaceable.values())
        return PoolPlan(spare.sized, reasons, unplaceable, list(self._unsaved.values()), spare.losses, spare.unmended)

    def _failed_drains(self, sized: PoolSizes) -> dict[str, Reason]:
        """Carry out a drain in the cluster model, and return the nodes that have to stay after all."""
        cluster = self._cluster
        if not (cluster.drain and cluster.removal_order(sized.nodes)):
            return {}
        self._progress(f"{len(sized.nodes):,} nodes: draining the others in the cluster model")
        setbacks = self._rehearse(sized.nodes, sized.waves)
        # Where capacity was short, the next search must not just remove another node instead.
        short = {setback.node for setback in setbacks if setback.lacks_capacity}
        for number, pool in enumerate(cluster.pools):
            if more := sum(node.name in short for node in pool.nodes):
                self._least[number] = sized.sizes[number] + more
        return {setback.node: Reason(IMMOVABLE, setback.cause) for setback in reversed(setbacks)}

    def _new_search(self) -> PoolSearch:
        cluster = self._cluster
        cluster.order_nodes(self._hard_to_drain)
        replicas = [replica for replica in cluster.replicas if replica.pod.uid not in self._unplaceable]
        unsaved = [pending.replica for pending in self._unsaved.values()]
        return PoolSearch(cluster, replicas, unsaved, self._pack, self._seeds, self._survive, self._progress)

    def _leave_in_place(self, hopeless: Sequence[Pending]) -> bool:
        """Use the recorded nodes of replicas that find none at any size. Return whether any of them has one.

        At first their workloads only start from where they run, and may still move. A node has to stay if its
        replica finds no other even then.
        """
        cluster = self._cluster
        running = [pending for pending in hopeless if pending.loss is None and pending.replica.node is not None]
        # Which of a workload's replicas is left over is only a matter of their order.
        workloads = {pending.replica.workload for pending in running if pending.replica.pools}
        siblings = {replica.pod.uid for replica in cluster.replicas if replica.workload in workloads and replica.node}
        if not siblings <= cluster.settled:
            cluster.settled |= siblings
            return True
        for pending in running:
            verb = "might" if pending.at_risk else "would"
            text = f"pod {pending.replica.pod.key}, which {verb} find no node ({obstacle([pending])})"
            cluster.reasons.setdefault(pending.replica.node or "", Reason(IMMOVABLE, text))
            cluster.settled.add(pending.replica.pod.uid)
        return bool(running)

    def _set_aside(self, hopeless: Sequence[Pending]) -> None:
        for pending in hopeless:
            if pending.loss is None:
                self._unplaceable[pending.replica.pod.uid] = pending
            else:
                self._unsaved[pending.replica.pod.uid] = pending
