"""Decide before a run whether the table loop can replay it. Each function yields the reasons why not."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.cluster.controllers.config import MAX_PODS_PER_SYNC
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Framework
from ksched.framework.jobs.capacity import needs_other_filters
from ksched.framework.protocols import POINTS
from ksched.framework.shortcuts import PLAIN_VARIABLE, Shortcut
from ksched.objects import Node, PriorityClass
from ksched.objects.core.tolerations import NO_EXECUTE
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.runs.direct.cluster import DirectCluster
from ksched.runs.direct.loop.table_jobs import TableJobs, resource_filter
from ksched.runs.direct.omitted import LeavesTableLoop
from ksched.runs.estimates import Estimates
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import Source
from ksched.tables import WHOLE
from ksched.traces.times import observed_span

_NOT_PLAIN = "a gang has unequal or optional pods, or a job has no end, no name of its own, a dependency or an image"


def table_jobs(cluster: DirectCluster, recorder: Recorder, source: Source) -> TableJobs:
    """Return the jobs of a run as columns. Raise LeavesTableLoop if it needs more than the loop."""
    assert source.replay is not None
    _require(_run_reasons(cluster, recorder, source))
    _require(_policy_reasons(cluster.scheduler))
    plain = source.replay.plain_jobs()
    if plain is None or any(POD_GROUP_LABEL in labels for labels in plain.label_sets):
        raise LeavesTableLoop(_NOT_PLAIN)
    if plain.sizes.max() > MAX_PODS_PER_SYNC and not plain.is_bare:
        raise LeavesTableLoop("a Job has more pods than its controller creates at once")
    jobs = TableJobs(cluster, source.replay, plain)
    _require(_job_reasons(cluster, jobs))
    if cluster.scheduler.allocates_jobs:
        _require(_job_loop_reasons(cluster, jobs))
    return jobs


def require_plain_filling(cluster: DirectCluster, recorder: Recorder, source: Source) -> None:
    """Raise LeavesTableLoop unless each pod that fills a cluster can be decided at its arrival."""
    assert cluster.setup.replay is not None
    _require(_run_reasons(cluster, recorder, source))
    _require(_policy_reasons(cluster.scheduler))
    if cluster.setup.replay["batch"] > 1:
        raise LeavesTableLoop("the pods come in batches")
    if cluster.scheduler.jobs is not None or any(type(obj) is PriorityClass for obj in source.objects):
        raise LeavesTableLoop("a job policy or a preemption may change where the pods fill the cluster")


def _require(reasons: Iterator[str]) -> None:
    if (reason := next(reasons, None)) is not None:
        raise LeavesTableLoop(reason)


def _run_reasons(cluster: DirectCluster, recorder: Recorder, source: Source) -> Iterator[str]:
    setup = cluster.setup
    assert setup.replay is not None
    if not Shortcut.TABLE_LOOP.is_on():
        yield f"{PLAIN_VARIABLE} is set"
    if setup.replay["mode"] == "snapshot":
        yield "the mode is snapshot"
    if Estimates.model_validate(setup.replay.get("estimates", {})).source == "history":
        yield "estimates are learned from completed jobs"
    yield from filter(None, (feature.leaves_table_loop() for feature in cluster.features))
    if source.node_changes or source.daemons or source.budget_changes or not source.nodes():
        yield "nodes, DaemonSets or budgets come and go"
    has_other_objects = any(type(obj) not in (Node, PriorityClass) for obj in source.objects)
    if has_other_objects or observed_span(setup.trace()) is not None:
        yield "the trace has more than jobs and nodes"
    if any(taint.effect == NO_EXECUTE for node in source.nodes() for taint in node.spec.taints):
        yield "a node has a NoExecute taint"
    if not cluster.starts_pods_at_binding:
        yield "the policy needs kubelets or admission for each pod"
    if recorder.pods.on_add:
        yield "a feature follows each pod"


def _policy_reasons(scheduler: Scheduler) -> Iterator[str]:
    framework, *others = scheduler.frameworks.values()
    options = scheduler.queue.options
    if others:
        yield "there are several profiles"
    if not scheduler.state.decides_at_once or scheduler.config.rate_limit:
        yield "decisions take time"
    if not (options.pop_from_backoff and options.queueing_hints and options.max_backoff + 1 < options.unschedulable):
        yield "the scheduling queue is not that of a recent kube-scheduler"
    if not framework.searches_all or framework.signature_cache is None:
        yield "the policy samples nodes, places batches or has no cache"
    if scheduler.jobs is not None:
        planner = scheduler.jobs.planner
        if any(policy.reads_completed_jobs for policy in planner.policies):
            yield "a job policy reads the completed jobs"
        if any(policy.restricts_nodes and policy.job_stage == "admit" for policy in planner.policies):
            yield "a job policy may require labels of a job's nodes"
    yield from _plugin_reasons(framework)


def _plugin_reasons(framework: Framework) -> Iterator[str]:
    (order,) = framework.at["queueSort"]
    if not (order.is_shipped and order.name == "PrioritySort"):
        yield f"{order.name} sorts the queue"
    for plugin in framework.at["postFilter"]:
        if not (plugin.is_shipped and plugin.skips_hopeless_groups):
            yield f"{plugin.name} has {POINTS['postFilter']}"
    for plugin in framework.records.values():
        if plugin.only_gangs and not plugin.passes_whole_gangs:
            yield f"{plugin.name} follows gangs"
        if plugin.may_skip_by_amounts or (plugin.hooks & {"pod_gone", "pod_ended"} and not plugin.only_gangs):
            yield f"{plugin.name} skips pods, or follows those that end"
    for plugin in resource_filter(framework)[1]:
        if not (plugin.is_shipped and plugin.node_local and plugin.ignores_amounts):
            yield f"{plugin.name} filters before the resources are compared"


def _job_reasons(cluster: DirectCluster, jobs: TableJobs) -> Iterator[str]:
    for template in jobs.templates:
        if template.example.scheduler_name != jobs.framework.profile.scheduler_name:
            yield "pods name another scheduler"
        if needs_other_filters(template.example):
            yield "pods have host ports, volumes or rules about other pods"
        if template.needs_pre_filter and jobs.plain.is_gang.any() and not cluster.scheduler.allocates_jobs:
            yield "a PreFilter plugin may reject the pods of gangs"
    if cluster.scheduler.jobs is not None and jobs.run_ns.min() < 0:
        yield "the trace deletes pods under a job policy"


def _job_loop_reasons(cluster: DirectCluster, jobs: TableJobs) -> Iterator[str]:
    examples = [template.example for template in jobs.templates]
    if cluster.scheduler.cache.table.on_reserve is not None:
        yield "each placement under a job policy is checked against rules that it could break"
    if any(map(jobs.may_preempt, examples)):
        yield "a job policy may preempt jobs of a lower priority"
    if any(pod.gpu is not None and pod.gpu.milli < WHOLE for pod in examples):
        yield "pods share GPUs under a job policy"
