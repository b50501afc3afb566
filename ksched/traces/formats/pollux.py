"""Read the workloads of Pollux and Sia. They have arrivals and GPU counts but no run times, so pods never finish."""

from __future__ import annotations

from functools import partial

from ksched.traces.formats.fields import LEFT_OUT, Fields
from ksched.traces.formats.gpu_job_lists import csv_list, job_columns

FIELDS = Fields("the list", {
    "name": "job", "time": "submit", "application": "model", "num_replicas": "pods, gpu", "batch_size": LEFT_OUT,
})  # fmt: skip
FORMAT = csv_list(
    "pollux",
    "Workloads of Pollux and Sia",
    FIELDS,
    list(FIELDS.meanings),
    partial(job_columns, FIELDS),
    verified=False,
    replay_mode="inflate",
    citation="Qiao et al., Pollux, OSDI 2021; Jayaram Subramanya et al., Sia, SOSP 2023",
)
