"""Whether the report in a result directory is still that of its results, so that it need not be drawn again.

``report/made-from.json`` has a hash of everything the report was made from, and what the command printed. What is in
files decides, never their times. With metrics of one's own it is always drawn again: their code may read anything.
"""

from __future__ import annotations

import hashlib
import importlib.metadata
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ksched import accounting, features
from ksched.report.metrics.registry import ENTRY_POINT_GROUP
from ksched.result_directory.layout import POLICIES_FILE, read_json

FILE = "made-from.json"
_OF_RESULTS = ("experiment.yaml", "plan.json", "until.json", "divergence.json", POLICIES_FILE)
_DRAWN_WITH = ("altair", "vl-convert-python", "pandas", "scipy")


class Printed(NamedTuple):
    """What the command printed: text with its colours, and how wide it was."""

    text: str
    width: int


def keep(directory: Path, printed: Printed) -> None:
    """Note what the report just written was made from, with all options at their defaults."""
    note = {"of": _digest(directory), "width": printed.width, "printed": printed.text}
    (directory / "report" / FILE).write_text(json.dumps(note, indent=1) + "\n", encoding="utf-8")


def kept(directory: Path) -> Printed | None:
    """What was printed with the report that is there; None if it has to be drawn again."""
    note = read_json(directory / "report" / FILE)
    page = directory / "report" / "index.html"
    if not note or not page.is_file() or note.get("of") != _digest(directory):
        return None
    return Printed(str(note["printed"]), int(note["width"]))


def may_be_kept(experiment: Mapping[str, Any]) -> bool:
    """Whether the report of an experiment depends on nothing but its results and ksched."""
    return not experiment.get("metrics") and not importlib.metadata.entry_points(group=ENTRY_POINT_GROUP)


def _digest(directory: Path) -> str:
    """Over the results, the code that draws them, and the libraries it draws with."""
    found = hashlib.sha256()
    runs = sorted((directory / "runs").glob("*/run.json"))
    code = sorted(path for path in Path(__file__).parent.rglob("*") if path.suffix in (".py", ".j2", ".css", ".js"))
    code += sorted(Path(accounting.__file__).parent.glob("*.py"))
    code += [Path(module.__path__[0], "report.py") for module in features.modules()]
    for path in (*(directory / name for name in _OF_RESULTS), *runs, *code):
        content = path.read_bytes() if path.is_file() else b""
        found.update(f"{path.parent.name}/{path.name} {len(content)}\n".encode() + content)
    found.update(" ".join(importlib.metadata.version(name) for name in _DRAWN_WITH).encode())
    return found.hexdigest()
