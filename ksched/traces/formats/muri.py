"""Read Muri's job lists, whose times are milliseconds. In the lists ``*_pr``, all jobs arrive at once."""

from __future__ import annotations

import pandas as pd

from ksched.traces.formats.gpu_job_lists import csv_list, texts
from ksched.traces.rows import Rows


def _jobs(rows: Rows) -> pd.DataFrame:
    return pd.DataFrame(
        {
            **texts(rows, job="job_id", model="model_name"),
            "submit": rows.numbers("submit_time") / 1000,
            "run": rows.numbers("duration") / 1000,
            "gpus": rows.numbers("num_gpu"),
            "priority": rows.numbers("priority"),
        }
    )


FORMAT = csv_list(
    "muri",
    "Muri's job lists",
    ("job_id", "num_gpu", "submit_time", "duration", "iteration_time", "priority"),
    _jobs,
    licence="Apache-2.0",
    citation="Zhao et al., Multi-Resource Interleaving for Deep Learning Training, SIGCOMM 2022",
)
