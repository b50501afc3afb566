"""Read Chronus' job lists: Philly's jobs with deadlines, in minutes.

The deadline is the first entry of ``expect_time_list``, counted from submission. Best-effort jobs have none.
"""

from __future__ import annotations

import pandas as pd

from ksched.common.csv_files import NUMBER, TEXT
from ksched.traces.formats.fields import KEY, Fields, left_out
from ksched.traces.formats.gpu_job_lists import JOB, csv_list, job_columns
from ksched.traces.rows import TableRows

FIELDS = Fields("the list", {
    **JOB, "user": "user", "expect_time_list": "deadline", "best_effort": KEY, "job_type": "queue",
    **left_out("iterations", "interval", "expect_value_list"),
}, {"expect_time_list": TEXT, "best_effort": NUMBER})  # fmt: skip


def _jobs(rows: TableRows) -> pd.DataFrame:
    jobs = job_columns(FIELDS, rows)
    first = pd.to_numeric(jobs["deadline"].str.partition("-")[0], errors="coerce")
    due = (jobs["submit"] + first).where(jobs.pop(KEY) == 0)
    return jobs.assign(submit=jobs["submit"] * 60, run=jobs["run"] * 60, deadline=due * 60)


FORMAT = csv_list(
    "chronus",
    "Chronus' job lists with deadlines",
    FIELDS,
    ("job_id", "user", "num_gpu", "submit_time", "duration", "expect_time_list", "best_effort", "job_type"),
    _jobs,
    licence="MIT",
    citation="Gao et al., Chronus: A Novel Deadline-aware Scheduler for Deep Learning Training Jobs, SoCC 2021",
)
