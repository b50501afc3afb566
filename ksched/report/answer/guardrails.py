"""List the rows of the summary table, and rank the regressions among them.

The rows are the primary metrics, those that the user added, and then the guardrail metrics. These follow from what was
simulated: a guardrail is left out only if it is undefined, or neutral (usually zero) under every policy.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from statistics import fmean

from ksched.common import features
from ksched.question import IDLE, MEAN_JCT, MEAN_WAIT, NODES_IN_USE, UNSCHEDULED
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import Difference, MetricColumn
from ksched.report.analysis.primary import Key, added_metrics, keys_of
from ksched.report.answer.columns import PREFERENCES, cells_of, columns_of
from ksched.report.answer.differences import between, is_marked
from ksched.report.answer.leaders import is_unfit
from ksched.report.metrics.outcomes import is_since_release
from ksched.report.metrics.registry import Guardrail

_MAX_PARTS = 6
"""A metric may have a part for each user. Beyond this number, only significant regressions get a row."""
_JOB_TIMES = (MEAN_WAIT, "job_wait_p99", MEAN_JCT, "makespan")
_REQUEST_TIMES = ("call_latency", "request_latency_mean", "request_latency_p99", "etcd_write_mean")
"""Times that are no part of a job's life, and so are measured against their own value."""


def summary_rows(comparison: Comparison, headline: MetricColumn) -> list[MetricColumn]:
    """List the metrics of the summary table, beginning with that of the ``headline``."""
    resource = next(iter(comparison.resources), "")
    if headline.metric == IDLE:
        resource = headline.part
    asked = {metric for metric, _ in keys_of(comparison.question.metrics)}
    primary = _primary_keys(comparison)
    keys = [(headline.metric, headline.part), *(key for key in primary if key[0] in asked)]
    keys += added_keys(comparison)
    for guardrail in _guardrails(comparison, headline):
        if guardrail.needs_baseline and not _baseline_has(comparison, guardrail.metrics[0]):
            continue
        if guardrail.neutral and _is_always(comparison, guardrail.metrics[0], guardrail.neutral):
            continue
        if not guardrail.requires or _is_defined(comparison, guardrail.requires):
            keys += _first_defined(comparison, keys_of(guardrail.metrics, resource))
    for limit in comparison._limits.stated:
        keys += _first_defined(comparison, [(limit.metric.name, limit.part)])[:_MAX_PARTS]
    return columns_of(comparison, [*keys, *primary])


def added_keys(comparison: Comparison) -> list[Key]:
    """List the first parts of each metric that the user added. They get a row even if they are zero."""
    keys = []
    for metric in added_metrics(comparison.results, comparison.metrics):
        keys += sorted(key for key in comparison.defined if key[0] == metric.name)[:_MAX_PARTS]
    return keys


def _primary_keys(comparison: Comparison) -> list[Key]:
    keys = list(comparison.primary)
    if not comparison.declared:
        # The row of unscheduled pods says the same as that of scheduled ones.
        keys = [key for key in keys if key[0] != "scheduled_pods" and _is_nonzero(comparison, key)]
    shown = []
    parts: Counter[str] = Counter()
    for metric, part in keys:
        parts[metric] += 1
        if parts[metric] <= _MAX_PARTS or _is_significantly_worse(comparison, metric, part):
            shown.append((metric, part))
    return shown


def _is_significantly_worse(comparison: Comparison, metric: str, part: str) -> bool:
    rows = [comparison.row(*cell, metric, part) for cell in cells_of(comparison)]
    return any(row is not None and row["verdict"] == "worse" for row in rows)


def _guardrails(comparison: Comparison, headline: MetricColumn) -> Iterator[Guardrail]:
    yield Guardrail(comparison.metrics[headline.metric].beside[:1])
    # The wait of a service is a missing replica, which has a row of its own.
    if _is_defined(comparison, MEAN_JCT) or not _is_defined(comparison, "service_degraded"):
        for name in _JOB_TIMES:
            yield Guardrail((name,))
    yield Guardrail(("deadline_misses",))
    yield Guardrail(("pending_replicas", UNSCHEDULED))
    yield Guardrail(("lost_jobs",))
    yield _nodes(comparison)
    yield Guardrail(("energy", "power_final"))
    for name in ("job_energy", "carbon", "job_carbon", "energy_price"):
        yield Guardrail((name,))
    for name in PREFERENCES:
        yield Guardrail((name,))
    for module in features.modules("report"):
        yield from module.GUARDRAILS
    yield Guardrail(("other_evictions", "evicted_pods"))
    yield _interruptions(comparison, headline)
    yield Guardrail(("wasted_work.gpu",))
    yield Guardrail(("wasted_work.cpu",))


def _nodes(comparison: Comparison) -> Guardrail:
    """Weigh the nodes by their price if they have one, by their size if they differ, and otherwise count them."""
    provisioned = "nodes_provisioned"
    in_use: str = NODES_IN_USE
    if comparison.results.plan.get("traits", {}).get("unequal_resources"):
        provisioned = "capacity_provisioned.{resource}"
        in_use = "capacity_in_use.{resource}"
    return Guardrail(("cost_provisioned", provisioned, "cost_kept", "nodes_freed", "cost_in_use", in_use))


def _interruptions(comparison: Comparison, headline: MetricColumn) -> Guardrail:
    """Count the interrupted pods, unless the rows of evictions have them all."""
    if _is_sum_of(comparison, "lost_pods", ["evicted_pods", "memory_evictions"]):
        return Guardrail(())
    is_about_nodes = comparison.metrics[headline.metric].covers == "arrivals"
    if not is_about_nodes or not _is_sum_of(comparison, "lost_pods", ["moved_pods"]):
        return Guardrail(("lost_pods",))
    return Guardrail(("moved_pods",))


def _first_defined(comparison: Comparison, alternatives: Sequence[Key]) -> list[Key]:
    """Return the nonzero parts of the first metric that has a value. A name without a part stands for all parts."""
    for metric, part in alternatives:
        keys = sorted(key for key in comparison.defined if key[0] == metric and part in ("", key[1]))
        if keys:
            return [key for key in keys if _is_nonzero(comparison, key)]
    return []


def _is_defined(comparison: Comparison, metric: str) -> bool:
    return (metric, "") in comparison.defined


def _baseline_has(comparison: Comparison, metric: str) -> bool:
    means = (comparison.mean(comparison.baseline, workload, metric) for workload in comparison.workloads)
    return not all(map(math.isnan, means))


def _is_always(comparison: Comparison, metric: str, value: float) -> bool:
    # Times are rounded to microseconds, so their ratios are not exact.
    return all(math.isclose(comparison.mean(*cell, metric), value, rel_tol=1e-4) for cell in comparison.cells)


def _is_nonzero(comparison: Comparison, key: Key) -> bool:
    return any(_mean_or_zero(comparison, *cell, *key) for cell in comparison.cells)


def _is_sum_of(comparison: Comparison, total: str, terms: Sequence[str]) -> bool:
    for cell in comparison.cells:
        summed = sum(_mean_or_zero(comparison, *cell, term) for term in terms)
        if not math.isclose(summed, _mean_or_zero(comparison, *cell, total)):
            return False
    return True


def _mean_or_zero(comparison: Comparison, policy: str, workload: str, metric: str, part: str = "") -> float:
    mean = comparison.mean(policy, workload, metric, part)
    return 0.0 if math.isnan(mean) else mean


# --- regressions --------------------------------------------------------------------------------------------------


def trade_off_metrics(comparison: Comparison, headline: MetricColumn) -> list[MetricColumn]:
    """List the rows in which a policy may pay for a gain in the ``headline``'s metric."""
    metric = comparison.metrics[headline.metric]
    traits = comparison.results.plan.get("traits", {})
    is_workflow = traits.get("is_workflow") or traits.get("is_workflow_stream")
    rows = []
    for row in summary_rows(comparison, headline):
        own = comparison.metrics[row.metric]
        if row == headline or own.better == "none":
            continue
        # Ending a job's predecessors early lengthens its time since release.
        if is_workflow and is_since_release(own):
            continue
        # Any packing unbalances the nodes. Unless the user asked, that must not displace a loss that jobs feel.
        is_unasked_state = row.metric.startswith(("imbalance_", "stranded_")) and not comparison.declared
        if is_unasked_state and not _is_significantly_worse(comparison, row.metric, row.part):
            continue
        # More but smaller nodes are no loss to someone who counts their price or size.
        is_like_headline = own.topic == metric.topic and metric.name not in PREFERENCES
        if is_like_headline and own.covers == "arrivals" and not _is_tested_apart(comparison, row, headline):
            continue
        rows.append(row)
    return rows


def _is_tested_apart(comparison: Comparison, row: MetricColumn, headline: MetricColumn) -> bool:
    """Return whether a measure of nodes matters beside the headline's: it is primary too, or it is their price."""
    if row.metric == headline.metric:
        return False
    return (row.metric, row.part) in comparison.primary or comparison.metrics[row.metric].unit == "money"


def regressions(
    comparison: Comparison, policy: str, other: str, workload: str, rows: Sequence[MetricColumn]
) -> list[Difference]:
    """List the rows in which a policy is notably worse than another on a workload, or with "" on any of them.

    The largest loss comes first. A change that is marked as no win is no regression.
    """
    worse = []
    for row in rows:
        difference = between(comparison, policy, other, workload, row)
        if difference is None:
            continue
        parts = [_with_share(comparison, one) for one in (difference, *difference.cells)]
        losses = [one for one in parts if (one.overall or one).is_worse and not is_marked(comparison, one)]
        if shares := [loss.share for loss in losses if loss.is_notable]:
            worse.append(replace(difference, share=max(shares)))
    return sorted(worse, key=lambda difference: -difference.share)


def largest_gain(comparison: Comparison, result: Difference, rows: Sequence[MetricColumn]) -> Difference | None:
    """Find the row in which a policy gains most on the opponent of its ``result``."""
    # Less work improves most rows.
    if any(is_unfit(comparison, result.policy, workload, result.column) for workload in comparison.workloads):
        return None
    gains = []
    for row in rows:
        difference = between(comparison, result.policy, result.other, result.workload, row)
        if difference is not None and difference.is_comparable and not (difference.is_worse or difference.overall):
            gains.append(_with_share(comparison, difference))
    return max((gain for gain in gains if gain.is_notable), key=lambda gain: gain.share, default=None)


def _with_share(comparison: Comparison, difference: Difference) -> Difference:
    counted = difference.overall or difference
    values = [counted.value, counted.other_value]
    workloads = [cell.workload for cell in difference.cells or [difference]]
    whole = fmean(reference_size(comparison, workload, difference.column, values) for workload in workloads)
    return replace(difference, share=abs(counted.value - counted.other_value) / (whole or 1))


def reference_size(comparison: Comparison, workload: str, row: MetricColumn, values: Sequence[float]) -> float:
    """Return the amount of which a change in a metric is a share, so that changes in different units compare.

    That is 100%, the mean JCT, all work, all pods or all jobs; or the largest of the ``values``, if that is more.
    """
    return max(_whole(comparison, workload, row), *map(abs, values))


def _whole(comparison: Comparison, workload: str, row: MetricColumn) -> float:
    unit = comparison.metrics[row.metric].unit_of(row.part)
    cell = (comparison.baseline, workload)
    runs = comparison.runs[workload].get(comparison.baseline)
    if unit == "%":
        return 100.0
    if unit == "pods":
        return _mean_or_zero(comparison, *cell, "scheduled_pods") + _mean_or_zero(comparison, *cell, UNSCHEDULED)
    if unit in ("jobs", "groups"):
        return _mean_or_zero(comparison, *cell, "submitted_jobs")
    if unit == "s" and row.metric not in _REQUEST_TIMES:
        run_length_s = runs[0].t_end_us / 1e6 if runs else 0.0  # the life of a service
        return _mean_or_zero(comparison, *cell, MEAN_JCT) or run_length_s
    if row.metric == "wasted_work" and row.part in ("cpu", "gpu") and runs:
        jobs = comparison.tables(runs[0]).measured.job_records
        return float(jobs[f"useful_{row.part}_s"].sum()) / 3600
    return 0.0
