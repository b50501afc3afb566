"""Give an operator the requests of a rollout: as a table, as a CSV file that can be a policy, and as patches."""

from __future__ import annotations

import json
import math
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import starmap
from statistics import fmean
from typing import Any

import numpy as np
import pandas as pd
import yaml

from ksched.common.accounting import states
from ksched.common.nouns import first_of
from ksched.features.right_sizing.objections import Effect, share_of_cluster
from ksched.features.right_sizing.review import Review, review
from ksched.features.right_sizing.review import follow_ups as follow_ups
from ksched.features.right_sizing.stored_advice import UNITS, Advice, Row, changes, todays_requests
from ksched.features.usage.report import risks_by_service
from ksched.objects.resources import CPU, MEMORY, shown
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import Difference, MetricColumn
from ksched.report.answer.guardrails import summary_rows
from ksched.report.answer.record import Patches, PatchNote
from ksched.report.data.occupancy import mean_capacity, measured_us
from ksched.report.data.results import Run, RunTables
from ksched.report.data.services import measured_days
from ksched.report.export.load_curves import to_csv
from ksched.report.metrics.interruptions import is_interrupted
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import Guardrail, metric
from ksched.report.page.tables import Cell, Matrix, Section, file_name
from ksched.report.page.values import Amount, Phrase
from ksched.units import RESOURCE_UNITS

_IDENTITY = ["namespace", "kind", "name", "container"]
_MAX_ROWS = 30
_MAX_NAMED = 5
_MIB = 1 << 20
_UNIT_NAMES = {CPU: "millicores", MEMORY: "bytes"}
_US_PER_DAY = 86_400e6
_UNSAFE_KINDS = ("below-peak", "below-median", "harmed")
"""The objections that show new requests to be unsafe. The table, which people copy from, then keeps today's."""
_NAMED_KINDS = (
    "outdated",
    *("downtime", "most-replicas", "oom-killed", "capped", "loses-guaranteed", "reverted"),
    *("rising", "young", "slow-start", "above-limit", "above-quota", "init-container", "only-replica"),
)
"""The objections that the answer names although the patch is offered, the most important first."""
_USAGE = "kubectl patch -f FILE --patch-file FILE"


def _is_about_requests(run: RunTables) -> bool:
    return bool(run.run.facts.get("sets_requests") or "right_sizing" in (run.run.config.get("cluster") or {}))


@metric("resized_pods", title="Planned restarts", unit="pods", better="lower", needs=(TIMED,))
def resized_pods(run: RunTables) -> float:
    """Running pods that a rollout or a plugin replaced, in order to change their requests."""
    if not _is_about_requests(run):
        return math.nan
    return float((run.held_node & run.pods["reason"].isin([states.RESIZED])).sum())


@metric(
    "other_evictions", title="Other evictions", term="unplanned evictions", unit="pods", better="lower", needs=(TIMED,)
)
def other_evictions(run: RunTables) -> float:
    """Evicted pods other than those that were replaced for new requests."""
    if not _is_about_requests(run):
        return math.nan
    return float((is_interrupted(run) & run.pods["reason"].isin([states.DESCHEDULED, states.NODE_SCALE_DOWN])).sum())


def _requested(run: RunTables, resource: str) -> float:
    if "usage" not in run.run.counts or not (run.run.pending_time_meaningful and measured_days(run)):
        return math.nan
    pods = run.replay.pods[run.replay.held_node]
    stays = (pods[name].to_numpy(np.int64, na_value=run.run.t_end_us) for name in ("t_scheduled_us", "t_end_us"))
    total = measured_us(run, *stays) @ pods[UNITS[resource]].to_numpy(np.float64)
    return float(total / _US_PER_DAY / measured_days(run) / RESOURCE_UNITS[resource].size)


@metric("requested_cores", title="Requested cores", unit="", better="none", needs=(TIMED,))
def requested_cores(run: RunTables) -> float:
    """The CPU that the pods on nodes request, averaged over the measured time. Requires `usage`."""
    return _requested(run, CPU)


@metric("requested_gib", title="Requested GiB", unit="", better="none", needs=(TIMED,))
def requested_gib(run: RunTables) -> float:
    """The memory that the pods on nodes request, averaged over the measured time. Requires `usage`."""
    return _requested(run, MEMORY)


METRICS = (resized_pods, other_evictions, requested_cores, requested_gib)
GUARDRAILS = (
    Guardrail((requested_cores.name,), requires=resized_pods.name),
    Guardrail((requested_gib.name,), requires=resized_pods.name),
    Guardrail((resized_pods.name,)),
)


def _review(comparison: Comparison, policy: str, workload: str) -> Review | None:
    """Review a policy's advice, if it has any. The largest savings come first."""
    runs = comparison.runs[workload].get(policy)
    if not runs or not runs[0].counts.get("requests"):
        return None
    capacity = mean_capacity(comparison.tables(runs[0]))
    reviewed = review(comparison.results, runs)
    reviewed.advice.sort(key=lambda advice: (_growth(advice, capacity), advice.service))
    return reviewed


def _growth(advice: Advice, capacity: Mapping[str, float]) -> float:
    """Return the key of a patch's file. Results of earlier releases lack the capacity that ordered the rehearsal."""
    first = advice.containers[0]
    capacity = {name: first.get(f"capacity_{unit}", capacity.get(name, 0)) for name, unit in UNITS.items()}
    added = []
    for row in advice.containers:
        added += [(name, amount - row[f"given_{UNITS[name]}"]) for name, amount in changes(row).items()]
    return share_of_cluster(added, first["current_replicas"], capacity)


def _request(resource: str, amount: int) -> Amount:
    return Amount(amount, _UNIT_NAMES[resource], lambda _: shown(resource, amount))


def _used(resource: str, amount: float | None) -> Amount | str:
    """Return a measured usage, which is shown rounded up; "" if there is none."""
    if amount is None or math.isnan(amount):
        return ""
    text = f"{math.ceil(amount)}m" if resource == CPU else f"{math.ceil(amount / _MIB)}Mi"
    return Amount(amount, _UNIT_NAMES[resource], lambda _: text)


def _withheld(row: Row) -> dict[str, int]:
    """Return the requests that the policy wants and the patch lacks."""
    withheld = {}
    for resource, unit in UNITS.items():
        if row[f"wanted_{unit}"] not in (None, row[f"advised_{unit}"]):
            withheld[resource] = row[f"wanted_{unit}"]
    return withheld


def _csv_rows(reviewed: Review, run: RunTables) -> Iterator[dict[str, Any]]:
    """Yield the rows of the CSV file and the page's table. Amounts print as manifests have them."""
    risks = risks_by_service(run)
    for advice in reviewed.advice:
        is_unsafe = any(one.kind in _UNSAFE_KINDS and one.effect == Effect.CHECK for one in advice.objections)
        for row in advice.containers:
            own = {name: values.get(advice.service, values.get(row["job"], 0.0)) for name, values in risks.items()}
            # What holds back one container holds back the patch of all.
            warnings = [one.text for one in advice.objections if one.container in ("", row["container"])]
            others = (one for one in advice.objections if one.container not in ("", row["container"]))
            warnings += [f"{one.container}: {one.text}" for one in others if one.effect == Effect.CHECK]
            columns = {name: row[name] for name in _IDENTITY} | {"replicas": row["current_replicas"]}
            for resource, unit in UNITS.items():
                columns[f"{resource}_today"] = _request(resource, row[f"given_{unit}"])
                source = "given" if is_unsafe else "advised"
                columns[f"{resource}_request"] = _request(resource, row[f"{source}_{unit}"])
            if reviewed.refusal and changes(row):
                warnings.append(f"no patches, since {reviewed.refusal}")
            if withheld := _withheld(row) | (changes(row) if is_unsafe else {}):
                warnings.append(f"the policy wants {' and '.join(starmap(shown, withheld.items()))}")
            yield columns | {
                "cpu_mean": _used(CPU, row["mean_cpu_milli"]),
                "cpu_peak": _used(CPU, row["peak_cpu_milli"]),
                "memory_peak": _used(MEMORY, row["peak_memory_b"]),
                "unserved_cpu_percent": Amount(own["unserved_cpu"], "%", lambda percent: str(round(percent, 2))),
                "memory_evictions": int(own["memory_evictions"]),
                "oom_kills": int(own["oom_kills"]),
                "warnings": "; ".join(warnings),
            }


def _patch_files(reviewed: Review) -> Iterator[tuple[str, str]]:
    """Yield the path and text of each patch. A loop over the folder ``patches`` applies only the offered ones."""
    if reviewed.refusal and not reviewed.due:  # they have failed a test
        return
    offered = {advice.service for advice in reviewed.offered}
    for number, advice in enumerate(reviewed.advice, 1):
        if advice.has_patch:
            name = patch_name(number, advice)
            folder = "patches" if advice.service in offered else "patches/check"
            yield f"{folder}/{name}", patch_text(advice, reviewed.refusal)
            yield f"undo/{name}", undo_text(advice)


def _folder(comparison: Comparison, policy: str, workload: str) -> str:
    folder = f"requests/{file_name(policy)}"
    return f"{folder}-{comparison.workloads.index(workload) + 1}" if len(comparison.workloads) > 1 else folder


def _matrix(policy: str, rows: list[dict[str, Any]]) -> Matrix:
    headings = ["pods", "CPU request", "mean CPU", "memory request", "peak memory", "unserved CPU", "evictions"]
    lines = []
    for row in rows[:_MAX_ROWS]:
        cells = [
            Cell(Amount(row["replicas"], "", str)),
            Cell(row["cpu_request"], Phrase("current {}", {"current": row["cpu_today"]})),
            Cell(row["cpu_mean"], row["cpu_peak"] and Phrase("peak {}", {"peak": row["cpu_peak"]})),
            Cell(row["memory_request"], Phrase("current {}", {"current": row["memory_today"]})),
            Cell(row["memory_peak"]),
            Cell(replace(row["unserved_cpu_percent"], format=lambda percent: f"{round(percent, 2):g}%")),
            Cell(Amount(row["memory_evictions"], "", str)),
            Cell(Amount(row["oom_kills"], "", str)),
        ]
        lines.append((f"{row['namespace']}/{row['name']}: {row['container']}", cells))
    return Matrix("", [*headings, "OOM kills"], lines, policy)


def section(comparison: Comparison, workload: str) -> Section | None:
    """Show the requests, and write their files."""
    files = {}
    tables = []
    sentences = [
        "These requests come from the whole history, and the largest savings come first. Risks are those of the whole "
        "workload on the days that the rule had not seen, in the first replay.",
        "Limits stay as they are. The real KRR and VerticalPodAutoscaler also change limits by default, so these OOM "
        "kills do not predict theirs.",
    ]
    for policy in comparison.answer.policies:
        reviewed = _review(comparison, policy, workload)
        if reviewed is None:
            continue
        folder = _folder(comparison, policy, workload)
        rows = list(_csv_rows(reviewed, comparison.tables(comparison.runs[workload][policy][0])))
        files[f"{folder}/requests.csv"] = to_csv(pd.DataFrame(rows).astype(str))
        files |= {f"{folder}/{name}": text for name, text in _patch_files(reviewed)}
        tables.append(_matrix(policy, rows))
        sentences += _objections(reviewed)
        if len(rows) > _MAX_ROWS:
            sentences.append("requests.csv has the other containers.")
    if not tables:
        return None
    return Section("New requests", list(dict.fromkeys(sentences)), tables, is_open=True, files=files)


def _objections(reviewed: Review) -> Iterator[str]:
    """Name the workloads under each kind of objection, with the first one's text."""
    by_kind: defaultdict[str, dict[str, str]] = defaultdict(dict)
    for advice in reviewed.advice:
        for objection in advice.objections:
            by_kind[objection.kind].setdefault(advice.service, objection.text)
    for texts in by_kind.values():
        first, *others = texts
        likewise = f"; likewise {first_of(others, _MAX_NAMED)}" if others else ""
        yield f"{first}: {texts[first]}{likewise}."


def patch_notes(offered: Sequence[Advice]) -> Iterator[PatchNote]:
    """Collect the notes on the offered patches by kind, the most important first."""
    for kind in _NAMED_KINDS:
        texts: dict[str, str] = {}
        for advice in offered:
            for objection in advice.objections:
                if objection.kind == kind and objection.effect == Effect.NOTE:
                    texts.setdefault(advice.service, objection.text)
        if texts:
            yield PatchNote(kind, texts)


def patches(comparison: Comparison, result: Difference) -> Patches | None:
    """Return what the patches of a policy give, and what an operator has to know of them."""
    reviewed = _review(comparison, result.policy, result.workload)
    if reviewed is None:
        return None
    held_back: dict[str, str] = {}
    for advice in reviewed.advice:
        is_lasting = advice.containers[0]["kind"] != "Job" and advice.containers[0]["current_replicas"]
        if is_lasting and (reason := _why_held_back(advice)):
            held_back[advice.service] = reason
    values = _mean_values(comparison, summary_rows(comparison, result.column), reviewed.replays)
    return Patches(
        _folder(comparison, result.policy, result.workload),
        len(reviewed.offered),
        values.get(result.column, math.nan),
        reviewed.refusal,
        held_back,
        tuple(patch_notes(reviewed.offered)),
        tuple(_unchecked(reviewed)),
        _mean_values(comparison, [result.column], reviewed.today).get(result.column, math.nan),
        tuple(values.items()),
    )


def _why_held_back(advice: Advice) -> str:
    """Return the main reason why a workload's patch, or a part of it, is not offered; "" if all of it is."""
    for effect in (Effect.NO_PATCH, Effect.CHECK):
        for objection in advice.objections:
            if objection.effect == effect:
                return objection.text
    for objection in advice.objections:
        if objection.effect == Effect.WITHHOLD or objection.kind in ("refused", "operator"):
            return f"in part: {objection.text}" if advice.has_patch else objection.text
    return ""


def _mean_values(
    comparison: Comparison, rows: Sequence[MetricColumn], runs: Sequence[Run]
) -> dict[MetricColumn, float]:
    values: defaultdict[MetricColumn, list[float]] = defaultdict(list)
    for run in map(RunTables, runs):
        for row in rows:
            values[row].append(comparison.metrics[row.metric](run).get(row.part, math.nan))
    return {row: fmean(own) for row, own in values.items()}


def _unchecked(reviewed: Review) -> Iterator[str]:
    rows = [row for advice in reviewed.offered for row in advice.containers]
    if rows and all(row["written_requests"] is None for row in rows):
        yield from ("LimitRanges", "quotas", "operators", "injected sidecars")
    if any(row["autoscaled"] is None and row["written_requests"] is None for row in rows):
        yield "HorizontalPodAutoscalers"
    yield from dict.fromkeys(name for row in rows for name in json.loads(row["unchecked"]))
    if rows and "capacity_cpu_milli" not in rows[0]:
        yield from ("room for rollouts", "quotas at the peak")
    if rows and not rows[0]["has_bursts"]:
        yield "CPU bursts"


def patch_name(number: int, advice: Advice) -> str:
    """Name the file of both patches."""
    name = re.sub(r"[^a-z0-9.-]", "-", advice.containers[0]["name"][:63])
    return f"{number:03}-{name}.yaml"


def patch_text(advice: Advice, refusal: str) -> str:
    """Return the strategic merge patch of all containers, so that the workload rolls out once."""
    warnings = dict.fromkeys(filter(None, [refusal, *(objection.text for objection in advice.objections)]))
    return _text(advice, _new_requests, (f"Warning: {text}" for text in warnings))


def undo_text(advice: Advice) -> str:
    """Return the patch that restores today's requests."""
    return _text(advice, _former_requests, ())


def _new_requests(row: Row) -> dict[str, str]:
    return {resource: shown(resource, amount) for resource, amount in changes(row).items()}


def _former_requests(row: Row) -> dict[str, str | None] | None:
    """Return what the template had. In a patch, null deletes a key."""
    if row["written_requests"] is not None:
        written = json.loads(row["written_requests"])
        return {resource: written.get(resource) for resource in changes(row)} if written else None
    given = todays_requests(row)
    return {resource: shown(resource, amount) if amount else None for resource, amount in given.items()}


def _text(advice: Advice, requests_of: Callable[[Row], Mapping[str, Any] | None], warnings: Iterable[str]) -> str:
    pod: dict[str, list[Any]] = {}
    for row in filter(changes, advice.containers):
        field = "initContainers" if row["is_sidecar"] else "containers"
        if field in pod:
            # Otherwise Kubernetes would sort the containers as the patch does, and a history does not know their order.
            pod[f"$setElementOrder/{field}"] = []
        pod.setdefault(field, []).append({"name": row["container"], "resources": {"requests": requests_of(row)}})

    first = advice.containers[0]
    api_version = "apps/v1"
    spec: dict[str, Any] = {"template": {"spec": pod}}
    if first["kind"] == "CronJob":
        api_version = "batch/v1"
        spec = {"jobTemplate": {"spec": spec}}
    metadata = {"name": first["name"], "namespace": first["namespace"]}
    patch = {"apiVersion": api_version, "kind": first["kind"], "metadata": metadata, "spec": spec}
    comments = "".join(f"# {' '.join(comment.split())}\n" for comment in (_USAGE, *warnings))
    return comments + yaml.safe_dump(patch, sort_keys=False)
