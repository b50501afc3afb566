"""The question of a comparison: its metrics, and the baseline, rival, replicates, table and picture that suit them.

The user's metrics come first, and otherwise the workload chooses. ``ksched compare TRACE`` asks before its runs and a
report after them, each with the :class:`Workload` that it knows.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

IDLE: Final = "idle_final"
NODES_IN_USE: Final = "nodes_in_use_mean"
MEAN_WAIT: Final = "job_wait_mean"
PREFERENCES: Final = ("preferences_met", "untolerated_taints")
FEW_WAITING = 0.01
"""If a smaller share of the jobs waits, no policy can be judged by the waits."""

PERIOD_METRICS = (
    *(f"job_wait_{statistic}" for statistic in ("mean", "p50", "p95", "p99", "max")),
    *(f"job_completion_{statistic}" for statistic in ("mean", "p50", "p95", "p99")),
    "slowdown_mean",
    "pending_mean",
)
"""The metrics that periods of one replay test at the stated error rate (tests/benchmarks/period_rates.py)."""
SEPARATE_PERIOD_METRICS = (NODES_IN_USE, *PREFERENCES)
"""Likewise for separate periods (tests/benchmarks/separate_period_rates.py)."""


class Topic(NamedTuple):
    """How a kind of question is answered.

    Attributes:
        columns: The metrics that the main table has after the tested ones. ``{resource}`` is the most contended one.
        figures: The names of the figures that explain the answer.
        baseline: The policy to compare with on a trace.
        rival: The node score that a policy under study has to beat.
    """

    columns: tuple[str, ...]
    figures: tuple[str, ...] = ()
    baseline: str = "default"
    rival: str = "best-fit"


WAITS = Topic(
    (MEAN_WAIT, "job_wait_p99", "job_completion_mean", "makespan", "allocation_mean.{resource}"), ("queue_length",)
)
FILL = Topic((f"{IDLE}.{{resource}}", "scheduled_pods", "stranded_final.{resource}"), ("idle",))
# The default profile spreads pods over all nodes, so anything would beat it.
PLACEMENT = Topic((NODES_IN_USE, "nodes_in_use_max", MEAN_WAIT), ("nodes_in_use", "nodes"), "MostAllocated", "FirstFit")
COST = Topic(("cost", "node_hours", MEAN_WAIT, "job_completion_mean"), ("node_count",))
OTHER = Topic(("job_completion_mean", MEAN_WAIT, "job_wait_p99", "makespan", "allocation_mean.{resource}"))

_TOPICS = {
    **dict.fromkeys(PERIOD_METRICS, WAITS),
    IDLE: FILL,
    **dict.fromkeys((*SEPARATE_PERIOD_METRICS, "nodes_in_use_max"), PLACEMENT),
    **dict.fromkeys(("cost", "cost_per_finished_pod", "node_hours", "nodes_mean"), COST),
}
_METRICS_OF_KEYS = {"energy": ("energy", "power_final"), "run_time": ("completion_mean",)}
"""An experiment with one of these keys is about its metrics."""


class Workload(NamedTuple):
    """What a workload can be asked.

    Attributes:
        is_timed: Whether it is replayed by its own clock.
        filled: The resource of which pods arrive until the cluster is full, if they do.
        has_node_groups: Whether nodes are paid for while they exist.
        keys: The keys and axes that its experiment sets.
        own_metric: The metric that a named workload is made for.
        has_waits: False if replays have shown that nearly no job waits.
    """

    is_timed: bool = True
    filled: str = ""
    has_node_groups: bool = False
    keys: frozenset[str] = frozenset()
    own_metric: str = ""
    has_waits: bool = True


class Question(NamedTuple):
    """The metrics that answer a comparison, as ``name`` or ``name.part``. The first one decides the method."""

    metrics: tuple[str, ...] = ()

    @property
    def metric(self) -> str:
        """The name of the first metric, without its part; "" if there is none."""
        return self.metrics[0].partition(".")[0] if self.metrics else ""

    @property
    def topic(self) -> Topic:
        """How it is answered."""
        return _TOPICS.get(self.metric, OTHER)

    @property
    def replicates(self) -> str:
        """The key of ``replicates`` that tests it on a recorded trace."""
        return replicates_for(self.metric)


def replicates_for(metric: str) -> str:
    """Return the key of ``replicates`` that tests a metric on a recorded trace with the fewest replays."""
    if metric in PERIOD_METRICS:
        return "periods"
    if metric in SEPARATE_PERIOD_METRICS:
        return "separate_periods"
    return "draws"


def choose_question(named: Sequence[str], workload: Workload) -> Question:
    """Return the question of the ``named`` metrics, or without any that of the workload."""
    if named:
        return Question(tuple(named))
    metrics = [metric for key, own in _METRICS_OF_KEYS.items() if key in workload.keys for metric in own]
    if workload.filled:
        metrics.append(f"{IDLE}.{workload.filled}")
    elif workload.has_node_groups:
        metrics += ["cost", "node_hours"]
    elif workload.is_timed:
        metrics.append(workload.own_metric or (MEAN_WAIT if workload.has_waits else NODES_IN_USE))
    return Question(tuple(metrics))
