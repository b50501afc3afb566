"""Make the tables that a run did not store, by simulating it again when they are read."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pyarrow as pa

from ksched.common.foreign_code import NoConsent
from ksched.common.result_directory.layout import DECISION_TABLES
from ksched.errors import InputError
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.specs import spec_of
from ksched.framework.configure.import_state import interpreter_lock
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import simulate

_FULL_MODEL_HINT = "to store its counts, run the experiment with `cluster: {full_model: true}`"
_DECISIONS_HINT = "to store it, run the experiment with `replay: {decisions: counted}`"
_SCHEDULE = ["pod", "node", "t_scheduled_us"]


def completed(spec: RunSpec, name: str, stored: pa.Table) -> pa.Table:
    """Return a table as the full model writes it. Raise InputError unless it agrees with the ``stored`` columns."""
    cluster = {**spec.config["cluster"], "full_model": True}
    config = {**spec.config, "cluster": cluster}
    table = _tables_of(replace(spec, config=config).recording("none"))[name]
    filled = [column for column in stored.column_names if not stored[column].null_count]
    if not table.select(filled).equals(stored.select(filled)):
        raise _not_reproduced(name, spec)
    return table


def decision_tables(spec: RunSpec, name: str, stored_pods: pa.Table) -> dict[str, pa.Table]:
    """Return ``name`` and the other table of decisions. Raise InputError unless the stored schedule is reproduced."""
    tables = _tables_of(spec.recording("counted"))
    schedule = stored_pods.select(_SCHEDULE)
    if not tables["pods"].select(_SCHEDULE).cast(schedule.schema).equals(schedule):
        raise _not_reproduced(name, spec)
    return {table: tables[table] for table in DECISION_TABLES}


def _tables_of(spec: RunSpec) -> Mapping[str, pa.Table]:
    with interpreter_lock():
        return simulate(replace(spec, folder=None), lambda done, total: None).tables


def _not_reproduced(name: str, spec: RunSpec) -> InputError:
    problem = f"the table {name!r} needs a replay, which differs from the run"
    return InputError(problem, where=spec.run_id, hint=_hint(name))


def _hint(name: str) -> str:
    return _DECISIONS_HINT if name in DECISION_TABLES else _FULL_MODEL_HINT


def stored_spec(folder: Path, name: str, run_code: bool | None) -> RunSpec:
    """Rebuild the run in a folder, as ``explain`` does. Raise InputError if its inputs are gone or may not be run."""
    try:
        return spec_of(replace(find_run(folder), run_code=run_code))
    except InputError as error:
        problem = f"the table {name!r} needs a replay of the run, but {error.message}"
        hint = error.hint if isinstance(error, NoConsent) else _hint(name)
        raise InputError(problem, where=str(folder), hint=hint) from error
