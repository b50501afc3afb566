"""Run-time models: pods run faster or slower depending on their node and its other pods.

Where to change what:

- To add a run-time model: a class with ``speed``, named by run_time (docs/guides/run-times.md); see
  ``models.py``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.question import Workload

TABLES = ("run_times", "fastest")


def question(workload: Workload) -> tuple[str, ...]:
    """Ask about completion times if the experiment makes them depend on the placement."""
    return ("completion_mean",) if "run_time" in workload.keys else ()
