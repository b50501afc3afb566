"""Read Chronus' job lists: Philly's jobs with deadlines, in minutes.

The deadline is the first entry of ``expect_time_list``, counted from submission. Best-effort jobs have none.
"""

from __future__ import annotations

import pandas as pd

from ksched.traces.formats.gpu_job_lists import JOB, csv_list, job_columns
from ksched.traces.rows import Rows


def _jobs(rows: Rows) -> pd.DataFrame:
    jobs = job_columns(rows, **JOB, user="user", queue="job_type")
    first = pd.to_numeric(rows.text("expect_time_list").to_pandas().str.partition("-")[0], errors="coerce")
    due = (jobs["submit"] + first).where(rows.numbers("best_effort") == 0)
    return jobs.assign(submit=jobs["submit"] * 60, run=jobs["run"] * 60, deadline=due * 60)


FORMAT = csv_list(
    "chronus",
    "Chronus' job lists with deadlines",
    ("job_id", "user", "num_gpu", "submit_time", "duration", "expect_time_list", "best_effort", "job_type"),
    _jobs,
    licence="MIT",
    citation="Gao et al., Chronus: A Novel Deadline-aware Scheduler for Deep Learning Training Jobs, SoCC 2021",
)
