"""Keep the further nodes without which a Deployment could no longer roll out, or a CronJob no longer run.

The same :class:`Trials` run on today's nodes and on those of a plan. Only what works today can keep a node.
That includes what has to wait for the running Jobs, so there is a second trial without their pods.
Where spare capacity remains depends on how pods are placed, so a plan is tried with several seeds.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from ksched.features.freed_nodes.reasons import Reason
from ksched.objects import Node, pod_requests
from ksched.objects.resources import CPU, MEMORY
from ksched.sizing.pools.cluster import Replica, SizedCluster, in_turn
from ksched.sizing.pools.platforms import admits
from ksched.sizing.pools.search import PoolSearch, PoolSizes
from ksched.sizing.pools.templates import WorkloadTemplate
from ksched.sizing.pools.trials import TrialResult, Trials

NewTrials = Callable[[Sequence[Node], Sequence[Replica], Sequence[WorkloadTemplate]], Trials]
Names = frozenset[str]
_MAX_REFUSALS = 3
"""Once this many further nodes of a pool in a row have proved necessary, its others are taken to be so too."""
_LARGEST = 10
"""So many workloads with the most CPU, and with the most memory, are tried with every seed; the others with one."""


class Loss(NamedTuple):
    """A workload that works today and not on a plan's nodes, and a clause that says what happens."""

    template: WorkloadTemplate
    effect: str


class SpareNodes(NamedTuple):
    """A plan with the further nodes, the ``reasons`` for these, and the ``losses`` that remain."""

    sized: PoolSizes
    reasons: dict[str, Reason]
    losses: list[Loss]
    unmended: list[Loss]
    """Those of the losses for which nodes were sought in vain. The others are idle, or released by the user."""


class SpareNodeSearch:
    """Adds nodes to the result of a ``search``. No pool ends below its ``least`` size."""

    def __init__(
        self,
        cluster: SizedCluster,
        search: PoolSearch,
        templates: Sequence[WorkloadTemplate],
        new_trials: NewTrials,
        least: Sequence[int],
    ) -> None:
        self._cluster = cluster
        self._search = search
        by_cpu = sorted(templates, key=partial(_request, CPU), reverse=True)
        by_memory = sorted(templates, key=partial(_request, MEMORY), reverse=True)
        self._largest = list(dict.fromkeys([*by_cpu[:_LARGEST], *by_memory[:_LARGEST]]))
        self._others = [template for template in by_cpu if template not in self._largest]
        self._seeds = list(search.seeds)
        """The one that failed last comes first."""
        self._new_trials = new_trials
        self._least = least
        self._has_jobs = any(replica.is_of_job and replica.node is not None for replica in cluster.replicas)
        self._today = self._stages(list(cluster.present.values()), cluster.replicas, templates)
        self._needs: list[WorkloadTemplate] = []
        """The workloads that have kept a node."""
        self._unmet: dict[Names, Loss] = {}
        """Why some nodes have not sufficed."""
        self._results: dict[Hashable, dict[WorkloadTemplate, TrialResult]] = {}
        """By placement and stage."""

    def run(self, sized: PoolSizes) -> SpareNodes:
        """Try all workloads, and add nodes for the first that fails, until none does."""
        searched = kept = frozenset(node.name for node in sized.nodes)
        reasons: dict[str, Loss] = {}
        hopeless: set[WorkloadTemplate] = set()
        while True:
            losses: dict[WorkloadTemplate, Loss] = {}
            for loss in self._all_losses(kept):
                if loss.template not in hopeless and self._candidates(kept, loss.template):
                    break
                losses.setdefault(loss.template, loss)
            else:
                break
            self._needs.insert(0, loss.template)
            self._unmet[kept] = loss
            if added := self._fewest_nodes(kept, loss.template):
                reasons |= dict.fromkeys(added, loss)
                kept = self._without_needless(kept.union(added), reasons)
                kept = self._without_replaced(kept, searched)
            else:
                self._needs.remove(loss.template)
                hopeless.add(loss.template)
        _close(self._today)
        needed = {name: loss for name, loss in reasons.items() if name in kept}
        if kept != searched:
            sized = self._search.resized(sized, kept, {name: loss.template.purpose for name, loss in needed.items()})
        unmended = [loss for loss in losses.values() if loss.template in hopeless]
        return SpareNodes(
            sized, {name: _reason(loss) for name, loss in needed.items()}, list(losses.values()), unmended
        )

    # -- trials -----------------------------------------------------------------------------------------------

    def _all_losses(self, kept: Names) -> Iterator[Loss]:
        """Try the largest pods first: they are the likeliest to fail, and after a failure all are tried again."""
        for seed in self._search.seeds:
            yield from self._losses(kept, self._largest, seed)
        yield from self._losses(kept, self._others, self._search.seeds[0])

    def _losses(self, kept: Names, templates: Sequence[WorkloadTemplate], seed: int) -> Iterator[Loss]:
        nodes, replicas = self._search.placed(kept, seed)
        # Seeds often agree, apart from which of a workload's replicas gets which node.
        placement = kept, frozenset(Counter((replica.workload, replica.node) for replica in replicas).items())
        stages = self._stages(nodes, replicas, templates)
        try:
            for template in templates:
                if effect := self._effect(template, stages, placement):
                    yield Loss(template, effect)
        finally:
            _close(stages)

    def _stages(
        self, nodes: Sequence[Node], replicas: Sequence[Replica], templates: Sequence[WorkloadTemplate]
    ) -> list[Trials]:
        """Return the trials of a cluster as it is, and of the same once its Jobs have ended."""
        stages = [self._new_trials(nodes, replicas, templates)]
        if self._has_jobs:
            lasting = [replica for replica in replicas if not replica.is_of_job]
            stages.append(self._new_trials(nodes, lasting, templates))
        return stages

    def _effect(self, template: WorkloadTemplate, stages: list[Trials], placement: Hashable) -> str | None:
        """Say what a workload loses, at the first stage at which it loses something."""
        for number, trials in enumerate(stages):
            results = self._results.setdefault((placement, number), {})
            if template not in results:
                results[template] = trials.result(template)
            after = results[template]
            if after.is_flawless:
                return None
            if effect := after.loss_since(self._today[number].result(template)):
                return effect
        return None

    def _suffices(self, kept: Names) -> bool:
        """Return whether these nodes hold all replicas, and meet the needs that are known so far, with every seed."""
        for seed in self._seeds:
            if not self._suffices_with(kept, seed):
                self._seeds = [seed, *(other for other in self._seeds if other != seed)]
                return False
        return True

    def _suffices_with(self, kept: Names, seed: int) -> bool:
        if not self._search.fits(kept, [seed]):
            return False
        if loss := next(self._losses(kept, self._needs, seed), None):
            self._unmet[kept] = loss
        return loss is None

    # -- adding nodes -----------------------------------------------------------------------------------------

    def _candidates(self, kept: Names, template: WorkloadTemplate) -> list[str]:
        """List the nodes that may stay for a workload, in the order in which the pools would keep them."""
        cluster = self._cluster
        if template.is_idle:
            return []
        pools = sorted(cluster.pools, key=lambda pool: (pool.has_devices, pool.free[CPU], pool.free[MEMORY]))
        names = dict.fromkeys(node.name for pool in pools for node in (*pool.order, *pool.nodes))
        leaving = [name for name in names if name in cluster.present and name not in kept]
        allowed = [name for name in leaving if not cluster.rules.is_released(name, template.rule)]
        return in_turn(allowed, cluster.pool_of.__getitem__, ())

    def _fewest_nodes(self, kept: Names, template: WorkloadTemplate) -> list[str]:
        """Find further nodes that suffice; none if even all do not."""
        cluster = self._cluster
        spec = template.pod.spec
        requests = Counter(pod_requests(spec))

        def detour(name: str) -> tuple[bool, bool]:
            # A node that cannot run the new pod helps only by holding others. A cordoned one is meant to go.
            node = cluster.present[name]
            can_run = admits([node], spec) and requests <= cluster.free(node)
            return bool(node.spec.unschedulable), not can_run

        candidates = sorted(self._candidates(kept, template), key=detour)
        added = self._shortest_prefix(kept, candidates)
        if len(added) > 1 and cluster.drain:
            # The pools keep their fullest nodes first, whereas a large pod may need an empty one.
            emptiest = sorted(candidates, key=lambda name: (detour(name), self._load(name)))
            fewer = emptiest[: len(added) - 1]
            if self._suffices(kept.union(fewer)):
                return self._shortest_prefix(kept, fewer)
        return added

    def _load(self, name: str) -> float:
        free = self._cluster.free(self._cluster.present[name])
        residents = self._cluster.residents[name]
        return max(sum(one.requests.get(key, 0) for one in residents) / max(free[key], 1) for key in (CPU, MEMORY))

    def _shortest_prefix(self, kept: Names, candidates: list[str]) -> list[str]:
        """Search with one seed, since trials are slow. If another fails at the result, go on with that one."""

        def suffices(count: int) -> bool:
            return self._suffices_with(kept.union(candidates[:count]), self._seeds[0])

        too_few = 0
        while (count := _first_count(suffices, too_few, len(candidates))) is not None:
            if self._suffices(kept.union(candidates[:count])):
                return candidates[:count]
            too_few = count
        return []

    # -- removing nodes again ---------------------------------------------------------------------------------

    def _without_needless(self, kept: Names, reasons: dict[str, Loss]) -> Names:
        """Drop the further nodes that are not needed beside the others. Note in ``reasons`` what needs the rest."""
        refusals: Counter[str] = Counter()
        for name in [name for name in reversed(reasons) if name in kept]:
            pool = self._cluster.pool_of[name]
            if refusals[pool] == _MAX_REFUSALS:
                continue
            fewer = kept - {name}
            if self._suffices(fewer):
                kept = fewer
                refusals[pool] = 0
            else:
                reasons[name] = self._unmet.get(fewer, reasons[name])
                refusals[pool] += 1
        return kept

    def _without_replaced(self, kept: Names, searched: Names) -> Names:
        """Drop nodes of the search whose pods the further ones can take. Zones do not get less balanced."""
        cluster = self._cluster
        numbers = range(len(cluster.pools))
        family_of = {number: family for family in cluster.families(numbers) for number in family}
        for number, pool in enumerate(cluster.pools):
            peers = [node.name for peer in family_of.get(number, [number]) for node in cluster.pools[peer].order]
            while sum(node.name in kept for node in pool.order) > self._least[number]:
                zones = Counter(cluster.zone_of[name] for name in peers if name in kept)
                movable = [node.name for node in pool.order if node.name in (kept & searched) - cluster.reasons.keys()]
                spare = [name for name in movable if zones[cluster.zone_of[name]] == max(zones.values())]
                if not (spare and self._may_lose(kept, spare[-1], searched)):
                    break
                kept -= {spare[-1]}
        return kept

    def _may_lose(self, kept: Names, name: str, searched: Names) -> bool:
        cluster = self._cluster
        fewer = kept - {name}
        if not self._search.shares_replicas(name, kept - searched):
            return False
        leaving = [other for other in cluster.present if other not in fewer]
        leaves_hosts = cluster.rules.reasons(leaving).keys() <= cluster.reasons.keys()
        return leaves_hosts and self._suffices(fewer)


def _close(stages: list[Trials]) -> None:
    for trials in stages:
        trials.close()


def _first_count(suffices: Callable[[int], bool], too_few: int, most: int) -> int | None:
    """Find the smallest count above ``too_few`` that suffices, by doubling steps and then bisecting."""
    step = 1
    while too_few < most:
        count = min(too_few + step, most)
        if suffices(count):
            smaller = range(too_few + 1, count)
            return smaller.start + bisect_left(smaller, True, key=suffices)
        too_few = count
        step *= 2
    return None


def _request(resource: str, template: WorkloadTemplate) -> int:
    return pod_requests(template.pod.spec).get(resource, 0)


def _reason(loss: Loss) -> Reason:
    return Reason(loss.template.rule, f"{loss.template.purpose}: {loss.effect}")
