"""Make the tables that a run did not store, by simulating it again when they are read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pyarrow as pa

from ksched._version import __version__
from ksched.common.foreign_code import NoConsent
from ksched.common.result_directory.layout import DECISION_TABLES
from ksched.errors import InputError, NoReplay
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.same_run import has_same_schedule
from ksched.experiments.inspection.specs import spec_of
from ksched.framework.configure.import_state import interpreter_lock
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import simulate

_FULL_MODEL_HINT = "to store its counts, run the experiment with `cluster: {full_model: true}`"
_DECISIONS_HINT = "to store it, run the experiment with `replay: {decisions: counted}`"


@contextmanager
def needing_replay(name: str, where: str, version: str) -> Iterator[None]:
    """Turn whatever prevents the replay for a table into NoReplay. ``version`` is the release that made the run."""
    try:
        yield
    except InputError as error:
        problem = f"the table {name!r} needs a replay of the run, but {error.message}"
        hint = _DECISIONS_HINT if name in DECISION_TABLES else _FULL_MODEL_HINT
        if isinstance(error, NoConsent):
            hint = str(error.hint)
        elif version != __version__:
            problem += f" (ksched {version} made the run)"
            hint = f"read it with ksched {version}; or, {hint}"
        raise NoReplay(problem, where=where, hint=hint) from error


def stored_spec(folder: Path, run_code: bool | None) -> RunSpec:
    """Rebuild the run in a folder, as ``explain`` does."""
    return spec_of(replace(find_run(folder), run_code=run_code))


def completed(spec: RunSpec, name: str, stored: pa.Table, stored_pods: pa.Table) -> pa.Table:
    """Return a table as the full model writes it. Raise InputError unless it agrees with the ``stored`` columns."""
    cluster = {**spec.config["cluster"], "full_model": True}
    config = {**spec.config, "cluster": cluster}
    table = _replayed(replace(spec, config=config).recording("none"), stored_pods)[name]
    filled = [column for column in stored.column_names if not stored[column].null_count]
    if not table.select(filled).equals(stored.select(filled)):
        raise InputError("the replay's table differs from the stored columns")
    return table


def decision_tables(spec: RunSpec, stored_pods: pa.Table) -> dict[str, pa.Table]:
    """Return the tables of decisions and events."""
    tables = _replayed(spec.recording("counted"), stored_pods)
    return {table: tables[table] for table in DECISION_TABLES}


def _replayed(spec: RunSpec, stored_pods: pa.Table) -> Mapping[str, pa.Table]:
    """Simulate a run again. Raise InputError unless that reproduces the stored schedule."""
    with interpreter_lock():
        tables = simulate(replace(spec, folder=None), lambda done, total: None).tables
    if not has_same_schedule(stored_pods, tables["pods"]):
        raise InputError("the replay's schedule differs from the stored one")
    return tables
