"""Read Muri's job lists, whose times are milliseconds. In the lists ``*_pr``, all jobs arrive at once."""

from __future__ import annotations

import pandas as pd

from ksched.traces.formats.fields import Fields, left_out
from ksched.traces.formats.gpu_job_lists import JOB, csv_list, job_columns
from ksched.traces.rows import TableRows

FIELDS = Fields("the list", {
    **JOB, "priority": "priority",
    **left_out("iterations", "batch_size", "interval", "iteration_time", "resource_time_*"),
})  # fmt: skip


def _jobs(rows: TableRows) -> pd.DataFrame:
    jobs = job_columns(FIELDS, rows)
    return jobs.assign(submit=jobs["submit"] / 1000, run=jobs["run"] / 1000)


FORMAT = csv_list(
    "muri",
    "Muri's job lists",
    FIELDS,
    ("job_id", "num_gpu", "submit_time", "duration", "iteration_time", "priority"),
    _jobs,
    licence="Apache-2.0",
    citation="Zhao et al., Multi-Resource Interleaving for Deep Learning Training, SIGCOMM 2022",
)
