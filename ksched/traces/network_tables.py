"""Read a user's tables of calls between services, and of round trips between nodes, zones or regions."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from ksched.common.csv_files import ROW_NAMES, column_key
from ksched.common.nouns import count, first_of
from ksched.common.warning_record import CALL_READING, Rank, WarningRecord
from ksched.errors import InputError
from ksched.traces import call_graph, call_samples
from ksched.traces.call_exports import read_json_rows
from ksched.traces.call_samples import Sample
from ksched.traces.rows import TableRows, matches
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.factors import unit_size
from ksched.traces.table_reader.header_words import words_of
from ksched.traces.table_reader.table_files import rows_of
from ksched.traces.table_reader.usual_columns import Taken, match_header, usual_names
from ksched.traces.table_reader.vocabulary import Kind, Meaning
from ksched.traces.trace import Array
from ksched.units import SECOND


def _column(name: str, kind: Kind, aliases: str, *phrases: str) -> Meaning:
    return Meaning(name, kind, "", tuple(aliases.split()), phrases)


_CALL_COLUMNS = (
    _column("caller", "text", "", "source", "service source [name]", "source name"),
    _column("called", "text", "", "target", "service target [name]", "target name"),
    _column("caller_namespace", "text", "", "source namespace|ns", "service source namespace|ns"),
    _column("called_namespace", "text", "", "target namespace|ns", "service target namespace|ns"),
    _column(
        "rate",
        "number",
        "rps qps request_rate requests_per_second calls_per_second requests/s req/s rate_rps "
        "call_rate req_rate requests_per_sec calls_per_sec req_per_sec calls/s",
    ),
    _column("rpm", "number", "requests_per_minute calls_per_minute requests/min req/min rate_per_minute"),
    _column("count", "number", "", "calls|requests|invocations [count total]", "call|request count|total"),
    _column("value", "number", "value_#a weight traffic throughput frequency"),
    _column("volume", "memory", "total_bytes bytes_total byte_count traffic"),
    _column("sent", "memory", "bytes_sent tx"),
    _column("received", "memory", "bytes_received rx"),
    _column("request", "memory", "request_size req req_size payload payload_size bytes_per_request"),
    _column("answer", "memory", "answer_size response response_size resp resp_size reply size bytes"),
    _column("work", "duration", "service_time"),
    _column("zone", "text", "client_zone region site"),
    _column("caller_zone", "text", "", "site source"),
    _column("called_zone", "text", "", "site target"),
    _column("protocol", "text", ""),
    _column("reporter", "text", "reported_by"),
    _column("begin", "duration", "start"),
    _column("end", "duration", ""),
    _column("namespace", "text", "ns"),
)
_RATES = ("rate", "rpm", "count", "value")
"""The columns that can give the number of requests, the best first."""
_SIZES = ("request", "answer")
_VOLUMES = ("volume", "sent", "received")
_PERIODS = "sample|snapshot|window|interval|period|bucket|round|iteration|scrape"
_SAMPLE_TIME = _column(
    "timestamp",
    "duration",
    "second seconds minute minutes hour hours day elapsed",
    "time [time stamp elapsed relative sim observed measured collected recorded]",
    f"{_PERIODS} [time start end name index number]",
)
_THROUGHPUT = re.compile(
    r"(?:(?:traffic|throughput|bandwidth|rate)[_ (]+)?(?P<prefix>[kmg]i?)?(?P<unit>bytes?|bits?|b)"
    r"(?:ps|[_ ]?rate|(?:/|_|[_ ]?per[_ ]?)s(?:ec|econd)?)\)?",
    re.IGNORECASE,
)
_LABEL = re.compile(r"(^|_)(code|status|flags|method|path|route|url|endpoint|operation|port|pod|instance|version)(_|$)")
"""Matches the columns by which exports divide the requests of a pair."""
_ASSUMED_PERIOD_S = 60
_ASSUMED_SIZE = 1024
_MAX_LISTED = 12
_TIME = _column("rtt", "duration", "round_trip round_trip_time latency ping avg mean avg_rtt rtt_avg delay ms time")
"""``time`` comes last, since a log of pings has its timestamps under that name."""
_PAIR_COLUMNS = (
    _column("source", "text", "", "source", "site|node source|a [name]", "zonea|regiona|sitea|nodea|node1"),
    _column("target", "text", "", "target", "site|node target|b [name]", "zoneb|regionb|siteb|nodeb|node2"),
    _TIME,
)
_CALLS_HINT = "expected caller, called, and one of rate (per second), count and bytes"
_NAME_HINT = "fill it in, or delete the row"
_TRIPS_HINT = "expected from, to and rtt_ms, or a square with the same names in its header and its first column"


Notify = Callable[[WarningRecord], object]


def _discard(record: WarningRecord) -> None:
    pass


def _note(text: str) -> WarningRecord:
    return WarningRecord(CALL_READING, text, rank=Rank.NOTE)


def read_calls(path: Path, *, sampled: float = 1.0, notify: Notify = _discard) -> list[dict[str, Any]]:
    """Return the keys of each call in a table, a square, a JSON export or a call graph of Alibaba.

    Args:
        path: The file.
        sampled: The share of all calls that it holds.
        notify: Receives the notes and warnings on how it was read.
    """
    rows = read_json_rows(path)
    if rows is None:
        usual = usual_names(_CALL_COLUMNS, [*call_graph.NAMES, ROW_NAMES])
        rows = rows_of(path, usual, called="calls", has_options=False)
    if "um" in rows or "dm" in rows:
        del rows  # these files are large
        notify(_note("calls: Alibaba's call graph from um to dm, without message queues and unnamed services"))
        return call_graph.read_call_graph(path, sampled=sampled)
    rows = rows.without_labelled_totals()
    taken = _match_calls(rows)
    if _is_square_of_calls(rows, taken):
        notify(_note("calls: a square of requests per second, from each row to each column"))
        calls = list(_calls_of_square(rows))
    else:
        calls = _calls_of_table(rows, taken, notify)
    calls = [call | {"rate": call["rate"] / sampled} for call in calls if call["rate"] > 0]
    if not calls:
        raise InputError("has no call with a rate above 0", where=rows.where, hint=_CALLS_HINT)
    return calls


def _match_calls(rows: TableRows) -> dict[str, Taken]:
    """Match the columns of calls, and keep one source for the requests and one for the bytes."""
    taken = _match(rows, _CALL_COLUMNS)
    if "parent" in rows and "child" in rows:  # Jaeger's `source` names the system that traced the calls
        taken["caller"] = replace(taken["caller"], column=rows.names["parent"])
    rates = [name for name in _RATES if name in taken]
    for name in rates[1:]:
        del taken[name]
    if "count" in taken and "answer" in taken and column_key(taken["answer"].column) == "bytes":
        taken["volume"] = taken.pop("answer")  # like the count, it is a sum
    if not rates:  # without requests, no column can be the size of one
        for size, volume in zip(_SIZES, ("sent", "received"), strict=True):
            if size in taken:
                taken.setdefault(volume, taken.pop(size))
    if header := next(filter(_THROUGHPUT.fullmatch, _unused(rows, taken)), None):
        taken["throughput"] = Taken(_column("throughput", "number", ""), header)
    sources = [_SIZES, ("throughput",), ("volume",), ("sent", "received")]
    present = [names for names in sources if not taken.keys().isdisjoint(names)]
    for names in present[1:]:
        for name in names:
            taken.pop(name, None)
    return taken


def _is_square_of_calls(rows: TableRows, taken: dict[str, Taken]) -> bool:
    if "called" in taken and not taken.keys().isdisjoint(("caller", "zone", "caller_zone")):
        return False
    keys = list(rows.columns)
    return bool(keys) and any(column_key(name or "") in keys[1:] for name in rows.text(keys[0]).to_pylist())


def _calls_of_square(rows: TableRows) -> Iterator[dict[str, Any]]:
    corner, *callees = (rows.names[key] for key in rows.columns)
    callers = _required_names(rows, corner)
    for called in callees:
        for caller, rate in zip(callers, _non_negative(rows, called).tolist(), strict=True):
            yield {"caller": caller, "called": called, "rate": rate}


def _calls_of_table(rows: TableRows, taken: dict[str, Taken], notify: Notify) -> list[dict[str, Any]]:
    required = [("called",), (*_RATES, *_VOLUMES, "throughput")]
    # Without callers, all calls come from outside. But an unread column of names may have them.
    if any(matches(rows.text(header), r"^\pL").any() for header in _unused(rows, taken)):
        required.insert(0, ("caller", "zone", "caller_zone"))
    for names in required:
        if taken.keys().isdisjoint(names):
            raise _missing(rows, f"column {names[0]} is missing", _CALLS_HINT)
    times = [time for header in _unused(rows, taken) if (time := match_header([header], _SAMPLE_TIME))]
    notify(_describe_columns("calls", rows, taken, times))
    load = _read_load(rows, taken, times, notify)
    reported = list(_read_samples(rows, taken, times, load))
    samples = call_samples.drop_second_reports(reported)
    if dropped := len(reported) - len(samples):
        notify(_note(f"calls: a pair that both ends report counts once ({count(dropped, 'row', ',')} left out)"))
    records = list(call_samples.check_repeats(samples))
    calls = [sample.call for sample in samples]
    if len({sample.time for sample in samples}) > 1:
        calls = call_samples.average_over_time(samples, are_counts=load.are_counts)
        records.append(_note("calls: the samples of each pair are averaged over time"))
        if not load.are_counts:
            records += call_samples.check_gaps(samples)
        if load.are_counts or "value" in taken:
            records += call_samples.check_counters(samples)
    for record in records:
        notify(record)
    return calls


class _Load(NamedTuple):
    """The requests per second of each row, their ``sizes`` by key, and whether they come from sums over a period."""

    rates: Array
    sizes: dict[str, list[int | None]]
    are_counts: bool


def _read_load(rows: TableRows, taken: dict[str, Taken], times: Sequence[Taken], notify: Notify) -> _Load:
    source = next((name for name in _RATES if name in taken), None)
    volumes = [np.array(_whole_amounts(rows, taken[name], "bytes", 1), float) for name in _VOLUMES if name in taken]
    period_s = np.ones(len(rows))
    if source == "count" or volumes:
        period_s = _count_periods(rows, taken, times, notify)
    throughput = None
    if volumes:
        throughput = np.where(np.isnan(volumes).all(axis=0), np.nan, np.nansum(volumes, axis=0)) / period_s
    elif "throughput" in taken:
        throughput = _bytes_per_second(rows, taken["throughput"].column)

    if source is None:
        assert throughput is not None
        column = next(taken[name].column for name in (*_VOLUMES, "throughput") if name in taken)
        rows.refuse(np.isnan(throughput), column, "is not a number of bytes", "write a number of at least 0")
        notify(_describe_bytes_alone(rows, taken, times))
        return _Load(throughput / _ASSUMED_SIZE, _only_responses(np.full(len(rows), _ASSUMED_SIZE)), bool(volumes))

    rates = rows.numbers(taken[source].column)
    rows.refuse(~(rates >= 0), taken[source].column, "is not a rate or a count", "write a number of at least 0")
    if source == "count":
        rates = rates / period_s
    elif source == "rpm":
        rates = rates / 60
    elif source == "value":
        notify(_note(f"calls: {taken[source].column} has no unit, and is read as requests per second"))
    sizes = {name: _whole_amounts(rows, taken[name], "bytes", 1) for name in _SIZES if name in taken}
    if throughput is not None:
        if volumes and source != "count":  # these rows will be averaged, so each stands for the whole period
            throughput = throughput * _count_times(rows, times)
        if lost := np.nansum(throughput[rates == 0]):
            text = f"calls: rows without requests are left out, with {lost / np.nansum(throughput):.1%} of the bytes"
            notify(WarningRecord("bytes-without-requests", text, rank=Rank.DECISIVE, hint="give them a rate"))
        sizes = _only_responses(throughput / np.where(rates > 0, rates, np.nan))
    return _Load(rates, sizes, source == "count")


def _describe_bytes_alone(rows: TableRows, taken: dict[str, Taken], times: Sequence[Taken]) -> WarningRecord:
    """Note that the bytes stand for the requests, or warn if an ignored column may have these."""
    text = "calls: no column has the requests, so each KiB counts as one"
    for header in _unused(rows, taken, times):
        if not _LABEL.search(words_of(header)) and matches(rows.text(header), r"^[\d.,]+$").all():
            hint = f"if {header} has them, rename it to rate or count"
            return WarningRecord("bytes-alone", text, header, Rank.DECISIVE, hint=hint)
    return _note(text)


def _only_responses(sizes: Array) -> dict[str, list[int | None]]:
    """Count the bytes of both directions as the response, so that no default size is added to them."""
    answers = [None if math.isnan(size) else round(size) for size in sizes.tolist()]
    return {"request": [None if size is None else 0 for size in answers], "answer": answers}


def _bytes_per_second(rows: TableRows, column: str) -> Array:
    match = _THROUGHPUT.fullmatch(column)
    assert match is not None
    prefix = (match["prefix"] or "").lower()
    factor = {"": 1.0, "k": 1e3, "m": 1e6, "g": 1e9, "ki": 2.0**10, "mi": 2.0**20, "gi": 2.0**30}[prefix]
    if "bps" in column or match["unit"].lower().startswith("bit"):
        factor /= 8
    return _non_negative(rows, column) * factor


def _non_negative(rows: TableRows, column: str) -> Array:
    values = rows.numbers(column)
    rows.refuse(values < 0, column, "is negative", "write a number of at least 0")
    return values


def _count_periods(rows: TableRows, taken: dict[str, Taken], times: Sequence[Taken], notify: Notify) -> Array:
    """Return the seconds over which each row's count is spread: its own period, or else that of the table."""
    own_s = np.full(len(rows), np.nan)
    if "end" in taken:
        own_s = np.array(_whole_amounts(rows, taken["end"], "s", SECOND), float) / SECOND
    if "begin" in taken:
        own_s -= np.nan_to_num(np.array(_whole_amounts(rows, taken["begin"], "s", SECOND), float)) / SECOND
    if (own_s > 0).all():
        return own_s
    table_s = max((_span_s(rows, time) for time in times), default=0.0)
    if not table_s:
        table_s = _ASSUMED_PERIOD_S * _count_times(rows, times)
        notify(_note("calls: each count is assumed to cover a minute; shares and mean latency do not depend on that"))
    return np.where(own_s > 0, own_s, table_s)


def _count_times(rows: TableRows, times: Sequence[Taken]) -> int:
    return len(set(_cells(rows, (time.column for time in times))))


def _span_s(rows: TableRows, time: Taken) -> float:
    """Return the seconds that samples cover, including the last one's interval; 0 unless their times have a unit."""
    cells = pd.Series(rows.text(time.column).unique().to_pylist())
    numbers = pd.to_numeric(cells, errors="coerce")
    if numbers.notna().all():
        elapsed = numbers * unit_size("duration", time.unit, 0)
    else:
        dates = pd.to_datetime(cells, errors="coerce", format="ISO8601", utc=True)
        elapsed = (dates - pd.Timestamp(0, tz="UTC")).dt.total_seconds()
    seconds = elapsed.to_numpy(dtype=np.float64)
    if len(seconds) < 2 or not np.isfinite(seconds).all():
        return 0.0
    return float(np.ptp(seconds) + np.median(np.diff(np.sort(seconds))))


def _read_samples(rows: TableRows, taken: dict[str, Taken], times: Sequence[Taken], load: _Load) -> Iterator[Sample]:
    values: dict[str, list[Any]] = {"rate": load.rates.tolist(), **load.sizes}
    values["called"] = _required_names(rows, taken["called"].column)
    for name in ("caller", "zone", "caller_zone", "called_zone", "protocol", "reporter"):
        if name in taken:
            values[name] = rows.text(taken[name].column).to_pylist()
    for name in ("caller", "called"):
        namespaces = taken.get(f"{name}_namespace") or taken.get("namespace")
        if name in taken and namespaces:
            values[name] = _with_namespaces(values[name], rows.text(namespaces.column).to_pylist())
    for name, unit in (("work", "ms"), ("begin", "s"), ("end", "s")):
        if name in taken:
            values[name] = _whole_amounts(rows, taken[name], unit, SECOND)
    moments = _cells(rows, (time.column for time in times))
    labels = _cells(rows, (header for header in _unused(rows, taken) if _LABEL.search(words_of(header))))
    for row in range(len(rows)):
        call = {name: cells[row] for name, cells in values.items() if cells[row] is not None}
        for name in ("caller_zone", "called_zone"):
            if call.get(name) == "unknown":  # a mesh's value for a missing label
                del call[name]
        if "caller" not in call and "caller_zone" in call:
            call.setdefault("zone", call.pop("caller_zone"))
        # HTTP, gRPC and the like use TCP, which is the default.
        protocol = call.pop("protocol", "").upper()
        if protocol == "UDP":
            call["protocol"] = protocol
        if call["rate"] and call.get("end", math.inf) <= call.get("begin", 0):
            raise rows.fault(row, taken["end"].column, "the call ends before it begins", "write a later time")
        reporter = call.pop("reporter", None)
        yield Sample(call, moments[row], reporter, (protocol, *labels[row]))


def _cells(rows: TableRows, headers: Iterable[str]) -> list[tuple[Any, ...]]:
    """Return the text of each row in some columns."""
    columns = [rows.text(header).to_pylist() for header in headers]
    return list(zip(*columns, strict=True)) or [()] * len(rows)


def _with_namespaces(names: Sequence[str | None], namespaces: Sequence[str | None]) -> list[str | None]:
    qualified = list(names)
    for row, (name, namespace) in enumerate(zip(names, namespaces, strict=True)):
        if namespace and name and "/" not in name:
            qualified[row] = f"{namespace}/{name}"
    return qualified


def read_round_trips(path: Path, *, notify: Notify = _discard) -> dict[tuple[str, str], int]:
    """Return the round trips (ns) of a table of pairs, or of a square. A number without a unit is in milliseconds."""
    rows = rows_of(path, usual_names(_PAIR_COLUMNS, [ROW_NAMES]), called="round trips", has_options=False)
    rows = rows.without_labelled_totals()
    taken = _match(rows, _PAIR_COLUMNS)
    if len(taken) == len(_PAIR_COLUMNS):
        notify(_describe_columns("round trips", rows, taken))
        cells = _of_pairs(rows, taken)
    else:
        cells = _of_square(rows)
    trips: dict[tuple[str, str], int] = {}
    for row, source, target, time in cells:
        if time is not None and trips.setdefault((source, target), time) != time:
            problem = f"there is already another round trip from {source} to {target}"
            raise InputError(problem, where=rows.place(row), hint="keep one, such as their mean")
    if not trips:
        raise InputError("has no round trips", where=rows.where, hint=_TRIPS_HINT)
    # A triangular matrix has zeros for the direction that it leaves out.
    return {pair: time for pair, time in trips.items() if time or not trips.get(pair[::-1])}


_Cells = Iterator[tuple[int, str, str, int | None]]
"""The row, both sites and the time of each round trip."""


def _of_pairs(rows: TableRows, taken: dict[str, Taken]) -> _Cells:
    sources = _required_names(rows, taken["source"].column)
    targets = _required_names(rows, taken["target"].column)
    times = _whole_amounts(rows, taken["rtt"], "ms", SECOND)
    return zip(range(len(rows)), sources, targets, times, strict=True)


def _required_names(rows: TableRows, column: str) -> list[str]:
    """Read sites or services. NA is North America here, and no missing value."""
    names: list[str] = rows.text(column).to_pylist()
    for row, cell in enumerate(rows.columns[column_key(column)].to_pylist()):
        if cell in ("NA", "na"):
            names[row] = cell
    rows.refuse(np.array([not name for name in names], np.bool_), column, "is not a name", _NAME_HINT)
    return names


def _of_square(rows: TableRows) -> _Cells:
    corner, *targets = (rows.names[key] for key in rows.columns)
    sources = _required_names(rows, corner)
    spellings = {column_key(source): source for source in sources}
    if spellings.keys().isdisjoint(map(column_key, targets)):
        raise _missing(rows, "is neither a table of pairs nor a square", _TRIPS_HINT)
    named = match_header([corner], _TIME)
    for target in targets:
        taken = Taken(_TIME, target, named.unit if named else None)
        for row, time in enumerate(_whole_amounts(rows, taken, "ms", SECOND)):
            yield row, sources[row], spellings.get(column_key(target), target), time


def _match(rows: TableRows, meanings: Sequence[Meaning]) -> dict[str, Taken]:
    headers = [rows.names[key] for key in rows.columns]
    taken = {}
    for meaning in meanings:
        if column := match_header(headers, meaning):
            taken[meaning.name] = column
            headers.remove(column.column)
    return taken


def _missing(rows: TableRows, problem: str, hint: str) -> InputError:
    return InputError(f"{problem}; the header is {','.join(rows.names.values()):.200}", where=rows.where, hint=hint)


def _unused(rows: TableRows, taken: dict[str, Taken], times: Sequence[Taken] = ()) -> list[str]:
    used = {ROW_NAMES, *(column.column for column in (*taken.values(), *times))}
    return [rows.names[key] for key in rows.columns if rows.names[key] not in used]


def _describe_columns(
    table: str, rows: TableRows, taken: dict[str, Taken], times: Sequence[Taken] = ()
) -> WarningRecord:
    used = [f"{name}={column}" for name, column in taken.items()]
    used += [f"time={time.column}" for time in times]
    text = f"{table}: columns {', '.join(used)}"
    if ignored := _unused(rows, taken, times):
        text += f"; ignored: {first_of(ignored, _MAX_LISTED)}"
    return _note(text)


def _whole_amounts(rows: TableRows, taken: Taken, usual_unit: str, factor: int) -> list[int | None]:
    """Read bytes or seconds, times a factor; None for an empty cell."""
    values, _ = amounts(rows, replace(taken, unit=taken.unit or usual_unit, has_options=False))
    rows.refuse(values < 0, taken.column, "is negative", "leave the cell empty if it is unknown")
    rows.refuse(values * factor > 2**60, taken.column, "is implausibly large", "check its unit")
    return [None if math.isnan(value) else round(value * factor) for value in values.tolist()]
