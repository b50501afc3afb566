"""Find the facts that decide a study's question. ``ksched/question.py`` chooses it from them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ksched.experiments.study.defaults.model import starts_as_recorded
from ksched.experiments.study.draft import Explained, Setting, Step
from ksched.experiments.study.facts import Fact, Facts, Purpose, Stops
from ksched.experiments.study.flags import advice
from ksched.experiments.study.request import StudyRequest
from ksched.question import (
    BY_WATTS,
    FEW_WAITING,
    GOALS,
    MEAN_WAIT,
    OF_NODES_IN_USE,
    OF_NODES_PROVISIONED,
    WAITS,
    Goal,
    Question,
    Workload,
    choose_question,
    goal_of,
    metrics_of_features,
)
from ksched.runs.policies.names import DEFAULT
from ksched.traces.analysis.traits import is_packing

_OVERFULL = "some pods get no node"


class Asked(NamedTuple):
    """A question and its reason.

    Attributes:
        is_unexpected: Whether it would be about waits, but for what a first replay has shown.
    """

    question: Question
    reason: str
    is_unexpected: bool = False


def ask(request: StudyRequest, facts: Facts) -> Asked:
    """Return a study's question. A fact is looked up only if the question depends on it, since it costs a replay."""
    asked = _ask_inputs(request, facts) or _ask_experiment(request, facts)
    return asked._replace(question=_with_goal(request, asked.question))


def _ask_inputs(request: StudyRequest, facts: Facts) -> Asked | None:
    """Return the question that the inputs of the policies under study show, if they read any."""
    if request.metrics.names or request.is_search or not request.studied or not goal_of(request.inputs):
        return None
    goal = goal_of(request.inputs & facts.get(Fact.INPUTS, frozenset[str]()))
    if goal is None:
        return None
    metric = _metric_of(goal, request, facts)
    return Asked(choose_question([metric], request.workload, request.metrics.known), goal.reason)


def _metric_of(goal: Goal, request: StudyRequest, facts: Facts) -> str:
    # A replay submits a workflow's jobs one after another, so their JCTs leave out most of its time.
    if goal.batch_metric and request.traits.workflow_metric:
        return request.traits.workflow_metric
    if goal.batch_metric and facts.get(Fact.AT_ONCE, False):
        return goal.batch_metric
    if goal is BY_WATTS and not request.workload.takes_time:
        return "power_final"
    return goal.metric


def other_goals(request: StudyRequest, facts: Facts, question: Question) -> tuple[str, ...]:
    """List the primary metrics, besides the question's, that a policy would get by reading an input of the workload."""
    if request.metrics.names:
        return ()
    metrics = [_metric_of(goal, request, facts) for goal in GOALS if goal.input in request.inputs]
    return tuple(metric for metric in metrics if metric != question.metric)


def measures_a_saving(request: StudyRequest, asked: Asked) -> bool:
    """Return whether the nodes of a recorded cluster are in question, from the placement that it had."""
    return not asked.question.topic.is_about_times and all(map(starts_as_recorded, request.traces))


def _with_goal(request: StudyRequest, question: Question) -> Question:
    """Add the goal of a question's metric, unless the workload lacks its input."""
    goal = goal_of((), question.metric)
    if goal is None or goal.input not in request.inputs or request.is_search:
        return question
    return question._replace(goal=goal)


def _ask_experiment(request: StudyRequest, facts: Facts) -> Asked:
    asked = _ask_workload(request, facts)
    if request.metrics.names or not metrics_of_features(request.workload):
        return asked
    return asked._replace(reason="the inputs describe what it measures", is_unexpected=False)


def _ask_workload(request: StudyRequest, facts: Facts) -> Asked:
    known, named = request.metrics
    workload = request.workload
    usual = choose_question(named, workload, known)
    reason = "it is the goal of the search" if named else _reason_of(workload)
    is_observed = workload.traits.is_running_today or workload.traits.has_lasting_usage
    counts_nodes = usual.metric in OF_NODES_PROVISIONED or (bool(named) and usual.metric in OF_NODES_IN_USE)
    if counts_nodes and not is_observed and facts.get(Fact.BATCH, False):
        return Asked(choose_question(named, workload._replace(is_batch=True), known), reason)

    of_unplaced = choose_question(named, workload._replace(is_overfull=True), known)
    if workload.is_snapshot and usual.metric != of_unplaced.metric and facts.get(Fact.OVERFULL, False):
        return Asked(of_unplaced, _OVERFULL)

    of_nodes = choose_question(named, workload._replace(has_waits=False, changes_run_times=False), known)
    if usual.metrics == of_nodes.metrics:
        return Asked(usual, reason)
    if all(trace.values("edit.prices") for trace in request.traces):
        return Asked(of_nodes, "prices were given")
    if request.rolls_out_requests:
        return Asked(of_nodes, "requests are changed to save nodes")
    if request.studies_quotas:
        return Asked(usual, "quotas decide who waits")
    waits = facts.waits()
    share = waits.share
    overload = waits.overload
    if overload and not (request.orders_jobs or any(policy.sizing for policy in request.schedulers)):
        overloaded = workload._replace(traits=workload.traits._replace(own_metric=overload))
        reason = f"nodes are overloaded under {request.baseline or DEFAULT}"
        return Asked(choose_question(named, overloaded, known), reason, is_unexpected=True)
    if waits.crowded_out and waits.crowded_out >= max(share, FEW_WAITING):
        return Asked(of_unplaced, _OVERFULL, is_unexpected=True)
    if workload.changes_run_times:
        return Asked(usual, "run times depend on the node")
    if _plans_jobs(request) and facts.get(Fact.RUN_TIMES, False):
        of_run_times = choose_question(named, workload._replace(changes_run_times=True), known)
        if share >= FEW_WAITING or not stops(request, facts).moves:  # otherwise it moves pods to free nodes
            reason = "a policy suspends or resizes jobs, which changes their run times"
            return Asked(of_run_times, reason)
    if share >= FEW_WAITING:
        is_known = Fact.WAITS in facts.measured
        return Asked(usual, "jobs wait" if is_known else "assuming that jobs wait")
    if request.orders_jobs and not stops(request, facts).moves:
        return Asked(usual, "the policy orders jobs, and moves none")
    if waits.crowded_out is not None and usual.metric != of_unplaced.metric and facts.get(Fact.OVERFULL, False):
        return Asked(of_unplaced, _OVERFULL, is_unexpected=True)
    of_nodes = choose_question(named, workload._replace(has_waits=False, is_batch=waits.is_batch), known)
    waiting = f"only {100 * share:.2g}% of the jobs wait" if share else "no job waits"
    if not waits.any_started:
        waiting = "no job starts"
    return Asked(of_nodes, f"{waiting} under {request.baseline or DEFAULT}", is_unexpected=True)


def _plans_jobs(request: StudyRequest) -> bool:
    """Return whether the baseline or a policy under study could stop a running job."""
    deciding = (policy for label, policy in request.policies.items() if label in (request.baseline, *request.studied))
    return any("jobs" in policy.points for policy in deciding)


def _reason_of(workload: Workload) -> str:
    """Say why a workload has its question, whether or not jobs wait."""
    if workload.filled:
        return "pods arrive until the cluster is full"
    if workload.has_node_groups:
        return "nodes are paid for while they exist"
    if workload.is_snapshot:
        return "the pods of one moment are placed again"
    return "the workload is designed for this metric"


def stops(request: StudyRequest, facts: Facts) -> Stops:
    """Return how often the policies under study stop a job. Only a job policy can."""
    if request.is_timed and any("jobs" in policy.points for policy in request.schedulers):
        return facts.get(Fact.STOPS, Stops(0, 0))
    return Stops(0, 0)


def has_queue_policies(request: StudyRequest, question: Question) -> bool:
    """Return whether the order of recorded batch jobs is in question."""
    if not request.adds_runs or request.purpose is Purpose.TABLES or not question.topic.is_about_times:
        return False
    return all(trace.is_recorded_batch for trace in request.traces)


def choose_primary(request: StudyRequest, asked: Asked) -> Iterator[Step]:
    """Choose the metrics to test."""
    metrics = list(asked.question.metrics)
    if asked.is_unexpected:
        name, _, part = metrics[0].partition(".")
        other = advice(request.given, f"--metric {MEAN_WAIT}", f"primary: [{MEAN_WAIT}]")
        choice = f"{asked.reason}, so the primary metric is {request.metrics.known[name].noun(part)}"
        if asked.reason == _OVERFULL or all(is_packing(given.trace) for given in request.traces):
            yield choice  # no pod ends, so waits say nothing
        else:
            yield f"{choice}; {other} compares waits"
    if request.keys.get("primary") or not metrics or request.purpose is Purpose.SIZING:
        return
    if request.given.tune is not None:
        yield Setting("primary", list(request.given.tune.goal), asked.reason)
    elif not _surveys_waits(request, asked.question):
        yield Setting("primary", metrics, asked.reason)
    elif has_queue_policies(request, asked.question):
        reason = f"{asked.reason}, and a queue policy may buy its mean with the tail"
        yield Setting("primary", list(primary_metrics(request, asked.question)), reason)
    else:
        yield Explained("primary", metrics, f"{asked.reason}; the usual metrics are tested too")


def primary_metrics(request: StudyRequest, question: Question) -> tuple[str, ...]:
    """List the metrics that a report of the study tests as one family, as ``name`` or ``name.part``."""
    if request.metrics.names:
        return question.metrics
    if question.metrics and not _surveys_waits(request, question):
        return question.metrics
    if question.metrics and has_queue_policies(request, question):
        return (*question.metrics, "job_wait_p99")
    return tuple(dict.fromkeys((*question.metrics, *question.further)))


def _surveys_waits(request: StudyRequest, question: Question) -> bool:
    return request.is_survey and question.topic is WAITS


def title(request: StudyRequest, question: Question, baseline: str) -> str:
    """Word the question for the top of a report."""
    subject = " or ".join(request.studied)
    workload = request.workload
    metric = request.metrics.known.get(question.metric)
    if metric and metric.topic in ("placement", "preferences", "cost", "overload", "outages", "traffic"):
        setting = "under an autoscaler" if workload.has_node_groups else "on this trace"
        return f"Is {subject or 'another policy'} better than {baseline} in {metric.noun()} {setting}?"
    if subject:
        other = "kube-scheduler's default profile" if baseline == DEFAULT else baseline
        setting = "with the recorded quotas" if request.has_quotas else "on this trace"
        return f"Is {subject} better than {other} {setting}?"
    if workload.filled:
        return "How much capacity does each policy leave idle when the cluster is filled?"
    if not workload.traits.is_running_today:
        return "How long do the pods of this trace wait, and how evenly are nodes used, under different policies?"
    if workload.is_snapshot:
        return "How many nodes does tighter packing free, and how much does it concentrate services?"
    return "How long do pods wait, and how are nodes used, under tighter packing?"
