"""Import job and node tables as traces."""

from ksched.traces.jobs.from_jobs import from_jobs

__all__ = ["from_jobs"]
