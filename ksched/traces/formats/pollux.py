"""Read the workloads of Pollux and Sia. They have arrivals and GPU counts but no run times, so pods never finish."""

from __future__ import annotations

from functools import partial

from ksched.traces.formats.gpu_job_lists import csv_list, job_columns

FORMAT = csv_list(
    "pollux",
    "Workloads of Pollux and Sia",
    ("name", "time", "application", "num_replicas", "batch_size"),
    partial(job_columns, job="name", model="application", submit="time", gpus="num_replicas"),
    verified=False,
    replay_mode="inflate",
    citation="Qiao et al., Pollux, OSDI 2021; Jayaram Subramanya et al., Sia, SOSP 2023",
)
