"""Compare the direct path with the full model, which is its specification."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import zip_longest
from pathlib import Path

import pyarrow as pa

from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.runs.run_spec import RunOutput, RunSpec
from ksched.runs.simulation import simulate


def compare_paths(experiment: Path) -> Iterator[str]:
    """Run an experiment on both paths and describe the differences."""
    for spec in make_plan(load_experiment(experiment)).selected:
        output = run(spec)
        if output.path == "direct":
            yield from differences(spec, output)
        else:
            yield f"the direct path was not taken: {output.path_reason}"


def run(spec: RunSpec, **cluster: object) -> RunOutput:
    """Simulate a run in memory, with further cluster options."""
    config = spec.config | {"cluster": spec.config["cluster"] | cluster}
    return simulate(replace(spec, config=config), lambda done, total: None)


def differences(spec: RunSpec, direct: RunOutput) -> Iterator[str]:
    """Repeat a run in the full model, and describe the first difference in each table and fact.

    A run without decisions takes the most shortcuts, so it is compared with one that has no cache either.
    """
    is_plain = spec.config["replay"].get("decisions") == "none"
    scheduler = spec.config["cluster"]["scheduler"] | ({"algorithm": "plain"} if is_plain else {})
    full = run(spec, full_model=True, scheduler=scheduler)
    assert full.path == "full"
    for name in dict.fromkeys([*direct.tables, *full.tables]):
        ours, theirs = direct.tables.get(name), full.tables.get(name)
        if name in direct.disclosures.get("deferred_tables", ()):
            filled = [column for column in ours.column_names if not ours[column].null_count]
            ours = ours.select(filled)
            theirs = theirs.select(filled)
        if ours is None or theirs is None or ours.schema != theirs.schema:
            yield f"table {name} is missing on one path or has other columns"
        elif not ours.equals(theirs):
            yield f"table {name}: {_first_difference(ours, theirs)}"
    for fact in ("t_end_us", "notes", "warnings"):
        if getattr(direct, fact) != getattr(full, fact):
            yield f"{fact} is {getattr(direct, fact)} on the direct path, {getattr(full, fact)} in the full model"


def _first_difference(direct: pa.Table, full: pa.Table) -> str:
    for number, (ours, theirs) in enumerate(zip_longest(direct.to_pylist(), full.to_pylist(), fillvalue={})):
        if ours != theirs:
            pairs = {key: (ours.get(key), theirs.get(key)) for key in ours | theirs if ours.get(key) != theirs.get(key)}
            return f"row {number} ({ours.get('pod', '')}) differs, as (direct, full): {pairs}"
    return "the dictionaries of a column differ"
