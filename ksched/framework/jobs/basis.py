"""What plans begin from, and how they find nodes and victims."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from ksched.common.warning_record import Rank, WarningRecord
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.diagnostics.plugin_values import PluginValues
from ksched.framework.groups.group_placement import GroupPlacementPlugins
from ksched.framework.jobs.capacity import CapacityModel
from ksched.framework.jobs.node_limits import PlannedNodes
from ksched.framework.jobs.node_request import Fit, NodeChooser, NodeRequest
from ksched.framework.jobs.owners import Owners
from ksched.framework.jobs.search import NO_CAPACITY, NodeSearch, Victim
from ksched.framework.jobs.store import Job, JobStore
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.pod_groups import GroupName, PodGroupInfo
from ksched.framework.preempt.budgets import DisruptionBudgets
from ksched.framework.protocols import JOB_STAGES
from ksched.framework.status import Status
from ksched.objects import PodDisruptionBudget
from ksched.tables import NODE, USAGE, NodeTable, NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched.tables.node_columns import Interner
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.framework.framework import Framework

PATIENCE = 90 * SECOND
"""How long a start waits for stopped pods to terminate and to be replaced."""
_MAX_WARNINGS = 10
_MODELLED_FILTERS = frozenset(
    {"NodeUnschedulable", "TaintToleration", "NodeAffinity", "NodeResourcesFit", "OnePodPerNode", PlannedNodes.name}
)
"""Those whose verdicts :class:`CapacityModel` computes."""
_IDLE_FILTERS = frozenset(
    {"NodeName", "NodePorts", "PodTopologySpread", "InterPodAffinity", "DynamicResources", "NodeDeclaredFeatures"}
    | {"VolumeRestrictions", "NodeVolumeLimits", "VolumeBinding", "VolumeZone", "Coscheduling"}
)
"""Those that accept a whole job whose pods do not ``needs_other_filters``."""


class Leaving(NamedTuple):
    """A stopped pod that still has its node. Plans count on its capacity until it ``expires`` (ns)."""

    node: str
    shape: int
    expires: int


class _LateNodeView(NodeView):
    """The view of all nodes that job policies get. Each read first brings the node table up to date."""

    __slots__ = ("_capacity",)

    def __init__(self, capacity: CapacityModel) -> None:
        self._capacity = capacity
        super().__init__(capacity.table)

    @property
    def _table(self) -> NodeTable:
        return self._capacity.table

    @_table.setter
    def _table(self, table: NodeTable) -> None:
        pass


class PlanBasis:
    """The job policies of one framework, and the state that their plans begin from."""

    def __init__(self, framework: Framework) -> None:
        points = framework.profile.points
        policies = framework.at["jobs"]
        self.policies = sorted(policies, key=lambda policy: JOB_STAGES.index(policy.job_stage))
        self.allocates = self.policies[-1].job_stage != "admit"
        """Whether a policy hands out capacity. Otherwise each job that is not held goes to the scheduling queue."""
        self.backfills = self.policies[-1].job_stage == "backfill"
        self.capacity = CapacityModel(framework.table, framework.profile)
        logs_completions = any(policy.reads_completed_jobs for policy in policies)
        self.store = JobStore(self.capacity, framework.objects, logs_completions=logs_completions)
        self.store.has_preemption = any(enabled.plugin.name == "DefaultPreemption" for enabled in points["postFilter"])
        self.room = self.store.room
        self.capacity.covers_filters = _has_only_modelled_filters(framework)
        first_fit = _first_fit_score(framework)
        self._fits_first = first_fit is not None
        self.room.is_ordered_by_name = first_fit is not None and not first_fit.follows_node_order
        self.decides_at_once = True
        """Whether the pods of a plan are scheduled before anything else happens."""
        self.knows_nodes = False
        """Whether a plan can tell the nodes that the profile will choose for a regular job."""
        self.nodes: NodeView = _LateNodeView(self.capacity)
        has_quotas = any(policy.has_quotas for policy in policies)
        self.store.can_shrink = self.allocates and not has_quotas
        self.starting = self.store.states.starting
        self.leaving: dict[str, Leaving] = {}
        self.reasons: Interner[tuple[str, str]] = Interner()
        """The plugins and messages that jobs have been held with."""
        self.rounds: dict[Hashable, int] = {}
        self.resubmits: Callable[[PluginRecord], bool] = lambda policy: False
        """Whether a pod without a controller is submitted again after a policy has stopped it."""
        self.can_reject = False
        """Whether something ends the jobs that a plan rejects, as a timed replay does."""
        self.rejected_jobs: set[str] = set()
        """The names of those jobs. A pod of theirs that appears later joins no job."""
        self.owners: Owners | None = None
        """The controllers that replace stopped pods; None in a replay."""
        self.log_warning: Callable[[str], object] = lambda message: None
        """Called with the reason why a pod is not moved, or may not return from a suspension."""
        self.warnings: dict[WarningRecord, None] = {}
        self.was_outranked = False
        """Whether pod priority has put a job ahead of one that the policy preferred, except in a standing order."""
        self._framework = framework
        self.objects = framework.objects
        self.confines_pods = PlannedNodes.name in framework.plugins
        """Whether pods can be kept to the nodes that a plan has chosen."""
        self._placements = (
            GroupPlacementPlugins(framework.profile, framework.records) if points["placementGenerate"] else None
        )
        self._topology = next((policy for policy in policies if policy.job_stage == "topology"), None)
        self.store.domains = self.lasting_domains
        self.has_domains = self._placements is not None or self._topology is not None
        self._now = 0
        self._planned_for = -1

    @property
    def has_equivalent_nodes(self) -> bool:
        """Whether it is all the same to other jobs where a job's pods land."""
        capacity = self.capacity
        if len(self.room.states) == 1 and not capacity.shares_gpus:
            return True
        return len(capacity.examples) == 1 and not (self.has_domains or capacity.apart)

    @property
    def budgets(self) -> DisruptionBudgets | None:
        """The PodDisruptionBudgets, if there have been any."""
        objects = self._framework.objects
        if PodDisruptionBudget not in objects.kinds_seen:
            return None
        return DisruptionBudgets(objects.list(PodDisruptionBudget))

    @property
    def plugin_values(self) -> PluginValues:
        """Where the policies record values."""
        return self._framework.objects.plugin_values

    @property
    def defers_starts(self) -> bool:
        """Whether the backfilling policy has promised nodes, so that only it may start jobs on free capacity."""
        return self.policies[-1].holds_reservations

    def note_table(self) -> None:
        """Note the state of the node table on which the last plan was made."""
        self._planned_for = self._table_version()

    def is_outdated(self) -> bool:
        """Return whether the node table has changed since the last plan."""
        return self._planned_for != self._table_version()

    def _table_version(self) -> int:
        logs = self.capacity.table.logs
        return logs[USAGE].position + logs[NODE].position

    def fits_now(self, shapes: list[int]) -> bool:
        """Return whether pods fit on the node table as it is. It must not be called during a plan."""
        self.room.reset(len(self.store.rows))
        return self.room.fits(shapes)

    def pods_in_transit(self) -> tuple[Int64Array, Int64Array]:
        """Count, by node, the pods that earlier plans have stopped in a cluster, and the replacements yet to arrive."""
        if self.owners is None:
            return self._count_by_node([]), self._count_by_node([])
        leaving = [pod.node for pod in self.leaving.values()]
        arriving: list[str] = []
        for job in self.starting:
            if job.start is not None and job.start.renews_until:
                arriving.extend(job.start.nodes)
        return self._count_by_node(leaving), self._count_by_node(arriving)

    def _count_by_node(self, names: list[str]) -> Int64Array:
        table = self.capacity.table
        rows = [table.index[name] for name in names if name in table.index]
        return np.bincount(np.array(rows, dtype=np.intp), minlength=table.n)

    def leave(self, job: Job, pod: PodView, now: int) -> None:
        """Remove a pod that is being stopped from its job. Plans count on its capacity from now on."""
        if pod.uid in job.nodes:
            self.leaving[pod.uid] = Leaving(job.nodes[pod.uid], self.capacity.shape_of(pod), now + PATIENCE)
        self.store.remove(pod.uid, interrupted=True)

    def warn(self, warning: WarningRecord) -> None:
        """Keep one of the first few distinct warnings."""
        if len(self.warnings) < _MAX_WARNINGS or warning.rank is Rank.DECISIVE:
            self.warnings[warning] = None

    def reset_room(self) -> None:
        """Bring ``room`` to the capacity that is left once earlier plans are carried out."""
        capacity = self.capacity
        room = self.room
        room.reset(len(self.store.rows))
        if self.leaving:
            nodes, shapes, _ = zip(*self.leaving.values(), strict=True)
            left = capacity.placement(nodes, list(shapes), list(map(capacity.table.devices_of, self.leaving)))
            room.add(left)
            room.vacate(left.rows)
        for job in self.starting:
            if job.start is not None:
                room.add(capacity.placement(job.start.nodes, job.start.shapes, job.start.devices), -1)
        if self.nodes.n != len(room.states):
            self.nodes = _LateNodeView(capacity)
        is_settled = self.decides_at_once and not (self.leaving or self.starting or self.store.stalled)
        has_no_choice = (self._fits_first or len(room.states) == 1) and not (capacity.shares_gpus or self.has_domains)
        self.knows_nodes = is_settled and has_no_choice and self._trusts_capacity()

    def _trusts_capacity(self) -> bool:
        return self.capacity.covers_filters and not self.capacity.table.counts.any_terms

    def domains(self, job: Job) -> Sequence[BoolArray | None]:
        """Return the sets of nodes within one of which a job has to run; None stands for all nodes."""
        if self._placements is None:
            return (None,)
        name = GroupName.of(job.template)
        if name is None:
            return (None,)
        cycle = self._framework.new_cycle(job.template, now=self._now)
        domains = self._placements.generate(cycle, PodGroupInfo(name, (job.template,), job.nodes, True))
        if isinstance(domains, Status):
            return (None,)
        return [None if nodes is None else np.isin(cycle.cluster.names, list(nodes)) for nodes in domains.values()]

    def lasting_domains(self, job: Job) -> Sequence[BoolArray | None]:
        """Return :meth:`domains`, or those of the level that a topology policy requires of a job."""
        if self._topology is None or not hasattr(self._topology.instance, "required_domains"):
            return self.domains(job)
        pods = [job.template, *job.pods.values()]
        nodes = NodeView(self.capacity.table)  # self.nodes is that of the last plan, and nodes may have left since
        required: list[BoolArray] | None = self._topology.call("required_domains", pods, nodes)
        return required or self.domains(job)

    def obstacle(self, job: Job) -> str | None:
        """Return why a job does not fit the node table as it is, if it does not. Do not call it during a plan."""
        shapes = job.missing_shapes()
        free = self.capacity.free_with_devices()
        for domain in self.lasting_domains(job):
            if len(self.capacity.fit(shapes, free, None if domain is None else domain * len(shapes))) == len(shapes):
                return None
        if len(self.capacity.fit(shapes, free)) == len(shapes):
            return "no topology domain holds all its pods"
        return self.capacity.shortage(shapes, free)

    def node_chooser(self, pods: Sequence[PodView], size: int) -> NodeChooser | None:
        """Ask the topology policy, if there is one, how it chooses the nodes of such pods."""
        if self._topology is None:
            return None
        choose: NodeChooser | None = self._topology.call("node_chooser", pods, size)
        return choose

    def chosen_fit(self, job: Job, least: int, placed: Sequence[int]) -> Fit | None:
        """Return the topology policy's replacement for ``capacity.fit``, if it chooses the nodes of this job."""
        if self._topology is None:
            return None
        choose = self.node_chooser([job.template, *job.pods.values()], len(job.shapes))
        if choose is None:
            return None
        return lambda shapes, *rest: choose(NodeRequest(self.capacity, least, placed, shapes, *rest)) if shapes else []

    def place(
        self,
        job: Job,
        search: NodeSearch,
        limits: Int64Array | None,
        stopped: Iterable[Job],
        victims: Callable[[], Iterable[Victim]],
    ) -> tuple[list[int], list[int]] | str:
        """Find nodes for some of a job's pods, and the victims that this takes.

        The profile's filters confirm nodes that the policy chose or that victims have to vacate. For a job that has
        stalled before, they confirm any node that pods are to leave.

        Returns:
            Node rows and the victims' rows; otherwise a filter's reason, or ``NO_CAPACITY``.
        """
        _, room, shapes, least, chosen_fit = search
        problem = NO_CAPACITY
        domains = self.domains(job)
        while True:
            most = len(shapes) if limits is None else limits
            options = [limits if domain is None else domain * most for domain in domains]
            rows, evicted = search.run(options, victims())
            if len(rows) < least:
                return problem
            victim_rows = [row for row, _ in evicted]
            may_be_blocked = job.has_stalled and not room.vacated.isdisjoint(rows)
            has_own_nodes = limits is not None or chosen_fit
            is_certain = self._trusts_capacity() and not (room.vacated or self.capacity.shares_gpus)
            needs_filters = evicted or may_be_blocked or (has_own_nodes and not is_certain)
            if not (rows and needs_filters):
                return rows, victim_rows
            stopped = list(stopped)  # the next attempt reads them again
            gone = stopped + [self.store.rows[row].job for row in victim_rows]
            first_rows = [row for row, shape in zip(rows, shapes, strict=False) if shape == shapes[0]]
            rejections = self.rejections(job, shapes[0], first_rows, gone)
            if not rejections:
                return rows, victim_rows
            problem = next(iter(rejections.values()))
            limits = np.full(len(room.states), most)
            limits[list(rejections)] = 0

    def best_node(self, pod: PodView, rows: IntArray) -> int | None:
        """Return the row among ``rows`` that the profile's filters and scores choose for a pod; None if none fits."""
        return self._framework.best_of(pod, self._framework.new_cycle(pod, now=self._now), rows)

    def rejections(self, job: Job, shape: int, rows: list[int], stopped: list[Job]) -> dict[int, str]:
        """Run the filters on some nodes as they will be without the ``stopped`` jobs."""
        framework = self._framework
        table = self.capacity.table
        pod = job.template
        if self.capacity.shape_of(pod) != shape:
            pod = next(iter(job.held_back()), pod)
        names = {table.node_names[row] for row in rows}
        gone = [uid for other in stopped for uid, node in other.nodes.items() if node in names or other is job]
        with table.fork(), self.plugin_values.paused():
            for uid in (*gone, *self.leaving):
                if table.node_of(uid) is not None:
                    table.remove_pod(uid)
            evaluation = framework.evaluation(pod, framework.new_cycle(pod, now=self._now))
            status = evaluation.pre_filter().status
            if status is not None:
                framework.note_rejections(evaluation)
                return dict.fromkeys(range(table.n), f"{status.plugin} rejects it: {'; '.join(status.reasons)}")
            filtered = evaluation.filter(None)
            framework.note_rejections(evaluation, filtered)
            first = filtered.first
            verdicts = {row: framework.verdicts[first.item(row)] for row in rows if first[row] != PASSES}
            return {
                row: f"{verdict.plugin} rejects node {table.node_names[row]}: {'; '.join(verdict.reasons)}"
                for row, verdict in verdicts.items()
            }


def _has_only_modelled_filters(framework: Framework) -> bool:
    args = framework.profile.args
    if args.get("NodeAffinity", {}).get("addedAffinity") or args.get("PodTopologySpread", {}).get("defaultConstraints"):
        return False
    filters = (*framework.at["preFilter"], *framework.at["filter"])
    is_known = all(plugin.is_shipped and plugin.name in _MODELLED_FILTERS | _IDLE_FILTERS for plugin in filters)
    has_fit = framework.deciding.resource_filter is not None
    return is_known and has_fit and framework.searches_all and not framework.preempts_any_priority


def _first_fit_score(framework: Framework) -> PluginRecord | None:
    """Return the profile's only score, if it prefers the first node."""
    if len(framework.deciding.scores) != 1:
        return None
    ((plugin, weight),) = framework.deciding.scores
    return plugin if plugin.prefers_first_name and weight > 0 else None
