"""Read Muri's job lists, whose times are milliseconds. In the lists ``*_pr``, all jobs arrive at once."""

from __future__ import annotations

import pandas as pd

from ksched.traces.formats.gpu_job_lists import JOB, csv_list, job_columns
from ksched.traces.rows import Rows


def _jobs(rows: Rows) -> pd.DataFrame:
    jobs = job_columns(rows, **JOB, priority="priority")
    return jobs.assign(submit=jobs["submit"] / 1000, run=jobs["run"] / 1000)


FORMAT = csv_list(
    "muri",
    "Muri's job lists",
    ("job_id", "num_gpu", "submit_time", "duration", "iteration_time", "priority"),
    _jobs,
    licence="Apache-2.0",
    citation="Zhao et al., Multi-Resource Interleaving for Deep Learning Training, SIGCOMM 2022",
)
