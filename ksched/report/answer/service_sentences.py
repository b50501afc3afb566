"""Word what an answer says about services: who is harmed, what the patches save, and what to do with them."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from ksched.common.nouns import count
from ksched.report.analysis.difference import Difference
from ksched.report.analysis.risks import Harm, risk_metrics
from ksched.report.answer.record import Finding, Patches, PatchNote
from ksched.report.page.numbers import FEW, listed, pair_scale

_HOURS_A_MONTH = 730
_HOURLY_COSTS = ("cost_provisioned", "cost_in_use")
_HARMS = {
    "unserved_cpu_worst": "misses {} of its CPU demand",
    "service_outage_worst": "is down for {}",
    "service_degraded_worst": "lacks a replica for {}",
    "kills_worst": "has {} memory kills",
    "restarts_worst": "restarts each replica {} times a day",
    "stuck_pods_worst": "finds no node for {} of its pods",
}
_MAX_NAMED = 3
_LOSSES = {"unserved_cpu_worst": "CPU", "service_outage_worst": "uptime"}
_MIN_SAVING = 0.001


class WithPath(str):
    """A line that ends in a path, which cannot be copied if it is wrapped."""

    __slots__ = ()


def monthly(result: Difference, change: float) -> str:
    """Give the money for a change of an hourly cost: "about 670 a month"; "" for any other metric."""
    amount = abs(change) * _HOURS_A_MONTH
    if result.metric.name not in _HOURLY_COSTS or amount < 1:
        return ""
    return f"about {float(f'{amount:.2g}'):,.0f} a month"


def harm_text(harm: Harm) -> str:
    """State a harm: "shop/search is down for 43 s"."""
    baseline = harm.baseline if harm.baseline >= FEW else 0.0
    shown = pair_scale(risk_metrics()[harm.metric].unit, harm.value, baseline)
    before = f", up from {shown.value(baseline)}" if baseline else ""
    return f"{harm.service} {_HARMS[harm.metric].format(shown.value(harm.value))}{before}"


def no_loss(risks: Mapping[str, float], other: str, *, has_rollout: bool) -> str:
    """Deny only the losses that are among a policy's measured ``risks``: "no service loses uptime"; "" if none was."""
    losses = {noun: risks[metric] for metric, noun in _LOSSES.items() if metric in risks}
    if not losses:
        return ""
    text = f"no service loses {' or '.join(losses)}"
    if any(losses.values()):
        text = f"each service keeps about as much {' and '.join(losses)} as under {other}"
    # No trace says how long an application takes to start.
    return f"{text}, except while restarting" if has_rollout else text


def victims(finding: Finding, named: str = "") -> str:
    """Name the service that loses most, unless one is ``named`` already, and count the others; "" if none loses."""
    harms = [harm for harm in finding.harms or () if harm.is_notable]
    if not harms:
        return ""
    others = len({harm.service for harm in harms} - {named or harms[0].service})
    parts = [] if named else [harm_text(harms[0])]
    if others:
        parts.append(f"{count(others, 'other service')} {'is' if others == 1 else 'are'} worse off")
    return "; ".join(parts)


def saving_of_patches(finding: Finding) -> Iterator[str]:
    """State what the patches alone give, or why there are none."""
    patches = finding.patches
    result = finding.result
    if patches is None:
        return
    if patches.refusal:
        yield f"No patches: {patches.refusal}."
    if math.isnan(patches.value):
        return
    shown = pair_scale(result.unit, result.value, result.other_value)
    value = shown.value(patches.value)
    if not math.isnan(patches.today):
        value += f" against {shown.value(patches.today)} with the current requests"
    change = _change_by(patches, result)
    opening = "Its patch alone gives" if patches.offered == 1 else f"Its {patches.offered:,} patches alone give"
    if money := monthly(result, change):
        yield f"{opening} {value}, {'saving' if change < 0 else 'adding'} {money}."
    else:
        yield f"{opening} {value}."


def _change_by(patches: Patches, result: Difference) -> float:
    before = result.other_value if math.isnan(patches.today) else patches.today
    return patches.value - before


def _saves_nothing(patches: Patches, result: Difference) -> bool:
    return result.metric.better == "lower" and _change_by(patches, result) >= -_MIN_SAVING * patches.value


def next_steps(finding: Finding, directory: str = "") -> Iterator[str]:
    """Say where the requests are, given the result ``directory``, and what needs a look."""
    patches = finding.patches
    if patches is None:
        return
    folder = Path(directory, "report", patches.folder).as_posix()
    if patches.offered and _saves_nothing(patches, finding.result):
        yield WithPath(f"Patches, which save nothing: {folder}/patches")
    elif patches.offered:
        yield WithPath(f"Patches to apply: {folder}/patches")
    elif patches.refusal:
        yield WithPath(f"Requests to edit and test again: {folder}/requests.csv")
    else:
        yield WithPath(f"New requests: {folder}/requests.csv")
    if patches.held_back:
        yield f"Held back: {_first_with_reason(patches.held_back)}."
    yield from note_lines(patches.notes, patches.offered)
    if patches.unchecked:
        yield f"Not checked: {', '.join(patches.unchecked)}."


def note_lines(notes: Iterable[PatchNote], offered: int) -> Iterator[str]:
    """State each kind of note once: first those about some services, then those about all ``offered`` patches."""
    of_all = []
    for note in notes:
        # One kind may have several wordings, as for Helm and Argo CD, and none of them holds for every patch.
        wordings = set(note.texts.values())
        if offered > 1 and len(note.texts) == offered and len(wordings) == 1:
            of_all.append(wordings.pop())
        else:
            yield f"Check: {_first_with_reason(note.texts)}."
    if of_all:
        yield f"For every patch: {'; '.join(of_all)}."


def _first_with_reason(reasons: Mapping[str, str]) -> str:
    first, *others = reasons
    if len(reasons) > _MAX_NAMED:
        others = [f"{len(others):,} more"]
    return listed([f"{first} ({reasons[first]})", *others])
