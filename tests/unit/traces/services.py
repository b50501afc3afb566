"""Put services, which a job table cannot express, into a trace."""

import numpy as np
import pyarrow as pa

from ksched.traces import Trace, from_jobs
from ksched.traces.schema import WorkloadKind
from ksched.traces.trace import column, with_column, workload_rows


def with_services(jobs, nodes):
    """Build a trace in which the jobs whose names begin with "web" are services that never end."""
    trace = from_jobs(jobs, nodes)
    tables = {"nodes": trace.nodes, "workloads": trace.workloads, "pods": trace.pods}
    is_service = np.array([name.startswith("web") for name in trace.workloads["name"].to_pylist()])
    kinds = np.where(is_service, WorkloadKind.SERVICE.value, column(trace.workloads, "kind"))
    run_us = pa.array(column(trace.pods, "run_us"), mask=is_service[workload_rows(tables)])
    tables["workloads"] = with_column(trace.workloads, "kind", kinds)
    tables["pods"] = with_column(trace.pods, "run_us", run_us)
    return Trace.from_tables(trace.manifest, tables, trace.name)
