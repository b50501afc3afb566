"""The plugin contract: every extension point, when it is called and what it may return.

A policy is a class with a ``name`` and a method per extension point it takes part in. No base class is needed: the
framework looks at which methods exist. A method with a hook's name is that hook, whatever its parameters are called,
and a plugin is refused if one cannot take the hook's arguments. These protocols are the specification; the points,
their names and order are kube-scheduler's (upstream: pkg/scheduler/framework/interface.go), the arrays are ours.

The constructor takes the validated ``Args`` if the class has a pydantic model of that name. Otherwise its
parameters with a number, text or flag as their default are the arguments;
it should only store them. One instance is made per run and profile, so state in ``self`` lasts for one run; it must
support ``copy.deepcopy``, because explanations and what-ifs of a run ask a copy.

A method that is given a ``cycle`` finds the other pods in ``cycle.queue`` and ``cycle.running``. PreEnqueue and
QueueSort have none: their results determine the queue itself.

Arrays have one entry per row of the ``nodes`` they were given. ``node_local = True`` promises that a row's result
depends on that row and on the pod's signature alone; such a plugin's results are cached, and its pod and cycle
refuse what would break the promise. It may keep a :class:`~ksched.tables.Memo`, whose results follow from their keys
alone. Without it a plugin is called for every pod, which is slower but always correct.

Declarations such as ``node_local`` and ``normalizer`` are read once, right after the constructor has run.
A class with ``only_gangs = True`` promises that its hooks do nothing for a pod that is in no gang, so they may be left
out for such pods. Subclasses do not inherit the promise. A Permit plugin with ``keeps_gangs = True`` takes the place of
Coscheduling, which an experiment otherwise adds for the gangs of its trace.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, TypeAlias, TypeVar, runtime_checkable
from weakref import WeakKeyDictionary

import numpy as np
import numpy.typing as npt

from ksched.common.entry_points import is_shipped_module
from ksched.framework.cycle import Cycle
from ksched.framework.events import EventToRegister
from ksched.framework.eviction_order import EvictionOrder
from ksched.framework.listers import Listers
from ksched.framework.pod_groups import PlacementProgress, PodGroupAssignments, PodGroupInfo
from ksched.framework.status import Code, Status
from ksched.tables import EndedPod, ExpectedPod, NodeView, PlacedPod, PodView
from ksched.tables.arrays import BoolArray, Int32Array, IntArray

if TYPE_CHECKING:
    from ksched.framework.extensions.requests import RunningWorkload
    from ksched.framework.extensions.scaling import ConsolidationProposal, OfferingView
    from ksched.framework.queue_view import Batch

Scores: TypeAlias = npt.NDArray[np.int64] | npt.NDArray[np.float64]


@dataclass(frozen=True, slots=True, eq=False)
class Reject:
    """Rows rejected for one reason. ``resolvable=False``: evicting pods from the node would not help.

    ``error=True``: the pod or its objects are invalid. Evaluating such a node ends the attempt.

    Examples:
        >>> class NeedsSsd:
        ...     name = "NeedsSsd"
        ...
        ...     def filter(self, cycle, pod, nodes):
        ...         return [ksched.framework.Reject(nodes.label("disk") != "ssd", "no SSD", resolvable=False)]
        >>> ksched.testing.ask(NeedsSsd(), ksched.testing.make_pod(), [ksched.testing.make_node("a")]).filter
        {'a': ('UnschedulableAndUnresolvable', ('no SSD',))}
    """

    mask: BoolArray
    reason: str
    resolvable: bool = True
    error: bool = False


class Rejections(NamedTuple):
    """Rows rejected for several reasons: ``masks`` bool[k, n], a line for each of the k ``reasons``.

    The same as a mapping of them, for a plugin whose masks are one array already.
    """

    reasons: tuple[str | tuple[str, bool | Code], ...]
    """``(reason, False)`` where evicting pods would not help, ``(reason, Code.ERROR)`` where the attempt ends."""
    masks: BoolArray


@dataclass(frozen=True, slots=True)
class PreFilterResult:
    """PreFilter narrowing the search to some nodes (they need not exist); None means all."""

    node_names: frozenset[str] | None = None

    def __post_init__(self) -> None:
        names: Any = self.node_names  # plugins also give a list, an array or one name
        if names is not None:
            object.__setattr__(self, "node_names", frozenset([names] if isinstance(names, str) else names))


FilterResult: TypeAlias = BoolArray | Mapping[str, BoolArray] | Sequence[Reject] | Rejections | None
"""None: all rows pass. A bool array: the rows to KEEP. A mapping reason -> rejected rows. A list of :class:`Reject`.
:class:`Rejections`: reasons and their masks in one array."""


class Plugin(Protocol):
    """The attributes common to all plugins.

    A class may declare requirements, as attributes or properties, which are checked before a run starts.
    ``cluster_wide_state = True`` says that its state (quotas, shares, reservations) must cover all pods, so several
    schedulers are refused. ``required_node_labels`` lists label keys that some node must have.
    """

    name: str


@runtime_checkable
class JobPolicy(Protocol):
    """Decides which jobs run, at what size and, optionally, where. Pods enter the queue only once it admits their job.

    Called when jobs arrive or end, when nodes change and at times that it asks for; never without jobs. It changes
    ``plan``, or returns the size of every job (or a mask of those that run). ksched carries out the difference.

    A profile's job policies share one plan and run by ``job_stage``: any number that only hold or suspend jobs
    ("admit"), one that starts them ("allocate", the default), and one that uses what is left ("backfill").
    In an experiment without ``on_preemption``, ``saves_work = False`` says that stopped jobs keep only their
    checkpoints. ``named_owners`` lists pairs of a column and a value from its arguments, such as ``("user", "ann")``;
    a run warns of those that no job has.
    A method ``connect_workloads(workloads)`` receives a :class:`ksched.framework.jobs.workloads.Workloads`.
    ``restricts_nodes = True`` lets an "admit" policy call ``plan.require_labels``.

    One "topology" policy chooses the nodes of the jobs that the others start; alone, jobs start by priority and age.
    Its ``node_chooser(pods, size)`` receives a job's first pod, then its present ones, and its submitted size. It
    returns None to leave the job to the scores, or a function from a :class:`ksched.framework.NodeRequest` to the
    result of its ``fit``, which is empty if the job has to wait. An "admit" policy may call both before the topology
    policy's ``plan_jobs``, through ``plan.node_chooser``. An optional ``required_domains(pods, nodes)`` lists the sets
    of nodes (bool[nodes]) within one of which a job has to run, so that a gang begins with pods that fit there.
    """

    def plan_jobs(self, plan: Any, jobs: Any, nodes: NodeView) -> IntArray | BoolArray | None:
        """Change a :class:`ksched.framework.JobPlan` for the jobs of a :class:`ksched.framework.JobTable`."""


@runtime_checkable
class PreEnqueuePlugin(Protocol):
    """Called before a pod enters the active queue; a rejected pod waits outside until an event moves it."""

    def pre_enqueue(self, pod: PodView) -> Status | None: ...


@runtime_checkable
class QueueSortPlugin(Protocol):
    """Orders the active queue: the pod with the smallest key is next. Exactly one per configuration.

    A key is computed when a pod enters the active queue. ``order_changes = True`` in the class declares that keys may
    change while pods wait there, as under fair share: then all are recomputed before each pod is taken.
    """

    def queue_sort_key(self, pod: PodView, queued_at: int) -> Any: ...


@runtime_checkable
class EventsPlugin(Protocol):
    """Lists the cluster events that may make a pod rejected by this plugin schedulable."""

    def events_to_register(self) -> Sequence[EventToRegister]: ...


@runtime_checkable
class PreFilterPlugin(Protocol):
    """Called once per pod and cycle (once per signature for a node-local plugin) before any Filter.

    Returns None, ``Status.skip()`` (this plugin's Filter is not run for the pod), a rejecting status (the pod cannot be
    placed anywhere) or a :class:`PreFilterResult`. What it computes goes to ``cycle.state``.
    """

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | PreFilterResult | None: ...


@runtime_checkable
class PreFilterExtensions(Protocol):
    """Updates PreFilter state when a what-if for preemption or nominated pods adds or removes a pod.

    Called after the table changed, on a copy of the cycle: state objects these methods change need a ``clone()``.
    A plugin without them has its PreFilter run again instead.
    """

    def add_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> Status | None: ...

    def remove_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> Status | None: ...


@runtime_checkable
class PlacePlugin(Protocol):
    """Places a batch of pods at once, replacing scoring. At most one per profile.

    ``pods`` holds the schedulable pods, the current one first, up to the plugin's ``batch_size`` attribute (default
    100); a pod of a PodGroup is passed alone. Return a node row per pod, or -1 to defer it. A deferred pod waits for
    free capacity (a pod ends, a node is added or changes) or an event from ``events_to_register``, and is part of every
    plan until then. Each planned pod then gets its own cycle, which filters only the planned node; a rejection triggers
    a new plan. A pod without a feasible node follows the normal path and may preempt others.
    """

    def place(self, cycle: Cycle, pods: Batch, nodes: NodeView) -> IntArray: ...


@runtime_checkable
class FilterPlugin(Protocol):
    """Rejects those of ``nodes`` (the rows PreFilter left) that cannot run the pod, with reasons. Node state must be
    read from ``nodes``, not from a saved copy.

    As in kube-scheduler, it is not called if the filters before it have rejected every node, unless the plugin also
    has ``post_filter``. What must happen in every attempt belongs in ``pre_filter``.
    """

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FilterResult: ...


@runtime_checkable
class RemedyPlugin(Protocol):
    """Suggests changes that would let the pod pass this plugin's Filter on ``node``, a single rejected row.

    Called for explanations only, after ``filter`` in the same cycle. Returns sentences with the numbers and names
    needed to act: what is missing, which key, which value. An empty list falls back to the filter's reason.
    """

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> Sequence[str]: ...


@dataclass(frozen=True, slots=True)
class PostFilterResult:
    """The result of PostFilter for a pod that fits nowhere.

    Without a ``status`` it succeeded: once ``victims`` are gone the pod should fit on ``nominated_node``;
    ``message`` is added to why the pod is pending. Otherwise ``nominated_node`` "" withdraws an earlier nomination
    and None leaves it as it is. ``for_whole_job`` says that the victims free capacity for the pod's whole gang: they
    are evicted without trying its other pods.
    """

    status: Status | None = None
    nominated_node: str | None = None
    victims: tuple[PodView, ...] = ()
    message: str = ""
    for_whole_job: bool = False


class Victims(NamedTuple):
    """Pods to evict from a node, the most important first, of which ``violations`` break a disruption budget."""

    pods: tuple[PodView, ...]
    violations: int


class Trials(NamedTuple):
    """The results of a preemption dry run, one per row.

    ``verdicts`` int32 is why the pod still does not fit, 0 if it does; ``evicted`` bool[rows, width] are then the
    positions in the row's eviction order whose pods must be evicted.
    """

    verdicts: Int32Array
    evicted: BoolArray


class RowMemory(Protocol):
    """A plugin's cache of per-row results, invalidated as rows change.

    ``known`` bool[n]: rows whose findings in ``found`` (arrays and lists of n entries, the plugin's own) still hold.
    """

    known: BoolArray
    found: Any

    def refresh(self, basis: Hashable, make: Callable[[int], Any]) -> None:
        """Forget rows that changed since the last call, all if ``basis`` differs: ``found`` is then ``make(n)``."""


class PreemptionHelper(Protocol):
    """The helper passed to PostFilter: why each node rejected the pod, and dry runs of evicting others.

    Nodes are rows, 0 to ``n``. Nothing a plugin does with it changes the cluster.
    """

    @property
    def n(self) -> int:
        """The number of nodes."""

    @property
    def rows(self) -> IntArray:
        """Rows where evicting pods might help, ascending: those rejected as Unschedulable."""

    @property
    def row_count(self) -> int:
        """The number of ``rows``; faster than making them."""

    @property
    def memory(self) -> RowMemory:
        """A cache for results that depend on a row and the pod's signature, shared by pods of that signature."""

    def shared_memory(self, key: Hashable) -> RowMemory:
        """Return a cache for results that depend on a row and ``key``, shared by all signatures."""

    def row(self, node_name: str) -> int | None:
        """Return the row of a node, None if there is no such node."""

    def name(self, row: int) -> str:
        """Return the name of a row's node."""

    def status(self, row: int) -> Status:
        """Return why the node of ``row`` was rejected; nodes left out of the search count as unresolvable."""

    def skipped(self, plugin: str) -> bool:
        """Return whether a plugin's PreFilter skipped the pod."""

    def status_of(self, verdict: int) -> Status:
        """Return the status behind one of :class:`Trials`' verdicts."""

    def pods_on(self, row: int) -> Iterable[PlacedPod]:
        """Return a node's pods in arrival order."""

    def lower_priority_anywhere(self, priority: int) -> bool:
        """Return whether any pod on any node has a lower priority."""

    def eviction_order(self, n: int) -> EvictionOrder:
        """Create an empty order for ``n`` rows, to be filled for :meth:`dry_run`."""

    def dry_run(self, rows: IntArray, order: EvictionOrder) -> Trials:
        """Simulate evicting the pods in ``order`` from ``rows``, then reprieve each victim that the pod still fits
        with.

        Args:
            rows: The nodes to try, from :attr:`rows`.
            order: The possible victims on each of these rows, the most important first.
        """

    def choose(self, rows: IntArray) -> int:
        """Choose among equally good rows with the profile's tie-break rule."""

    @property
    def has_extenders(self) -> bool:
        """Whether an extender takes part in preemption for this pod."""

    def ask_extenders(self, offered: Mapping[str, Victims]) -> Mapping[str, Victims]:
        """Pass the victims ``offered`` by node name through the extenders; raise ExtenderError on a fatal failure."""


@runtime_checkable
class PostFilterPlugin(Protocol):
    """Called when no node fits. ``helper`` provides per-node reasons and preemption dry runs.

    Must not change anything: the scheduler evicts the victims and nominates the pod. Pods that Permit holds may be
    rejected. ``skips_hopeless_groups = True`` in the class saves the call for a pod group that lacks free capacity
    while no pod of lower priority runs.
    """

    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | Status: ...


@runtime_checkable
class PreScorePlugin(Protocol):
    """Called once before Score; ``Status.skip()`` leaves this plugin out of the sum (0 for all nodes)."""

    def pre_score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Status | None: ...


@runtime_checkable
class ScorePlugin(Protocol):
    """Returns an int64 or float64 per row. A node-local plugin is given any rows, every other exactly the feasible
    ones. There is always at least one.

    After normalisation the score of every feasible node must be finite, and within 0..100 unless it is the policy's
    only score. Fractions count. In a masked array, masked nodes get the lowest score, and the others are normalised
    without them; a range of 0..100 is then mapped onto 1..100.
    """

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Scores: ...


@runtime_checkable
class NormalizeScorePlugin(Protocol):
    """Turns raw scores of the feasible nodes into 0..100.

    A plugin may instead declare ``normalizer`` (a :class:`~ksched.framework.normalizers.Normalizer`): then totals stay
    cached while the normaliser's inputs do.
    """

    def normalize_score(self, cycle: Cycle, pod: PodView, scores: Scores) -> Scores: ...


@runtime_checkable
class ReservePlugin(Protocol):
    """Called when a node is chosen, before it is bound. ``cycle.devices`` may be set to the GPU devices taken.

    ``unreserve`` must undo ``reserve``, be idempotent and never fail; it is called in reverse order when anything
    after Reserve fails.
    """

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None: ...

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None: ...


@runtime_checkable
class PermitPlugin(Protocol):
    """Approve (None), deny (a rejecting status) or hold (``Status.wait(timeout_s)``) a reserved pod.

    ``cycle.waiting_pods()`` are the pods held already; this plugin releases one with ``allow()`` or ``reject(why)``.
    ``cycle.activate(uids)`` moves pending pods to the active queue. Both are available at every other point, too.
    """

    def permit(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None: ...


@runtime_checkable
class PreBindPlugin(Protocol):
    """Work that must be done before the binding, e.g. provisioning a volume; ``cycle.api`` writes to the api-server.

    ``Status.wait(s)``: not done yet, call again in ``s`` seconds of simulated time; ``Status.wait(0)``: as soon as the
    api-server has answered a call made through ``cycle.api``.
    """

    def pre_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None: ...


class Handle(Protocol):
    """Cluster access for Bind plugins, provided by the scheduler."""

    def bind(self, pod: PodView, node_name: str) -> None:
        """Ask the api-server to bind the pod to the node. If it refuses, the pod is unreserved and retried."""


@runtime_checkable
class BindPlugin(Protocol):
    """Binds the pod through ``handle`` or returns ``Status.skip()`` to leave it to the next Bind plugin."""

    def bind(self, cycle: Cycle, pod: PodView, node_name: str, handle: Handle) -> Status | None: ...


@runtime_checkable
class PostBindPlugin(Protocol):
    """Informed after a successful binding."""

    def post_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> None: ...


@runtime_checkable
class SignPlugin(Protocol):
    """Returns the pod data, beyond spec and labels, that this plugin's results depend on; None if pods are not
    comparable.

    Once a pod of a group finds no node, its equivalent pods are skipped. Node-local plugins need not sign.
    """

    def sign_pod(self, pod: PodView) -> Hashable | None: ...


@runtime_checkable
class RetrySignaturePlugin(Protocol):
    """Lets waiting pods be retried in bulk: one pod is evaluated, and its failure applies to all that are like it.

    Called after a failed attempt. Returns the pod data, beyond spec and namespace, that the plugin's sort key, hints,
    PreFilter, Filter and PostFilter depend on: ``()`` for none, None to be called for every attempt. A value promises
    that the pod passes PreEnqueue, that failing has no side effects, and that the result changes only with the nodes,
    the pods on them or the pod's gang. Score plugins and node-local filters need not sign. Subclasses must sign again.
    """

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None: ...


@runtime_checkable
class PlacementFeasiblePlugin(Protocol):
    """Decides whether a group may start, before its first pod is tried and after each. A profile that has such a plugin
    schedules pod groups as a unit, since v1.36; this extension point is not configurable.

    Return None: the group may start. ``Status.wait()``: not yet, continue with the next pod. A rejecting status: the
    group is infeasible.
    """

    def placement_feasible(self, cycle: Cycle, group: PodGroupInfo, progress: PlacementProgress) -> Status | None: ...


@runtime_checkable
class PlacementGeneratePlugin(Protocol):
    """Returns a group's candidate placements: name -> bool[n] over ``nodes``. At most one per profile.

    A group is tried on each placement in turn, restricted to its nodes; an empty mapping
    rejects it.
    """

    def generate_placements(self, cycle: Cycle, group: PodGroupInfo, nodes: NodeView) -> Mapping[str, BoolArray]: ...


@runtime_checkable
class PlacementScorePlugin(Protocol):
    """Scores a feasible placement of a group; called only if there are several.

    ``normalize_placement_score(cycle, group, scores)``, if the plugin has it, turns the scores of all placements into
    0..100. Without it, raw scores must be in that range, unless the policy has no other score of placements.
    """

    def score_placement(self, cycle: Cycle, group: PodGroupInfo, placement: PodGroupAssignments) -> float: ...


@runtime_checkable
class PodEndedPlugin(Protocol):
    """Notified of the outcome and the run time, ``pod.ran_s``, of every pod that had a node and has ended.

    ``phase`` is "Succeeded" or "Failed", and "Running" or "Pending" for a pod that was deleted before it ended. Pods
    on a node that died fail when they have been evicted, or when it is back. ``pod_gone`` comes earlier, but does not
    say how a pod ended.
    """

    def pod_ended(self, pod: EndedPod, node_name: str, phase: str) -> None: ...


@runtime_checkable
class SkippingPlugin(Protocol):
    """Declares that a plugin which is not node-local always skips pods with this signature.

    ``point`` is "preFilter" or "preScore", which would return ``Status.skip()`` each time; then they are not called.
    A plugin without PreScore that skips it has 0 points for every node.
    Or it is "preEnqueue", "reserve" or "preBind", which would return None: whether they do must follow from the spec.
    """

    def skips(self, point: str, pod: PodView) -> bool: ...


@runtime_checkable
class DormantPlugin(Protocol):
    """Declares that PreFilter and PreScore skip pods of this spec because the cluster has nothing that concerns them.

    ``kinds`` are the classes of the objects that ``cycle.objects`` has ever held, and ``affinity_terms`` is whether a
    placed pod has one. The plugin is asked again when either changes. Subclasses do not inherit the declaration.
    """

    def is_dormant(self, pod: PodView, kinds: frozenset[type], affinity_terms: bool) -> bool: ...


@runtime_checkable
class ObservingPlugin(Protocol):
    """Receives the listers behind ``cycle.objects`` before any other call, because PreEnqueue has no cycle."""

    def observe(self, objects: Listers) -> None: ...


@runtime_checkable
class ExpectingPlugin(Protocol):
    """Receives the workload's typical pod shapes once, before the first pod; () if they are unknown.

    Only counts and requests are provided, never a pod's behaviour or run time.
    """

    def expect(self, pods: Sequence[ExpectedPod]) -> None: ...


@runtime_checkable
class AccountingPlugin(Protocol):
    """Notified immediately when a pod has finished or was deleted, whether it had a node or waited; ``now`` in ns.

    With Reserve and Unreserve it knows what is in use at any time, such as how much each user has. ``pod_ended``
    reports the outcome and the run time.
    """

    def pod_gone(self, pod: PodView, now: int) -> None: ...


@runtime_checkable
class SignaturePlugin(Protocol):
    """Narrows which pods share this node-local plugin's cached results: equal keys, equal results."""

    def signature(self, pod: PodView) -> Hashable: ...


@runtime_checkable
class OfferingScorePlugin(Protocol):
    """Scores the machines that an autoscaler could buy for pending ``pods``; ``nodes`` is the cluster as it is.

    Return any number for each offering, and the highest is bought. Nothing is rounded or weighted: a later plugin only
    breaks ties, and the autoscaler's own choice breaks the rest. Karpenter also asks which of the cheaper machines
    should replace a node.
    """

    def score_offerings(self, pods: Sequence[PodView], offerings: OfferingView, nodes: NodeView) -> Scores: ...


@runtime_checkable
class ConsolidationPlugin(Protocol):
    """Accepts or refuses the removal of nodes that an autoscaler proposes; ``nodes`` is the cluster as it is.

    The autoscaler enforces fit, budgets and protections itself, so it may not carry out all that is accepted. It
    proposes again within about five minutes. It does not ask about nodes that have expired or drifted.
    """

    def accept_consolidation(self, proposal: ConsolidationProposal, nodes: NodeView) -> bool: ...


@runtime_checkable
class RequestsPlugin(Protocol):
    """Sets the requests of a new pod as it is admitted, before any scheduler sees it.

    Return ``{"cpu": millicores, "memory": bytes}``, which the containers share in their given proportions, or such a
    mapping for each container's name. None and NaN keep a request. Limits stay, a request is capped at its limit, and
    the QoS class follows. Several plugins act in turn.
    """

    def set_requests(self, pod: PodView) -> Mapping[str, float | Mapping[str, float] | None] | None: ...


@runtime_checkable
class ReplacingPlugin(Protocol):
    """Chooses the running pods of a workload that are to be evicted, so that their successors get new requests.

    It is called for a plugin with ``set_requests``, every ``replace_every_s`` seconds (default 300; 0 for never).
    Disruption budgets and protected pods are honoured, so a pod may stay.
    """

    def replace_pods(self, workload: RunningWorkload) -> Iterable[PodView] | None: ...


REQUESTS = "requests"
POINTS: dict[str, str] = {
    "jobs": "plan_jobs",
    "preEnqueue": "pre_enqueue",
    "queueSort": "queue_sort_key",
    "preFilter": "pre_filter",
    "place": "place",
    "filter": "filter",
    "postFilter": "post_filter",
    "preScore": "pre_score",
    "score": "score",
    "reserve": "reserve",
    "permit": "permit",
    "preBind": "pre_bind",
    "bind": "bind",
    "postBind": "post_bind",
    "placementGenerate": "generate_placements",
    "placementScore": "score_placement",
    "offeringScore": "score_offerings",
    "consolidation": "accept_consolidation",
    REQUESTS: "set_requests",
}
"""Extension points as KubeSchedulerConfiguration names them, in the order they run, and the method of each."""
SCALING_POINTS = ("offeringScore", "consolidation")
"""The points that an autoscaler calls, and not the scheduler."""
OUTER_POINTS = (*SCALING_POINTS, REQUESTS)
"""Those, and the point that admission calls."""
GROUP_POINTS = ("placementGenerate", "placementScore")
"""Points that kube-scheduler has since v1.36: a configuration shows them only where they have plugins."""

JOB_STAGES = ("admit", "topology", "allocate", "backfill")


def is_shipped(plugin: object) -> bool:
    """Return whether ksched ships a plugin or its class. A user's subclass is not shipped."""
    return is_shipped_module((plugin if isinstance(plugin, type) else type(plugin)).__module__)


def has_method(plugin: object, method: str) -> bool:
    """Return whether a plugin (class or instance) has a method of the contract."""
    return callable(getattr(plugin, method, None))


_Result = TypeVar("_Result")


def weak_cache(function: Callable[[Any], _Result]) -> Callable[[Any], _Result]:
    """Cache a function of a plugin's class or method, without keeping each run's copy of that alive."""
    results: WeakKeyDictionary[Any, _Result] = WeakKeyDictionary()

    def cached(key: Any) -> _Result:
        if key not in results:
            results[key] = function(key)
        return results[key]

    return cached
