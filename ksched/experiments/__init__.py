"""Experiment files, their plans, parallel execution, and result directories.

Where to change what:

- To change a default, or what ``ksched compare TRACE`` compares: ``ksched/experiments/study/defaults``.
- To change when a finished run is reused: ``identity.py`` for its ID, and ``reuse.py`` for the files that it used.
- To run elsewhere: an executor in ``executors.py``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.common.lazy_names import lazy_lookup

if TYPE_CHECKING:
    from ksched.experiments.plan import make_plan
    from ksched.experiments.study.loading import load_experiment, run_experiment
    from ksched.experiments.study.running import run_plan
    from ksched.experiments.sweep import Sweep

__all__ = ["Sweep", "load_experiment", "make_plan", "run_experiment", "run_plan"]

_HOME = {
    "load_experiment": "study.loading",
    "make_plan": "plan",
    "Sweep": "sweep",
    "run_experiment": "study.loading",
    "run_plan": "study.running",
}

# Imported on first use, so that a worker process loads only what a simulation needs.
__getattr__ = lazy_lookup(__name__, _HOME)
