"""Statistics for comparing policies over replicates.

Two runs with the same workload and seed form a pair. Shared noise, such as a bad arrival order, cancels in their
difference, so most functions work on paired differences.

Modules:
    paired: The complete comparison of two policies, its significance tests and Holm's correction.
    signed_ranks: The typical change per replicate, on which a report's verdicts rest.
    intervals: Confidence intervals of a mean.
    effect_sizes: Standardized, rank-based and relative effects.
    power: Required seeds, detectable differences and the sequential stopping rule.
    ranks: Rankings over many workloads.
    resampling: Bootstraps of a single trace, by time blocks or by jobs.
    coverage: A command that measures the intervals' coverage.

Identical replicates count as one observation. Random draws come from counter-based streams named by the caller, so
results are independent of earlier calls. scipy is imported lazily.

Where to change what:

- To change the test or its interval: ``signed_ranks.py``, which ``coverage.py`` measures; ``trace_bootstrap.py`` for
  recorded traces.
"""

from __future__ import annotations

from ksched.common.randomness import resampling_generator as generator
from ksched.report.statistics.effect_sizes import cliffs_delta, hedges_g, rank_biserial, relative_difference
from ksched.report.statistics.intervals import (
    BOOTSTRAP_FROM,
    CONFIDENCE,
    RESAMPLES,
    bca_interval,
    mean_interval,
    studentised_interval,
    t_interval,
)
from ksched.report.statistics.paired import (
    CONSTANT,
    NO_PAIRS,
    NO_REPLICATION,
    SINGLE,
    TIED,
    PairedDifference,
    holm,
    matched,
    paired_difference,
    permutation_p,
    t_test_p,
    wilcoxon_p,
)
from ksched.report.statistics.power import (
    PowerNote,
    Precision,
    detectable_difference,
    enough,
    pairs_needed,
    power,
    power_note,
)
from ksched.report.statistics.ranks import RankComparison, average_ranks, compare_ranks, friedman, nemenyi_difference
from ksched.report.statistics.resampling import Resampled, block_bootstrap, block_length, job_bootstrap
from ksched.report.statistics.samples import skewness

__all__ = [
    "BOOTSTRAP_FROM",
    "CONFIDENCE",
    "CONSTANT",
    "NO_PAIRS",
    "NO_REPLICATION",
    "RESAMPLES",
    "SINGLE",
    "TIED",
    "PairedDifference",
    "PowerNote",
    "Precision",
    "RankComparison",
    "Resampled",
    "average_ranks",
    "bca_interval",
    "block_bootstrap",
    "block_length",
    "cliffs_delta",
    "compare_ranks",
    "detectable_difference",
    "enough",
    "friedman",
    "generator",
    "hedges_g",
    "holm",
    "job_bootstrap",
    "matched",
    "mean_interval",
    "nemenyi_difference",
    "paired_difference",
    "pairs_needed",
    "permutation_p",
    "power",
    "power_note",
    "rank_biserial",
    "relative_difference",
    "skewness",
    "studentised_interval",
    "t_interval",
    "t_test_p",
    "wilcoxon_p",
]
