"""Optional features of a cluster. To add one, create a package here and name it in :data:`NAMES`.

A feature's package has:

- ``__init__.py`` with ``TABLES``, the names of the result tables it records;
- ``feature.py`` with ``FEATURE``, a subclass of :class:`ksched.runs.feature.Feature`;
- ``tables.yaml``, which describes those tables under ``recorded`` and the section's data under ``report``, in the
  format of ``ksched/report/data/tables.yaml``;
- ``report.py``, which runs never import, with ``METRICS`` and ``section(comparison, workload)`` (see
  :mod:`ksched.report.page.sections`). It may also have ``time_marks(comparison, workload)`` (intervals to mark on time
  axes), ``TERMS`` (display names of its metrics) and ``SUMMARY_METRICS`` (those that the terminal summary shows).
  ``NEEDS`` maps its metrics to what an experiment needs to have them (:mod:`ksched.report.metrics.needs`).
  Where its ``LEADING_METRICS`` have values, they are the default primary metrics and the main table, and
  ``finding(comparison)`` may word the report's first paragraph. ``explanation(comparison)`` adds sentences below it.
"""

from __future__ import annotations

from importlib import import_module
from types import ModuleType

NAMES = (
    "faults",
    "traffic",
    "autoscaling",
    "run_time",
    "usage",
    "gangs",
    "topology",
    "job_policy",
    "preemption",
    "control_plane",
    "consolidation",
    "rules",
)
"""The features, in the order in which they attach to a cluster."""


def modules(part: str = "") -> list[ModuleType]:
    """Import the module ``part`` of every feature; by default the package itself."""
    return [import_module(f"{__name__}.{name}.{part}".rstrip(".")) for name in NAMES]
