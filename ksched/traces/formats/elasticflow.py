"""Read ElasticFlow's job lists: seconds, with deadlines on the clock of submissions.

The duration is that on ``num_gpu`` GPUs, so a deadline may be reachable only with more.
"""

from __future__ import annotations

import pandas as pd

from ksched.traces.formats.gpu_job_lists import csv_list, texts
from ksched.traces.rows import Rows


def _jobs(rows: Rows) -> pd.DataFrame:
    return pd.DataFrame(
        {
            **texts(rows, job="job_id", model="model_name"),
            "submit": rows.numbers("submit_time"),
            "run": rows.numbers("duration"),
            "gpus": rows.numbers("num_gpu"),
            "deadline": rows.numbers("ddl"),
        }
    )


FORMAT = csv_list(
    "elasticflow",
    "ElasticFlow's job lists with deadlines",
    ("job_id", "num_gpu", "submit_time", "duration", "ddl"),
    _jobs,
    licence="Apache-2.0",
    citation="Gu et al., ElasticFlow: An Elastic Serverless Training Platform, ASPLOS 2023",
)
