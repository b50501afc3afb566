"""Cache the report of a result directory.

``report/made-from.json`` holds the terminal output and a hash of the inputs' contents, never their timestamps. A report
with user metrics is never cached, because their code may read anything.
"""

from __future__ import annotations

import hashlib
import importlib.metadata
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.cache_files import cached_text, code_digest
from ksched.common.entry_points import installed
from ksched.common.result_directory.layout import POLICIES_FILE, read_json
from ksched.report.metrics.registry import ENTRY_POINT_GROUP

FILE = "made-from.json"
_OF_RESULTS = ("experiment.yaml", "plan.json", "until.json", "divergence.json", POLICIES_FILE)


class Printed(NamedTuple):
    """The command's coloured output and its width. The text is empty if it cannot be reused."""

    text: str
    width: int
    has_all_details: bool = True
    """Whether the report that goes with it shows every workload in detail."""


def store_summary(directory: Path, printed: Printed) -> None:
    """Record the inputs of a report that was just written with default options."""
    note = {"of": _digest(directory), "width": printed.width, "printed": printed.text}
    note["has_all_details"] = printed.has_all_details
    (directory / "report" / FILE).write_text(json.dumps(note, indent=1) + "\n", encoding="utf-8")


def load_summary(directory: Path) -> Printed | None:
    """Return the cached report's terminal output, or None if the report is stale."""
    note = read_json(directory / "report" / FILE)
    page = directory / "report" / "index.html"
    if not note or not page.is_file() or note.get("of") != _digest(directory):
        return None
    return Printed(str(note["printed"]), int(note["width"]), bool(note["has_all_details"]))


def is_cacheable(experiment: Mapping[str, Any]) -> bool:
    """Test whether the report of an experiment depends on nothing but its results and ksched."""
    has_own_metrics = experiment.get("metrics") or any(":" in str(name) for name in experiment.get("primary") or ())
    return not has_own_metrics and not installed(ENTRY_POINT_GROUP)


def _digest(directory: Path) -> str:
    """Hash the results, ksched's code and the versions of its libraries."""
    found = hashlib.sha256(code_digest().encode())
    runs = sorted((directory / "runs").glob("*/run.json"))
    for path in (*(directory / name for name in _OF_RESULTS), *runs):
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
