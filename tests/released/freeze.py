"""Freeze a release. Run from the root of its source tree: ``python -m tests.released.freeze FOLDER``.

``FOLDER`` must contain ``experiment.yaml`` and its trace.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path

import ksched
from tests.released.interface import interface
from tests.released.signatures import signatures

_IMPORT = re.compile(r"^\s*from (ksched[\w.]*) import (\([^)]*\)|[\w, ]+)", re.MULTILINE)
_HEADING = re.compile(r"^#+ `(ksched[\w.]*)\.(\w+)`$", re.MULTILINE)
_CONTRACT_MODULES = (
    "framework",
    "framework.protocols",
    "framework.descheduling",
    "framework.pod_groups",
    "framework.queue_view",
    "tables",
    "tables.node_view",
    "tables.pod_columns",
)


def documented_names(text: str) -> Iterator[tuple[str, str]]:
    """Yield (module, name) for everything that the documentation imports or has a reference entry for."""
    yield from _HEADING.findall(text)
    for module, names in _IMPORT.findall(text):
        yield from ((module, name) for name in re.findall(r"\w+", re.sub(r" as \w+", "", names)))
    contract = Path("docs/reference/plugin-contract.md").read_text()
    modules = [__import__(f"ksched.{module}", fromlist=["*"]) for module in _CONTRACT_MODULES]
    for name in re.findall(r"^### `(\w+)`$", contract, re.MULTILINE):
        yield next(module.__name__ for module in modules if hasattr(module, name)), name


def freeze_interface(folder: Path) -> None:
    """Write the names, signatures and runnable modules of the release."""
    patterns = ("README.md", "docs/**/*.md", "experiments/**/*.md", "experiments/**/*.py")
    text = "\n".join(path.read_text() for pattern in patterns for path in Path().glob(pattern))
    names = sorted(set(documented_names(text)))
    for module, name in names:
        __import__(module, fromlist=[name])
    imports = [f"{module}: {', '.join(n for _, n in group)}" for module, group in groupby(names, lambda n: n[0])]
    files = {
        "interface.json": json.dumps(interface(), indent=1, sort_keys=True),
        "signatures.json": json.dumps(signatures(map(":".join, names)), indent=1, sort_keys=True),
        "imports.txt": "\n".join(imports),
        "modules.txt": "\n".join(sorted(set(re.findall(r"python -m (ksched\.[\w.]+)", text)))),
    }
    for file, content in files.items():
        (folder / file).write_text(content + "\n")


def freeze_results(folder: Path) -> None:
    """Run the experiment, and keep its results and metric values without paths of this machine."""
    results = folder / "results"
    ksched.run_experiment(folder / "experiment.yaml", results, jobs=1, progress=False)
    ksched.compare(ksched.open_results(results)).per_run.to_csv(folder / "per_run.csv", index=False)
    (results / "origin.json").write_text(json.dumps({"experiment": "/moved/experiment.yaml", "data": None}) + "\n")


if __name__ == "__main__":
    freeze_interface(Path(sys.argv[1]))
    freeze_results(Path(sys.argv[1]))
