"""Cache the report of a result directory.

``summary.cache`` holds the terminal output and a hash of the inputs' contents, never their timestamps. A report
with user metrics is never cached, because their code may read anything.
"""

from __future__ import annotations

import hashlib
import importlib.metadata
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.cache_files import cached_text, code_digest, read_cached, write_cached_among_files
from ksched.common.entry_points import installed
from ksched.common.files import read_json
from ksched.common.result_directory.layout import PANEL_RUNS, POLICIES_FILE
from ksched.report.metrics.registry import ENTRY_POINT_GROUP
from ksched.report.own_report import own_report

FILE = "summary.cache"
_OF_RESULTS = ("experiment.yaml", "plan.json", "until.json", "divergence.json", POLICIES_FILE)


class Printed(NamedTuple):
    """The command's coloured output and its width. The text is empty if it cannot be reused."""

    text: str
    width: int
    has_all_details: bool = True
    """Whether the report that goes with it shows every workload in detail."""


def store_summary(directory: Path, printed: Printed) -> None:
    """Record the inputs of a report that was just written with default options."""
    write_cached_among_files(directory / FILE, _digest(directory), json.dumps(printed).encode())


def load_summary(directory: Path) -> Printed | None:
    """Return the cached report's terminal output, or None if the report is stale."""
    content = read_cached(directory / FILE, _digest(directory))
    if content is None or not own_report(directory / "report").is_intact():
        return None
    return Printed(*json.loads(content))


def is_cacheable(experiment: Mapping[str, Any]) -> bool:
    """Test whether the report of an experiment depends on nothing but its results and ksched."""
    names = (name for key in ("primary", "limits", "risk_limits") for name in experiment.get(key) or ())
    has_own_metrics = experiment.get("metrics") or any(":" in str(name) for name in names)
    return not has_own_metrics and not installed(ENTRY_POINT_GROUP)


def _digest(directory: Path) -> str:
    """Hash the results, the report, ksched's code and the versions of its libraries."""
    found = hashlib.sha256(code_digest().encode())
    # The report has the panel's values from the plan, and each command may label these runs differently.
    plan = read_json(directory / "plan.json")
    of_panel = {run["run_id"] for run in plan.get(PANEL_RUNS, ())} - {run["run_id"] for run in plan.get("runs", ())}
    runs = sorted(path for path in (directory / "runs").glob("*/run.json") if path.parent.name not in of_panel)
    report = own_report(directory / "report")
    for path in (*(directory / name for name in _OF_RESULTS), *runs, report.list_file):
        content = path.read_bytes() if path.is_file() else b""
        found.update(f"{path.parent.name}/{path.name} {len(content)}\n".encode() + content)
    found.update(importlib.metadata.version("vl-convert-python").encode())
    return found.hexdigest()


def chart_library() -> str:
    """Return Vega, Vega-Lite and Vega-Embed as one script. It is cached because bundling takes seconds."""

    def bundle() -> str:
        import vl_convert

        return vl_convert.javascript_bundle()  # type: ignore[call-arg]  # its stub has no default

    return cached_text("vega.txt", importlib.metadata.version("vl-convert-python"), bundle)
