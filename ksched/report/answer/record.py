"""The answer to a comparison as plain values: the result, its evidence, its costs and its assumptions."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from ksched.common.warning_record import WarningRecord, warning_line
from ksched.report.analysis.diagnosis import Refusals
from ksched.report.analysis.difference import Bar, Difference, MetricColumn
from ksched.report.analysis.inputs import InputAccount
from ksched.report.analysis.power_model import PowerModel
from ksched.report.analysis.reasons import Reason
from ksched.report.analysis.recorded import MATCHING_SHARE, is_clearly_nearer
from ksched.report.analysis.risks import Harm
from ksched.report.analysis.rules import MissingInput

MAX_NAMED_REGRESSIONS = 2


class PatchNote(NamedTuple):
    """One kind of thing to know before patches are applied. ``texts`` words it for each service that it concerns."""

    kind: str
    texts: Mapping[str, str]


class Patches(NamedTuple):
    """The patches that give a real cluster the requests of a policy.

    Attributes:
        folder: Has them and the table of requests, within the report's.
        offered: How many may be applied together.
        value: The answer's metric in their replay under the baseline's scheduler; NaN if none is offered.
        refusal: Why none is offered, if they failed a test or had none.
        held_back: The reason for each service that has no offered patch, the largest saving first.
        notes: What to know before the patches are applied, the most important first.
        unchecked: What the trace could not show.
        today: The metric with today's requests, if patched workloads had others in the baseline's replay; else NaN.
        rows: Each metric of the summary table, with its value in their replay.
    """

    folder: str
    offered: int
    value: float
    refusal: str
    held_back: Mapping[str, str]
    notes: tuple[PatchNote, ...]
    unchecked: tuple[str, ...]
    today: float
    rows: tuple[tuple[MetricColumn, float], ...] = ()


@dataclass(frozen=True)
class Finding:
    """How a policy fares on one workload.

    Attributes:
        result: Its difference from the baseline in the metric of the answer.
        outlasts_periods: Whether separate periods show less than half of the whole change.
        recorded: The value in the cluster's own record; NaN without one.
        placed_again: The policy's value once all pods have been placed again; NaN unless that was replayed too.
        chosen_from: The number of variants of which it is the best.
        harms: The services that are worse off than under the baseline, the most harmed first; None without services.
        patches: What its requests alone give, if it rolled out any.
        measured_risks: The policy's value in each risk metric that has one. Only these can be said not to have risen.
        has_higher_risk: Whether one of them is notably worse, as when losses too small to name a service add up.
    """

    result: Difference
    outlasts_periods: bool = False
    recorded: float = math.nan
    placed_again: float = math.nan
    chosen_from: int = 1
    harms: tuple[Harm, ...] | None = None
    patches: Patches | None = None
    measured_risks: Mapping[str, float] = field(default_factory=dict)
    has_higher_risk: bool = False

    @property
    def matches_record(self) -> bool:
        """Whether the policy has the recorded value and the baseline has not, as after a switch to the policy."""
        is_close = abs(self.result.value - self.recorded) <= MATCHING_SHARE * self.recorded
        return is_close and is_clearly_nearer(self.recorded, self.result.value, self.result.other_value)


class Matchup(NamedTuple):
    """A policy against one opponent, over all workloads. It is one line of the summary.

    Attributes:
        result: Their difference in the primary metric.
        regressions: The notable ones among the rows in which the policy is worse, the largest first.
        gain: The row in which a policy under study gains most, if its result is worse or unchanged.
        depends_on: The axes that decide which policy is ahead, unless most workloads agree with the mean.
    """

    result: Difference
    regressions: tuple[Difference, ...] = ()
    gain: Difference | None = None
    depends_on: tuple[str, ...] = ()


class SweepPoint(NamedTuple):
    """A policy's difference from the baseline at one value of a swept axis."""

    value: str
    difference: Difference

    @property
    def is_significant(self) -> bool:
        """Whether the difference has a verdict."""
        return self.difference.decision.reason in (Reason.SIGNIFICANT, Reason.BARRED)


class Crossing(NamedTuple):
    """Two points of a sweep on opposite sides of the baseline."""

    before: SweepPoint
    after: SweepPoint

    @property
    def is_significant(self) -> bool:
        """Whether both points differ significantly from the baseline."""
        return self.before.is_significant and self.after.is_significant


class Curve(NamedTuple):
    """The primary metric of a policy along a swept axis.

    Attributes:
        name: The policy, with the values of the other axes.
        axis: The name of the swept axis.
        points: The differences from the baseline, by ascending value.
        crossings: Where the difference changes its sign.
        is_decision_time: Whether the axis changes only decision times.
        moves_baseline: Whether the axis changes the baseline too. Each point is then paired at its own value.
    """

    name: str
    axis: str
    points: tuple[SweepPoint, ...]
    crossings: tuple[Crossing, ...]
    is_decision_time: bool
    moves_baseline: bool

    @property
    def policies(self) -> set[str]:
        """The policies or variants of its points."""
        return {point.difference.policy for point in self.points}


class Mismatch(NamedTuple):
    """The measures in which the baseline's replay is further from the record than from a rival.

    If that is the answer's own metric, ``shares`` has the rival's distance and the record's, relative to the baseline.
    """

    workload: str
    measures: tuple[str, ...]
    rival: str | None
    shares: tuple[float, float] | None = None


class Rollout(NamedTuple):
    """The hours that ``taught`` the policies and those that are ``measured``, and the pods that each ``replaced``."""

    taught: float
    measured: float
    replaced: Mapping[str, float]


class IdlePower(Enum):
    """For which time the power of an empty node counts."""

    NEVER = "it is switched off"
    PLANNED = "while some job would run if none waited"
    STATED = "until a horizon, or another stated end"


@dataclass(frozen=True, order=True)
class GuessedBound:
    """The ``key`` "min" or "max" of a node group, which was derived from the trace."""

    group: str
    key: str
    nodes: int


@dataclass(frozen=True)
class Assumptions:
    """What the runs took for granted.

    Attributes:
        foresight: The policies that read the "exact" run times, estimates "derived" from them, the "outcomes" of
            jobs through the run-time model, or a "forecast".
        suspension_costs_s: What it cost to suspend a job that resumes, if some policy did.
        mismatches: Where the replay differs from the record.
        places_afresh: Whether the running pods of a cluster were all placed again.
        snapshot_nodes: On how many nodes; 0 if the workloads differ in that.
        least_pending: The fewest of these pods that a policy left without a node.
        running_pods: The pods that had a node when the trace began, if the question is the nodes.
        starts_as_recorded: Whether they began on these nodes. Otherwise the policy placed them too.
        counts_removable: Whether an empty node counts as saved, although nothing removes it.
        can_autoscale: Whether time passes in the replays, so that an autoscaler could remove it.
        counted_sizes: The sizes of nodes that the metric counts alike, if there are several.
        late_share: The share of the work that lies after the last arrival, if that is most, and the metric sums it.
        cell_nodes: The mean number of nodes in a cell, if the replicates are cells. A gain depends on it.
        adds_autoscaler: Whether the replays have node groups, although the nodes of the recorded cluster never changed.
        unscaled_s: The length of the measured time, if the autoscaler removed no node in it under any policy.
        guessed_bounds: The guessed bounds of node groups that kept a node or delayed a pod.
        guessed_pools: The NodePools whose settings were not recorded.
        estimated_types: How many instance types were bought that the trace lacks.
        estimated_example: The first of these by name.
        assumed_properties: What they are assumed to share with the recorded nodes.
        untried: The architectures, and spot, that were bought for a NodePool whose recorded nodes have others.
        lacking_labels: The labels that a NodePool requires, and that are unknown for some offering.
        drifted_nodes: How many of the initial nodes the NodePools of a policy have to replace, at most.
        unmodelled_fields: The fields of NodePools that have no effect.
        allows_cells: Whether the workloads could be divided into cells instead of separate periods.
        invented: What is invented in each named workload with usage.
        unmeasured_s: The warm-up of these workloads, if they all have the same.
        redraws_rollouts: Whether the replicates differ only in the invented times at which pods are replaced.
        request_factors: The factors of CPU and memory requests, for each edit that scaled them.
        rollout: The rollout of new requests, if all workloads have the same.
        routing: Where kube-proxy sends a request, by each rule of the runs, if the question is traffic.
        traffic_units: What traffic is measured in, "bytes" or "requests", if the question is traffic.
        columns_read: The own columns that each policy read, by "job" or "node"; under "model", the run-time model.
        power: What the power model assumed, if there is one.
        idle_power: When an empty node draws power, if the summary table has energy, its cost or its carbon.
        inputs: The columns that had no effect, and the defaults that the result relied on.
        deciding_input: The input of the policies under study that chose the primary metric, as a noun.
        outranked: The policies of the summary whose order of jobs gave way to pod priorities.
    """

    foresight: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    suspension_costs_s: tuple[float, ...] = ()
    mismatches: tuple[Mismatch, ...] = ()
    places_afresh: bool = False
    snapshot_nodes: int = 0
    least_pending: int = 0
    running_pods: int = 0
    starts_as_recorded: bool = False
    counts_removable: bool = False
    can_autoscale: bool = True
    counted_sizes: int = 0
    late_share: float = 0.0
    cell_nodes: int = 0
    adds_autoscaler: bool = False
    unscaled_s: float = 0.0
    guessed_bounds: tuple[GuessedBound, ...] = ()
    guessed_pools: tuple[str, ...] = ()
    estimated_types: int = 0
    estimated_example: str = ""
    assumed_properties: tuple[str, ...] = ()
    untried: tuple[str, ...] = ()
    lacking_labels: tuple[str, ...] = ()
    drifted_nodes: int = 0
    unmodelled_fields: tuple[str, ...] = ()
    allows_cells: bool = False
    invented: Mapping[str, str] = field(default_factory=dict)
    unmeasured_s: float = 0.0
    redraws_rollouts: bool = False
    request_factors: tuple[tuple[float, float], ...] = ()
    rollout: Rollout | None = None
    routing: tuple[str, ...] = ()
    traffic_units: tuple[str, ...] = ()
    columns_read: Mapping[str, Mapping[str, tuple[str, ...]]] = field(default_factory=dict)
    power: PowerModel | None = None
    inputs: InputAccount = field(default_factory=InputAccount)
    deciding_input: str = ""
    outranked: tuple[str, ...] = ()
    idle_power: IdlePower | None = None


class Obstacle(Enum):
    """Why a comparison has no finding."""

    NO_VALUE = "no run has a metric that the experiment names"
    ONE_POLICY = "only one policy has finished runs"
    NO_PAIRS = "no run can be paired with one of the baseline"
    NO_DIFFERENCE = "every metric is equal under all policies"
    MISSING_INPUT = "the baseline, or every policy under study, read an input that the replay lacks"
    UNDEFINED = "the metric is not defined under two policies"


@dataclass(frozen=True)
class Answer:
    """The summary of a comparison. ``str(answer)`` is its headline, followed by its warnings. It can be pickled.

    Attributes:
        column: The primary metric.
        baseline: The policy that the others are compared with.
        workloads: The title of each workload, by its name.
        replicate_name: What a pair of runs is, such as "seed" or "period".
        findings: One for each workload and each policy in the summary: those under study, or else the best.
            A policy that is swept is represented by its best variant.
        is_baseline_best: Whether no policy is under study, and none has a better value than the baseline.
        obstacle: Why there are no findings, with its ``details``.
        bars: The disqualified policies, which broke a rule or a limit, or did less work than the baseline.
        refusals: Why a policy placed no pod, by (policy, workload).
        leading: The best policy over several workloads, and those that are not significantly behind it.
        assumptions: What the runs took for granted.
        compared: The axes whose values are compared, if these are not policies.
        columns: The metrics of the summary table, one for each row.
        service_columns: Equal to ``columns`` if risks are measured per service; otherwise empty.
        warnings: What may make the result wrong, the most important first. Each has a ``kind`` and a ``text``.
        curves: The sweeps of a decision time, and the other sweeps that cross the baseline.
        missing_inputs: What policies read and the workloads lack. These policies get no verdict.
        matchups: Each policy of the summary against the baseline, the default profile and its best rival.
        only_within_limits: The one policy that meets the limits which the user set, if no other does.
        workload_noun: What a workload is: a "workload" if only the traces differ, and otherwise a "setting".
        best_built_in: The strongest of the ``panel_size`` built-in policies that were replayed. It is empty if they
            were ranked only on a part of the workload, or if several tie.
        panel_cell: That part, such as a setting, a table or a window.
        panel_ties: Those that tie for the first place on the whole workload.

    Examples:
        >>> results = ksched.open_results("results/example")
        >>> answer = ksched.compare(results, primary=["imbalance_mean.gpu"]).answer
        >>> result = answer.findings[0].result
        >>> result.policy, result.other, result.metric.name
        ('pack', 'default', 'imbalance_mean')
    """

    column: MetricColumn
    baseline: str
    workloads: Mapping[str, str]
    replicate_name: str
    findings: tuple[Finding, ...] = ()
    is_baseline_best: bool = False
    obstacle: Obstacle | None = None
    details: str = ""
    bars: tuple[Bar, ...] = ()
    refusals: Mapping[tuple[str, str], Refusals] = field(default_factory=dict)
    leading: tuple[str, ...] = ()
    assumptions: Assumptions = field(default_factory=Assumptions)
    compared: tuple[str, ...] = ()
    columns: tuple[MetricColumn, ...] = ()
    service_columns: tuple[MetricColumn, ...] = ()
    warnings: tuple[WarningRecord, ...] = ()
    curves: tuple[Curve, ...] = ()
    missing_inputs: tuple[MissingInput, ...] = ()
    matchups: tuple[Matchup, ...] = ()
    only_within_limits: str = ""
    workload_noun: str = "workload"
    best_built_in: str = ""
    panel_size: int = 0
    panel_cell: str = ""
    panel_ties: tuple[str, ...] = ()

    @property
    def policies(self) -> list[str]:
        """The policies that it is about."""
        return list(dict.fromkeys(finding.result.policy for finding in self.findings))

    @property
    def grid_results(self) -> tuple[Matchup, ...]:
        """The ``matchups``, if there are several workloads."""
        return self.matchups if len(self.workloads) > 1 else ()

    def __str__(self) -> str:
        from ksched.report.answer.sentences import headline

        # The headline itself says why there is no verdict.
        warnings = [warning_line(warning.text) for warning in self.warnings if warning.kind != "no-verdict"]
        return "\n".join([str(headline(self)), *warnings])
