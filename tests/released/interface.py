"""Collect the names that users can write (commands, routes, keys, columns, Python) as plain data."""

from __future__ import annotations

import dataclasses
import importlib
import inspect
from importlib.metadata import entry_points
from typing import Any, get_args
from unittest.mock import Mock

import typer
from pydantic import BaseModel

import ksched
from ksched import report
from ksched.cli.app import app
from ksched.experiments.file import ExperimentKeys
from ksched.framework import protocols
from ksched.framework.configure.configuration import ConfigurationSpec
from ksched.framework.configure.registry import find, registered
from ksched.live.extender import application
from ksched.play.file import PlayKeys, StepKeys
from ksched.report import statistics
from ksched.report.data.table_schema import LISTING, RECORDED, REPORT, RUNS, TIMING
from ksched.report.metrics.registry import all_metrics
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.policies import PolicyFragment
from ksched.runs.replay_options import ReplayOptions
from ksched.serve.discovery import built_in
from ksched.traces import schema
from ksched.traces.edit import TraceEdits
from ksched.traces.generator_config import GeneratorConfig
from ksched.traces.table_reader.usual_columns import usual_names
from ksched.traces.table_reader.vocabulary import JOB_COLUMNS, NODE_COLUMNS

FILES = {
    "experiment": ExperimentKeys,
    "policy": PolicyFragment,
    "replay": ReplayOptions,
    "cluster": ClusterOptions,
    "scheduler configuration": ConfigurationSpec,
    "trace manifest": schema.Manifest,
    "trace generator": GeneratorConfig,
    "trace edits": TraceEdits,
    "play": PlayKeys,
    "play step": StepKeys,
}


def interface() -> dict[str, dict[str, list[str]]]:
    """Area -> thing -> the names it has."""
    tables = [*RECORDED.values(), *REPORT.values(), RUNS, LISTING, TIMING]
    return {
        "commands": dict(_commands(typer.main.get_command(app), "ksched")),
        "python": {name: _parameters(find_name(name)) for name in _python_names()},
        "extension points": {"points": sorted(protocols.POINTS)},
        "plugins": {name: sorted(_keys(getattr(find(name).cls, "Args", None))) for name in registered()},
        "metrics": {"names": sorted(all_metrics())},
        "files": {name: sorted(_keys(model)) for name, model in FILES.items()},
        "traces": {name: sorted(c.name for c in table.columns) for name, table in schema.TABLES.items()},
        "results": {table.name: sorted(c.name for c in table.columns) for table in tables},
        "job tables": {"jobs": sorted(usual_names(JOB_COLUMNS)), "nodes": sorted(usual_names(NODE_COLUMNS))},
        "entry points": {
            group: sorted(entry_points(group=f"ksched.{group}").names) for group in ("traces", "strategies")
        },
        "routes": _routes(),
    }


def _routes() -> dict[str, list[str]]:
    """List the verbs and subresources of each resource of ``ksched serve``, and the methods of the extender's paths."""
    served = {f"{each.api_version}/{each.plural}": sorted([*each.verbs, *each.subresources]) for each in built_in()}
    return served | {route.path: sorted(route.methods) for route in application(Mock()).routes}


def _python_names() -> list[str]:
    contract = [
        name for name, value in vars(protocols).items() if getattr(value, "__module__", "") == protocols.__name__
    ]
    return [
        *(f"ksched.{name}" for name in ksched.__all__),
        *(f"ksched.framework.{name}" for name in ("Cycle", "Status")),
        *(f"ksched.framework.protocols.{name}" for name in contract if name[0].isupper()),
        *(f"ksched.tables.{name}" for name in ("NodeView", "PodView")),
        *(f"ksched.report.{name}" for name in report.__all__),
        *(f"ksched.report.statistics.{name}" for name in statistics.__all__),
    ]


def find_name(path: str) -> Any:
    """What stands at a dotted path."""
    module, _, name = path.rpartition(".")
    return getattr(importlib.import_module(module), name)


def _commands(command: Any, path: str) -> Any:
    names = [name for parameter in command.params for name in (*parameter.opts, *parameter.secondary_opts)]
    yield path, sorted(names)
    for name, inner in getattr(command, "commands", {}).items():
        yield from _commands(inner, f"{path} {name}")


def _parameters(value: Any) -> list[str]:
    """Arguments of a function or class, and the public members of a class."""
    if not callable(value):
        return []
    members = [name for name in dir(value) if not name.startswith("_")] if inspect.isclass(value) else []
    return [*inspect.signature(value).parameters, *members]


def _keys(model: type[BaseModel] | None, path: str = "", within: tuple[type, ...] = ()) -> set[str]:
    """Dotted paths of all keys of a model and of the models in it."""
    found: set[str] = set()
    if model is None or model in within:
        return found
    if dataclasses.is_dataclass(model):
        return {path + field.name for field in dataclasses.fields(model)}
    for name, field in model.model_fields.items():
        key = f"{path}{field.alias or name}"
        found.add(key)
        for inner in _models(field.annotation):
            found |= _keys(inner, f"{key}.", (*within, model))
    return found


def _models(annotation: Any) -> Any:
    if isinstance(annotation, type) and (issubclass(annotation, BaseModel) or dataclasses.is_dataclass(annotation)):
        yield annotation
    for argument in get_args(annotation):
        yield from _models(argument)
