"""Keep the import paths of earlier releases working. To move a module or a name, add a line to a table below.

Paths are relative to ``ksched``. A target is imported on first use, and may itself have moved again.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, TypeVar, cast

_Function = TypeVar("_Function", bound=Callable[..., Any])

MOVED_MODULES = {
    "arrow_frames": "result_directory.frames",
    "axis_columns": "result_directory.axes",
    "axis_filter": "result_directory.axes",
    "cluster.evictions": "cluster.scheduler.evictions",
    "cluster.wellknown": "objects.wellknown",
    "experiments.cluster_options": "runs.cluster_options",
    "experiments.columns": "runs.columns",
    "experiments.decision_log": "runs.decision_log",
    "experiments.diff": "inspection.diff",
    "experiments.divergence": "inspection.divergence",
    "experiments.document": "documents.document",
    "experiments.driver": "runs.simulation",
    "experiments.frames": "inspection.frames",
    "experiments.judgement": "inspection.side_by_side",
    "experiments.modes": "runs.drivers",
    "experiments.pod_log": "runs.pod_log",
    "experiments.probes": "runs.probes",
    "experiments.recorded_choices": "inspection.recorded_choices",
    "experiments.recorder": "runs.recorder",
    "experiments.rejection_log": "runs.rejection_log",
    "experiments.reopen": "inspection.reopen",
    "experiments.replay_options": "runs.replay_options",
    "experiments.run_spec": "runs.run_spec",
    "experiments.samples": "runs.samples",
    "experiments.session": "inspection.session",
    "experiments.timing": "inspection.timing",
    "experiments.waiting": "experiments.runner",
    "experiments.worker_memory": "experiments.worker_process",
    "framework.columns": "framework.decide.columns",
    "framework.configuration": "framework.configure.configuration",
    "framework.explain_manifests": "framework.explain.manifests",
    "framework.explanation": "framework.explain.explanation",
    "framework.invoke": "framework.decide.invoke",
    "framework.lineups": "framework.eviction_order",
    "framework.node_order": "framework.decide.node_order",
    "framework.nominated_pass": "framework.preempt.nominated_pass",
    "framework.nominator": "framework.preempt.nominator",
    "framework.obstacles": "framework.explain.obstacles",
    "framework.plugin_sources": "framework.configure.imported",
    "framework.pre_filter": "framework.decide.pre_filter",
    "framework.preemption": "framework.preempt.preemption",
    "framework.profile": "framework.configure.profile",
    "framework.registry": "framework.configure.registry",
    "framework.score_part": "framework.decide.score_part",
    "framework.selection": "framework.decide.selection",
    "framework.signatures": "framework.decide.signatures",
    "framework.twin": "framework.explain.twin",
    "framework.variants": "framework.explain.variants",
    "framework.verdicts": "framework.decide.verdicts",
    "framework.what_if": "framework.preempt.what_if",
    "objects.paths": "documents.paths",
    "objects.yaml_text": "documents.yaml_dialect",
    "report.cautions": "report.page.cautions",
    "report.fragmentation": "report.metrics.fragmentation",
    "report.headlines": "report.page.headlines",
    "report.html": "report.page.html",
    "report.leaders": "report.page.leaders",
    "report.numbers": "report.page.numbers",
    "report.outcomes": "report.metrics.outcomes",
    "report.terminal": "report.page.terminal",
    "report.words": "report.page.words",
    "testing.agreement": "conformance.agreement",
    "testing.conformance": "conformance.cases",
    "testing.conformance_run": "conformance.run",
    "testing.deviations": "conformance.deviations",
    "traces.openb": "traces.formats.openb",
}
"""Module or package that no longer exists -> its successor. Each module of a moved package needs its own line."""

MOVED_NAMES = {
    "cluster.controllers.rollout": {"cluster.controllers.hashes": "template_hash"},
    "cluster.kubelet.cri": {"cluster.kubelet.config": "RuntimeConfig"},
    "cluster.scheduler": {"cluster.scheduler.scheduler": "SchedulerConfig=SchedulerModel"},
    "framework.explain": {"framework.explain.explanation": "Explanation Obstacle ScoreDetail"},
    "framework.invoke": {"framework.decide.invoke": "guarded=call_plugin judging=ignoring_division_by_zero"},
    "framework.lineups": {"framework.eviction_order": "Lineups=EvictionOrder"},
    "framework.plugin_sources": {"framework.configure.plugin_sources": "source_digest"},
    "framework.preemption": {"framework.preempt.preemption": "Rejected=DryRuns"},
    "inspection.reopen": {"inspection.specs": "one_cell spec_of"},
    "inspection.session": {"inspection.explain": "explain_run"},
    "objects.defaulting": {"objects.kinds": "default"},
    "objects.validation": {"objects.kinds": "validate", "objects.validation.field_errors": "FieldErrors"},
    "objects.workloads": {
        "objects.jobs": "CronJob CronJobSpec CronJobStatus Job JobSpec JobStatus JobTemplateSpec "
        "UncountedTerminatedPods"
    },
    "objects.yaml_text": {"documents.document": "Document load_documents", "documents.text": "read_text"},
    "report.metrics": {
        "report.metrics.registry": "BETTER Better ENTRY_POINT_GROUP Function Metric Outcome all_metrics "
        "find_metric metric"
    },
    "result_directory": {
        "result_directory.layout": "EXPORTS FAILED RUN_COLUMNS ResultDirectory SCHEMA_VERSION State TABLES read_json"
    },
    "testing.conformance_run": {"experiments.executors": "default_jobs"},
    "testing.etcd_swarm": {"testing.swarm": "parse_seeds"},
    "traces.nodes": {"objects.node_labels": "RACK_LABEL PARTITION_LABEL PLATFORM_LABEL GPU_MEMORY_LABEL"},
    "traces.replay": {"traces.released": "replay"},
    "traces.specs": {"traces.released": "initial_nodes"},
}
"""Module, existing or moved -> new module -> the names that went there, with ``old=new`` for a renamed one."""


def renamed_argument(old: str, new: str) -> Callable[[_Function], _Function]:
    """Let the decorated function accept its argument ``new`` under the released keyword ``old``."""

    def decorate(function: _Function) -> _Function:
        @wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            if old in kwargs and new not in kwargs:
                kwargs[new] = kwargs.pop(old)
            return function(*args, **kwargs)

        return cast(_Function, call)

    return decorate


def _forward_missing_names(module: ModuleType) -> None:
    """Give ``module`` a ``__getattr__`` that looks names up where they are now."""
    path = module.__name__.removeprefix("ksched.")
    moved = {
        entry.partition("=")[0]: (target, entry.rpartition("=")[2])
        for target, entries in MOVED_NAMES.get(path, {}).items()
        for entry in entries.split()
    }
    own_lookup = vars(module).get("__getattr__")

    def lookup(name: str) -> Any:
        if name in moved:
            target, new_name = moved[name]
            return getattr(import_module(f"ksched.{target}"), new_name)
        if f"{path}.{name}" in MOVED_MODULES:
            return import_module(f"{module.__name__}.{name}")
        if path in MOVED_MODULES and (name == "__all__" or not name.startswith("__")):
            successor = import_module(f"ksched.{MOVED_MODULES[path]}")
            if name == "__all__":
                return [*getattr(successor, name, [n for n in vars(successor) if not n.startswith("_")]), *moved]
            return getattr(successor, name)
        if own_lookup is not None:
            return own_lookup(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    vars(module)["__getattr__"] = lookup


class _ExistingModuleLoader(SourceFileLoader):
    """Loads a module that has lost some of its names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _forward_missing_names(module)


class _MovedModuleImporter:
    """Finds the modules in the tables, and loads those that no longer exist as proxies."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        package, _, old = name.partition(".")
        if package != "ksched":
            return None
        is_parent = old in _PARENTS
        if old in MOVED_MODULES:
            return ModuleSpec(name, self, is_package=is_parent)  # type: ignore[arg-type]
        spec = PathFinder.find_spec(name, path) if is_parent or old in MOVED_NAMES else None
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _ExistingModuleLoader(name, spec.loader.path)
        return spec

    def create_module(self, spec: ModuleSpec) -> None:
        """Use the default module object."""

    def exec_module(self, module: ModuleType) -> None:
        _forward_missing_names(module)

    def get_code(self, name: str) -> CodeType:
        """Return the successor's code, for ``python -m``."""
        spec: Any = find_spec(f"ksched.{MOVED_MODULES[name.removeprefix('ksched.')]}")
        code: CodeType = spec.loader.get_code(spec.name)
        return code


_PARENTS = {old.rpartition(".")[0] for old in MOVED_MODULES} - {""}


def install() -> None:
    """Register the importer, once."""
    if not any(isinstance(finder, _MovedModuleImporter) for finder in sys.meta_path):
        sys.meta_path.insert(0, _MovedModuleImporter())
