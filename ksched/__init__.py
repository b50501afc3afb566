"""Compare Kubernetes scheduling policies with ``evaluate``, which replays jobs through a model of a cluster::

    import ksched

    result = ksched.evaluate({"default": {}, "packed": "MostAllocated"}, "jobs.csv", nodes="nodes.csv")
    print(result.summary())
    result.report("out")

A policy is the name of a built-in one, or a class of your own with a method ``score(cycle, pod, nodes)``. A table is
a file or a DataFrame. The other names here serve searches (:class:`Objective`, :func:`tune`), stored results
(:func:`open_results`, :func:`compare`) and single decisions (:func:`explain_run`).
"""

from __future__ import annotations

import gc
import importlib.util
from typing import TYPE_CHECKING, Any

from ksched._version import __version__

if TYPE_CHECKING:
    from ksched.experiments import run_experiment as run_experiment
    from ksched.experiments.evaluation import Evaluation as Evaluation
    from ksched.experiments.evaluation import evaluate as evaluate
    from ksched.experiments.evaluation.stepping import start_trace as start_trace
    from ksched.experiments.inspection.diff import diff as diff
    from ksched.experiments.inspection.divergence import divergences as divergences
    from ksched.experiments.inspection.explain import explain_run as explain_run
    from ksched.experiments.inspection.life import life as life
    from ksched.experiments.inspection.manifests.explain import explain_objects as explain  # noqa: F401
    from ksched.experiments.inspection.session import RunSession as RunSession
    from ksched.experiments.inspection.session import open_run as open_run
    from ksched.experiments.inspection.timing import timing as timing
    from ksched.experiments.study.loading import start_run as start_run
    from ksched.experiments.tuning import tune as tune
    from ksched.framework import Framework as Framework
    from ksched.framework import Status as Status
    from ksched.framework import load_configuration as load_configuration
    from ksched.framework.configure.models import load_once as load_once
    from ksched.objective import Objective as Objective
    from ksched.objects import read_manifests as read_manifests
    from ksched.report import compare as compare
    from ksched.report import open_results as open_results
    from ksched.report.data.runs import results as results
    from ksched.sizing import capacity as capacity
    from ksched.tables import NodeTable as NodeTable
    from ksched.testing.contract.check import check_plugin as check_plugin
    from ksched.traces import load_trace as load_trace

_PUBLIC = {
    "Evaluation": "ksched.experiments.evaluation:Evaluation",
    "Framework": "ksched.framework:Framework",
    "NodeTable": "ksched.tables:NodeTable",
    "Objective": "ksched.objective:Objective",
    "RunSession": "ksched.experiments.inspection.session:RunSession",
    "Status": "ksched.framework:Status",
    "capacity": "ksched.sizing:capacity",
    "check_plugin": "ksched.testing.contract.check:check_plugin",
    "compare": "ksched.report:compare",
    "diff": "ksched.experiments.inspection.diff:diff",
    "divergences": "ksched.experiments.inspection.divergence:divergences",
    "evaluate": "ksched.experiments.evaluation:evaluate",
    "load_once": "ksched.framework.configure.models:load_once",
    "explain": "ksched.experiments.inspection.manifests.explain:explain_objects",
    "explain_run": "ksched.experiments.inspection.explain:explain_run",
    "life": "ksched.experiments.inspection.life:life",
    "load_configuration": "ksched.framework:load_configuration",
    "load_trace": "ksched.traces:load_trace",
    "open_results": "ksched.report:open_results",
    "open_run": "ksched.experiments.inspection.session:open_run",
    "read_manifests": "ksched.objects:read_manifests",
    "results": "ksched.report.data.runs:results",
    "run_experiment": "ksched.experiments:run_experiment",
    "start_run": "ksched.experiments.study.loading:start_run",
    "start_trace": "ksched.experiments.evaluation.stepping:start_trace",
    "timing": "ksched.experiments.inspection.timing:timing",
    "tune": "ksched.experiments.tuning:tune",
}

__all__ = ["__version__", *sorted(_PUBLIC)]


def __getattr__(name: str) -> Any:
    """Import a public name or a subpackage when it is first used, so that a worker loads only what it needs."""
    if name not in _PUBLIC:
        if name.isidentifier() and not name.startswith("_") and importlib.util.find_spec(f"ksched.{name}"):
            return importlib.import_module(f"ksched.{name}")
        raise AttributeError(f"module 'ksched' has no attribute {name!r}")
    module, _, attribute = _PUBLIC[name].partition(":")
    was_enabled = gc.isenabled()
    gc.disable()  # imports create many objects and no garbage
    try:
        return getattr(importlib.import_module(module), attribute)
    finally:
        if was_enabled:
            gc.enable()


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__, "report", "traces"})
