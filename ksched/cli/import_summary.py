"""Show an imported trace's totals in plain units, so that a wrong column or unit is evident."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common import nouns
from ksched.common.value_text import date_text, duration_text, number_text
from ksched.traces.analysis.load import requests
from ksched.traces.trace import Trace, column, valid
from ksched.units import RESOURCE_UNITS, US_PER_HOUR

_TOTALS = {"cpu": "core-hours", "memory": "GiB-hours", "gpu": "GPU-hours", "disk": "GiB-hours of disk"}


def totals_line(trace: Trace) -> str:
    """Describe the totals of a trace."""
    submit, run = column(trace.workloads, "t_submit"), column(trace.pods, "run_us")
    period = f"over {duration_text(np.ptp(submit))}"
    zone = trace.manifest.tz
    if trace.manifest.epoch_unix_us is not None:
        first, last = (
            date_text(trace.manifest.epoch_unix_us + int(time), zone) for time in (submit.min(), submit.max())
        )
        period += f" ({first} to {last} {zone or 'UTC'})"
    jobs = f"total: {nouns.count(len(submit), 'job', ',')} submitted {period}"
    if not (known := valid(trace.pods, "run_us")).any():
        return f"{jobs}; no run times"
    amounts = requests(trace) | {"disk": column(trace.pods, "disk_b")}
    hours = [
        f"{number_text(float((values * (run / US_PER_HOUR)).sum()) / RESOURCE_UNITS[name].size)} {_TOTALS[name]}"
        for name, values in amounts.items()
        if values.any()
    ]
    unknown = [f"without {nouns.count(int((~known).sum()), 'pod', ',')} of unknown run time"] * (not known.all())
    median = pd.Series(run[known]).groupby(column(trace.pods, "workload_id")[known]).max().median()
    return f"{jobs}; {', '.join([f'median run time {duration_text(median)}', *hours, *unknown])}"
