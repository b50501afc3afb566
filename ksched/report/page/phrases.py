"""Metrics and their differences as phrases. A metric without an entry uses its title.

To add wording for a metric, add a line to :data:`PHRASES`. In the texts ``{size}`` is the magnitude ("90 %", "5.8
points", "12 s") and ``{part}`` the resource, class or user a part of the metric is about.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, NamedTuple

from ksched.report.data.job_classes import OWNERS
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.certainty import Certainty, certainty, is_uninformative
from ksched.report.page.numbers import COUNTED, Scale, row_scale

FEW = 0.01
"""Relative differences below this percentage are reported only as being below it."""


class Phrase(NamedTuple):
    """A metric's noun and its phrases for values above and below the baseline."""

    name: str
    more: str
    less: str
    same: str = ""


def _waits(which: str, measure: str) -> Phrase:
    name = f"{which} waits ({measure})"
    return Phrase(name, f"{name} {{size}} longer", f"{name} {{size}} shorter")


def _until_done(label: str, who: str) -> Phrase:
    name = f"time until {label} are done {who}"
    return Phrase(name, f"{{size}} more {name}", f"{{size}} less {name}")


_AVERAGE = "on average"
_UNEVEN = Phrase(
    "uneven use of {part}",
    "{part} less evenly used over the nodes ({size})",
    "{part} more evenly used over the nodes ({size})",
)
_UNUSABLE = Phrase(
    "{part} that is free but unusable",
    "{size} more {part} free but unusable",
    "{size} less {part} free but unusable",
)
_OF_OWNER = Phrase(
    "waiting of {part} on average", "{part} waits {size} longer on average", "{part} waits {size} less on average"
)
_IN_USE = Phrase("{part} in use", "{size} more {part} in use", "{size} less {part} in use")

PHRASES: Mapping[str, Phrase] = {
    "scheduled_pods": Phrase(
        "pods placed", "{size} more pods placed", "{size} fewer pods placed", "as many pods placed"
    ),
    "unscheduled_pods": Phrase(
        "pods left without a node", "{size} more pods left without a node", "{size} fewer pods left without a node"
    ),
    "completed_jobs": Phrase("completed jobs", "{size} more jobs completed", "{size} fewer jobs completed"),
    "lost_jobs": Phrase("lost jobs", "{size} more jobs lost", "{size} fewer jobs lost"),
    "failed_pods": Phrase("failed pods", "{size} more failed pods", "{size} fewer failed pods"),
    "preempted_pods": Phrase("preempted pods", "{size} more pods preempted", "{size} fewer pods preempted"),
    "pending_mean": Phrase("waiting on average", "{size} more waiting on average", "{size} less waiting on average"),
    "pending_p50": _waits("typical", "median"),
    "pending_p95": _waits("long", "p95"),
    "pending_p99": _waits("longest", "p99"),
    "completion_mean": _until_done("pods", _AVERAGE),
    "job_completion_mean": _until_done("jobs", _AVERAGE),
    "makespan": Phrase(
        "time until everything is done",
        "{size} more time until everything is done",
        "{size} less time until everything is done",
    ),
    "imbalance_mean": _UNEVEN,
    "imbalance_final": _UNEVEN,
    "stranded_mean": _UNUSABLE,
    "stranded_final": _UNUSABLE,
    "allocation_mean": _IN_USE,
    "allocation_final": _IN_USE,
    "energy": Phrase("energy", "{size} more energy", "{size} less energy"),
    "energy_price": Phrase("price of energy", "{size} more for energy", "{size} less for energy"),
    "carbon": Phrase("carbon", "{size} more carbon", "{size} less carbon"),
    **{f"waiting_by_{by}_mean": _OF_OWNER for by in OWNERS},
    "nodes_used": Phrase("nodes used", "{size} more nodes used", "{size} fewer nodes used"),
}


def name_of(metric: str, title: str, part: str) -> str:
    """Phrase a metric as a noun in a sentence: "waiting on average", "uneven use of CPU"."""
    known = PHRASES.get(metric)
    return known.name.format(part=_part(part)) if known else noun(title, part)


def clause(row: Mapping[str, Any]) -> str:
    """Phrase a difference from the baseline, without its significance: "90 % less waiting on average"."""
    known = PHRASES.get(row["metric"])
    if row["diff"] == 0:
        return (known.same if known else "") or f"{row_name(row)} the same"
    if known is None:
        return f"{row_name(row)} {size(row)} {'higher' if row['diff'] > 0 else 'lower'}"
    return (known.more if row["diff"] > 0 else known.less).format(size=size(row), part=_part(row["part"]))


def size(row: Mapping[str, Any]) -> str:
    """Format an unsigned difference: in percent of the baseline's mean if possible, in points for percentages."""
    if row["unit"] == "%":
        return f"{_short(row['diff'])} points"
    if math.isnan(row["relative"]):
        return row_scale({**row, "value": row["diff"], "baseline": math.nan}).value(abs(row["diff"]))
    return f"{_short(row['relative'], whole=-100 if row['value'] else None)} %"


def brief(row: Mapping[str, Any]) -> str:
    """Format a difference for a cell: "90 % less (80 to 100)", with a question mark if not significant."""
    sure = certainty(row)
    if sure is Certainty.EQUAL:
        return "the same"
    if sure is Certainty.OPEN:
        return f"{row['n']} seeds say nothing" if is_uninformative(row) else "no clear difference"
    word = "more" if row["diff"] > 0 else "fewer" if row["unit"] in COUNTED else "less"
    mark = "" if sure in (Certainty.SHOWN, Certainty.ONE_RUN) else "?"
    return f"{size(row)} {word}{mark}{_range(row)}"


def _range(row: Mapping[str, Any]) -> str:
    """Format the 95% confidence interval, if any, unsigned and with the smaller end first."""
    points = row["unit"] == "%"
    if not points and math.isnan(row["relative_lo"]):
        return ""
    low, high = (row["lo"], row["hi"]) if points else (row["relative_lo"], row["relative_hi"])
    if math.isnan(low):
        return ""
    if row["diff"] < 0:
        low, high = -high, -low
        if not points and min(row["value"], row["baseline"]) >= 0:
            high = min(high, 100.0)  # nothing falls by more than all of it
    # As many decimals as the difference itself has.
    digits = 0 if abs(row["diff"] if points else row["relative"]) >= 10 else 1 if abs(high) >= 1 else 2
    return f" ({Scale(1.0, digits, '').plain(low)} to {Scale(1.0, digits, '').plain(high)})"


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


def _part(part: str) -> str:
    return RESOURCE_NAMES.get(part, part)


def noun(title: str, part: str) -> str:
    """Phrase a title as a noun in a sentence: "Imbalance, mean: CPU" becomes "mean imbalance of CPU"."""
    name = _part(part)
    plain = title.removesuffix(f": {name}") if part else title
    first, comma, kind = plain.partition(", ")
    first = first if first[:2].isupper() else first[0].lower() + first[1:]
    text = f"{kind} {first}" if comma else first
    if not part:
        return text
    return f"{text} of {name}" if part in RESOURCE_NAMES else f"{text} ({part})"
