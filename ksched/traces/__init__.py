"""Workload traces: the canonical format, readers, job table import, validation and replay.

Where to change what:

- To download a public trace, or name a workload: ``download/data_sets.py`` and ``named/named_workloads.py``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.common.lazy_names import lazy_lookup
from ksched.traces.sources import available_traces, load_trace
from ksched.traces.trace import Trace, write_trace

if TYPE_CHECKING:
    from ksched.traces.jobs.from_jobs import from_jobs as from_jobs

__all__ = ["Trace", "available_traces", "from_jobs", "load_trace", "write_trace"]

# No run needs the importer of job tables.
__getattr__ = lazy_lookup(__name__, {"from_jobs": "jobs"})
