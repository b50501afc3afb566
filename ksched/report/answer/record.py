"""The answer to a comparison as plain values: the result, its evidence, its costs and its assumptions."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

from ksched.common.significance import fewest_replicates
from ksched.common.warning_record import WarningRecord, warning_line
from ksched.report.analysis.diagnosis import Refusals
from ksched.report.analysis.judge import Breach, Gap
from ksched.report.analysis.power_model import PowerModel
from ksched.report.analysis.recorded import MATCHING_SHARE, is_clearly_nearer
from ksched.report.analysis.risks import Harm
from ksched.report.analysis.rules import MissingInput
from ksched.report.analysis.ties import is_tie
from ksched.report.metrics.registry import COUNTED, Metric, without_code
from ksched.report.page.numbers import FEW, Change, rounds_away

SMALL_CHANGE = 0.05
"""A relative change below this is noise, if its interval includes zero."""
MAX_NAMED_REGRESSIONS = 2
_MIN_NOTABLE_DELAY = 0.01
"""As a share of the mean JCT. Ten seconds are no trade-off for jobs that run for an hour."""


@dataclass(frozen=True)
class MetricColumn:
    """A metric, or a part of one, with its heading."""

    metric: str
    part: str
    title: str


class Significance(Enum):
    """What the test of a difference has shown."""

    EQUAL = "the same in every pair"
    SHOWN = "holds after the correction for the number of metrics tested"
    LIKELY = "the interval leaves zero out, but the corrected test does not, or the metric was not tested"
    OPEN = "the interval has zero in it"
    CONTRADICTED = "the interval leaves zero out, but there is an objection"
    ONE_SEED = "a single pair has no interval"
    FEW = "too few replicates for an interval"
    ONE_RUN = "all seeds give the same run"
    ONE_REPLAY = "windows, and some periods or draws of a trace, have no interval"
    UNTESTED = "a difference from a rival has no interval"


@dataclass(frozen=True)
class Evidence:
    """The test of a difference.

    Attributes:
        significance: What it has shown.
        reason: The objection to a significant change, or why there can be no interval.
        replicates: The number of pairs. ``wins``, ``ties`` and ``losses`` count them; higher wins a descriptive metric.
        typical: The test's own estimate with its 95% confidence interval, if it has one. It is the typical change in
            one replicate, which can differ from the change between the two values.
        is_resampled: Whether the replicates are draws from a recorded trace. The interval is then that of the trace's
            own change, and the counts are no evidence.
        p_holm: The p-value after the correction for ``tests`` tests; NaN if the metric was not tested.
        p_variants: The p-value after the correction for the number of ``variants``; NaN if it needs none.
    """

    significance: Significance
    reason: str = ""
    replicates: int = 1
    wins: int = 0
    ties: int = 0
    losses: int = 0
    typical: Change | None = None
    is_resampled: bool = False
    p_holm: float = math.nan
    tests: int = 0
    p_variants: float = math.nan
    variants: int = 1

    @property
    def needed(self) -> int:
        """How many replicates have to differ for a verdict, if fewer do; otherwise 0."""
        is_tested = self.significance in (Significance.OPEN, Significance.LIKELY) and not math.isnan(self.p_holm)
        if self.significance is not Significance.FEW and (self.is_resampled or not is_tested):
            return 0
        needed = fewest_replicates(max(self.tests, 1))
        if self.replicates < needed:
            return needed
        # Where the replicates disagree, the ties are not what prevents a verdict.
        return needed if self.replicates - self.ties < needed and not (self.wins and self.losses) else 0


@dataclass(frozen=True)
class Difference:
    """A policy against another, in one metric on one workload.

    Attributes:
        value: The value under ``policy``, as ``other_value`` is that under ``other``.
        verdict: As in :class:`Comparison`.
        is_comparable: False if the side that it favours may not win. ``bar`` then says why, if it is a primary metric.
        overall: The same over all jobs, if those that are not measured undo it.
        share: The size of a regression or gain, on the scale of the trade-off chart; NaN for other differences.
        is_of_subset: Whether the values leave out jobs that only one side started or finished.
    """

    policy: str
    other: str
    workload: str
    metric: Metric = field(repr=False)
    part: str
    value: float
    other_value: float
    verdict: str
    evidence: Evidence
    is_comparable: bool = True
    overall: Difference | None = None
    share: float = field(default=math.nan, compare=False)
    is_of_subset: bool = field(default=False, compare=False)
    bar: Bar | None = field(default=None, compare=False)

    def __getstate__(self) -> dict[str, Any]:
        # A metric's function may be a closure, or live in a file that another process lacks.
        return vars(self) | {"metric": without_code(self.metric)}

    def __deepcopy__(self, memo: object) -> Difference:
        return self  # it is immutable, and so keeps its metric's code

    @property
    def column(self) -> MetricColumn:
        """Its metric, as a column of a table."""
        return MetricColumn(self.metric.name, self.part, self.metric.heading(self.part))

    @property
    def unit(self) -> str:
        """The unit of its values."""
        return self.metric.unit_of(self.part)

    @property
    def change(self) -> Change:
        """The change between the two values: in percent, or as a difference of percentages or from zero."""
        difference = self.value - self.other_value
        if self.metric.unit == "%" or not self.other_value:
            return Change(difference)
        return Change(100 * difference / abs(self.other_value), is_relative=True)

    @property
    def readable_change(self) -> Change:
        """The :attr:`change`, unless a count more than doubles: "5 more nodes freed" says more than "250% more"."""
        if self.unit in COUNTED and self.change.size > 100:
            return Change(self.value - self.other_value)
        return self.change

    @property
    def is_zero(self) -> bool:
        """Whether the values differ by no more than a rounding error, or the resolution of the clock."""
        return is_tie(self.metric, self.value, self.other_value)

    @property
    def is_tie(self) -> bool:
        """Whether the values differ by less than 0.01%, and no test tells them apart."""
        is_tiny = abs(self.value - self.other_value) < FEW / 100 * abs(self.other_value)
        return self.is_zero or (is_tiny and self.evidence.significance is not Significance.SHOWN)

    @property
    def is_noise(self) -> bool:
        """Whether it rounds away at three digits, or is small and has an interval that includes zero."""
        if self.overall:  # the interval is that of the measured jobs
            return rounds_away(self.overall.value, self.overall.other_value)
        if rounds_away(self.value, self.other_value):
            return True
        is_small = abs(self.value - self.other_value) < SMALL_CHANGE * abs(self.other_value)
        return is_small and self.evidence.significance is Significance.OPEN

    @property
    def is_negligible(self) -> bool:
        """Whether both values are shares below 0.01%, which no headline spells out."""
        return self.unit == "%" and max(abs(self.value), abs(self.other_value)) < FEW

    @property
    def is_notable(self) -> bool:
        """Whether a regression is worth naming in a sentence."""
        if self.is_noise or self.is_negligible:
            return False
        is_delay = self.unit == "s" and self.metric.allowance is None
        return not (is_delay and self.share < _MIN_NOTABLE_DELAY)

    @property
    def breach(self) -> Breach | None:
        """The limit that makes it a trade-off."""
        return self.bar.gap if self.bar and isinstance(self.bar.gap, Breach) else None

    @property
    def is_void(self) -> bool:
        """Whether the two values cannot be compared. Those of a trade-off can."""
        return not self.is_comparable and self.breach is None

    @property
    def is_worse(self) -> bool:
        """Whether the value is worse than the other, significantly or not."""
        if self.is_zero or self.metric.better == "none":
            return False
        return (self.value > self.other_value) == (self.metric.better == "lower")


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
        costs: The rows of the summary table in which it is worse than the baseline, the largest regression first.
        rival: Its difference from the best other policy, if that has to be stated.
        is_offset: Whether the jobs that are not measured undo its lead, or that of the baseline.
        outlasts_periods: Whether separate periods show less than half of the whole change.
        opposite: Its difference in another resource of the capacity, if that has the other sign. Then it has no winner.
        recorded: The value in the cluster's own record; NaN without one.
        placed_again: The policy's value once all pods have been placed again; NaN unless that was replayed too.
        rival_costs: The costs in which it is worse than a rival that it does not lose to, unless they are noise.
        chosen_from: The number of variants of which it is the best.
        harms: The services that are worse off than under the baseline, the most harmed first; None without services.
        patches: What its requests alone give, if it rolled out any.
        measured_risks: The policy's value in each risk metric that has one. Only these can be said not to have risen.
        gain: The row in which a policy under study gains most, if its result is worse or unchanged.
        is_rival_stronger: Whether the rival beats the baseline too, so that a gain has to be stated against the rival.
    """

    result: Difference
    costs: tuple[Difference, ...] = ()
    rival: Difference | None = None
    is_offset: bool = False
    outlasts_periods: bool = False
    opposite: Difference | None = None
    recorded: float = math.nan
    placed_again: float = math.nan
    rival_costs: tuple[Difference, ...] = ()
    chosen_from: int = 1
    harms: tuple[Harm, ...] | None = None
    patches: Patches | None = None
    measured_risks: Mapping[str, float] = field(default_factory=dict)
    gain: Difference | None = None
    is_rival_stronger: bool = False

    @property
    def matches_record(self) -> bool:
        """Whether the policy has the recorded value and the baseline has not, as after a switch to the policy."""
        is_close = abs(self.result.value - self.recorded) <= MATCHING_SHARE * self.recorded
        return is_close and is_clearly_nearer(self.recorded, self.result.value, self.result.other_value)

    @property
    def named_costs(self) -> list[Difference]:
        """The two largest regressions, which the headline names. The table has them all."""
        largest: dict[str, Difference] = {}
        breach = self.result.breach
        for cost in self.costs:
            # The result itself names the limit that it breaks.
            if cost.is_notable and not (breach and breach.metric == cost.metric.name):
                largest.setdefault(cost.metric.name, cost)  # wasted GPU and CPU time are the same work
        return list(largest.values())[:MAX_NAMED_REGRESSIONS]


class GridResult(NamedTuple):
    """A policy against another, over all workloads.

    Attributes:
        difference: The difference between the two policies' means over the workloads, and its test.
        cells: The difference on each workload.
        covered: Their number. A workload is left out if one of the two has no value on it.
        replicate_name: What the test is across, such as "draw" or "trace".
        depends_on: The axes that decide which policy is ahead, unless most workloads agree with the mean.
    """

    difference: Difference
    cells: tuple[Difference, ...]
    covered: int
    replicate_name: str
    depends_on: tuple[str, ...] = ()

    @property
    def opposite(self) -> list[Difference]:
        """The cells whose difference has the other sign than the mean's."""
        is_higher = self.difference.value > self.difference.other_value
        return [cell for cell in self.cells if not cell.is_zero and (cell.value > cell.other_value) != is_higher]


class SweepPoint(NamedTuple):
    """A policy's difference from the baseline at one value of a swept axis."""

    value: str
    difference: Difference

    @property
    def is_above(self) -> bool:
        """Whether the metric is higher than under the baseline."""
        return self.difference.value > self.difference.other_value

    @property
    def is_significant(self) -> bool:
        """Whether the difference has a verdict."""
        return self.difference.evidence.significance is Significance.SHOWN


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


class Bar(NamedTuple):
    """Why a policy cannot win against another, on the first of some workloads; or the work that its win costs."""

    policy: str
    other: str
    gap: Gap
    workloads: tuple[str, ...]
    is_trade_off: bool = False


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
        grid_results: With several workloads, each policy of the summary against the baseline and against its best
            rival. The stronger of the two comes first.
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
    grid_results: tuple[GridResult, ...] = ()
    workload_noun: str = "workload"
    best_built_in: str = ""
    panel_size: int = 0
    panel_cell: str = ""
    panel_ties: tuple[str, ...] = ()

    @property
    def policies(self) -> list[str]:
        """The policies that it is about."""
        return list(dict.fromkeys(finding.result.policy for finding in self.findings))

    def __str__(self) -> str:
        from ksched.report.answer.sentences import headline

        # The headline itself says why there is no verdict.
        warnings = [warning_line(warning.text) for warning in self.warnings if warning.kind != "no-verdict"]
        return "\n".join([str(headline(self)), *warnings])
