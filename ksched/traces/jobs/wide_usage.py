"""Read usage that has a column for each series, as dashboards export a panel."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

import numpy as np
import pyarrow as pa

from ksched.common.csv_files import column_key
from ksched.common.warning_record import Rank, WarningRecord
from ksched.traces.jobs.job_rows import REQUESTS
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import TableRows, matches
from ksched.traces.table_reader.usage_headers import parse_header
from ksched.traces.table_reader.usual_columns import Taken, assign, is_alias
from ksched.traces.table_reader.vocabulary import MEANINGS, NAMING, USAGE_COLUMNS, USED

AS_USAGE = (
    "list the pods in pods.csv, with the columns pod, cpu_request and memory_request, and import that with --usage"
)
_LABEL = re.compile(r'([\w.]+)\s*[=:]\s*"?([\w.-]*)')
_NAME = re.compile(r"[A-Za-z\d][A-Za-z\d.-]*")


def stack_series(table: InputTable, names: Mapping[str, pa.Array]) -> None:
    """Turn a column for each series into the columns ``pod`` and ``value``, and those of the legends' other labels."""
    rows = table.rows
    taken = assign(rows, USAGE_COLUMNS, {}, {})
    if not {*taken, *table.columns}.isdisjoint(NAMING):
        return
    time = column_key(taken["sampled"].column) if "sampled" in taken else next(iter(rows.columns))
    others = [key for key in rows.columns if key != time]
    known = {name: set(cells.drop_null().to_pylist()) for name, cells in names.items()}
    legends = [_read_legend(rows.names[key], known) for key in others]
    if not any(legend["pod"] in cells for legend in legends for cells in known.values()):
        return

    values = pa.concat_arrays([rows.text(key) for key in others])
    series, row = np.divmod(np.flatnonzero(values.is_valid()), len(rows))
    stacked = {rows.names[time]: rows.columns[time].take(row), "value": values.drop_null()}
    for label in dict.fromkeys(label for legend in legends for label in legend):
        stacked[label] = pa.array([legend.get(label) for legend in legends], pa.utf8()).take(series)
    lines = None if rows.lines is None else rows.lines[row]
    table.rows = replace(rows, columns={}, names={}, lines=lines, positions=None).with_columns(stacked)


def _read_legend(legend: str, known: Mapping[str, Collection[str]]) -> dict[str, str]:
    """Find the labels in ``web-0``, ``shop/web-0``, ``CPU usage: web-0`` or ``{pod="web-0", container="app"}``."""
    if any(legend in cells for cells in known.values()):
        return {"pod": legend}
    labels = {}
    for label, value in _LABEL.findall(legend):
        for name in ("pod", "namespace", "container"):
            if value and is_alias(label, MEANINGS[name]):
                labels[name] = value
    rest = _LABEL.sub("", legend.partition("{")[0])
    if "pod" not in labels:
        pods = known.get("pod") or known.get("job") or known.get("service", ())
        spaced = _NAME.sub(lambda word: _with_metric_apart(word[0], pods), legend)
        words = set(_NAME.findall(spaced))
        named = [word for word in words if word in pods]
        # A panel may also draw each pod's request and limit.
        if len(named) != 1 or re.search(r"(?i)request|limit", legend.replace(named[0], "")):
            return {"pod": legend}
        labels["pod"] = named[0]
        namespaces = [word for word in words - {*named} if word in known.get("namespace", ())]
        if len(namespaces) == 1:
            labels["namespace"] = namespaces[0]
        rest = _NAME.sub(lambda word: "" if word[0] in labels.values() else word[0], spaced)
    metric = rest.replace("()", "").strip(" _-:/,")
    if parse_header(metric, is_measured=True) is not None:
        labels["metric"] = metric
    return labels


def _with_metric_apart(word: str, pods: Collection[str]) -> str:
    """Part a pod's name from a metric that a hyphen or a point joins to it, as in ``web-0-cpu`` or ``cpu.web-0``."""
    if word in pods:
        return word
    marks = [mark.start() for mark in re.finditer(r"[.-]", word)]
    splits = [(word[:at], word[at + 1 :]) for at in marks]
    splits += [(after, before) for before, after in splits]
    # In `web-canary-cpu`, an unknown pod must not pass for `web`.
    found = [(pod, metric) for pod, metric in splits if pod in pods and _is_metric(metric)]
    if not found:
        return word
    pod, metric = max(found, key=lambda split: len(split[0]))
    return f"{pod} {metric}"


def _is_metric(text: str) -> bool:
    header = parse_header(text, is_measured=True)
    return header is not None and header.is_understood


def panel_warnings(rows: TableRows, taken: Mapping[str, Taken], ignored: Collection[str]) -> Iterator[WarningRecord]:
    """Warn of a job table that has no resources, but a column for each series or the ``value`` of samples."""
    if not ignored or not taken.keys().isdisjoint((*REQUESTS, *USED)):
        return
    readable = (key for key in ignored if key not in rows.conflicting)
    are_numbers = all(matches(rows.text(key).drop_null(), r"^[.,]?\d|^undefined$").all() for key in readable)
    is_wide = are_numbers and taken.keys().isdisjoint(("job", "run", "end"))
    if is_wide or ("pod" in taken and "value" in ignored):
        text = f"jobs: the numbers in this table are not read; if they are the usage of pods, {AS_USAGE} {rows.where}"
        yield WarningRecord("usage-as-jobs", text, rank=Rank.DECISIVE)
