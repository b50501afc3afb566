"""Read Chronus' job lists: Philly's jobs with deadlines, in minutes.

The deadline is the first entry of ``expect_time_list``, counted from submission. Best-effort jobs have none.
"""

from __future__ import annotations

import pandas as pd

from ksched.traces.formats.gpu_job_lists import csv_list, texts
from ksched.traces.rows import Rows


def _jobs(rows: Rows) -> pd.DataFrame:
    submit = rows.numbers("submit_time")
    first = pd.to_numeric(rows.text("expect_time_list").to_pandas().str.partition("-")[0], errors="coerce")
    due = pd.Series((submit + first) * 60)
    return pd.DataFrame(
        {
            **texts(rows, job="job_id", user="user", model="model_name", queue="job_type"),
            "submit": submit * 60,
            "run": rows.numbers("duration") * 60,
            "gpus": rows.numbers("num_gpu"),
            "deadline": due.where(rows.numbers("best_effort") == 0),
        }
    )


FORMAT = csv_list(
    "chronus",
    "Chronus' job lists with deadlines",
    ("job_id", "user", "num_gpu", "submit_time", "duration", "expect_time_list", "best_effort", "job_type"),
    _jobs,
    licence="MIT",
    citation="Gao et al., Chronus: A Novel Deadline-aware Scheduler for Deep Learning Training Jobs, SoCC 2021",
)
