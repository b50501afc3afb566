"""Give an operator the requests of a rollout: as a table, as a CSV file that can be a policy, and as patches."""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

import pandas as pd
import yaml

from ksched.accounting import states
from ksched.common.nouns import first_of
from ksched.features.usage.report import risks_by_job
from ksched.objects.resources import CPU, MEMORY, shown
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.occupancy import mean_capacity
from ksched.report.data.results import RunTables
from ksched.report.export.load_curves import to_csv
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import metric
from ksched.report.page.tables import Cell, Matrix, Section, file_name

_UNITS = {CPU: "cpu_milli", MEMORY: "memory_b"}
_IDENTITY = ["namespace", "kind", "name", "container"]
_PATCHED_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
_VALID_NAME = re.compile(r"[a-z0-9][a-z0-9.-]*")
_MOST_ROWS = 30
_MOST_NAMED = 5
_MIB = 1 << 20

Row = Mapping[Any, Any]


@metric("resized_pods", title="Pods replaced for new requests", unit="pods", better="lower", needs=(TIMED,))
def resized_pods(run: RunTables) -> float:
    """Running pods that a rollout or a plugin replaced, in order to change their requests."""
    if not (run.run.facts.get("sets_requests") or "right_sizing" in (run.run.config.get("cluster") or {})):
        return math.nan
    return float((run.held_node & run.pods["reason"].isin([states.RESIZED])).sum())


METRICS = (resized_pods,)
COSTS = ()  # the resized pods are among the evicted ones


def _containers(comparison: Comparison, workload: str) -> dict[str, list[Row]]:
    """Return the containers under each policy of the answer, from its first run. The largest savings come first."""
    by_policy: dict[str, list[Row]] = {}
    for policy in comparison.answer.policies:
        runs = comparison.runs[workload].get(policy)
        if not runs or not runs[0].counts.get("requests"):
            continue
        run = comparison.tables(runs[0])
        rows = run.run.table("requests").join(risks_by_job(run), on="job")
        capacity = mean_capacity(run)
        rows["saving"] = 0.0
        for resource, unit in _UNITS.items():
            rows["saving"] += rows["replicas"] * (rows[f"given_{unit}"] - rows[unit]) / capacity.get(resource, math.inf)
        # The Jobs of a CronJob share a template, and so do the versions of a DaemonSet.
        rows = rows.sort_values("replicas", kind="stable").drop_duplicates(_IDENTITY, keep="last")
        rows = rows.sort_values(["saving", "job", "container"], ascending=[False, True, True])
        by_policy[policy] = list(rows.fillna(dict.fromkeys(risks_by_job(run).columns, 0)).to_dict("records"))
    return by_policy


def _changes(row: Row) -> dict[str, str]:
    return {name: shown(name, row[unit]) for name, unit in _UNITS.items() if row[unit] != row[f"given_{unit}"]}


def _warnings(row: Row) -> Iterator[str]:
    if row["kept_for"]:
        yield f"left alone for {row['kept_for']}"
    if pd.notna(row["autoscaled"]) and row["autoscaled"]:
        yield f"{row['autoscaled']} left alone for a HorizontalPodAutoscaler"
    if row["loses_guaranteed"]:
        yield "no longer Guaranteed"
    if row["capped"]:
        yield f"usage capped by the limit of {row['capped']}"
    if row["recorded_oom_kills"]:
        yield "usage capped by an OOM kill"
    if row["resized_in_place"]:
        yield "resized in place, which overstates today's request"


def _used(resource: str, amount: float) -> str:
    if pd.isna(amount):
        return ""
    return f"{math.ceil(amount)}m" if resource == CPU else f"{math.ceil(amount / _MIB)}Mi"


def _written(row: Row) -> dict[str, Any]:
    """Return a row of the CSV file, with amounts as manifests have them."""
    columns = {name: row[name] for name in (*_IDENTITY, "replicas")}
    for resource, unit in _UNITS.items():
        columns[f"{resource}_today"] = shown(resource, row[f"given_{unit}"])
        columns[f"{resource}_request"] = shown(resource, row[unit])
    return columns | {
        "cpu_mean": _used(CPU, row["mean_cpu_milli"]),
        "cpu_peak": _used(CPU, row["peak_cpu_milli"]),
        "memory_peak": _used(MEMORY, row["peak_memory_b"]),
        "unserved_cpu_percent": round(row["unserved_cpu"], 2),
        "memory_evictions": int(row["memory_evictions"]),
        "oom_kills": int(row["oom_kills"]),
        "warnings": "; ".join(_warnings(row)),
    }


def _patches(rows: list[Row]) -> Iterator[tuple[str, str]]:
    """Yield the name and text of a strategic merge patch for each container.

    One for several containers would also set their order, which a history does not know.
    """
    for number, row in enumerate(rows, 1):
        has_valid_names = all(_VALID_NAME.fullmatch(row[key]) for key in ("namespace", "name", "container"))
        if row["kind"] not in _PATCHED_KINDS or not has_valid_names or not _changes(row):
            continue
        container = {"name": row["container"], "resources": {"requests": _changes(row)}}
        patch = {
            "apiVersion": "apps/v1",
            "kind": row["kind"],
            "metadata": {"name": row["name"], "namespace": row["namespace"]},
            "spec": {"template": {"spec": {"initContainers" if row["is_sidecar"] else "containers": [container]}}},
        }
        comments = ["kubectl patch -f FILE --patch-file FILE", *(f"Warning: {text}" for text in _warnings(row))]
        text = "".join(f"# {comment}\n" for comment in comments) + yaml.safe_dump(patch, sort_keys=False)
        # The history does not show what such a container needs, so a loop over all patches must not apply its own.
        folder = "check/" if row["capped"] or row["recorded_oom_kills"] else ""
        yield f"{folder}{number:03}-{row['name'][:63]}-{row['container'][:63]}.yaml", text


def _folder(comparison: Comparison, policy: str, workload: str) -> str:
    folder = f"requests/{file_name(policy)}"
    return f"{folder}-{comparison.workloads.index(workload) + 1}" if len(comparison.workloads) > 1 else folder


def _is_safe(comparison: Comparison, policy: str, workload: str) -> bool:
    return comparison.baseline not in comparison.shortfalls(policy, workload)


def _matrix(policy: str, rows: list[Row]) -> Matrix:
    headings = ["pods", "CPU request", "mean CPU", "memory request", "peak memory", "unserved CPU", "evictions"]
    lines = []
    for row in map(_written, rows[:_MOST_ROWS]):
        cells = [
            Cell(str(row["replicas"])),
            Cell(row["cpu_request"], f"today {row['cpu_today']}"),
            Cell(row["cpu_mean"], row["cpu_peak"] and f"peak {row['cpu_peak']}"),
            Cell(row["memory_request"], f"today {row['memory_today']}"),
            Cell(row["memory_peak"]),
            Cell(f"{row['unserved_cpu_percent']:g}%"),
            Cell(str(row["memory_evictions"])),
            Cell(str(row["oom_kills"])),
        ]
        lines.append((f"{row['namespace']}/{row['name']}: {row['container']}", cells))
    return Matrix("", [*headings, "OOM kills"], lines, policy)


def section(comparison: Comparison, workload: str) -> Section | None:
    """Show the requests, and write their files. A policy that may not win gets no patches."""
    by_policy = _containers(comparison, workload)
    if not by_policy:
        return None
    files = {}
    for policy, rows in by_policy.items():
        folder = _folder(comparison, policy, workload)
        files[f"{folder}/requests.csv"] = to_csv(pd.DataFrame(map(_written, rows)))
        if _is_safe(comparison, policy, workload):
            files |= {f"{folder}/patches/{name}": text for name, text in _patches(rows)}
    sentence = "The largest savings come first. Risks are those of the whole workload, in the first replay."
    if any(len(rows) > _MOST_ROWS for rows in by_policy.values()):
        sentence += " requests.csv has the other containers."
    tables = [_matrix(policy, rows) for policy, rows in by_policy.items()]
    return Section("New requests", [sentence], tables, is_open=True, files=files)


def advice(comparison: Comparison) -> list[str]:
    """Say where the requests are, and name the workloads that need a look before they are applied."""
    sentences = []
    by_warning: defaultdict[str, dict[str, None]] = defaultdict(dict)
    may_be_autoscaled = False
    for workload in comparison.workloads:
        for policy, rows in _containers(comparison, workload).items():
            has_patches = _is_safe(comparison, policy, workload) and any(_patches(rows))
            contents = "Requests and patches" if has_patches else "Requests, without patches"
            sentences.append(f"{contents}: {_folder(comparison, policy, workload)}, beside the report.")
            for row in rows:
                may_be_autoscaled |= pd.isna(row["autoscaled"]) and bool(_changes(row))
                for warning in _warnings(row):
                    by_warning[warning][row["name"]] = None
    if by_warning:
        named = [f"{first_of(list(names), _MOST_NAMED)} ({warning})" for warning, names in by_warning.items()]
        sentences.append(f"Check {'; '.join(named)}.")
    if may_be_autoscaled:
        sentences.append("The history cannot show HorizontalPodAutoscalers: keep the requests that one targets.")
    return sentences
