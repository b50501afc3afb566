"""Find the requests that caused harm in a replay, and take them out of the patches.

A service loses only the change of the resource in question. If its own patch cannot be the cause, the largest
cuts on its nodes are, and failing those the largest changes in the cluster.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

import numpy as np
import pandas as pd

from ksched.features.right_sizing.objections import Effect, Objection
from ksched.features.right_sizing.stored_advice import UNITS, Advice
from ksched.objects.resources import CPU, MEMORY
from ksched.report.analysis.judge import Breach, Gap, breaches, harmed_services, judge
from ksched.report.analysis.limits import Limits, risk_limits_of
from ksched.report.analysis.measures import PolicyRecord, Records
from ksched.report.analysis.risks import Harm
from ksched.report.answer.service_sentences import harm_text
from ksched.report.data.occupancy import mean_capacity, measured_us
from ksched.report.data.results import RunTables
from ksched.report.data.services import stuck_pods, sum_by_service

_OVERLOADS = {"unserved_cpu_worst": CPU, "kills_worst": MEMORY}
"""The resource whose cut can cause each harm."""
_EVIDENCE = {CPU: ("unserved", "t_from_us"), MEMORY: ("memory_kills", "t_us")}
"""The table that says where a resource ran short, and its column of times."""
_CUT = -1
_INCREASE = 1
_TARGET_SHARE = 0.5
"""Of the limit on unserved CPU. Each replay places the pods again, so aiming at the limit would take many rounds."""

Causes = dict[tuple[str, str], str]
"""The harm that is put down to each service and resource."""


class Trial(NamedTuple):
    """Replays with new requests, beside those of the baseline. ``when`` names them in a sentence."""

    when: str
    runs: Sequence[RunTables]
    baselines: Sequence[RunTables]
    record: PolicyRecord
    baseline_record: PolicyRecord
    limits: Limits

    @classmethod
    def measure(cls, when: str, runs: Sequence[RunTables], baselines: Sequence[RunTables]) -> Trial:
        """Measure the work and the risks of each seed."""
        limits = risk_limits_of(baselines[0].run)
        records = Records()
        for baseline, run in zip(baselines, runs, strict=True):
            records.add("", "baseline", str(run.run.seed), baseline, limits)
            records.add("", "own", str(run.run.seed), run, limits)
        return cls(when, runs, baselines, records.of("own", ""), records.of("baseline", ""), limits)

    def gap(self) -> Gap | None:
        """Return what would keep these replays from winning against the baseline's."""
        return judge(self.record, self.baseline_record, None, self.limits)

    def breaches(self) -> Iterator[Breach]:
        """Yield the limits on risks that they break, those of the whole cluster first."""
        return breaches(self.record, self.baseline_record, None, self.limits)

    def harms(self) -> list[Harm]:
        """List the services that are worse off, the most harmed first."""
        return harmed_services(self.record, self.baseline_record, self.limits)


def withhold_overloads(advice: Sequence[Advice], *trials: Trial, blames_neighbours: bool = True) -> bool:
    """Withhold the changes that left pods without a node, CPU or memory. Return whether there were any."""
    has_withheld = False
    # All trials ran with the same patches, so nothing changes until each has been judged.
    causes: Causes = {}
    for trial in trials:
        found = _causes_of_harms(advice, trial, blames_neighbours)
        # Pods that fit nowhere spoil the cluster's totals too, so only a replay without their patch can judge those.
        if _hold_back_outgrown(advice, trial):
            has_withheld = True
        else:
            found = _causes_of_unserved_cpu(advice, trial, blames_neighbours) | found
        for cause, text in found.items():
            causes.setdefault(cause, f"{trial.when}, {text}")

    for own in advice:
        for resource in sorted(own.lowered):
            if (own.service, resource) in causes:
                own.withhold(resource, causes[own.service, resource])
                has_withheld = True
    return has_withheld


def _causes_of_harms(advice: Sequence[Advice], trial: Trial, blames_neighbours: bool) -> Causes:
    lowered = {own.service: own.lowered for own in advice}
    causes: Causes = {}
    for harm in filter(_is_serious_overload, trial.harms()):
        resource = _OVERLOADS[harm.metric]
        if resource in lowered.get(harm.service, ()):
            causes[harm.service, resource] = harm_text(harm._replace(service="it"))
        elif blames_neighbours:
            for cause in _cuts_of_neighbours(advice, trial, harm.service, resource):
                causes.setdefault(cause, f"its neighbour {harm_text(harm)}")
    return causes


def _largest_changes(advice: Sequence[Advice], trial: Trial, direction: int) -> list[tuple[str, str]]:
    """Select the cuts or increases that are at least half as large as the largest, as shares of the cluster.

    A cut of either resource packs pods closer, whichever then runs short.
    """
    capacity = mean_capacity(trial.baselines[0])
    sizes = {}
    for own in advice:
        for resource, unit in UNITS.items():
            change = sum(row[f"advised_{unit}"] - row[f"given_{unit}"] for row in own.containers)
            if direction * change > 0 and capacity.get(resource):
                sizes[own.service, resource] = direction * change / capacity[resource]
    largest = max(sizes.values(), default=0.0)
    return [cause for cause, size in sizes.items() if size >= largest / 2]


def withhold_largest(advice: Sequence[Advice], trial: Trial, evidence: str) -> None:
    """Withhold the largest changes for a harm that has no nearer cause: increases if pods found no node, else cuts."""
    causes = []
    if _newly_stuck_pods(trial):
        causes = _largest_changes(advice, trial, _INCREASE)
    causes = causes or _largest_changes(advice, trial, _CUT) or _largest_changes(advice, trial, _INCREASE)
    by_service = {own.service: own for own in advice}
    for service, resource in causes:
        by_service[service].withhold(resource, f"{trial.when}, it is among the largest changes, and {evidence}")


def _is_serious_overload(harm: Harm) -> bool:
    # A verdict tolerates a kill, but an operator would not.
    if harm.metric == "kills_worst":
        return True
    return harm.metric in _OVERLOADS and harm.exceeds_limit


def _hold_back_outgrown(advice: Sequence[Advice], trial: Trial) -> bool:
    stuck = _newly_stuck_pods(trial)
    outgrown = [own for own in advice if own.grows and own.service in stuck]
    for own in outgrown:
        own.objections.append(Objection("harmed", Effect.CHECK, f"{trial.when}, its larger pods find no node"))
    return bool(outgrown)


def _newly_stuck_pods(trial: Trial) -> Counter[str]:
    return _stuck_pods(trial.runs) - _stuck_pods(trial.baselines)


def _stuck_pods(runs: Iterable[RunTables]) -> Counter[str]:
    stuck: Counter[str] = Counter()
    for run in runs:
        for service, pods in sum_by_service(run, stuck_pods(run)).items():
            stuck[str(service)] += int(pods)
    return stuck


def _causes_of_unserved_cpu(advice: Sequence[Advice], trial: Trial, blames_neighbours: bool) -> Causes:
    """Choose the services that account for the cluster's excess of unserved CPU, the largest first.

    A full node divides its CPU by requests, so those that lose most are those whose requests are too small.
    """
    risk = next((breach for breach in trial.breaches() if breach.metric == "unserved_cpu"), None)
    if risk is None:
        return {}
    unserved = _unserved_by_service(trial.runs)
    added = unserved.sub(_unserved_by_service(trial.baselines), fill_value=0.0)
    added = added[added > 0].sort_values(ascending=False, kind="stable")
    allowed = added.sum() - unserved.sum() * (1 - risk.limit / risk.value)
    remaining = added.sum()
    lowered = {own.service for own in advice if CPU in own.lowered}
    causes = {}
    for service in added.index:
        if service in lowered and remaining > _TARGET_SHARE * allowed:
            causes[service, CPU] = f"it bears {added[service] / added.sum():.0%} of the cluster's unserved CPU"
            remaining -= added[service]
    if blames_neighbours and (remaining > allowed or not causes):
        # Services without a cut, or batch jobs, bear the rest.
        for cause in _cuts_of_neighbours(advice, trial, None, CPU):
            causes.setdefault(cause, "its neighbours lack CPU")
    return causes


def _unserved_by_service(runs: Sequence[RunTables]) -> pd.Series[float]:
    totals = []
    for run in runs:
        rows = _shortages(run, CPU)
        totals.append(sum_by_service(run, rows["core_s"].groupby(rows["job"]).sum()))
    return pd.concat(totals).groupby(level=0).sum()


def _shortages(run: RunTables, resource: str) -> pd.DataFrame:
    """Select the rows that record a lack of a resource in the measured time."""
    table, column = _EVIDENCE[resource]
    rows = run.optional(table)
    assert rows is not None
    begins_us = rows[column].to_numpy(np.int64)
    ends_us = rows["t_to_us"].to_numpy(np.int64) if "t_to_us" in rows else begins_us + 1
    return rows.assign(t_us=begins_us)[measured_us(run, begins_us, ends_us) > 0]


def _cuts_of_neighbours(
    advice: Sequence[Advice], trial: Trial, victim: str | None, resource: str
) -> list[tuple[str, str]]:
    """Select the largest cuts on the nodes where the ``victim``, or anybody, lacked a resource at that time."""
    neighbours: set[str] = set()
    for run in trial.runs:
        rows = _shortages(run, resource)
        if "cause" in rows:  # no neighbour makes a container exceed its own limit
            rows = rows[rows["cause"] == "eviction"]
        if victim is not None:
            rows = rows[_services(run, rows["job"]) == victim]
        neighbours |= _services_present(run, rows)
    return _largest_changes([own for own in advice if own.service in neighbours], trial, _CUT)


def _services(run: RunTables, jobs: pd.Series[str]) -> pd.Series[str]:
    names = run.run.facts.get("service_names", {})
    return jobs.astype(str).map(lambda job: str(names.get(job, job)))


def _services_present(run: RunTables, moments: pd.DataFrame) -> set[str]:
    """Find the services that had a pod on the ``node`` of some row at its ``t_us``."""
    pods = run.replay.pods[run.replay.held_node]
    present: set[str] = set()
    for node, times_us in moments["t_us"].groupby(moments["node"], observed=True):
        there = pods[pods["node"] == node]
        ordered = np.sort(times_us.to_numpy(np.int64))
        first = np.searchsorted(ordered, there["t_scheduled_us"].to_numpy(np.int64))
        last = np.searchsorted(ordered, there["t_end_us"].to_numpy(np.int64, na_value=run.run.t_end_us), side="right")
        present.update(_services(run, there["job"][last > first]))
    return present


def hold_back_outages(advice: Sequence[Advice], trial: Trial, *, only_downtime: bool = False) -> bool:
    """Hold back the whole patch of each service that was down, or exceeds another limit. Return whether any was."""
    risk = None if only_downtime else next(trial.breaches(), None)
    by_service = {own.service: own for own in advice}
    has_objected = False
    for harm in trial.harms():
        if harm.service in by_service and _is_serious_outage(harm, risk):
            text = f"{trial.when}, {harm_text(harm._replace(service='it'))}"
            by_service.pop(harm.service).objections.append(Objection("harmed", Effect.CHECK, text))
            has_objected = True
    return has_objected


def _is_serious_outage(harm: Harm, exceeded: Breach | None) -> bool:
    if harm.metric in _OVERLOADS:
        return False
    if harm.metric == "service_outage_worst" and harm.exceeds_limit:
        return True
    if exceeded is None:
        return False
    if exceeded.service:
        return harm.metric == exceeded.metric and harm.exceeds_limit
    return harm.metric == f"{exceeded.metric}_worst"  # its part of the cluster's sum


def withhold_below_peak(advice: Collection[Advice]) -> None:
    """Keep only the cuts that leave each container its recorded peak, which no placement can take from it."""
    for own in advice:
        for resource in sorted(own.lowered):
            unit = UNITS[resource]
            cuts = [row for row in own.containers if row[f"advised_{unit}"] < row[f"given_{unit}"]]
            if any(row[f"advised_{unit}"] < (row[f"peak_{unit}"] or 0) for row in cuts):
                own.withhold(resource, f"its {resource} would be below its peak, and replays kept overloading nodes")
