"""Account for the inputs of a comparison: the columns that had no effect, and the defaults that it relied on."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from ksched.common.power import DEFAULT_POWER
from ksched.common.readings import ColumnReading, Reading, TableKind, stored_readings
from ksched.common.signals import CARBON, PRICE
from ksched.question import BY_CARBON, BY_PRICE
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.metric_columns import columns_of_metrics, metrics_with_user_code
from ksched.report.analysis.power_model import PowerModel
from ksched.report.data.power import energy_options
from ksched.report.metrics.energy import ENERGY

_METRICS_OF_SIGNALS = {CARBON: BY_CARBON.metrics, PRICE: BY_PRICE.metrics}
_USUAL_UNITS = ("s", "cores")
"""A bare number nearly always has these, so only the import's table marks them."""
_PUNCTUATION = str.maketrans(dict.fromkeys("=!<>()[],'\"", " "))
"""What separates the names in a selector or a filter."""


class UnusedColumn(NamedTuple):
    """A column that had no effect, and the first file that has it."""

    header: str
    file: str


class AssumedUnit(NamedTuple):
    """The unit that was assumed for a meaning in one kind of table."""

    table: TableKind
    meaning: str
    unit: str


@dataclass(frozen=True)
class InputAccount:
    """What the user supplied in vain, and what ksched supplied instead.

    Attributes:
        unused: The own columns that vary and that nothing read, and those whose meaning could not take effect.
        power_readers: The policies that read the default power curve of some node.
        default_power: Whether a metric of the summary table rests on that curve.
        units: The assumed units that a policy or such a metric relied on.
    """

    unused: tuple[UnusedColumn, ...] = ()
    power_readers: tuple[str, ...] = ()
    default_power: bool = False
    units: tuple[AssumedUnit, ...] = ()


def account_for_inputs(comparison: Comparison, metrics: Collection[str], power: PowerModel | None) -> InputAccount:
    """Account for the inputs of a comparison whose summary table has some ``metrics``."""
    readings = stored_readings(comparison.results.plan)
    has_energy_row = any(metric.name in metrics for metric in ENERGY)
    return InputAccount(
        unused=_unused(comparison, readings),
        power_readers=_readers(comparison, DEFAULT_POWER),
        default_power=has_energy_row and power is not None and power.default_nodes > 0,
        units=tuple(dict.fromkeys(_assumed_units(comparison, readings, metrics))),
    )


def _unused(comparison: Comparison, readings: Sequence[Reading]) -> tuple[UnusedColumn, ...]:
    runs = comparison.results.finished
    # Nothing records what an external scheduler reads, or what a run that failed would have read.
    if not runs or comparison.results.failed or any("inputs_used" not in run.facts for run in runs):
        return ()
    used = {(table, name) for run in runs for table, names in run.facts["inputs_used"].items() for name in names}
    named = set(_names_in(runs[0].experiment))

    candidates: dict[tuple[TableKind, str], UnusedColumn] = {}
    for reading in readings:
        for column in reading.columns:
            if not (column.varies or column.is_idle) or (column.meaning and not column.is_idle):
                continue
            if (column.table, column.signal or column.header) in used:
                continue
            if column.table == "nodes" and column.header in named:
                continue
            # A user's metric gets all signals in one table.
            if column.signal and metrics_with_user_code(comparison):
                continue
            candidates.setdefault((column.table, column.header), UnusedColumn(column.header, reading.name))

    of_metrics = columns_of_metrics(comparison, [header for table, header in candidates if table in ("jobs", "nodes")])
    return tuple(column for column in candidates.values() if column.header not in of_metrics)


def _names_in(option: Any, key: str = "") -> Iterator[str]:
    """Yield the words by which an experiment may name a node label, as it does to select the nodes of a fault."""
    if isinstance(option, str):
        yield from option.translate(_PUNCTUATION).split()
    elif isinstance(option, Mapping):
        if "label" in key.casefold() or "selector" in key.casefold():
            yield from option
        for name, value in option.items():
            yield from _names_in(value, str(name))
    elif isinstance(option, list | tuple):
        for value in option:
            yield from _names_in(value, key)


def _readers(comparison: Comparison, name: str) -> tuple[str, ...]:
    """List the policies that read an input on some workload."""
    readers = []
    for policy in comparison.policies:
        runs = [run for by_policy in comparison.runs.values() for run in by_policy.get(policy, ())]
        if any(name in run.facts.get("inputs_read", ()) for run in runs):
            readers.append(policy)
    return tuple(readers)


def _assumed_units(
    comparison: Comparison, readings: Sequence[Reading], metrics: Collection[str]
) -> Iterator[AssumedUnit]:
    columns = [column for reading in readings for column in reading.columns]
    of_signal_tables = {column.signal for column in columns if column.table == "signals"}
    for column in columns:
        if not column.is_unit_assumed or column.is_idle or column.unit in _USUAL_UNITS:
            continue
        if not column.signal:  # every replay rests on the times, requests and sizes
            yield AssumedUnit(column.table, column.meaning, column.unit)
            continue
        is_replaced = column.table == "nodes" and column.signal in of_signal_tables
        if not is_replaced and _relies_on_signal(comparison, column, metrics):
            yield AssumedUnit("signals", column.signal, column.unit)


def _relies_on_signal(comparison: Comparison, column: ColumnReading, metrics: Collection[str]) -> bool:
    if _readers(comparison, f"signal {column.signal}"):
        return True
    if not any(metric in metrics for metric in _METRICS_OF_SIGNALS[column.signal]):
        return False
    # For the metrics, an option of `energy` replaces the signal.
    options = energy_options(comparison.tables(comparison.results.finished[0]))
    return options is None or getattr(options, column.signal) is None
