"""Complete a table of a run on the direct path, by repeating the run in the full model when the table is read."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pyarrow as pa

from ksched.common.foreign_code import NoConsent
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.specs import spec_of
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import simulate

_HINT = "to store its counts, run the experiment with `cluster: {full_model: true}`"


def completed(spec: RunSpec, name: str, stored: pa.Table) -> pa.Table:
    """Return a table as the full model writes it. Raise InputError unless it agrees with the ``stored`` columns."""
    cluster = {**spec.config["cluster"], "full_model": True}
    config = {**spec.config, "cluster": cluster}
    output = simulate(replace(spec, config=config, folder=None).recording("none"), lambda done, total: None)
    table: pa.Table = output.tables[name]
    filled = [column for column in stored.column_names if not stored[column].null_count]
    if not table.select(filled).equals(stored.select(filled)):
        raise InputError(
            f"the table {name!r} needs a replay, which differs from the run", where=spec.run_id, hint=_HINT
        )
    return table


def stored_spec(folder: Path, name: str, run_code: bool | None) -> RunSpec:
    """Rebuild the run in a folder, as ``explain`` does. Raise InputError if its inputs are gone or may not be run."""
    try:
        return spec_of(replace(find_run(folder), run_code=run_code))
    except InputError as error:
        problem = f"the table {name!r} needs a replay of the run, but {error.message}"
        hint = error.hint if isinstance(error, NoConsent) else _HINT
        raise InputError(problem, where=str(folder), hint=hint) from error
