"""Files that ``ksched run`` writes beside the results where the experiment file asks for them (``exports: [...]``)."""

from __future__ import annotations

import importlib
from collections.abc import Mapping
from pathlib import Path

from ksched.common.files import replacing

EXPORTS = {"load-curves": "ksched.report.export.load_curves"}
"""Name -> module with ``export(results)``, which returns file name -> content."""


def write_exports(directory: Path | str) -> list[Path]:
    """Write the experiment's configured exports from its finished runs; return the files.

    Each file is written atomically and replaces an older one. InputError when the runs lack the required data.
    """
    from ksched.report.data.opening import open_results

    results = open_results(directory)
    written = []
    for name in results.experiment.get("exports") or ():
        files: Mapping[str, bytes] = importlib.import_module(EXPORTS[name]).export(results)
        for file, content in files.items():
            written.append(Path(directory) / file)
            with replacing(written[-1], "cannot write this file") as fresh:
                fresh.write_bytes(content)
    return written
