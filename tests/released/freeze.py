"""Freeze a release. Run from the root of its source tree: ``python -m tests.released.freeze FOLDER``.

``FOLDER`` must contain ``experiment.yaml`` and its trace. A subfolder with an ``experiment.yaml`` is a further sample.
"""

from __future__ import annotations

import inspect
import json
import shutil
import sys
from pathlib import Path

import ksched
from docs.tools.public_names import by_module, listed, public_members, runnable_modules, value_of
from tests.released.archives import pack_results
from tests.released.interface import interface
from tests.released.signatures import signature
from tests.released.summary_columns import STUDIES, summary_columns


def public_signatures() -> dict[str, str | None]:
    """Map each current name and member in ``docs/tools/public_api.toml`` to its signature."""
    found = {}
    for name in listed():
        value = value_of(name)
        path = ":".join(name)
        found[path] = signature(value)
        if inspect.isclass(value):
            # An attribute that only instances have cannot be looked up on the class.
            members = [member for member in public_members(value) if hasattr(value, member)]
            found |= {f"{path}.{member}": signature(getattr(value, member)) for member in members}
    return found


def freeze_interface(folder: Path) -> None:
    """Write the names, signatures and runnable modules of the release."""
    files = {
        "interface.json": json.dumps(interface(), indent=1, sort_keys=True),
        "signatures.json": json.dumps(public_signatures(), indent=1, sort_keys=True),
        "summary_columns.json": json.dumps({study: summary_columns(study) for study in STUDIES}, indent=1),
        "imports.txt": "\n".join(f"{module}: {', '.join(group)}" for module, group in by_module(listed())),
        "modules.txt": "\n".join(sorted(runnable_modules())),
    }
    for file, content in files.items():
        (folder / file).write_text(content + "\n")


def freeze_results(folder: Path) -> None:
    """Run all samples of the release, and store their results as one archive."""
    further = [path.parent for path in folder.glob("*/experiment.yaml") if path.parent.name != "results"]
    for sample in (folder, *further):
        _run_sample(sample)
    pack_results(folder)


def _run_sample(folder: Path) -> None:
    """Run the experiment, and keep its results and metric values without paths of this machine."""
    results = folder / "results"
    shutil.rmtree(results, ignore_errors=True)
    ksched.run_experiment(folder / "experiment.yaml", results, jobs=1, progress=False).raise_failures()
    ksched.compare(ksched.open_results(results)).per_run.to_csv(folder / "per_run.csv", index=False)
    for origin in results.rglob("origin.json"):
        origin.write_text(json.dumps({"experiment": "/moved/experiment.yaml", "data": None}) + "\n")


if __name__ == "__main__":
    freeze_interface(Path(sys.argv[1]))
    freeze_results(Path(sys.argv[1]))
