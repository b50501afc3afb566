"""Freeze a release. Run from the root of its source tree: ``python -m tests.released.freeze FOLDER``.

``FOLDER`` must contain ``experiment.yaml`` and its trace. A subfolder with an ``experiment.yaml`` is a further sample.
"""

from __future__ import annotations

import inspect
import json
import pkgutil
import re
import shutil
import sys
from pathlib import Path

import ksched
import ksched.experiments
from docs.tools.public_names import by_module, manual, public_names, shipped_code
from tests.released.archives import pack_results
from tests.released.interface import interface
from tests.released.signatures import signatures
from tests.released.summary_columns import STUDIES, summary_columns


def freeze_interface(folder: Path) -> None:
    """Write the names, signatures and runnable modules of the release."""
    text, names = manual(Path()), public_names(Path())
    for module, name in names:
        __import__(module, fromlist=[name])
    # A member of a class is public if the manual or the shipped code mentions it, unless it says that it is not.
    code = "\n".join(shipped_code(Path()))
    mentioned = set(re.findall(r"[.`](\w+)", text + code))
    found = signatures(map(":".join, names))
    offered = {name: value for name, value in found.items() if _is_offered(name, mentioned)}
    exported = signatures(f"ksched.experiments:{name}" for name in ksched.experiments.__all__)
    files = {
        "interface.json": json.dumps(interface(), indent=1, sort_keys=True),
        "signatures.json": json.dumps(offered, indent=1, sort_keys=True),
        "experiments_signatures.json": json.dumps(exported, indent=1, sort_keys=True),
        "other_members.txt": "\n".join(sorted(found.keys() - offered.keys())),
        "summary_columns.json": json.dumps({study: summary_columns(study) for study in STUDIES}, indent=1),
        "imports.txt": "\n".join(f"{module}: {', '.join(group)}" for module, group in by_module(names)),
        "modules.txt": "\n".join(sorted(set(re.findall(r"python -m (ksched\.[\w.]+)", text)))),
    }
    for file, content in files.items():
        (folder / file).write_text(content + "\n")


def _is_offered(name: str, mentioned: set[str]) -> bool:
    owner, _, member = name.rpartition(".")
    if ":" not in owner:
        return True
    doc = inspect.getdoc(inspect.getattr_static(pkgutil.resolve_name(owner), member)) or ""
    return member in mentioned and not doc.endswith("; internal.")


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
    ksched.run_experiment(folder / "experiment.yaml", results, jobs=1, progress=False)
    ksched.compare(ksched.open_results(results)).per_run.to_csv(folder / "per_run.csv", index=False)
    for origin in results.rglob("origin.json"):
        origin.write_text(json.dumps({"experiment": "/moved/experiment.yaml", "data": None}) + "\n")


if __name__ == "__main__":
    freeze_interface(Path(sys.argv[1]))
    freeze_results(Path(sys.argv[1]))
