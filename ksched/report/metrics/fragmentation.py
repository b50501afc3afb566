"""Metrics over the table ``fragmentation``, which an experiment records with ``probes: [fragmentation]``.

Bucket definitions: Weng et al., "Beware of Fragmentation", USENIX ATC 2023 (see ksched.tables.fragmentation).
"""

from __future__ import annotations

import math
from collections.abc import Mapping

import pandas as pd

from ksched.report.data.columns import ResultColumn, Table
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import Need
from ksched.report.metrics.registry import metric

_PROBE = Need(
    "the probe `fragmentation`",
    "write `probes: [fragmentation]` in the experiment",
    lambda setting: "fragmentation" in setting.config["probes"],
)


def _idle_column(bucket: str, meaning: str) -> ResultColumn:
    return ResultColumn(bucket, "number", meaning, "idle thousandths of a device")


FRAGMENTATION = Table(
    "fragmentation",
    "One row per arrival (in other modes: per sample): the idle GPU capacity, by the reason that the workload's "
    "typical pods cannot use it, weighted by their frequency. Requires `probes: [fragmentation]`.",
    (
        ResultColumn("seq", "integer", "Number of the row, from 0."),
        ResultColumn(
            "arrived_pods",
            "integer",
            "Pods created so far; in untimed replays (inflate, snapshot) those the scheduler tried to place.",
            "pods",
        ),
        ResultColumn(
            "arrived_gpu_milli", "integer", "Their GPU requests, failed ones included.", "thousandths of a device"
        ),
        ResultColumn("used", "number", "GPU allocated.", "thousandths of a device"),
        _idle_column("q1_lack_both", "Neither enough GPU nor enough cpu for the typical pod."),
        _idle_column("q2_lack_gpu", "Enough cpu, but devices too full for it."),
        _idle_column("q4_lack_cpu", "Enough GPU, but not enough cpu."),
        _idle_column("xl_satisfied", "Beside a pod without GPUs that fits."),
        _idle_column("xr_lack_cpu", "Beside a pod without GPUs that does not fit."),
        _idle_column("no_access", "Of a model the typical pod may not use."),
        _idle_column("q3_satisfied", "Usable: no fragment."),
    ),
)

BUCKETS = tuple(FRAGMENTATION.names[FRAGMENTATION.names.index("used") + 1 :])
"""Columns of the table ``fragmentation``: idle GPU by its use to typical pods; all but the last are fragments."""


def _idle_gpu(run: RunTables) -> tuple[pd.Series[float], float] | None:
    """Compute the idle GPU milli by bucket at the end of the run, and the milli of all devices."""
    if run.fragmentation is None or not len(run.fragmentation):
        return None
    return run.fragmentation.iloc[-1][list(BUCKETS)].astype("float64"), 1000 * float(run.nodes["gpu_count"].sum())


@metric("idle_gpu_final", title="Idle GPU, final", unit="%", parts=tuple(BUCKETS), needs=(_PROBE,))
def idle_gpu_final(run: RunTables) -> Mapping[str, float]:
    """Idle share of GPU capacity at the end, by the reason that typical pods cannot use it: too little GPU, CPU or
    both, wrong model, or no GPU request. q3_satisfied is usable."""
    found = _idle_gpu(run)
    return {} if found is None else {bucket: 100 * found[0][bucket] / found[1] for bucket in BUCKETS if found[1]}


@metric(
    "fragmentation_final",
    title="Fragmentation, final",
    unit="%",
    better="lower",
    term="final GPU fragmentation (FGD)",
    needs=(_PROBE,),
)
def fragmentation_final(run: RunTables) -> float:
    """Share of GPU capacity that is idle at the end and unusable by the workload's typical pods."""
    found = _idle_gpu(run)
    return math.nan if found is None or not found[1] else 100 * float(found[0][:-1].sum()) / found[1]


@metric(
    "fragmentation_ratio_final", title="Fragmentation of idle GPU, final", unit="%", better="lower", needs=(_PROBE,)
)
def fragmentation_ratio_final(run: RunTables) -> float:
    """Share of the idle GPU capacity at the end that is unusable by the workload's typical pods."""
    found = _idle_gpu(run)
    return math.nan if found is None or not found[0].sum() else 100 * float(found[0][:-1].sum() / found[0].sum())
