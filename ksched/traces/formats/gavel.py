"""Read Gavel's traces: tab-separated jobs of seven or ten fields, and the throughput table.

A job's run time is its steps over its throughput on V100, or on the model of ``TRACE@p100``. Jobs without a throughput
are dropped. The table ``profiles`` keeps all throughputs.

``TRACE@mixed`` is the paper's simulated cluster, with 36 GPUs of each model. A job may run on any model that supports
it. Run times remain those on V100; an experiment's ``run_time`` scales them.
"""

from __future__ import annotations

import ast
import json
from functools import lru_cache
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common.csv_files import text_lines
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.build import table_of
from ksched.traces.formats.fields import Fields, RawFiles, left_out
from ksched.traces.formats.gpu_job_lists import IMPORTER, gpu_trace
from ksched.traces.formats.raw_files import file_format, named_files
from ksched.traces.rows import TableRows
from ksched.traces.schema import PROFILES
from ksched.traces.trace import Trace

OLDER = Fields("a trace of 7 fields", {
    "type": "model", **left_out("command", "steps_option", "needs_data"), "steps": "run", "submit": "submit",
    "gpus": "pods, gpu",
})  # fmt: skip
FIELDS = Fields("a trace of 10 fields", {
    "type": "model", **left_out("command", "folder", "steps_option", "needs_data"), "steps": "run", "gpus": "pods, gpu",
    **left_out("weight", "slo"), "submit": "submit",
})  # fmt: skip
THROUGHPUTS = "simulation_throughputs.json"
KIND = "v100"
MIXED = "mixed"
GPUS_OF_EACH, GPUS_OF_A_NODE = 36, 4
VARIANTS = named_files("gavel/*/*.trace", "gavel/*/*.trace.gz", "msr*/*.trace*", "physical_cluster/*.trace*")


def _read(path: Path, variant: str) -> Trace:
    kind = variant.partition("@")[2]
    is_mixed = kind == MIXED
    kind = KIND if is_mixed else kind or KIND
    files = RawFiles(IMPORTER)
    jobs = tab_separated(files, path, OLDER, FIELDS)
    profiles = _profiles(path)
    rates = profiles[profiles["gpu_model"] == kind].set_index(["model", "gpus"])["throughput"]
    if rates.empty:
        known = ", ".join(profiles["gpu_model"].unique())
        raise InputError(f"there are no throughputs on {kind!r}", where=str(path), hint=f"known: {known}")
    keys = pd.MultiIndex.from_arrays([jobs["type"], jobs["gpus"]])
    rate = pd.Series(rates.reindex(keys).to_numpy(), index=jobs.index)
    works = rate > 0
    if not works.any():
        raise InputError(f"none of its jobs runs on {kind}", where=str(path))
    trace = gpu_trace(
        pd.DataFrame(
            {
                "submit": jobs["submit"],
                "run": jobs["steps"] / rate,
                "gpus": jobs["gpus"],
                "gpu_model": _working(profiles).reindex(keys).to_numpy() if is_mixed else kind,
                "model": jobs["type"],
            }
        )[works],
        path,
        **(_mixed(profiles) if is_mixed else {}),
        manifest={
            "source": "Gavel",
            "licence": "MIT",
            "citation": "Narayanan et al., Heterogeneity-Aware Cluster Scheduling Policies, OSDI 2020",
            "drops": {f"no throughput on {kind}": int((~works).sum())},
            "changes": {f"run times: steps over the throughput on {kind}": int(works.sum())},
            **files.facts(),
        },
    )
    table = table_of(PROFILES, {str(column): pa.array(profiles[column]) for column in profiles})
    return Trace.from_tables(trace.manifest, trace.tables() | {"profiles": table}, trace.where)


def _working(profiles: pd.DataFrame) -> pd.Series[Any]:
    """List the GPU models that support each job type and size, joined by |."""
    working = profiles[(profiles["throughput"] > 0) & profiles["gpu_model"].isin(_kinds(profiles))]
    kinds: pd.Series[Any] = working.groupby(["model", "gpus"])["gpu_model"].agg("|".join)
    return kinds


def _kinds(profiles: pd.DataFrame) -> list[str]:
    """List the GPU models, without variants that differ only in placement."""
    return [kind for kind in profiles["gpu_model"].unique() if "_" not in kind]


def _mixed(profiles: pd.DataFrame) -> dict[str, Any]:
    """Build the nodes of the mixed cluster."""
    kinds = _kinds(profiles)
    count = GPUS_OF_EACH // GPUS_OF_A_NODE
    nodes = pd.DataFrame({"name": kinds, "count": count, "gpu": GPUS_OF_A_NODE, "gpu_model": kinds, "cpu": 32})
    return {"nodes": nodes, "gpus_per_node": GPUS_OF_A_NODE}


@lru_cache(1024)
def _job_type(text: str) -> tuple[str, int]:
    """Parse a job type and its number of GPUs, such as ``('LM', 2)``."""
    name, gpus = ast.literal_eval(text)
    return str(name), int(gpus)


def tab_separated(files: RawFiles, path: Path, *layouts: Fields) -> pd.DataFrame:
    """Read the used fields of tab-separated lines, in the layout that has as many fields as the first."""
    numbered = enumerate(text_lines(path), 1)
    lines = {number: line.rstrip().split("\t") for number, line in numbered if line.strip()}
    if not lines:
        raise InputError("has no rows", where=str(path))
    by_width = {len(fields.meanings): fields for fields in layouts}
    for number, cells in lines.items():
        if len(cells) not in by_width:
            problem = f"{len(cells)} fields, expected {' or '.join(map(str, by_width))}"
            raise InputError(problem, where=f"{path}:{number}", hint="fields are separated by tabs")
        by_width = {len(cells): by_width[len(cells)]}
    (fields,) = by_width.values()
    files.add(path, fields)
    columns = dict(zip(fields.meanings, map(pa.array, zip(*lines.values(), strict=True)), strict=True))
    rows = TableRows(str(path), columns, {name: name for name in columns}, np.array(list(lines)), has_options=False)
    jobs = {}
    for name in fields.used:
        rows.refuse(np.asarray(rows.text(name).is_null()), name, "is not a value")
        jobs[name] = fields.values(rows, name)
    return pd.DataFrame(jobs)


def _profiles(path: Path) -> pd.DataFrame:
    """Read the throughputs of job types running alone, from the table in a parent folder."""
    for folder in path.resolve().parents[:4]:
        for name in (THROUGHPUTS, f"{THROUGHPUTS}.gz"):
            if (folder / name).is_file():
                found = throughputs(folder / name, alone=True)
                rows = [(job, gpus, kind, rate) for (kind, job, gpus, _), rate in found.items()]
                return pd.DataFrame(rows, columns=["model", "gpus", "gpu_model", "throughput"])
    raise InputError(
        f"there is no {THROUGHPUTS} in the folders above", where=str(path), hint="copy it from Gavel's repository"
    )


def throughputs(path: Path, *, alone: bool = False) -> dict[tuple[str, str, int, str | None], float]:
    """Read steps per second by (GPU model, job type, GPUs, co-located type or None).

    Co-located jobs have equal numbers of GPUs. 0 means that they do not fit together.
    """
    found: dict[tuple[str, str, int, str | None], float] = {}
    with opened(path) as file:
        try:
            table: dict[str, dict[str, dict[str, Any]]] = json.load(file)
            for kind, jobs in table.items():
                for written, rates in jobs.items():
                    job, gpus = _job_type(written)
                    if "null" in rates:
                        found[kind, job, gpus, None] = rates["null"]
                    for other, both in () if alone else rates.items():
                        if other != "null" and (beside := _job_type(other))[1] == gpus:
                            found[kind, job, gpus, beside[0]] = both[0]
        except (ValueError, SyntaxError, AttributeError, TypeError) as error:
            raise InputError(f"is not a throughput table: {error}", where=str(path)) from None
    return found


FORMAT = file_format("gavel", "Gavel's traces", VARIANTS, _read, files="gavel/*/*.trace", has_options=True)
