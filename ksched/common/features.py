"""The registry of optional features. The layers below :mod:`ksched.features` reach them only through it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType

NAMES = (
    "columns",
    "forecast",
    "workflows",
    "faults",
    "outages",
    "traffic",
    "round_trips",
    "autoscaling",
    "run_time",
    "usage",
    "right_sizing",
    "gangs",
    "topology",
    "job_policy",
    "preemption",
    "control_plane",
    "freed_nodes",
    "rules",
    "energy",
)
"""The features, in the order in which they attach to a cluster."""


def modules(part: str = "") -> list[ModuleType]:
    """Import the module ``part`` of every feature that has it; by default the package itself."""
    names = [f"ksched.features.{name}.{part}".rstrip(".") for name in NAMES]
    return [module for module in map(_imported, names) if module is not None]


@cache
def _imported(name: str) -> ModuleType | None:
    """Import a module; None if there is none of that name."""
    return None if find_spec(name) is None else import_module(name)


def advisers(names: Iterable[str] = NAMES) -> list[ModuleType]:
    """Import the reports of those among some features whose runs give advice."""
    packages = [import_module(f"ksched.features.{name}") for name in sorted(names)]
    return [import_module(f"{package.__name__}.report") for package in packages if hasattr(package, "GIVES_ADVICE")]


def holder(facts: Mapping[str, object]) -> ModuleType | None:
    """Import ``arrivals`` of the feature that held back jobs in the run with these facts; None if none did."""
    return next((import_module(module) for fact, module in _holders().items() if fact in facts), None)


@cache
def _holders() -> dict[str, str]:
    return {one.HOLDS_JOBS_IF: f"{one.__name__}.arrivals" for one in modules() if hasattr(one, "HOLDS_JOBS_IF")}
