"""Classify and describe the statistical significance of a difference. No sentence of a report claims more than this
allows."""

from __future__ import annotations

import math
from collections.abc import Mapping
from enum import Enum
from typing import Any

from ksched.report import statistics
from ksched.report.analysis.comparison import INCOMPARABLE

FEW_SEEDS = 10
"""Below this number of seeds, running more is the suggested remedy."""


VERDICT_NAMES = {
    **{name: name for name in ("better", "worse", "higher", "lower", "equal")},
    "undecided": "not significant (Holm)",
    "exploratory": "not tested",
    "untested": "no CI",
    INCOMPARABLE: "unequal work",
}
"""Display names of the verdicts in the comparison table."""


class Certainty(Enum):
    """A significance class, derived from a comparison row's verdict and interval."""

    EQUAL = "the same in every pair"
    SHOWN = "holds after the correction for the number of metrics tested"
    LIKELY = "the interval leaves zero out, but the corrected test does not, or the metric was not tested"
    OPEN = "the interval has zero in it"
    ONE_SEED = "a single pair has no interval"
    ONE_RUN = "all seeds give the same run"


def certainty(row: Mapping[str, Any]) -> Certainty:
    """Classify the significance of a row's difference."""
    if row["verdict"] == "equal":
        return Certainty.EQUAL
    if row["verdict"] in ("better", "worse", "higher", "lower", INCOMPARABLE):
        return Certainty.SHOWN
    if row["n"] == 1:
        return Certainty.ONE_SEED
    if str(row["note"]).startswith(statistics.NO_REPLICATION):
        return Certainty.ONE_RUN
    # Pairs that all differ by the same have no interval, only signs.
    return Certainty.LIKELY if row["diff"] and (math.isnan(row["lo"]) or row["lo"] * row["hi"] > 0) else Certainty.OPEN


def is_uninformative(row: Mapping[str, Any]) -> bool:
    """Test whether the interval is too wide to inform: from less than none, or from none to double."""
    if math.isnan(row["lo"]) or not row["lo"] <= 0 <= row["hi"]:
        return False
    return bool((row["hi"] - row["lo"]) / 2 >= max(abs(row["value"]), abs(row["baseline"])))


def caveat(row: Mapping[str, Any], tested: int) -> str:
    """Return a clause on why a difference is not significant, or "" if it is. ``tested``: the number of metrics tested
    together."""
    n = int(row["n"])
    found = certainty(row)
    if found is Certainty.ONE_SEED:
        return "one seed cannot show whether that is chance"
    if found is Certainty.ONE_RUN:
        return "exact for this workload, which the seeds do not change, and no evidence for another"
    if found is Certainty.OPEN:
        return f"{n} seeds say nothing about it" if is_uninformative(row) else "that may well be chance"
    if found is Certainty.LIKELY:
        if row["verdict"] == "exploratory":
            return "perhaps by chance, as it was not tested"
        if n < FEW_SEEDS:
            return f"{n} seeds are too few to be sure"
        return f"perhaps by chance, as {tested} metrics were tested"
    return ""
