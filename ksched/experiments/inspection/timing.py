"""Wall-clock time per plugin in recorded runs."""

from __future__ import annotations

from pathlib import Path

import pandas as pd

from ksched.common.result_directory.axes import axis_columns
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import cells_of, open_directory

BY = ["profile", "plugin", "point"]
_SUMS = ["calls", "seconds", "rows", "rows_needed", "rows_computed"]


def timing(results: Path | str) -> pd.DataFrame:
    """Read the plugin timings recorded by ``ksched run --profile-plugins``.

    Args:
        results: A result directory, or the folder of one run.

    Returns:
        One row per run, plugin and extension point, with the run's axes, ``run_id``, ``profile``, ``plugin``,
        ``point``, ``calls``, wall-clock ``seconds`` (excluding nested plugins) and node ``rows`` evaluated. Node-local
        Filter and Score plugins also have ``rows_needed``, ``rows_computed`` and the cache hit rate ``reused``.

    Raises:
        InputError: No run was profiled.

    Examples:
        >>> "BestFit" in set(ksched.timing("results/example")["plugin"])
        True
    """
    directory, only = open_directory(Path(results))
    frames = []
    seen = set()
    for cell in cells_of(directory):
        rows = directory.timing(cell.run_id).get("plugins")
        if not rows or cell.run_id in seen or only not in (None, cell.run_id):
            continue
        seen.add(cell.run_id)
        frame = pd.DataFrame(rows)
        names = axis_columns(cell.axes, [*frame.columns, "run_id"])
        labels = {names[axis]: value for axis, value in cell.axes.items()} | {"run_id": cell.run_id}
        for position, (name, value) in enumerate(labels.items()):
            frame.insert(position, name, value)
        frames.append(frame)
    if not frames:
        raise InputError(
            "these runs have no plugin timings",
            where=str(directory.root),
            hint="ksched run EXPERIMENT -o A_NEW_DIR --profile-plugins; finished runs are kept, not timed",
        )
    return pd.concat(frames, ignore_index=True)


def per_plugin(times: pd.DataFrame) -> pd.DataFrame:
    """Sum a table of :func:`timing` over runs, slowest first."""
    table = times.groupby(BY, as_index=False, sort=True)[_SUMS].sum()
    reused = 1 - table["rows_computed"] / table["rows_needed"].where(table["rows_needed"] > 0)
    table["reused"] = reused.clip(lower=0)
    return table.sort_values("seconds", ascending=False, kind="stable", ignore_index=True)
