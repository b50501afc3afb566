"""Read the workloads of Pollux and Sia. They have arrivals and GPU counts but no run times, so pods never finish."""

from __future__ import annotations

import pandas as pd

from ksched.traces.formats.gpu_job_lists import csv_list, texts
from ksched.traces.rows import Rows


def _jobs(rows: Rows) -> pd.DataFrame:
    return pd.DataFrame(
        {
            **texts(rows, job="name", model="application"),
            "submit": rows.numbers("time"),
            "gpus": rows.numbers("num_replicas"),
        }
    )


FORMAT = csv_list(
    "pollux",
    "Workloads of Pollux and Sia",
    ("name", "time", "application", "num_replicas", "batch_size"),
    _jobs,
    verified=False,
    replay_mode="inflate",
    citation="Qiao et al., Pollux, OSDI 2021; Jayaram Subramanya et al., Sia, SOSP 2023",
)
