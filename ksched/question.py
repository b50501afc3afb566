"""The question of a comparison: its metrics, and the replicates and picture that suit them.

The user's metrics come first, and otherwise the workload chooses. A study stores that choice. Under
``defaults: fixed``, a report makes it by the same rules. A metric names its own topic where it is declared.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final, Literal, NamedTuple, Protocol

from ksched.common import features

IDLE: Final = "idle_final"
NODES_IN_USE: Final = "nodes_in_use_mean"
IN_USE: Final = (NODES_IN_USE, "capacity_in_use", "cost_in_use")
PROVISIONED: Final = ("nodes_provisioned", "capacity_provisioned", "cost_provisioned")
"""The metrics that weigh nodes by their number, their size and their price: without node groups, and with them."""
OF_NODES_IN_USE: Final = (*IN_USE, "node_hours_in_use", "capacity_hours_in_use", "total_cost_in_use")
OF_NODES_PROVISIONED: Final = (
    *PROVISIONED,
    "node_hours_provisioned",
    "capacity_hours_provisioned",
    "total_cost_provisioned",
)
"""The same means, and then their totals."""
MEAN_WAIT: Final = "job_wait_mean"
MEAN_JCT: Final = "job_completion_mean"
WORKFLOW_COMPLETION: Final = "workflow_completion_mean"
UNSCHEDULED: Final = "unscheduled_pods"
FEW_WAITING = 0.01
"""If a smaller share of the jobs waits under the baseline, no policy can be judged by the waits."""
SUGGESTED_CELLS = 8
"""What an answer advises where separate periods miss most of a change."""

TopicName = Literal[
    "waits", "fill", "placement", "preferences", "cost", "snapshot", "overload", "outages", "traffic", "other"
]
Replicates = Literal["periods", "separate_periods", "draws"]


class Topic(NamedTuple):
    """How a kind of question is answered.

    Attributes:
        figures: The names of the figures that explain the answer.
        is_about_times: Whether the times of jobs explain the answer, rather than being a side effect.
    """

    name: TopicName
    figures: tuple[str, ...] = ()
    is_about_times: bool = True


OF_SNAPSHOT: Final = ("nodes_freed", "pending_replicas", "service_node_share", "service_zone_share")
WAITS = Topic("waits", ("queue_length",))
FILL = Topic("fill", ("idle",))
PLACEMENT = Topic("placement", ("nodes_in_use", "nodes"), is_about_times=False)
PREFERENCES = Topic("preferences", ("nodes_in_use", "nodes"), is_about_times=False)
COST = Topic("cost", ("node_count", "nodes"), is_about_times=False)
SNAPSHOT = Topic("snapshot", is_about_times=False)
OVERLOAD = Topic("overload", ("cpu_by_node", "memory_by_node"), is_about_times=False)
OUTAGES = Topic("outages", ("outages", "nodes"), is_about_times=False)
TRAFFIC = Topic("traffic", ("traffic_flows",), is_about_times=False)
OTHER = Topic("other")
TOPICS: Mapping[TopicName, Topic] = {
    topic.name: topic
    for topic in (WAITS, FILL, PLACEMENT, PREFERENCES, COST, SNAPSHOT, OVERLOAD, OUTAGES, TRAFFIC, OTHER)
}

_OF_PODS = ("scheduled_pods", MEAN_WAIT, "job_wait_p99")
_OF_TIMED_STATE = ("stranded_mean.{resource}", "imbalance_mean.{resource}")
_OF_FINAL_STATE = ("stranded_final.{resource}", "imbalance_final.{resource}", "allocation_final.{resource}")
_OF_THE_END = ("makespan", "failed_pods")


class Goal(NamedTuple):
    """What a policy is for, as an input that it reads shows.

    Attributes:
        input: Its name in a run's fact ``inputs_read``.
        noun: The input's name in a sentence.
        metric: The primary metric.
        related: The other metrics that serve the same goal.
        batch_metric: The primary metric if all jobs are submitted at once, if that is another.
    """

    input: str
    noun: str
    metric: str
    related: tuple[str, ...] = ()
    batch_metric: str = ""

    @property
    def metrics(self) -> tuple[str, ...]:
        """All metrics that serve it."""
        return (self.metric, *self.related)

    @property
    def reason(self) -> str:
        """The reason that a study stores with its choice of the metric."""
        return f"the policy reads {self.noun}"


BY_CARBON = Goal("signal carbon", "carbon intensity", "carbon", ("job_carbon",))
BY_PRICE = Goal("signal price", "the price of electricity", "energy_price")
BY_WATTS = Goal("watts", "the nodes' watts", "energy", ("job_energy", "power_final"))
BY_DEADLINES = Goal("deadlines", "deadlines", "deadline_misses", ("tardiness_mean",))
BY_RUN_TIMES = Goal("run times by node", "run times by node", MEAN_JCT, ("makespan",), batch_metric="makespan")
GOALS = (BY_CARBON, BY_PRICE, BY_WATTS, BY_DEADLINES, BY_RUN_TIMES)
"""Of several, the first counts: a policy that saves carbon also reads deadlines and run times, as its constraints."""


def goal_of(inputs_read: Collection[str], metric: str = "") -> Goal | None:
    """Return the goal that the user's ``metric`` names or, without one, that a policy's inputs show."""
    for goal in GOALS:
        if not metric and goal.input in inputs_read:
            return goal
        if metric in goal.metrics:
            return goal
    return None


class Declared(Protocol):
    """What a metric's declaration says about the questions that it answers."""

    @property
    def topic(self) -> TopicName:
        """How such a question is answered."""

    @property
    def tested_by(self) -> Replicates:
        """The replicates that test it on a recorded trace with the fewest replays."""


class TraceTraits(NamedTuple):
    """What a question has to know of a trace. plan.json stores those that all traces of an experiment share.

    Attributes:
        own_metric: The metric that a named workload is made for.
        is_cluster: Whether it has the objects of a Kubernetes cluster.
        has_prices: Whether all its nodes have a price.
        unequal_resources: The resources by which to weigh its nodes; none if these are all of one size.
        kubernetes: The modelled version that is nearest to its nodes', if they record one.
        allows_cells: Whether :data:`SUGGESTED_CELLS` cells could replace its separate periods, if it has those.
        has_services: Whether it has workloads, other than DaemonSets, that run until they are deleted.
        has_placed_services: Whether it is a table of services that says on which nodes they were running.
        has_lasting_usage: Whether it has the usage of services whose pods stay unless somebody replaces them.
        has_zones: Whether it has services, and nodes in several zones or regions.
        has_speeds: Whether its run times depend on the node.
        has_image_sizes: Whether it gives the sizes of its images.
        signals: The names of its signals.
        is_packing: Whether its pods arrive at once and never end, so that even a timed replay lasts no time.
        is_workflow: Whether some jobs depend on others, and they are submitted at once or are all linked.
        has_dependencies: Whether any job depends on another. With ``has_transfers``, data passes between some.
        is_workflow_stream: Whether most jobs are parts of workflows, which arrive over time.
        has_run_times: Whether any job can complete.
    """

    own_metric: str = ""
    is_cluster: bool = False
    has_prices: bool = False
    unequal_resources: tuple[str, ...] = ()
    kubernetes: str = ""
    allows_cells: bool = False
    has_services: bool = False
    has_placed_services: bool = False
    has_lasting_usage: bool = False
    has_zones: bool = False
    has_speeds: bool = False
    signals: tuple[str, ...] = ()
    is_packing: bool = False
    has_image_sizes: bool = False
    is_workflow: bool = False
    has_dependencies: bool = False
    has_transfers: bool = False
    is_workflow_stream: bool = False
    has_run_times: bool = True

    @property
    def workflow_metric(self) -> str:
        """The metric of its workflows; "" if it does not consist of any."""
        if self.is_workflow:
            return "makespan"
        return WORKFLOW_COMPLETION if self.is_workflow_stream else ""

    @property
    def is_running_today(self) -> bool:
        """Whether it shows a cluster as it runs, against which a saving is measured."""
        return self.is_cluster or self.has_placed_services


def shared_traits(traits: Sequence[TraceTraits]) -> TraceTraits:
    """Return the traits that some traces have in common."""
    shared: dict[str, Any] = {}
    for name in TraceTraits._fields:
        values = {getattr(one, name) for one in traits}
        if len(values) == 1:
            shared[name] = values.pop()
    return TraceTraits(**shared)


class Workload(NamedTuple):
    """What a workload can be asked.

    Attributes:
        traits: Those of its traces.
        is_timed: Whether it is replayed by its own clock.
        is_snapshot: Whether the pods of a Kubernetes cluster at one moment are placed again.
        filled: The resource of which pods arrive until the cluster is full, if they do.
        has_node_groups: Whether nodes are paid for while they exist.
        keys: The keys and axes that its experiment sets.
        clusters: The options of each run's cluster.
        has_waits: False if replays have shown that nearly no job waits under the baseline.
        is_batch: Whether replays have shown that most of the work is done after the last arrival.
        changes_run_times: Whether a job's run time depends on its node, or on suspensions.
        is_overfull: Whether replays have left pods without a node, because others took the space.
        has_horizon: Whether its replays end at a set time.
    """

    traits: TraceTraits
    is_timed: bool
    is_snapshot: bool
    filled: str
    has_node_groups: bool
    keys: frozenset[str]
    clusters: tuple[Mapping[str, Any], ...]
    has_waits: bool
    is_batch: bool = False
    changes_run_times: bool = False
    is_overfull: bool = False
    has_horizon: bool = False

    @property
    def takes_time(self) -> bool:
        """Whether it has an energy. A packing problem only has a power."""
        return self.is_timed and (self.has_horizon or not self.traits.is_packing)


def workload_of(
    traits: TraceTraits, configs: Sequence[Mapping[str, Any]], experiment: Mapping[str, Any], waiting_share: float = 1.0
) -> Workload:
    """Gather the facts that choose a question.

    Args:
        traits: Those that the traces share.
        configs: The keys ``replay`` (with its ``mode``) and ``cluster`` of each run.
        experiment: The keys of the experiment.
        waiting_share: The share of the jobs that waited under the baseline, once it has been replayed.
    """
    modes = {config["replay"]["mode"] for config in configs}
    resources = {config["replay"].get("resource") or "gpu" for config in configs}
    is_filled = modes == {"inflate"} and len(resources) == 1
    settings = {**experiment, **(experiment.get("axes") or {})}
    groups = [group for config in configs for group in autoscaling_of(config).get("groups", {}).values()]
    if groups and not any(autoscaling_of(config).get("recorded") for config in configs):
        traits = _with_groups(traits, groups)
    clusters = tuple(config.get("cluster") or {} for config in configs)
    return Workload(
        traits,
        is_timed="timestamp" in modes,
        is_snapshot=modes == {"snapshot"} and traits.is_cluster,
        filled=resources.pop() if is_filled else "",
        has_node_groups=all(map(has_node_groups, configs)),
        keys=frozenset(key for key, value in settings.items() if value),
        clusters=clusters,
        has_waits=waiting_share >= FEW_WAITING,
        changes_run_times=traits.has_run_times and (traits.has_speeds or any(map(_has_run_time_model, clusters))),
        has_horizon=any(config["replay"].get("horizon") is not None for config in configs),
    )


def _has_run_time_model(cluster: Mapping[str, Any]) -> bool:
    """Return whether a placement decides run times. An overload does too, but is a risk with a limit of its own."""
    options = cluster.get("run_time") or {}
    return isinstance(options, Mapping) and any(value for key, value in options.items() if key != "overload")


def has_node_groups(config: Mapping[str, Any]) -> bool:
    """Return whether a run's nodes are paid for while they exist, and others may join."""
    return bool(autoscaling_of(config).get("groups") or autoscaling_of(config).get("recorded"))


def autoscaling_of(config: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a run's options of node groups and their autoscaler, which are empty if it has none."""
    return (config.get("cluster") or {}).get("autoscaling") or {}


def _with_groups(traits: TraceTraits, groups: Sequence[Mapping[str, Any]]) -> TraceTraits:
    """Add the sizes and prices of the node groups that an experiment defines."""
    kinds = {repr((group.get("like"), group.get("resources"))) for group in groups}
    unequal = (traits.unequal_resources or ("cpu", "memory")) if len(kinds) > 1 else ()
    inherits_price = any(group.get("like") and group.get("price") is None for group in groups)
    has_prices = any(group.get("price") for group in groups) or (inherits_price and traits.has_prices)
    return traits._replace(has_prices=has_prices, unequal_resources=unequal)


class Question(NamedTuple):
    """What a comparison asks, and how.

    Attributes:
        metrics: The metrics that answer it, as ``name`` or ``name.part``. The first one decides the method.
        topic: How it is answered.
        replicates: The key of ``replicates`` that tests it on a recorded trace.
        further: The metrics that are tested too, unless the experiment names its own. They may hold ``{resource}``.
        goal: The row of :data:`GOALS` with its metric, if the workload has that input.
    """

    metrics: tuple[str, ...] = ()
    topic: Topic = OTHER
    replicates: Replicates = "draws"
    further: tuple[str, ...] = ()
    goal: Goal | None = None

    @property
    def metric(self) -> str:
        """The name of the first metric, without its part; "" if there is none."""
        return self.metrics[0].partition(".")[0] if self.metrics else ""


def choose_question(
    named: Sequence[str], workload: Workload, known: Mapping[str, Declared], stored: Sequence[str] = ()
) -> Question:
    """Return the question of the ``named`` metrics, or else the ``stored`` one, or else that of the workload."""
    metrics = tuple(named or stored) or usual_metrics(workload)
    question = Question(metrics, further=() if named else _further_metrics(workload))
    if first := known.get(question.metric):
        question = question._replace(topic=TOPICS[first.topic], replicates=first.tested_by)
    if workload.is_batch:  # periods divide only the time of the arrivals
        question = question._replace(replicates="draws")
    if workload.changes_run_times and question.metric in (MEAN_JCT, *BY_DEADLINES.metrics):  # periods test only waits
        question = question._replace(replicates="draws")
    return question


def usual_metrics(workload: Workload) -> tuple[str, ...]:
    """Return the metrics that a workload asks about, if the user names none."""
    return tuple(dict.fromkeys((*metrics_of_features(workload), *metrics_of_replay(workload))))


def metrics_of_features(workload: Workload) -> tuple[str, ...]:
    """Return what an experiment is about by what it adds to the model."""
    metrics: list[str] = []
    if "energy" in workload.keys:
        metrics.append("energy" if workload.takes_time else "power_final")
    for feature in features.modules():
        if hasattr(feature, "question"):
            metrics += feature.question(workload)
    return tuple(metrics)


def metrics_of_replay(workload: Workload) -> tuple[str, ...]:
    """Return what an experiment is about by its trace, and by how that is replayed."""
    if workload.filled:
        return (f"{IDLE}.{workload.filled}",)
    if workload.has_node_groups:
        return _weighed(PROVISIONED, workload.traits)
    if workload.is_snapshot:
        return _snapshot_metrics(workload)
    if workload.is_overfull:
        return (UNSCHEDULED,)
    if not workload.is_timed:
        return ()
    if workload.changes_run_times and not workload.traits.own_metric:
        return (workload.traits.workflow_metric or MEAN_JCT,)
    own = workload.traits.own_metric or (MEAN_WAIT if workload.has_waits else NODES_IN_USE)
    return _weighed(IN_USE, workload.traits) if own == NODES_IN_USE else (own,)


def _snapshot_metrics(workload: Workload) -> tuple[str, ...]:
    saving, pending, *spread = OF_SNAPSHOT
    if workload.traits.has_prices:
        saving = "cost_kept"
    if workload.is_overfull:
        return (pending, saving, *spread)
    return (saving, pending, *spread)


def _weighed(metrics: tuple[str, str, str], traits: TraceTraits) -> tuple[str, ...]:
    """Weigh nodes by their price if they have one, by their size if they differ, and otherwise count them."""
    number, capacity, cost = metrics
    if traits.has_prices:
        return (cost,)
    return tuple(f"{capacity}.{resource}" for resource in traits.unequal_resources) or (number,)


def _further_metrics(workload: Workload) -> tuple[str, ...]:
    """List the usual metrics. The cluster's state is a mean over time or, in a replay without times, the final one."""
    if workload.is_snapshot:
        return ()
    return (*_OF_PODS, *(_OF_TIMED_STATE if workload.is_timed else _OF_FINAL_STATE), *_OF_THE_END)
