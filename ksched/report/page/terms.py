"""Name metrics, their differences and the significance of those in the field's terms.

A metric's title is an identifier that experiment files may use, so display names are kept apart from it: here, and in
``TERMS`` of a feature's report module. A metric without an entry is named by its title.

No sentence of a report claims more than :func:`significance` allows.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from enum import Enum
from typing import Any

from ksched import features
from ksched.common.significance import SIGNIFICANT, fewest_replicates
from ksched.report import statistics
from ksched.report.analysis.comparison import INCOMPARABLE
from ksched.report.analysis.estimates import NO_INTERVAL, OBJECTIONS
from ksched.report.data.job_classes import OWNERS
from ksched.report.metrics.registry import RESOURCE_NAMES, Metric
from ksched.report.page.numbers import COUNTED, Scale, capitalised, p_text, row_scale
from ksched.report.statistics import trace_bootstrap

FEW = 0.01
"""Relative differences below this percentage are reported only as being below it."""


_TIMES = {
    "pending": "wait per pod",
    "job_wait": "job wait",
    "job_completion": "JCT",
    "completion": "pod completion time",
}
_TAILS = {"p999": "p99.9", "max": "maximum"}
_STATES = {"allocation": "utilisation", "imbalance": "load imbalance", "stranded": "fragmentation"}
TERMS: Mapping[str, str] = {
    **{
        f"{name}_{statistic}": f"{word} {term}"
        for name, term in _TIMES.items()
        for statistic, word in {"mean": "mean", "p50": "median", "p95": "p95", "p99": "p99", **_TAILS}.items()
    },
    **{
        f"{name}_{statistic}": f"{word}{{part}} {term}"
        for name, term in _STATES.items()
        for statistic, word in {"mean": "", "final": "final ", "max": "peak "}.items()
    },
    **{
        f"waiting_by_{by}_{statistic}": f"{statistic} wait by {by} ({{part}})"
        for by in ("class", *OWNERS)
        for statistic in ("mean", "p99")
    },
    "idle_final": "idle {part} capacity",
    "nodes_in_use_mean": "nodes in use",
    "nodes_in_use_max": "nodes in use at the peak",
    "preferences_met": "preferences met",
    "untolerated_taints": "pods on untolerated taints",
    "pending_censored": "pods with censored wait",
    "unscheduled_by_reason": "unscheduled pods ({part})",
    "goodput": "{part} goodput",
    "wasted_work": "wasted {part} time",
    "fragmentation_final": "final GPU fragmentation (FGD)",
    "jain_index": "Jain's index ({part})",
    "finish_time_fairness_unfair": "jobs with finish-time fairness above 1",
    "energy_price": "energy cost",
    "carbon": "carbon emissions",
    "power_final": "final power draw",
}
"""Metric -> its name in a sentence. ``{part}`` is the resource, class or owner."""


def name_of(metric: str, title: str, part: str) -> str:
    """Name a metric in a sentence: "mean job wait", "CPU load imbalance"."""
    for terms in (TERMS, *(getattr(module, "TERMS", {}) for module in features.modules("report"))):
        if metric in terms:
            return str(terms[metric].format(part=RESOURCE_NAMES.get(part, part)))
    return noun(title, part)


def display_name(metric: Metric, part: str = "") -> str:
    """Name a metric in a heading."""
    return capitalised(" ".join(name_of(metric.name, metric.label(part), part).replace("()", "").split()))


def clause(row: Mapping[str, Any]) -> str:
    """State a difference from the baseline, without its significance: "90% lower mean JCT"."""
    if row["diff"] == 0:
        return f"no change in {row_name(row)}"
    up, down = ("more", "fewer") if row["unit"] in COUNTED else ("higher", "lower")
    return f"{size(row)} {up if row['diff'] > 0 else down} {row_name(row)}"


def size(row: Mapping[str, Any]) -> str:
    """Format an unsigned difference: in percent of the baseline's mean if possible, in points for percentages."""
    if row["unit"] == "%":
        return f"{_short(row['diff'])} pp"
    if math.isnan(row["relative"]):
        return row_scale({**row, "value": row["diff"], "baseline": math.nan}).value(abs(row["diff"]))
    return f"{_short(row['relative'], whole=-100 if row['value'] else None)}%"


def _short(number: float, whole: float | None = None) -> str:
    """Format with two or three digits, never rounding up to ``whole``, which would imply that nothing is left."""
    number, most = abs(number), abs(whole) if whole is not None else math.inf
    if number < FEW:
        return f"under {FEW:g}"
    digits = 0 if number >= 10 else 1 if number >= 1 else 2
    while round(number, digits) >= most > number and digits < 6:
        digits += 1
    return Scale(1.0, digits, "").plain(number)


def row_name(row: Mapping[str, Any]) -> str:
    """Phrase the metric of a row of the comparison, as a noun in a sentence."""
    return name_of(str(row["metric"]), str(row["title"]), str(row["part"]))


def noun(title: str, part: str) -> str:
    """Phrase a title as a noun in a sentence: "Imbalance, mean: CPU" becomes "mean imbalance of CPU"."""
    name = RESOURCE_NAMES.get(part, part)
    plain = title.removesuffix(f": {name}") if part else title
    first, comma, kind = plain.partition(", ")
    first = first if first[:2].isupper() else first[:1].lower() + first[1:]
    text = f"{kind} {first}" if comma else first
    if not part:
        return text
    return f"{text} of {name}" if part in RESOURCE_NAMES else f"{text} ({part})"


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
    CONTRADICTED = "the interval leaves zero out, but there is an objection"
    ONE_SEED = "a single pair has no interval"
    FEW = "too few replicates for an interval"
    ONE_RUN = "all seeds give the same run"
    ONE_REPLAY = "windows, and some periods or draws of a trace, have no interval"


def significance(row: Mapping[str, Any]) -> Significance:
    """Classify the significance of a row's difference."""
    if row["verdict"] == "equal":
        return Significance.EQUAL
    if row["verdict"] in ("better", "worse", "higher", "lower", INCOMPARABLE):
        return Significance.SHOWN
    if str(row["note"]).startswith(NO_INTERVAL):
        return Significance.ONE_REPLAY
    if str(row["note"]).startswith(OBJECTIONS):
        return Significance.CONTRADICTED
    if row["n"] == 1:
        return Significance.ONE_SEED
    if str(row["note"]).startswith(statistics.NO_REPLICATION):
        return Significance.ONE_RUN
    if math.isnan(row["p_typical"]):
        return Significance.FEW
    return Significance.LIKELY if row["p_typical"] < SIGNIFICANT else Significance.OPEN


def is_resampled(row: Mapping[str, Any]) -> bool:
    """Return whether a row is of a recorded trace, whose draws only measure its standard error."""
    return bool(row["method"] == trace_bootstrap.METHOD)


def replicate_counts(row: Mapping[str, Any]) -> str:
    """Format in how many replicates a policy is better, tied and worse: "7/0/1"; "" if that is no evidence."""
    if row["n"] < 2 or is_resampled(row):
        return ""
    return f"{row['n_better']}/{row['n_tied']}/{row['n_worse']}"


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
    if found is Significance.FEW and row["n"] >= fewest_replicates():
        return f"no verdict, since the policies differ in only {row['n'] - row['n_tied']} of {row['n']} replicates"
    if found is Significance.FEW:
        return f"too few replicates for a CI ({row['n']} of {fewest_replicates()})"
    if found is Significance.CONTRADICTED:
        return f"no verdict, because {str(row['note']).partition(';')[0]}"
    if row["verdict"] == "exploratory":
        return "not tested"
    if found is Significance.OPEN:
        return "not significant"
    family = f" correction for {tested} metrics" if tested > 1 else ""
    return f"not significant after Holm{family} (p = {p_text(row['p_holm'])})"
