"""Import tables of signals: find the series in each, match them to nodes, and put them on one clock.

A table has a time, and either a column that names a place (long form), a column for each place (wide form), or values
for all nodes. A place is a node, or a value of one of the nodes' columns, such as a zone.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ksched.common.csv_files import column_key
from ksched.common.nouns import count, first_of
from ksched.common.readings import FIRST_ROWS, ColumnReading, Reading
from ksched.common.signals import BY_NODE, CARBON, ENDLESS_US, PRICE, SPEED, Series, Signal
from ksched.common.warning_record import Rank, WarningRecord, inference
from ksched.errors import InputError
from ksched.traces.jobs.first_rows import table_reading
from ksched.traces.rows import Array, TableRows
from ksched.traces.schema import SourceFile
from ksched.traces.signals import headers
from ksched.traces.signals.headers import Quantity
from ksched.traces.signals.places import (
    NodeValues,
    grid_in_name,
    is_other_grid,
    normalized,
    spellings,
    zone_columns,
    zone_in_name,
)
from ksched.traces.signals.samples import Coded, Samples, read_samples
from ksched.traces.signals.units import currencies_of
from ksched.traces.table_reader.cells import Clock, may_be_repeated
from ksched.traces.table_reader.table_files import Table
from ksched.units import US_PER_HOUR

_MAX_PRICE_PER_KWH = 5
"""A median price above this is taken to be per MWh, unless its header says otherwise."""
_MIN_GRAMS_PER_KWH = 2
_MAX_UNSTATED_SPEED = 4
"""A node rarely gets faster than this, so a higher speed needs a header that calls it a factor."""
_MAX_GAP_STEPS = 4
_MAX_NAMED = 5
_MAX_USUAL_SPEED = 2
"""Nor do all nodes together usually run faster than this."""
_OTHER_SPEED = re.compile(r"(?<![a-z])(wind|gust|weather|direction|turbine|vehicle|download|upload)s?(?![a-z])")
"""In the file's name or another header, these show that ``speed`` is not that of nodes."""
_UNIT_NAMES = {
    (CARBON, 1): "g/kWh", (CARBON, 1000): "kg/kWh", (CARBON, 0.45359237): "lb/MWh",
    (PRICE, 1): "per kWh", (PRICE, 0.01): "ct/kWh", (PRICE, 0.001): "per MWh",
    (SPEED, 1): "", (SPEED, 0.01): "%",
}  # fmt: skip
"""By signal and factor."""
_NEVER_NEGATIVE = {CARBON: "a carbon intensity", SPEED: "a speed"}


class ReadSignals(NamedTuple):
    """Signals, with the notes and records on how they were read. ``is_dated`` ones are on Unix time."""

    signals: dict[str, Signal]
    is_dated: bool
    notes: list[WarningRecord]
    sources: tuple[SourceFile, ...]
    readings: tuple[Reading, ...]


@dataclass(frozen=True)
class _Part:
    """What one column of a table says about one place.

    Attributes:
        quantity: The signal, and the unit that the table states.
        column: The column of the nodes that has ``key``. None if none has it, and empty if the values name no place.
        rows: The rows of the table that belong to the place.
    """

    samples: Samples
    header: str
    quantity: Quantity
    factor: float
    column: str | None
    key: str
    rows: Array = field(repr=False)


def import_signals(
    given: Table | Sequence[Table], nodes: NodeValues | None, clock: Clock, decimal: str | None
) -> ReadSignals:
    """Read tables of signals on their own clock. The series of places that have no node are left out."""
    tables = [read_samples(table, clock, decimal, nodes or ()) for table in _listed(given)]
    return match_signals(tables, nodes)


def match_signals(tables: Sequence[Samples], nodes: NodeValues | None) -> ReadSignals:
    """Find the series in tables that have been read, and match them to nodes."""
    for table in tables:
        if table.is_dated != tables[0].is_dated:
            problem = f"only one of this table and {tables[0].rows.where} has dates"
            raise InputError(problem, where=table.rows.where, hint="write the times of all signals in one way")
    by_name: dict[str, list[_Part]] = {}
    for table in tables:
        for part in _parts(table, nodes):
            by_name.setdefault(part.quantity.name, []).append(part)
    signals = {name: _signal(name, parts, nodes) for name, parts in by_name.items()}
    notes = [note for table in tables for note in _notes(table)]
    sources = tuple(table.rows.source for table in tables if table.rows.source is not None)
    parts = [part for own in by_name.values() for part in own]
    readings = tuple(_reading(table, parts) for table in tables)
    return ReadSignals(signals, tables[0].is_dated, notes, sources, readings)


def _listed(given: Table | Sequence[Table]) -> list[Table]:
    if not isinstance(given, list | tuple) or not given:
        return [given]  # type: ignore[list-item]
    first = given[0]
    is_record = isinstance(first, Mapping) and all(np.ndim(value) == 0 for value in first.values())
    return [given] if is_record else list(given)


def _notes(table: Samples) -> Iterator[WarningRecord]:
    name = Path(table.rows.where).name
    for note, columns in table.rows.notes.items():
        record = note if isinstance(note, WarningRecord) else inference(note)
        subject = f"{name}, column {first_of(columns, _MAX_NAMED)}" if columns else name
        yield replace(record, text=f"{subject}: {record.text}", subject="signals")


def _reading(table: Samples, parts: Sequence[_Part]) -> Reading:
    """Record how the columns of a table were read, given the parts of all tables."""
    by_header = {part.header: part for part in parts if part.samples is table}
    columns = list(table.readings)
    for header, values in table.values.items():
        if header in by_header:
            fields = signal_fields(by_header[header].quantity, by_header[header].factor, values)
        else:
            fields = {"meaning": "place without nodes", "values": ("",) * len(values[:FIRST_ROWS])}
        columns.append(ColumnReading(table="signals", header=header, **fields))
    return table_reading(table.rows, columns)


def signal_fields(quantity: Quantity, factor: float, values: Array) -> dict[str, Any]:
    """Return the fields of the record of a column whose ``values`` give a signal after multiplying by ``factor``."""
    name = quantity.name
    base = _UNIT_NAMES.get((name, 1), "")
    first = values[:FIRST_ROWS] * factor
    texts = tuple("" if np.isnan(value) else f"{value:.4g} {base}".strip() for value in first)
    if name not in (CARBON, PRICE, SPEED):
        return {"meaning": "", "signal": name, "values": texts, "varies": bool(np.nanmin(values) < np.nanmax(values))}
    unit = _UNIT_NAMES.get((name, round(factor, 8)), f"{factor:.4g} {base}".strip())
    is_stated = quantity.factor is not None and not quantity.is_implied and not quantity.unit.assumption
    is_assumed = name != SPEED and not is_stated
    return {"meaning": f"signal {name}", "signal": name, "values": texts, "unit": unit, "is_unit_assumed": is_assumed}


# --- the series in a table ----------------------------------------------------------------------------------------


def _parts(table: Samples, nodes: NodeValues | None) -> list[_Part]:
    if table.places:
        return _long_parts(table, nodes)
    every_row = np.arange(len(table.time.codes), dtype=np.int32)
    column, places = _places_in_headers(table, nodes)
    if not places:
        return _shared_parts(table, list(table.values), every_row)

    quantities = {header: _wide_quantity(table, header, rest) for header, (_, rest) in places.items()}
    parts = []
    for name in dict.fromkeys(quantity.name for quantity in quantities.values()):
        own = {header: quantity for header, quantity in quantities.items() if quantity.name == name}
        for header, factor in _factors(table, own).items():
            parts.append(_Part(table, header, own[header], factor, column, places[header][0], every_row))
    return parts + _parts_beside_places(table, places, {part.quantity.name for part in parts}, every_row)


def _parts_beside_places(
    table: Samples, places: Mapping[str, tuple[str, str]], names: Collection[str], rows: Array
) -> list[_Part]:
    """Read the other columns of a wide table: they are places without nodes, or values for all nodes."""
    rests = {rest for _, rest in places.values()}
    shared = []
    for header in table.values:
        if header in places:
            continue
        quantity = headers.quantity_of(header)
        if quantity is None:
            is_place = any(rest in rests for _, rest in headers.splits(header))
        else:
            is_place = quantity.name in names
        if is_place:
            continue
        shared.append(header)
    return _shared_parts(table, shared, rows)


def _shared_parts(table: Samples, value_headers: Sequence[str], rows: Array) -> list[_Part]:
    quantities = _quantities(table, value_headers)
    return [_Part(table, header, quantity, factor, "", "", rows) for header, (quantity, factor) in quantities.items()]


def _long_parts(table: Samples, nodes: NodeValues | None) -> list[_Part]:
    header, column = _place_column(table, nodes)
    cells, codes = table.places[header]
    known = spellings(nodes[column]) if nodes and column else {}
    quantities = _quantities(table, list(table.values))
    order = np.argsort(codes, kind="stable").astype(np.int32)
    parts = []
    for cell, rows in zip(cells.to_pylist(), np.split(order, np.cumsum(np.bincount(codes))[:-1]), strict=True):
        if not cell and len(cells) > 1:
            raise table.rows.fault(int(rows[0]), header, "is empty", "name the place in every row")
        key = known.get(normalized(cell))
        own_column = column if key is not None or nodes is None else None
        for value_header, (quantity, factor) in quantities.items():
            parts.append(_Part(table, value_header, quantity, factor, own_column, key or cell, rows))
    return parts


def _place_column(table: Samples, nodes: NodeValues | None) -> tuple[str, str | None]:
    """Choose the header that names the places, and the column of the nodes that has most of them."""
    finest = max(table.places, key=lambda header: (len(table.places[header].cells), column_key(header).endswith("id")))
    if nodes is None:
        key = column_key(finest)
        if key.startswith(("node", "host")):
            return finest, BY_NODE
        return finest, "zone" if key.startswith("zone") else finest
    scores = {}
    for header, (cells, _) in table.places.items():
        places = set(map(normalized, cells.to_pylist()))
        for column, values in nodes.items():
            is_namesake = column_key(column) in (column_key(header), re.sub("_?id$", "", column_key(header)))
            matched = places & spellings(values).keys()
            # Numbers match too many columns by chance.
            if matched and (is_namesake or column == BY_NODE or not all(map(str.isdecimal, matched))):
                scores[header, column] = (len(places), is_namesake, len(matched) / len(values))
    return max(scores, key=scores.__getitem__, default=(finest, None))


def _places_in_headers(table: Samples, nodes: NodeValues | None) -> tuple[str, dict[str, tuple[str, str]]]:
    """Find the column of the nodes that most headers name. Return it, and the place and the rest of each header."""
    if nodes is None:
        return "zone", _guessed_places(table)
    best: tuple[str, dict[str, tuple[str, str]]] = ("", {})
    for column, values in nodes.items():
        known = spellings(values)
        places: dict[str, tuple[str, str]] = {}
        for header in table.values:
            for place, rest in headers.splits(header):
                is_chance = place.isdecimal() and bool(rest) and headers.quantity_of(rest) is None
                if normalized(place) in known and not is_chance:
                    places.setdefault(header, (known[normalized(place)], rest))
        if len(places) > len(best[1]):
            best = (column, places)
    return best


def _guessed_places(table: Samples) -> dict[str, tuple[str, str]]:
    """Take the headers for zones if there are several, and none names a quantity."""
    if len(table.values) < 2 or any(map(headers.quantity_of, table.values)):
        return {}
    return {header: (header, "") for header in table.values}


# --- quantities and units -----------------------------------------------------------------------------------------


def _file_name(table: Samples) -> str:
    return "" if table.rows.source is None else table.rows.source.name.partition(".")[0]


def _stated(column: Coded | None, rows: Array | slice = slice(None)) -> list[str]:
    """Return the distinct cells that a column has in some rows."""
    return [] if column is None else list(filter(None, column.cells.take(np.unique(column.codes[rows])).to_pylist()))


def _quantity(table: Samples, header: str) -> Quantity | None:
    """Recognize a header or a file's name. A column ``unit`` supplies the unit that it lacks."""
    if headers.is_speed(header):
        return Quantity(SPEED)
    quantity = headers.quantity_of(header)
    units = _stated(table.units)
    if not units or (quantity is not None and quantity.unit.kwh is not None and not quantity.is_implied):
        return quantity
    if quantity is None and len(table.values) > 1 and not headers.is_vague(header):
        return None
    readings = {headers.quantity_of(f"{header} ({unit})") for unit in units}
    if len(readings) > 1:
        problem = f"the column unit has several values: {first_of(units, _MAX_NAMED)}"
        raise InputError(problem, where=table.rows.where, hint="give a file for each")
    return readings.pop() or (quantity and Quantity(header))  # such as a rate's percentile


def _wide_quantity(table: Samples, header: str, rest: str) -> Quantity:
    if rest:
        quantity = _quantity(table, rest)
        return Quantity(rest) if quantity is None or quantity.is_other_price else quantity
    if quantity := _quantity(table, _file_name(table)):
        return quantity
    text = f"read as carbon intensity; for another signal, write headers such as '{next(iter(table.values))} price'"
    table.rows.warn(header, "assumed-signal", text)
    return Quantity(CARBON)


def _quantities(table: Samples, value_headers: Sequence[str]) -> dict[str, tuple[Quantity, float]]:
    """Give each column its signal and its factor. Of several for one quantity, the others keep their header."""
    known = {header: quantity for header in value_headers if (quantity := _quantity(table, header))}
    if not known and (headers.quantity_of(_file_name(table)) or headers.is_speed(_file_name(table))):
        for header in value_headers:
            if len(table.values) == 1 or headers.is_vague(header):
                known[header] = _quantity_of_file(table, header)
    for header in list(known):
        # A table with nothing else is meant to price electricity, and is refused.
        if known[header].is_other_price and len(table.values) > 1:
            table.rows.warn(header, "unit", "is no price per energy; for one, write a unit as in 'price (EUR/MWh)'")
            del known[header]
    result = {header: (Quantity(header), 1.0) for header in value_headers}
    for name in (CARBON, PRICE, SPEED):
        candidates = [header for header, quantity in known.items() if quantity.name == name]
        if not candidates:
            continue
        chosen = min(candidates, key=lambda header: _rank(header, known[header]))
        result[chosen] = (known[chosen], _factors(table, {chosen: known[chosen]})[chosen])
        if len(candidates) > 1:
            others = first_of([header for header in candidates if header != chosen], _MAX_NAMED)
            table.rows.warn(chosen, "assumed-signal", f"read as {name}, rather than {others}; remove it to change that")
    return result


def _quantity_of_file(table: Samples, header: str) -> Quantity:
    """Read a column as what the file's name says. The header may still have the unit, as in ``value (cents)``."""
    of_file = headers.quantity_of(_file_name(table))
    if of_file is None:
        return Quantity(SPEED)
    of_header = _quantity(table, f"{of_file.name} {'intensity ' * (of_file.name == CARBON)}{header}")
    return of_file if of_header in (None, Quantity(of_file.name)) else of_header or of_file


def _rank(header: str, quantity: Quantity) -> tuple[bool, ...]:
    """Order the columns of one quantity, the best first."""
    is_plain = column_key(header) == quantity.name
    is_doubtful = bool(quantity.unit.assumption)
    is_partial = headers.is_component(header)
    return not is_plain, not quantity.is_understood, is_partial, headers.is_forecast(header), is_doubtful


def _factors(table: Samples, quantities: Mapping[str, Quantity]) -> dict[str, float]:
    """Return the factor of each column of one signal. Those that state no unit share one."""
    if any(quantity.name == SPEED for quantity in quantities.values()):
        return {header: _speed_factor(table, header) for header in quantities}
    unstated = [header for header, quantity in quantities.items() if quantity.factor is None or quantity.is_implied]
    medians = [np.nanmedian(np.abs(_thinned(table.values[header]))) for header in unstated]
    usual = float(np.median(medians)) if medians else 0.0
    return {header: unit_factor(table.rows, header, quantity, usual) for header, quantity in quantities.items()}


def _speed_factor(table: Samples, header: str) -> float:
    """Return the factor of a column of speeds. Refuse values that may be another kind of speed."""
    names = [header, *filter(headers.is_speed, [_file_name(table)])]
    if any(map(headers.is_percentage, names)):
        return 0.01
    values = table.values[header]
    is_doubtful = values > _MAX_UNSTATED_SPEED
    context = headers.words_of(" ".join([_file_name(table), *table.values, *table.ignored]))
    if _OTHER_SPEED.search(context) or (not table.places and np.nanmedian(values) > _MAX_USUAL_SPEED):
        is_doubtful = ~np.isnan(values)
    if is_doubtful.any() and not any(map(headers.is_factor, names)):
        problem = "is unlikely to be a factor on the speed of nodes, and may be a percentage or another speed"
        hint = (
            "in the header or the file's name, replace 'speed' with 'speed factor' (2 halves run times), "
            "'speed (%)', or a name such as 'wind speed' for a signal that only plugins read"
        )
        raise table.rows.fault(int(is_doubtful.argmax()), header, problem, hint)
    return 1.0


def unit_factor(rows: TableRows, header: str, quantity: Quantity, usual: float) -> float:
    """Return one column's factor, and warn of doubts. ``usual`` is the size of the values that have no unit."""
    if quantity.name not in (CARBON, PRICE):
        return 1.0
    if not quantity.is_understood:
        examples = "'carbon (g/kWh)' or 'carbon (lb/MWh)'"
        if quantity.name == PRICE:
            examples = "'price (EUR/MWh)' or 'price (ct/kWh)'"
        problem = f"column {header}: its unit is incomplete or unknown"
        raise InputError(problem, where=rows.where, hint=f"convert it to a unit such as in {examples}")
    warn = partial(rows.warn, header, "unit")
    if quantity.unit.assumption:
        warn(quantity.unit.assumption)
    factor = quantity.factor
    if factor is None and quantity.unit.amount not in (None, 1):
        warn("read as cents per kWh; to settle that, write the whole unit, as in 'price (ct/kWh)'")
        return 0.01
    if factor is None and quantity.name == PRICE and usual > _MAX_PRICE_PER_KWH:
        warn("read as a price per MWh; if that is wrong, add the unit to the header, as in 'price (ct/kWh)'")
        return 1e-3
    if factor is None and quantity.unit.currencies and usual >= 1:
        warn("read as a price per kWh; if that is wrong, add the unit to the header, as in 'price (EUR/MWh)'")
        return 1.0
    if quantity.is_implied and 0 < usual < _MIN_GRAMS_PER_KWH:
        warn("read as kg/kWh, as in California's SGIP signal; if that is wrong, write 'moer (lb/MWh)'")
        return 1000.0
    if factor is None and quantity.name == CARBON and 0 < usual < _MIN_GRAMS_PER_KWH:
        warn("read as g/kWh; if that is wrong, add the unit to the header, as in 'carbon (kg/kWh)'")
        return 1.0
    return factor or 1.0


def _thinned(values: Array) -> Array:
    present = values[~np.isnan(values)]
    return np.asarray(present[:: len(present) // 10_000 + 1])


# --- one signal from its parts ------------------------------------------------------------------------------------


def _signal(name: str, parts: list[_Part], nodes: NodeValues | None) -> Signal:
    """Join the parts of a signal, which may be several places, and several periods of each."""
    if not any(part.column for part in parts) or (nodes is None and _is_one_region(parts)):
        parts = _by_file_names(parts, nodes or {}) or _for_all_nodes(name, parts, nodes or {})
    matched = [part for part in parts if part.column is not None]
    if name == PRICE:
        _require_one_currency(matched)
    first = matched[0]
    if unmatched := [part for part in parts if part.column is None]:
        places = first_of(list(dict.fromkeys(part.key for part in unmatched)), _MAX_NAMED)
        unmatched[0].samples.rows.note(unmatched[0].header, f"left out for {places}, since no node is there")
    by_key: dict[str, list[_Part]] = {}
    for part in matched:
        if part.column != first.column:
            problem = f"{name} is given {_scope(part)}, but {_scope(first)} in {first.samples.rows.where}"
            raise InputError(problem, where=part.samples.rows.where, hint="give it in one way")
        by_key.setdefault(part.key, []).append(part)
    series = {key: series for key, own in by_key.items() if (series := _series(own)) is not None}
    if not series:
        raise InputError(f"column {first.header} has no value for any node", where=first.samples.rows.where)
    return Signal(first.column or "", series)


def _is_one_region(parts: Sequence[_Part]) -> bool:
    return len({part.key for part in parts}) == 1 and parts[0].column != BY_NODE


def _by_file_names(parts: list[_Part], nodes: NodeValues) -> list[_Part] | None:
    """Give each file the zone in its name, if these differ and nothing in the files names a place."""
    zones = [zone_in_name(_file_name(part.samples), nodes) for part in parts if not part.key]
    named = [zone for zone in zones if zone is not None]
    if len(named) < len(parts) or len(set(named)) < 2:
        return None
    for part, (column, key) in zip(parts, named, strict=True):
        part.samples.rows.note(part.header, f"applies to {column} {key}, as the file's name says")
    return [replace(part, column=column, key=key) for part, (column, key) in zip(parts, named, strict=True)]


def _for_all_nodes(name: str, parts: list[_Part], nodes: NodeValues) -> list[_Part]:
    """Apply a signal whose place no node names to all nodes, unless it has several places."""
    keys = list(dict.fromkeys(part.key for part in parts if part.key))
    rows = parts[0].samples.rows
    if len(keys) > 1:
        problem = f"{name} is given for {first_of(keys, _MAX_NAMED)}, but no column of the nodes has any of these"
        raise InputError(problem, where=rows.where, hint="add a column such as zone to the node table")
    if keys and name == SPEED:  # its table lists only the exceptions, so one place does not stand for all
        problem = f"{name} is given for {keys[0]}, but no column of the nodes has that value"
        raise InputError(problem, where=rows.where, hint="correct the name, or remove its column to mean all nodes")
    if keys:
        rows.note(parts[0].header, f"the values for {keys[0]} apply to all nodes")
    if name in (CARBON, PRICE):
        for part in parts:
            _check_zones(part, nodes)
    return [replace(part, column="", key="") for part in parts]


def _check_zones(part: _Part, nodes: NodeValues) -> None:
    """Refuse to apply one grid's values to nodes in another, and warn if that may be the case."""
    rows = part.samples.rows
    file_name = _file_name(part.samples)
    _, own_zone = zone_in_name(file_name, nodes) or ("", None)
    place = part.key or grid_in_name(part.header) or own_zone or grid_in_name(file_name)
    columns = zone_columns(nodes)
    if place is None or not columns:
        return
    if any(len(zones) == 1 and normalized(place) in spellings(zones) for zones in columns.values()):
        return
    column = max(columns, key=lambda column: is_other_grid(place, columns[column]))
    located = f"{column} {first_of(sorted(columns[column]), _MAX_NAMED)}"
    if part.key and is_other_grid(place, columns[column]):
        problem = f"{part.quantity.name} is given for {place}, but the nodes are in {located}"
        hint = f"give the values for these; or, to use {place} everywhere, add a column grid with {place} to the nodes"
        raise InputError(problem, where=rows.where, hint=hint)
    text = f"the values for {place} also apply to the nodes in {located}; if that is wrong, give each its own"
    rows.warn(part.header, "signal-zone", text)


def _require_one_currency(parts: Sequence[_Part]) -> None:
    """Refuse prices in different currencies, which would be added and compared as they are."""
    common: frozenset[str] | None = None
    for part in parts:
        stated = [currencies_of(cell) for cell in _stated(part.samples.currencies, part.rows)]
        of_header = part.quantity.unit.currencies
        if len(of_header) == 1 or (of_header and not stated):
            stated = [of_header]
        for currencies in stated:
            if common is not None and not common & currencies:
                ours, theirs = (first_of(sorted(codes), _MAX_NAMED) for codes in (currencies, common))
                problem = f"column {part.header} has prices in {ours}, but others are in {theirs}"
                raise InputError(problem, where=part.samples.rows.where, hint="convert all prices to one currency")
            common = currencies if common is None else common & currencies


def _scope(part: _Part) -> str:
    return f"for each {part.column}" if part.column else "for all nodes"


def _series(parts: Sequence[_Part]) -> Series | None:
    """Sort the values of one place. An empty cell is skipped, so the value before it holds. None if all are empty."""
    times_us = np.concatenate([part.samples.times_of(part.rows) for part in parts])
    values = np.concatenate([part.samples.values[part.header][part.rows] * part.factor for part in parts])
    order = np.flatnonzero(~np.isnan(values))
    order = order[np.argsort(times_us[order], kind="stable")]
    if not len(order):
        return None
    is_repeated = np.diff(times_us[order]) == 0
    differs = is_repeated & (np.diff(values[order]) != 0)
    if differs.any():
        _report_conflicts(parts, order, times_us[order], differs)
    order = order[np.append(~is_repeated, True)]
    name = parts[0].quantity.name
    if name in _NEVER_NEGATIVE and (values[order] < 0).any():
        part, row = _origin(parts, int(order[(values[order] < 0).argmax()]))
        problem = f"{_NEVER_NEGATIVE[name]} is negative"
        raise part.samples.rows.fault(row, part.header, problem, "leave an unknown one empty")
    times_us = times_us[order]
    if len(order) == 1 or name == SPEED:
        return Series(times_us, values[order], ENDLESS_US)

    steps_us = np.diff(times_us)
    usual_us = int(np.median(steps_us))
    _warn_of_gaps(parts, order, steps_us, usual_us)
    return Series(times_us, values[order], int(times_us[-1]) + usual_us)


def _origin(parts: Sequence[_Part], position: int) -> tuple[_Part, int]:
    """Find the part and the row of the table at a position in the joined parts."""
    for part in parts:
        if position < len(part.rows):
            break
        position -= len(part.rows)
    return part, int(part.rows[position])


def _report_conflicts(parts: Sequence[_Part], order: Array, times_us: Array, differs: Array) -> None:
    """Warn of a file's revised values. Refuse times with several values that may have another cause."""
    at = int(differs.argmax())
    earlier, earlier_row = _origin(parts, int(order[at]))
    part, row = _origin(parts, int(order[at + 1]))
    time = part.samples.time.cells[int(part.samples.time.codes[row])]
    problem = f"the time {time} has another value at {earlier.samples.rows.place(earlier_row)}"
    repeated = np.unique(times_us[1:][differs])
    hint = "name each row's place in a column such as zone, or keep one row for each time"
    if part.samples.times.lacks_zone and may_be_repeated(repeated).all():
        hint = "if daylight saving ends then, give --timezone; otherwise keep one row for each time"
    elif earlier is part and 2 * len(repeated) < len(np.unique(times_us)):
        text = f"{count(len(repeated), 'time', ',')} with several values, of which the last is used; first: {problem}"
        part.samples.rows.warn(part.header, "revised-signal", text, Rank.DECISIVE)
        return
    if numbered := [header for header in part.samples.values if headers.numbers_intervals(header)]:
        hint = f"{numbered[0]} is not read as a time; write the start of each interval as a date with its time"
    elif part.samples.ignored:
        hint += f"; if {first_of(part.samples.ignored, _MAX_NAMED)} tells the rows apart, keep one of its values"
    raise part.samples.rows.fault(row, part.header, problem, hint)


def _warn_of_gaps(parts: Sequence[_Part], order: Array, steps_us: Array, usual_us: int) -> None:
    is_gap = steps_us > max(_MAX_GAP_STEPS * usual_us, US_PER_HOUR)
    if not is_gap.any():
        return
    longest = int(steps_us.argmax())
    part, row = _origin(parts, int(order[longest]))
    rows = part.samples.rows
    if any(isinstance(note, WarningRecord) and note.kind == "signal-gap" for note in rows.notes):
        return  # the other places of a table mostly have the same gaps
    hours = steps_us[longest] / US_PER_HOUR
    text = f"{count(int(is_gap.sum()), 'long gap')}: the value at {rows.place(row)} is held for {hours:,.4g} h"
    rows.warn(part.header, "signal-gap", text)
