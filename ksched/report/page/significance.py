"""Classify and describe the statistical significance of a difference. No sentence of a report claims more than this
allows."""

from __future__ import annotations

import math
from collections.abc import Mapping
from enum import Enum
from typing import Any

from ksched.report import statistics
from ksched.report.analysis.batches import REASONS
from ksched.report.analysis.comparison import INCOMPARABLE, SIGNIFICANT
from ksched.report.page.numbers import p_text

VERDICT_NAMES = {
    **{name: name for name in ("better", "worse", "higher", "lower", "equal")},
    "undecided": "not significant after Holm",
    "exploratory": "not tested",
    "untested": "no CI",
    INCOMPARABLE: "incomparable",
}
"""Display names of the verdicts in the comparison table."""


class Significance(Enum):
    """A significance class, derived from a comparison row's verdict and interval."""

    EQUAL = "the same in every pair"
    SHOWN = "holds after the correction for the number of metrics tested"
    LIKELY = "the interval leaves zero out, but the corrected test does not, or the metric was not tested"
    OPEN = "the interval has zero in it"
    ONE_SEED = "a single pair has no interval"
    ONE_RUN = "all seeds give the same run"
    ONE_REPLAY = "the windows of one replay give no independent batches"


def significance(row: Mapping[str, Any]) -> Significance:
    """Classify the significance of a row's difference."""
    if row["verdict"] == "equal":
        return Significance.EQUAL
    if row["verdict"] in ("better", "worse", "higher", "lower", INCOMPARABLE):
        return Significance.SHOWN
    if str(row["note"]).startswith(REASONS):
        return Significance.ONE_REPLAY
    if row["n"] == 1:
        return Significance.ONE_SEED
    if str(row["note"]).startswith(statistics.NO_REPLICATION):
        return Significance.ONE_RUN
    # Pairs that all differ by the same have no interval, only signs.
    return (
        Significance.LIKELY
        if row["diff"] and (math.isnan(row["lo"]) or row["lo"] * row["hi"] > 0)
        else Significance.OPEN
    )


def caveat(row: Mapping[str, Any], tested: int = 0) -> str:
    """State why a difference has no verdict, or return "". ``tested`` is the size of the Holm family."""
    found = significance(row)
    if found in (Significance.EQUAL, Significance.SHOWN):
        return ""
    if found is Significance.ONE_SEED:
        return "one replicate, no CI"
    if found is Significance.ONE_RUN:
        return "identical replicates, no CI"
    if found is Significance.ONE_REPLAY:
        return f"no CI, because {str(row['note']).partition(';')[0]}"
    if row["verdict"] == "exploratory":
        return "not tested"
    if found is Significance.OPEN:
        return "not significant"
    if row["p"] >= SIGNIFICANT:
        return f"not significant ({'sign' if math.isnan(row['lo']) else 't'} test, p = {p_text(row['p'])})"
    family = f" correction for {tested} metrics" if tested > 1 else ""
    return f"not significant after Holm{family} (p = {p_text(row['p_holm'])})"
