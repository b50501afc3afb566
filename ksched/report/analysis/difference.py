"""A difference between two policies as plain values: its estimate, and the verdict on it."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, Self

from ksched.common.significance import SIGNIFICANT
from ksched.report.analysis.judge import Breach, Gap, Shortfall
from ksched.report.analysis.reasons import Reason
from ksched.report.analysis.rules import Conflict
from ksched.report.analysis.ties import is_tie
from ksched.report.analysis.unmeasured import Check
from ksched.report.metrics.registry import COUNTED, Metric, without_code
from ksched.report.page.numbers import FEW, Change, rounds_away
from ksched.report.statistics import PairedDifference
from ksched.report.statistics.signed_ranks import TypicalChange

Sides = tuple[str, str]
"""A policy, and the one that it is compared with."""
VERDICTS = ("better", "worse", "higher", "lower")
"""Those on a significant difference whose leader may win."""
INCOMPARABLE = "incomparable"
"""The verdict on one that favours the side that did less work, or broke a rule."""
TRADE_OFF = "trade-off"
"""That on one which favours the side that breaks a limit."""
SMALL_CHANGE = 0.05
"""A relative change below this is noise, if its interval includes zero."""
_MIN_NOTABLE = 0.01
"""Of the other value, and for a delay also of the mean JCT: ten seconds are nothing to jobs that run for an hour."""


@dataclass(frozen=True)
class MetricColumn:
    """A metric, or a part of one, with its heading."""

    metric: str
    part: str
    title: str


class Bar(NamedTuple):
    """Why a policy cannot win against another, on the first of some workloads; or the work that its win forgoes."""

    policy: str
    other: str
    gap: Gap
    workloads: tuple[str, ...]
    is_forgone_work: bool = False

    @property
    def breach(self) -> Breach | None:
        """The limit that the policy breaks, if that is the reason."""
        return self.gap if isinstance(self.gap, Breach) else None

    @property
    def is_less_work(self) -> bool:
        """Whether the policy did less work."""
        return isinstance(self.gap, Shortfall)

    @property
    def is_mutual(self) -> bool:
        """Whether neither of the two can win."""
        return isinstance(self.gap, Conflict)


@dataclass(frozen=True)
class Verdict:
    """What :func:`~ksched.report.analysis.decision.decide` concludes from an estimate.

    Attributes:
        name: As in the column ``verdict`` of a comparison.
        reason: Why.
        bar: What keeps the side that is ahead from winning, whether or not its lead is significant.
        p_holm: The p-value after the correction for ``tests`` metrics; NaN if the metric was not tested.
        p_variants: The p-value after the correction for the number of ``variants``; NaN if it needs none.
    """

    name: str
    reason: Reason
    bar: Bar | None = None
    p_holm: float = math.nan
    tests: int = 0
    p_variants: float = math.nan
    variants: int = 1


@dataclass(frozen=True, kw_only=True)
class Estimate:
    """A policy against another in one metric, on one workload or as a mean over several.

    Attributes:
        workload: Its name; "" for a mean over the workloads of ``cells``.
        value: The value under ``policy``, as ``other_value`` is that under ``other``.
        found: The difference of the means; for a recorded trace, that of the trace itself.
        typical: The typical change over independent replicates, or a recorded trace's own. The verdict rests on it.
        pairs: The two values in each replicate.
        is_resampled: Whether these are draws from a recorded trace. Their counts are then no evidence.
        whole: The values over all jobs, if the metric leaves some out.
        doubt: What the replays themselves have against any verdict.
        replicate_name: What the test is across, if that is not the comparison's replicates.
    """

    policy: str
    other: str
    workload: str
    metric: Metric = field(repr=False)
    part: str
    value: float
    other_value: float
    found: PairedDifference = field(repr=False)
    typical: TypicalChange = field(repr=False)
    pairs: Mapping[str, tuple[float, float]] = field(repr=False, compare=False)
    is_resampled: bool = False
    whole: Check | None = None
    doubt: Reason | None = None
    cells: tuple[Self, ...] = field(default=(), repr=False)
    replicate_name: str = ""

    def __getstate__(self) -> dict[str, Any]:
        # A metric's function may be a closure, or live in a file that another process lacks.
        return vars(self) | {"metric": without_code(self.metric)}

    def __deepcopy__(self, memo: object) -> Self:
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
    def obstacle(self) -> Reason | None:
        """Why the difference of the means has no interval."""
        return Reason(self.found.note) if self.found.note else None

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
    def interval(self) -> Change | None:
        """The test's own estimate, if it has a 95% confidence interval."""
        typical = self.typical
        if math.isnan(typical.low):
            return None
        return Change(typical.estimate, typical.low, typical.high, typical.is_relative)

    @property
    def counts(self) -> tuple[int, int, int]:
        """The replicates in which the policy is better, equal and worse. Higher is better in a descriptive metric."""
        counts = (self.typical.higher, self.typical.tied, self.typical.lower)
        return counts[::-1] if self.metric.better == "lower" else counts

    @property
    def overall(self) -> Self | None:
        """The same over all jobs, if those that are not measured undo the difference."""
        if self.whole is None or not self.whole.contradicts(self.found.difference):
            return None
        return replace(self, value=self.whole.value, other_value=self.whole.baseline, whole=None)

    @property
    def opposite_cells(self) -> list[Self]:
        """The cells whose difference has the other sign than their mean's."""
        return [cell for cell in self.cells if not cell.is_zero and cell.is_higher != self.is_higher]

    @property
    def is_zero(self) -> bool:
        """Whether the values differ by no more than a rounding error, or the resolution of the clock."""
        return is_tie(self.metric, self.value, self.other_value)

    @property
    def is_higher(self) -> bool:
        """Whether the value is above the other."""
        return self.value > self.other_value

    @property
    def is_worse(self) -> bool:
        """Whether the value is worse than the other, significantly or not."""
        if self.is_zero or self.metric.better == "none":
            return False
        return self.is_higher == (self.metric.better == "lower")

    @property
    def may_be_chance(self) -> bool:
        """Whether it has a test, and the interval includes zero."""
        return self.typical.p >= SIGNIFICANT

    @property
    def is_noise(self) -> bool:
        """Whether it rounds away at three digits, or is small and may be chance."""
        if overall := self.overall:  # the interval is that of the measured jobs
            return rounds_away(overall.value, overall.other_value)
        if rounds_away(self.value, self.other_value):
            return True
        return self.may_be_chance and abs(self.value - self.other_value) < SMALL_CHANGE * abs(self.other_value)

    @property
    def is_negligible(self) -> bool:
        """Whether both values are shares below 0.01%, which no headline spells out."""
        return self.unit == "%" and max(abs(self.value), abs(self.other_value)) < FEW


@dataclass(frozen=True, kw_only=True)
class Difference(Estimate):
    """An estimate with the ``decision`` on it.

    Attributes:
        share: The size of a regression or gain, on the scale of the trade-off chart; NaN for other differences.
        is_of_subset: Whether the values leave out jobs that only one side started or finished.
    """

    decision: Verdict
    share: float = field(default=math.nan, compare=False)
    is_of_subset: bool = field(default=False, compare=False)

    @property
    def verdict(self) -> str:
        """The name of the verdict."""
        return self.decision.name

    @property
    def is_comparable(self) -> bool:
        """Whether the side that it favours may win."""
        return self.decision.bar is None

    @property
    def breach(self) -> Breach | None:
        """The limit that the side that it favours breaks."""
        return self.decision.bar.breach if self.decision.bar else None

    @property
    def is_void(self) -> bool:
        """Whether the two values cannot be compared. Those of a trade-off can."""
        return not self.is_comparable and self.breach is None

    @property
    def shown_verdict(self) -> str:
        """The verdict for a reader. Without a test, equal values are "equal", even if some replicates differ."""
        return "equal" if self.verdict == "untested" and self.is_zero else self.verdict

    @property
    def is_tie(self) -> bool:
        """Whether the values differ by less than 0.01%, and no test tells them apart."""
        is_tiny = abs(self.value - self.other_value) < FEW / 100 * abs(self.other_value)
        return self.is_zero or (is_tiny and self.decision.reason not in (Reason.SIGNIFICANT, Reason.BARRED))

    @property
    def is_notable(self) -> bool:
        """Whether a change in a further metric is worth naming in a sentence."""
        counted = self.overall or self
        if self.is_negligible or (self.may_be_chance and counted is self):
            return False
        if counted.is_zero or abs(counted.value - counted.other_value) < _MIN_NOTABLE * abs(counted.other_value):
            return False
        is_delay = self.unit == "s" and self.metric.allowance is None
        return not (is_delay and self.share < _MIN_NOTABLE)
