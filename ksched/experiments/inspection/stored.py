"""Explanations and pod timelines from stored tables alone, for runs that cannot be re-simulated."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from operator import itemgetter
from typing import Any

import numpy as np

from ksched.common.nouns import did_you_mean
from ksched.common.points import plain_points, points_text
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import RecordedRun, equals
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from ksched.framework.decide.evaluation import PreFilterOutcome
from ksched.framework.decide.verdicts import Rejection
from ksched.framework.decisions import Candidate, Decision, Outcome, ScoreDetail
from ksched.objects import Pod
from ksched.tables import PodView

_ADMISSIONS = ("wait", "start")
"""The actions of a job policy that follow a pod's creation. The others stop a pod."""
_JOB_EVENT = ("job", "action", "size", "plugin", "reason")

TableRow = Mapping[str, Any]
LifeEvent = tuple[int, str, str]
"""Time in us, component and description."""

_HELD = "the points of the best nodes and the number of nodes rejected for each reason"
_HELD_OF_EXTERNAL = "the chosen node or the reasons in the pod's status, but neither scores nor feasible nodes"


def candidates(row: TableRow) -> tuple[Candidate, ...]:
    """Return the best nodes of a stored decision."""
    best = []
    for stored in row["top"]:
        points = {plugin: plain_points(score) for plugin, score in stored["scores"]}
        best.append(Candidate(stored["node"], plain_points(stored["total"]), points))
    return tuple(best)


def stored_explanation(run: RecordedRun, row: TableRow, fit_on: Iterable[str], note: str) -> StoredExplanation:
    """Explain a row of the ``decisions`` table. Raises InputError if ``fit_on`` names a node that the run never had."""
    lifetimes = run.rows("nodes")
    known = {node["node"] for node in lifetimes}
    for name in fit_on:
        if name not in known:
            raise InputError(f"there is no node {name!r}", hint=did_you_mean(name, known))
    top, now = candidates(row), row["t_us"]
    present = (
        n["node"] for n in lifetimes if n["t_add_us"] <= now and (n["t_remove_us"] is None or n["t_remove_us"] > now)
    )
    nodes = tuple(dict.fromkeys([*(each.node for each in top), *present]))
    ranked = np.arange(len(nodes)) < len(top)
    decision = _decision(row, _pod_view(run.rows("pods", equals("pod", row["pod"]))[0]), len(nodes))
    return StoredExplanation(
        pod=decision.pod,
        nodes=nodes,
        pre_filter=PreFilterOutcome(frozenset()),
        considered=ranked,
        looked_at=ranked,
        statuses={},
        feasible=ranked,
        skipped_scores=(),
        scores=tuple(_scores(top, run.facts["config"]["policy"]["profiles"])),
        totals=np.array([each.total for each in top]),
        decision=decision,
        notes=(note, f"The tables hold {_HELD if run.facts.get('reproducible', True) else _HELD_OF_EXTERNAL}."),
    )


def _pod_view(row: TableRow) -> PodView:
    namespace, _, name = row["pod"].partition("/")
    requests = {"cpu": f"{row['cpu_milli']}m", "memory": str(row["memory_b"])}
    spec = {"priority": row["priority"], "containers": [{"name": "main", "resources": {"requests": requests}}]}
    return PodView(Pod.model_validate({"metadata": {"namespace": namespace, "name": name}, "spec": spec}))


def _decision(row: TableRow, pod: PodView, nodes: int) -> Decision:
    same = {name: row[name] for name in ("attempt", "evaluated", "feasible", "node", "tied", "nominated_node")}
    same["score"] = None if row["score"] is None else plain_points(row["score"])
    decision = Decision(pod, Outcome(row["result"]), row["t_us"] * 1000, nodes=nodes, **same)
    decision.top, decision.victims = candidates(row), tuple(row["victims"])
    decision.rejections = tuple(Rejection(r["plugin"], r["reason"], r["nodes"], True) for r in row["rejections"])
    if not decision.evaluated:
        decision.pre_filter_reasons = tuple(each.reason for each in decision.rejections)
    return decision


def _scores(top: Sequence[Candidate], profiles: Sequence[Mapping[str, Any]]) -> Iterator[ScoreDetail]:
    """Split points into score and weight. A pod's profile is not stored: where profiles disagree, the weight is 1."""
    enabled = [plugin for profile in profiles for plugin in profile["plugins"]["score"]["enabled"]]
    for plugin in top[0].scores if top else ():
        weights = {each["weight"] for each in enabled if each["name"] == plugin}
        weight = weights.pop() if len(weights) == 1 else 1
        points = np.array([each.scores[plugin] for each in top])
        is_whole = not (points % weight).any()
        yield ScoreDetail(plugin, weight, np.full(len(top), np.nan), points // weight if is_whole else points / weight)


# -- the life of a pod --------------------------------------------------------------------------------------


def job_events(run: RecordedRun, pods: Sequence[TableRow]) -> list[LifeEvent]:
    """List what job policies decided about some pods of one name, or about their gang while they existed."""
    return list(map(_job_event, _job_rows(run, pods)))


def was_rejected(run: RecordedRun, pods: Sequence[TableRow]) -> bool:
    """Return whether a job policy has ended the job of some pods of one name."""
    return any(row["action"] == "reject" for row in _job_rows(run, pods))


def _job_event(row: TableRow) -> LifeEvent:
    return row["t_us"], "job policy", describe_decision(*(row[name] for name in _JOB_EVENT))


def _job_rows(run: RecordedRun, pods: Sequence[TableRow]) -> list[TableRow]:
    if not pods or "job_events" not in run.facts["counts"]:
        return []
    first, end = pods[0], pods[-1]["t_end_us"]
    is_gang = "groups" in run.facts["counts"] and run.rows("groups", equals("workload", first["workload"]))
    key = "job" if is_gang else "pod"
    return [
        row
        for row in run.rows("job_events", equals(key, first[key]))
        if first["t_create_us"] <= row["t_us"] and (end is None or row["t_us"] <= end)
    ]


def describe_decision(job: str, action: str, size: int, plugin: str, reason: str | None) -> str:
    """Describe a row of the table ``job_events``."""
    verb = "holds" if action == "wait" else f"{action}s"
    return f"{plugin} {verb} job {job}" + (f" (size {size})" if size else "") + (f": {reason}" if reason else "")


def pod_explanation(run: RecordedRun, pod: TableRow, fit_on: Iterable[str]) -> StoredExplanation:
    """Explain a pod from its row of ``pods`` alone, which has its node or the reason why it has none."""
    rejections = []
    if pod["node"] is None:
        plugin, _, reason = (pod["reason"] or "job policy: not admitted").partition(": ")
        rejections.append({"plugin": plugin, "reason": reason, "nodes": run.facts["counts"]["nodes"]})
    row = {
        **dict.fromkeys(("score", "nominated_node")),
        **dict.fromkeys(("evaluated", "feasible", "tied"), 0),
        "pod": pod["pod"],
        "node": pod["node"],
        "attempt": pod["attempts"],
        "t_us": pod["t_create_us"] if pod["node"] is None else pod["t_scheduled_us"],
        "result": "unschedulable" if pod["node"] is None else "scheduled",
        "top": (),
        "victims": (),
        "rejections": rejections,
    }
    return stored_explanation(run, row, fit_on, "")


def stored_life(run: RecordedRun, pods: Sequence[TableRow]) -> list[LifeEvent]:
    """Build the timeline of rows of the ``pods`` table that share a name: a resubmitted pod keeps its name."""
    key = pods[0]["pod"]
    mine = equals("pod", key)
    decisions = iter(run.rows("decisions", mine))
    columns = ["t_us", "pod", "nominated_node", "victims"]
    # Events of one instant keep the order in which they are listed here, causes first.
    events = [
        (row["t_us"], "scheduler", f"to be evicted from {row['nominated_node']} for {row['pod']}")
        for row in run.rows("decisions", lambda batch: batch["nominated_node"].is_valid(), columns)
        if key in row["victims"]
    ]
    planned = _job_rows(run, pods)
    admissions = deque(row for row in planned if row["action"] in _ADMISSIONS)
    events += [_job_event(row) for row in planned if row["action"] not in _ADMISSIONS]
    if "losses" in run.facts["counts"]:
        events += [
            (row["t_us"], "kubelet", f"stopped by {row['cause']}, {row['run_s']:g} s of work lost")
            for row in run.rows("losses", mine)
        ]
    decision = next(decisions, None)
    for pod, successor in zip(pods, [*pods[1:], None], strict=True):
        events.append((pod["t_create_us"], "api-server", "created"))
        while admissions and (successor is None or admissions[0]["t_us"] < successor["t_create_us"]):
            events.append(_job_event(admissions.popleft()))
        while decision is not None and (successor is None or decision["t_us"] < successor["t_create_us"]):
            events += _attempt_events(decision)
            decision = next(decisions, None)
        events += _pod_events(pod, run.facts["t_end_us"])
    return sorted(events, key=itemgetter(0))


def _attempt_events(row: TableRow) -> Iterator[LifeEvent]:
    if row["node"] is None:
        reasons = ", ".join(f"{each['nodes']} {each['reason']}" for each in row["rejections"])
        result = f"{row['result']}: {reasons}" if reasons else row["result"]
    else:
        points = "" if row["score"] is None else f" with {points_text(row['score'])} points"
        feasible = f", {row['feasible']} of {row['evaluated']} evaluated nodes feasible" if row["feasible"] else ""
        result = f"{row['node']}{points}{feasible}"
    first, count = row["attempt"], row.get("count", 1)
    attempts = f"attempt {first}" if count == 1 else f"attempts {first} to {first + count - 1}"
    yield row["t_us"], "scheduler", f"{attempts}: {result}"
    if row["victims"]:
        yield row["t_us"], "scheduler", f"preempts {', '.join(row['victims'])} on {row['nominated_node']}"


def _pod_events(pod: TableRow, run_end_us: int) -> Iterator[LifeEvent]:
    if pod["t_scheduled_us"] is not None:
        yield pod["t_scheduled_us"], "api-server", f"node: {pod['node']}"
    if pod["t_running_us"] is not None:
        yield pod["t_running_us"], "api-server", "phase: Running"
    if pod["outcome"] != "scheduled":
        yield outcome_event(pod, run_end_us)
    elif pod["t_finished_us"] is not None:
        # Before t_end_us existed, t_finished_us was also set for pods that were stopped.
        yield pod["t_finished_us"], "kubelet", "completed" if "t_end_us" in pod else "containers ended"
    if pod["t_deleted_us"] is not None:
        yield pod["t_deleted_us"], "api-server", "deleted"


def outcome_event(pod: TableRow, run_end_us: int) -> LifeEvent:
    """Describe a pod's recorded outcome and its reason, at the time the pod or else the run ended."""
    ends = (pod.get(column) for column in ("t_end_us", "t_finished_us", "t_deleted_us"))
    time = next((end for end in ends if end is not None), run_end_us)
    return time, "outcome", f"{pod['outcome']} ({pod['reason']})" if pod["reason"] else pod["outcome"]
