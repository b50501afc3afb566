"""Read ElasticFlow's job lists: seconds, with deadlines on the clock of submissions.

The duration is that on ``num_gpu`` GPUs, so a deadline may be reachable only with more.
"""

from __future__ import annotations

from functools import partial

from ksched.traces.formats.fields import Fields, left_out
from ksched.traces.formats.gpu_job_lists import JOB, csv_list, job_columns

FIELDS = Fields(
    "the list", {**JOB, "ddl": "deadline", **left_out("real_iteration", "batch_size", "real_duration", "iteration")}
)
FORMAT = csv_list(
    "elasticflow",
    "ElasticFlow's job lists with deadlines",
    FIELDS,
    ("job_id", "num_gpu", "submit_time", "duration", "ddl"),
    partial(job_columns, FIELDS),
    licence="Apache-2.0",
    citation="Gu et al., ElasticFlow: An Elastic Serverless Training Platform, ASPLOS 2023",
)
