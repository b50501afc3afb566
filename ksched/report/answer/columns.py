"""Select the metric of an answer, the fixed list of costs, and the columns of the main table."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import pandas as pd

from ksched.common import features
from ksched.question import FILL, IDLE, IN_USE, MEAN_WAIT, PROVISIONED, SNAPSHOT, TRAFFIC, WAITS, has_node_groups
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.primary import Key, keys_of
from ksched.report.analysis.risks import risk_metrics
from ksched.report.answer.record import Finding, MetricColumn

PREFERENCES = ("preferences_met", "untolerated_taints")
COSTS = (
    ("waiting_jobs",),
    (MEAN_WAIT, "job_completion_mean", "job_wait_p99"),
    ("evicted_pods",),
    ("lost_pods", "moved_pods_in_window", "moved_pods"),
    *((name,) for name in PREFERENCES),
    ("services_on_one_node", "services_in_one_zone", "service_node_share", "service_zone_share"),
    ("pending_replicas", "lost_jobs", "scheduled_pods", "completed_jobs"),
)
"""What a gain may cost. Of each group, an answer states the first metric that is worse than the baseline's."""
_BEFORE_STATE = ("scheduled_pods", "job_completion_mean", "job_wait_p95")
_AFTER_STATE = ("job_wait_p50", "makespan", "nodes_used")
TIE_BREAKERS = (*_BEFORE_STATE, *_AFTER_STATE)
"""Besides the cluster's state, the metrics that can make the headline if all policies tie in the tested ones."""
HEADLINES = 6
"""The number of metrics that a chart shows at a glance."""
_MOST_DECLARED = 4
_WASTED_WORK = ("wasted_work.gpu", "wasted_work.cpu")
_RISKS_OF_SERVICES = (
    "memory_evictions",
    "oom_kills",
    "unserved_cpu",
    "service_outage",
    *_WASTED_WORK,
    "resized_pods",
    "other_evictions",
)
_UNTIMED = ("scheduled_pods", "allocation_final.{resource}", "stranded_final.{resource}")


def columns_of(comparison: Comparison, keys: Iterable[Key]) -> list[MetricColumn]:
    """Return a column for each of some metrics that has a value."""
    defined = [key for key in dict.fromkeys(keys) if key in comparison.defined]
    return [MetricColumn(metric, part, comparison.metrics[metric].heading(part)) for metric, part in defined]


def headline_columns(comparison: Comparison) -> list[MetricColumn]:
    """List the most informative metrics that are defined, primary ones first."""
    statistic = "mean" if comparison.timed else "final"
    resources = comparison.resources
    wanted = [*comparison.primary, *keys_of(_BEFORE_STATE)]
    wanted += [(f"stranded_{statistic}", r) for r in resources[:1]]
    wanted += [(f"imbalance_{statistic}", r) for r in resources[:1]]
    wanted += keys_of(_AFTER_STATE)
    wanted += [(f"imbalance_{statistic}", r) for r in resources[1:]]
    wanted += [(f"stranded_{statistic}", r) for r in resources[1:]]

    # Primary metrics first; within each group, metrics equal under all policies last.
    def place(column: MetricColumn) -> tuple[bool, bool]:
        is_primary = (column.metric, column.part) in comparison.primary
        return not is_primary, column.metric != "scheduled_pods" and not differs(comparison, column)

    return sorted(columns_of(comparison, wanted), key=place)


def differs(comparison: Comparison, column: MetricColumn) -> bool:
    """Return whether some policy differs from the baseline in a metric."""
    rows = (comparison.row(policy, workload, column.metric, column.part) for policy, workload in cells_of(comparison))
    return any(row is not None and row["verdict"] != "equal" for row in rows)


def cells_of(comparison: Comparison) -> list[tuple[str, str]]:
    """List each (policy, workload) but the baseline's."""
    return [(policy, workload) for policy in comparison.policies[1:] for workload in comparison.workloads]


def answer_column(comparison: Comparison) -> MetricColumn:
    """Return the metric of the headline: that of the question or, if all policies tie in it, the next tested one.

    A policy under study is judged by the first metric that the experiment names, even in a tie. The Holm correction
    covers this selection.
    """
    if unanswered := _unanswered(comparison):
        return unanswered
    columns = headline_columns(comparison)
    candidates = columns_of(comparison, comparison.primary)
    if comparison.declared and comparison.results.plan.get("focus"):
        candidates = candidates[:1]
    elif not comparison.declared and comparison.question.metric in (*IN_USE, *PROVISIONED):
        # That nothing is saved is the answer.
        candidates = [column for column in candidates if column.metric == comparison.question.metric]
    elif not comparison.declared:
        candidates += [column for column in columns if column not in candidates]

    for column in candidates:
        if differs(comparison, column):
            return column
    # Policies that tie in the windows may differ in the jobs outside them.
    for column in candidates:
        estimates = (comparison.estimate(*at, column.metric, column.part) for at in cells_of(comparison))
        if any(estimate and estimate.is_contradicted for estimate in estimates):
            return column
    return (candidates or columns)[0]


def _unanswered(comparison: Comparison) -> MetricColumn | None:
    """Return the metric of the question if it cannot be compared. No other metric may take its place."""
    # The headline says that a policy placed no pod, and the report that a metric failed.
    if comparison.refusals or comparison.question.metric not in comparison.metrics:
        return None
    asked = keys_of(comparison.question.metrics)
    # A workload's own metrics are alternatives, such as energy with times and power without.
    if comparison.declared:
        asked = asked[:1]
    valued = [key for key in comparison.primary if key in asked or (key[0], "") in asked]
    if any(comparison.row(*cell, *key) for key in valued for cell in cells_of(comparison)):
        return None
    metric, part = (valued or asked)[0]
    return MetricColumn(metric, part, comparison.metrics[metric].heading(part))


def cost_groups(comparison: Comparison) -> list[list[MetricColumn]]:
    """Return the defined metrics of each group of costs: those of the features, and :data:`COSTS`."""
    unwanted = set()
    # If every interrupted pod was moved, "moved" is the more exact word.
    if _restates(comparison, "lost_pods", "moved_pods"):
        unwanted.add("lost_pods")
    # So is "evicted", and those pods include the moved ones.
    if any(_restates(comparison, "lost_pods", evictions) for evictions in ("evicted_pods", "memory_evictions")):
        unwanted |= {"lost_pods", "moved_pods", "moved_pods_in_window"}
    # A saving within a window is set against the moves in that window.
    has_window = comparison.metrics[answer_column(comparison).metric].covers == "arrivals"
    if not has_window or _restates(comparison, "moved_pods_in_window", "moved_pods"):
        unwanted.add("moved_pods_in_window")
    # Call latency includes that of the answered requests, and loss is a cost of its own.
    if answer_column(comparison).metric == "call_latency":
        unwanted.add("request_latency_mean")
    keys_by_metric: dict[str, list[Key]] = {}
    for key in sorted(comparison.defined):
        if key[0] not in unwanted:
            keys_by_metric.setdefault(key[0], []).append(key)
    groups = []
    # Among the restarts of a rollout, a count of pods would hide the one job that loses hours.
    if any(run.facts.get("sets_requests") for run in comparison.results.finished):
        groups.append(columns_of(comparison, keys_of(_WASTED_WORK)))
    for names in (*_costs_of_features(), *COSTS):
        keys = [key for name in names for key in keys_by_metric.get(name, ())]
        groups.append(columns_of(comparison, keys))
    return groups


def _costs_of_features() -> list[tuple[str, ...]]:
    return [group for module in features.modules("report") for group in module.COSTS]


def _restates(comparison: Comparison, metric: str, other: str) -> bool:
    cells = ((policy, workload) for policy in comparison.policies for workload in comparison.workloads)
    return all(comparison.mean(*cell, metric) == comparison.mean(*cell, other) for cell in cells)


def key_columns(comparison: Comparison, answer: MetricColumn, costs: Sequence[MetricColumn]) -> list[MetricColumn]:
    """List the metrics that no summary may omit: the asked ones, the first beside them, some costs, the preferences."""
    keys = [(answer.metric, answer.part)]
    keys += comparison.primary[:_MOST_DECLARED] if comparison.declared else keys_of(comparison.question.metrics)
    keys += keys_of(comparison.metrics[answer.metric].beside[:1])
    keys += [(cost.metric, cost.part) for cost in costs]
    # Less overload, fewer evictions and shorter waits for new nodes may be what a higher bill buys.
    is_scaled = any(has_node_groups(run.config) for run in comparison.results.finished)
    wait = MEAN_WAIT if _restates(comparison, "pending_mean", MEAN_WAIT) else "pending_mean"
    risks = [*(group[0] for group in _costs_of_features() if group[0] in risk_metrics()), "evicted_pods"]
    for name in (*risks, wait) if is_scaled else risks:
        if rows_of(comparison.per_replay, MetricColumn(name, "", ""))["value"].any():
            keys.append((name, ""))
    # Policies that serve preferences unequally do not play by the same rules.
    keys += keys_of(PREFERENCES)
    return columns_of(comparison, keys)


def service_columns(comparison: Comparison, findings: Sequence[Finding]) -> list[MetricColumn]:
    """List the rows of a short answer about services; none unless the replays model what these risk."""
    runs = comparison.results.finished
    if not findings or findings[0].harms is None or comparison.question.topic is WAITS:
        return []
    if not any(table in run.counts for run in runs for table in ("usage", "faults", "traffic")):
        return []
    result = findings[0].result
    costs = [cost.column for finding in findings for cost in finding.named_costs]
    keys = [*comparison.primary[: _MOST_DECLARED * comparison.declared], *keys_of(result.metric.beside[:1])]
    omitted = {"evicted_pods", "unserved_cpu_worst"}
    if any(run.facts.get("sets_requests") for run in runs):
        keys += keys_of(["requested_cores", "requested_gib"])
    if ("other_evictions", "") not in comparison.defined:
        omitted.remove("evicted_pods")
    if ("job_completion_mean", "") not in comparison.defined:  # the wait of a service is a missing replica
        omitted |= {"waiting_jobs", MEAN_WAIT, "job_wait_p99", "pending_mean"}
    further = columns_of(comparison, keys_of(_RISKS_OF_SERVICES)) + key_columns(comparison, result.column, costs)
    further = [one for one in further if one.metric not in omitted and _is_visible(comparison, one)]
    return list(dict.fromkeys([result.column, *columns_of(comparison, keys), *further]))


def _is_visible(comparison: Comparison, column: MetricColumn) -> bool:
    """Return whether policies differ in a metric by more than a table would round away."""
    for workload in comparison.workloads:
        means = {
            f"{comparison.mean(policy, workload, column.metric, column.part):.1f}" for policy in comparison.policies
        }
        if len(means - {"nan"}) > 1 or (means - {"nan", "0.0"} and column.metric in _RISKS_OF_SERVICES):
            return True
    return False


def main_columns(comparison: Comparison, answer: MetricColumn, costs: Sequence[MetricColumn]) -> list[MetricColumn]:
    """List the metrics of the main table: the key ones, those that belong beside the answer, and those of the topic."""
    topic = comparison.question.topic
    texts = topic.columns
    if not comparison.timed and topic not in (FILL, SNAPSHOT, TRAFFIC):
        texts = _UNTIMED
    tested = {name.rpartition("_")[0] for name, _ in comparison.primary}
    if "pending" in tested and "job_wait" not in tested:
        texts = tuple(text.replace("job_wait", "pending") for text in texts)
    resource = answer.part if answer.metric == IDLE else next(iter(comparison.resources), "")
    context = keys_of([*comparison.metrics[answer.metric].beside, *texts], resource)
    return list(dict.fromkeys([*key_columns(comparison, answer, costs), *columns_of(comparison, context)]))


def other_primary_columns(comparison: Comparison) -> list[MetricColumn]:
    """List the primary metrics that the main table lacks."""
    return [column for column in columns_of(comparison, comparison.primary) if column not in comparison.answer.columns]


def heading(comparison: Comparison, column: MetricColumn, *, marked: bool = True) -> str:
    """Return a column's title, marked if its metric is not tested."""
    is_primary = (column.metric, column.part) in comparison.primary
    return column.title if is_primary or not marked else f"{column.title} (not tested)"


def column_name(comparison: Comparison, column: MetricColumn) -> str:
    """Name a column's metric in a sentence."""
    return comparison.metrics[column.metric].noun(column.part)


def rows_of(frame: pd.DataFrame, column: MetricColumn) -> pd.DataFrame:
    """Select the rows of a column's metric and part."""
    return frame[(frame["metric"] == column.metric) & (frame["part"] == column.part)]
