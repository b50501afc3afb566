"""Match headers to the names of known columns, in tables of jobs, nodes, prices and requests.

``usage_headers`` and ``lifetimes`` look for usage, limits and further times among the headers that are left over.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache, lru_cache, partial
from itertools import product
from operator import itemgetter

import numpy as np

from ksched.common.csv_files import KNOWN_HEADERS, column_key
from ksched.common.nouns import did_you_mean
from ksched.common.open_questions import Remedy, followed_by
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.traces.rows import TableRows, matches
from ksched.traces.table_reader.factors import checked_unit, factor_in_header, slots_in_header, split_factor
from ksched.traces.table_reader.header_words import Match, match_phrases, words_of
from ksched.traces.table_reader.priorities import is_priority
from ksched.traces.table_reader.vocabulary import (
    CAPACITY_TYPES,
    CURRENCY,
    FOUND_BY_CONTEXT,
    NODE_COLUMNS,
    SPOT_FLAGS,
    UNITS,
    Kind,
    Meaning,
)

_MILLICORES = re.compile(r"milli|(?<![a-z])m_?(cpu|core)")
_MAX_HEADER_LENGTH = 200
_VAGUE_DISKS = ("root", "local", "ephemeral")
"""These name a disk only with a unit, as in ``root_gb``."""
_KINDS_OF_DISK = ("ssd", "nvme", "hdd", "localssd", "localdisk", "localstorage", "rootdisk")
"""These may as well say whether there is one."""
_WRITTEN = {"us": "µs", "cpus": "cores"}
_WRITTEN_PERIODS = {UNITS["price"][period]: period for period in ("hour", "day", "month", "year")}
_UNIT_NAMES = {
    "memory": ("gib", "gb", "mib", "mb"),
    "cpu": ("millicores",),
    "power": ("watts", "kw"),
    "run": ("seconds", "secs", "hours", "minutes"),
}
"""Columns that are named only by their unit."""


@dataclass(frozen=True)
class Taken:
    """The source column selected for a meaning, and its unit if known."""

    meaning: Meaning
    column: str
    unit: str | None = None
    is_total: bool = False
    """Whether a column of the node table sums over the nodes of its row."""
    has_options: bool = True
    """Whether ``--column`` and ``--unit`` apply to its table."""
    is_guess: bool = False
    """Whether only the words of its header suggested it, so that the import can do without it."""
    is_in_usage_table: bool = False
    has_assumed_unit: bool = False
    """Whether it is usage whose unit neither its header, its cells nor an option states."""

    @property
    def per(self) -> str | None:
        """The resource for each unit of which the column gives an amount: "cpu" for ``mem_per_core``."""
        found = re.search(r"per_?(cpu|core|gpu)", column_key(self.column))
        resource = found[1].replace("core", "cpu") if found else None
        return resource if self.meaning.name in ("cpu", "memory") and resource != self.meaning.name else None

    @property
    def of_nodes(self) -> bool:
        """Whether the column belongs to the node table."""
        return self.meaning in NODE_COLUMNS

    @property
    def option(self) -> str:
        """The name of the meaning in ``--column`` and ``--unit``."""
        if self.is_in_usage_table:
            return f"usage.{self.meaning.name}"
        return f"nodes.{self.meaning.name}" if self.of_nodes else self.meaning.name

    def unit_hint(self, *units: str) -> str:
        """Name the option that sets this column's unit."""
        if not self.has_options:
            return "name the column " + " or ".join(f"'{self.meaning.name} ({unit})'" for unit in units)
        text = f"give --unit {self.option}={' or '.join(units)}"
        if units[0] == "UNIT":
            return text
        return Remedy(text, f"--unit {self.option}={units[0]}")

    def cell_hint(self, example: str) -> str:
        """Say what to do about an invalid cell."""
        ignore = f", or ignore the column: --column {self.option}=" if self.has_options else ""
        return f"write for example {example}{ignore}"

    def __str__(self) -> str:
        if self.meaning.kind == "price" and self.unit:
            factor, period = split_factor(self.unit)
            if factor != 1:
                return f"{self.column} per {self.unit}"
            return f"{self.column} per {_WRITTEN_PERIODS[UNITS['price'][period]]}"
        unit = f" in {_WRITTEN.get(self.unit, self.unit)}" if self.unit else ""
        return f"{self.column}{unit}"


def counts_nodes(pods: Taken) -> bool:
    """Return whether the column of pods is named as a number of nodes, as in batch systems."""
    return re.search("node|machine|(?<!min)host", _letters(column_key(pods.column))) is not None  # MinHosts are slots


def stated_unit(meaning: Meaning, column: str) -> str | None:
    """Return the unit of this meaning that a column's name has, if any."""
    if meaning.kind in ("time", "duration") and (slots := slots_in_header(column)):
        return slots
    match = match_words(column, meaning)
    if match is not None and match.unit:
        return match.unit
    return _unit_of(column, meaning.kind)[1]


def match_words(header: str, meaning: Meaning) -> Match | None:
    """Match a header to the phrases of a meaning."""
    return match_phrases(header, meaning.phrases, UNITS.get(meaning.kind, ())) if meaning.phrases else None


def column_option(option: str, column: str) -> str:
    """Write the option that reads a column, quoted for a shell if that is needed."""
    return "--column " + quoted(f"{option}={column}")


def way_to_ignore(taken: Taken) -> str:
    """Write the advice that leaves a column out."""
    return f"if {taken.column} is something else, give --column {taken.option}="


@contextmanager
def offering_to_ignore(columns: Iterable[Taken]) -> Iterator[None]:
    """Add :func:`way_to_ignore` to an InputError about a column that only the words of its header named."""
    try:
        yield
    except InputError as error:
        for taken in columns:
            is_about_it = error.message.startswith(f"column {taken.column}:")
            if is_about_it and (taken.is_guess or _is_named_only_by_words(taken)):
                error.hint = followed_by(error.hint or "correct it", f"; {way_to_ignore(taken)}")
                break
        raise


def bare_name(column: str, meaning: Meaning) -> str:
    """Return the key of a column without separators, and without a unit of this meaning."""
    return _letters(_unit_of(column, meaning.kind)[0])


def is_alias(column: str, meaning: Meaning) -> bool:
    """Return whether a header names a meaning."""
    if match_words(column, meaning):
        return True
    return bare_name(column, meaning) in map(_letters, _names(meaning))


def _is_named_only_by_words(taken: Taken) -> bool:
    """Return whether a column's header matches a phrase of its meaning, and no alias."""
    names = {column_key(taken.column): taken.column}
    successful = [find for find in _FINDERS if find(names, taken.meaning, names)]
    return successful == [_by_phrase]


def match_header(headers: Iterable[str], meaning: Meaning) -> Taken | None:
    """Return the header that best names a meaning, with its unit, whatever the cells hold."""
    names = {column_key(header): header for header in headers}
    for find in _FINDERS:
        for key, unit in find(names, meaning, names):
            return _with_millicores(Taken(meaning, names[key], unit))
    return None


def _with_millicores(taken: Taken) -> Taken:
    """Give a column of CPU the unit that a header such as ``mcpu`` states without a suffix."""
    if taken.meaning.name == "cpu" and taken.unit is None and _MILLICORES.search(column_key(taken.column)):
        return replace(taken, unit="millicores")
    return taken


class UsualHeaders(frozenset[str]):
    """The keys by which a header row is recognized. It lists names, and also contains whatever matches a phrase."""

    meanings: tuple[Meaning, ...] = ()

    def __contains__(self, key: object) -> bool:
        if super().__contains__(key):
            return True
        if not isinstance(key, str) or not key[:1].isalpha():  # most cells are numbers
            return False
        if len(key) > _MAX_HEADER_LENGTH:  # a whole line, read with the wrong separator
            return False
        return any(match_words(key, meaning) for meaning in self.meanings)


def usual_names(meanings: Iterable[Meaning], further: Iterable[str] = ()) -> UsualHeaders:
    """Return the headers of these meanings and some ``further`` ones, with and without underscores."""
    meanings = tuple(meanings)
    names = {*further, *(name for meaning in meanings for name in _names(meaning))}
    headers = UsualHeaders(names | {name.replace("_", "") for name in names})
    headers.meanings = meanings
    return headers


def assign(
    rows: TableRows, meanings: Iterable[Meaning], columns: Mapping[str, str], units: Mapping[str, str]
) -> dict[str, Taken]:
    """Match columns to meanings. ``columns`` (meaning -> column) overrides the header; "" disables a meaning."""
    known = {meaning.name: meaning for meaning in meanings}
    for given in (columns, units):
        for name in given:
            if name not in known:
                hint = did_you_mean(name, known) or f"known: {', '.join(known)}"
                raise InputError(f"{name!r} is not a known column", hint=hint)
    free = dict.fromkeys(rows.columns)
    taken: dict[str, Taken] = {}
    for name, column in columns.items():
        if column:
            if column not in rows:
                hint = did_you_mean(column, rows.names.values()) or f"columns there: {', '.join(rows.names.values())}"
                raise InputError(f"there is no column {column!r}", where=rows.where, hint=hint)
            if known[name] not in FOUND_BY_CONTEXT:  # a pod may be its own service, and a request its own limit
                free.pop(column_key(column), None)
            taken[name] = Taken(known[name], column, stated_unit(known[name], column))
            if name not in units:
                ask_about_factor(rows, taken[name])
    for find, (name, meaning) in product(_FINDERS, known.items()):
        if meaning in FOUND_BY_CONTEXT or name in columns or name in taken:
            continue
        candidates = find(rows.names, meaning, free)
        if len(candidates) > 1:
            candidates.sort(key=lambda candidate: _has_models(rows, candidate[0], meaning))
        for key, unit in candidates:
            if find is _by_phrase and not cells_suit(rows, meaning, key):
                continue
            if name == "disk" and not _is_disk(rows, key, taken.get("cpu")):  # a flag must not hide the size
                continue
            if _is_plausible(rows, meaning, key):
                free.pop(key)
                taken[name] = Taken(meaning, rows.names[key], unit)
            break
    for one in taken.values():
        rows.check_unique(one.column)
    if "cpu" in taken:
        taken["cpu"] = _with_millicores(taken["cpu"])
    if (memory := taken.get("memory")) and memory.unit is None and "_byte_req" in words_of(memory.column):
        taken["memory"] = Taken(memory.meaning, memory.column, "bytes")
    for name, text in units.items():
        unit = checked_unit(known[name], text)
        if name in taken:
            taken[name] = Taken(known[name], taken[name].column, unit)
    return taken


def ask_about_factor(rows: TableRows, taken: Taken) -> None:
    """Refuse bare numbers under a header such as ``time (5 min)``. They may count slots, or minutes in steps of 5."""
    unit = factor_in_header(taken.column, taken.meaning.kind)
    if unit is None or not matches(rows.text(taken.column).drop_null(), r"^[\d.,]+$").all():
        return
    factor, word = split_factor(unit)
    numbers = np.unique(np.nan_to_num(rows.numbers(taken.column)))
    if factor > 1 and len(numbers) > 2 and not (numbers % factor).any():  # they show the steps
        return
    problem = f"column {taken.column}: its numbers may count {unit} or {word}"
    # Without options, only a header can state the slots.
    counted = unit if taken.has_options else f"{unit} slots"
    raise InputError(problem, where=rows.where, hint=taken.unit_hint(counted, word))


def _has_models(rows: TableRows, key: str, meaning: Meaning) -> bool:
    """Tell whether a column such as ``cpu`` has models, and no amounts."""
    if meaning.kind not in ("cpu", "gpu") or key in rows.conflicting:
        return False
    cells = rows.text(key)
    return bool((matches(cells, r"^\pL") & ~matches(cells, r"\bgpu\b")).any())


def cells_suit(rows: TableRows, meaning: Meaning, key: str) -> bool:
    """Tell whether a column that only its words name can have a meaning. ``lifetimes`` tests times against others."""
    if meaning.kind in ("time", "duration"):
        return False
    if key in rows.conflicting:  # the import refuses it if it is read
        return True
    if meaning.name == "priority":
        return is_priority(rows, key)
    cells = rows.text(key).drop_null()
    if meaning.name == "name":
        return len(cells.unique()) == len(rows)
    if meaning.kind == "number":
        return bool(len(cells) and matches(cells, r"^[1-9]\d{0,5}(\.0+)?$").all())
    # A single invalid cell is an error, and no reason to drop a request.
    is_amount = matches(cells, r"\d") & ~matches(cells, r"^[\d-]+:\d\d")
    return bool(is_amount.any() or not len(cells))


def _is_plausible(rows: TableRows, meaning: Meaning, column: str) -> bool:
    """Tell by its cells whether a column with a vague header has this meaning."""
    name = meaning.name
    if name == "event":  # recognized together with the identifier, by the way in which rows pair up
        return False
    if name == "labels":  # rather than free-form tags
        return bool(matches(rows.text(column), "=").any())
    if (name, column) == ("task", "index"):  # rather than the row numbers of a data frame
        return len(rows.text(column).unique()) < len(rows)
    if name == "pod":  # rather than a count, or the number of a section of a data centre
        return "container" in rows or bool(matches(rows.text(column), r"\pL").any())
    if name == "capacity_type":  # rather than a price or a state
        cells = rows.text(column).drop_null().unique().to_pylist()
        return bool(cells) and all(capacity_type(cell, column) for cell in cells)
    if meaning.kind == "price":  # rather than a kind of price, such as spot
        return bool(matches(rows.text(column), r"\d").any())
    if column == "gres":  # rather than other generic resources alone
        return bool(matches(rows.text(column), r"\bgpu\b").any())
    if (name, column) == ("pods", "nodes"):  # a count rather than a list of hosts
        return not matches(rows.text(column), r"^\W*\pL").any() or bool(matches(rows.text(column), r"^\d+$").any())
    if column == "accelerator":  # a model rather than a count
        return not matches(rows.text(column).drop_null(), r"^\d\d?$").all()
    if column in ("complete", "eligible"):  # rather than yes or no
        return bool(matches(rows.text(column), r"\d\d").any())
    return True


def capacity_type(cell: str, column: str) -> str | None:
    """Translate a capacity type, or a yes or no in a column such as ``spot``."""
    word = re.sub(r"[-_ ]", "", cell.casefold())
    if word in SPOT_FLAGS and re.search("spot|preemptible", column.casefold()):
        return SPOT_FLAGS[word]
    return CAPACITY_TYPES.get(word)


def is_kind_of_disk(column: str) -> bool:
    """Return whether a header such as ``ssd`` leaves open if the column has sizes, counts or flags."""
    return _letters(column_key(column)) in _KINDS_OF_DISK


def _is_disk(rows: TableRows, column: str, cpu: Taken | None) -> bool:
    """Tell the size of a disk from its kind, a path or a flag."""
    if column in rows.conflicting:  # the import refuses it if it is read
        return True
    if column in _VAGUE_DISKS:
        return False
    cells = rows.text(column).drop_null()
    if 2 * matches(cells, r"^[-+]?[.,]?\d").sum() < len(cells):
        return False
    if is_kind_of_disk(column) and matches(cells, r"^[01]([.,]0*)?$").all():
        # Among shares of a machine, 1 is its whole disk.
        are_shares = cpu is not None and matches(rows.text(cpu.column).drop_null(), r"^(0?[.,]\d+|1([.,]0*)?)$").all()
        return bool(are_shares and matches(cells, "^1").any() and not matches(cells, "^0").any())
    return True


def rival_columns(rows: TableRows, meaning: Meaning, ignored: Iterable[str]) -> list[str]:
    """List the ignored columns, given by key, whose headers name this meaning."""
    ignored = list(ignored)
    found = {key for find in _FINDERS for key, _ in find(rows.names, meaning, ignored)}
    named = [key for key in ignored if key in found and not _has_models(rows, key, meaning)]
    return [rows.names[key] for key in named if meaning.name != "disk" or _is_disk(rows, key, None)]


def _names(meaning: Meaning) -> tuple[str, ...]:
    return (meaning.name, *meaning.aliases, *_UNIT_NAMES.get(meaning.name, ()))


@lru_cache(maxsize=KNOWN_HEADERS)
def _letters(name: str) -> str:
    """Drop word separators and count signs, so that ``SubmitTime`` and ``# GPUs`` match."""
    return re.sub(r"[_#.]", "", name)


_Candidates = list[tuple[str, str | None]]
"""The keys of the columns that match a meaning, the best first, each with its unit."""


def _by_name(
    words: Callable[[str], str],
    plain: Callable[[str], str],
    headers: Mapping[str, str],
    meaning: Meaning,
    free: Iterable[str],
) -> _Candidates:
    """Find the aliases of a meaning. ``words`` divides a header, and ``plain`` prepares it for the comparison."""
    ranks = _alias_ranks(plain, _names(meaning))
    found = []
    for key in free:
        base, unit = _unit_behind(words(headers[key]), meaning.kind)
        for rank, name in ranks.get(plain(key), ()):
            found.append((rank, key, name if name in _UNIT_NAMES.get(meaning.name, ()) else None))
        if plain(base) != plain(key):
            found += [(rank, key, unit) for rank, _ in ranks.get(plain(base), ())]
    return [(key, unit) for _, key, unit in sorted(found, key=itemgetter(0))]


@cache
def _alias_ranks(plain: Callable[[str], str], names: tuple[str, ...]) -> dict[str, list[tuple[int, str]]]:
    """Index some names by their plain form, each with its position."""
    ranks: dict[str, list[tuple[int, str]]] = {}
    for rank, name in enumerate(names):
        ranks.setdefault(plain(name), []).append((rank, name))
    return ranks


def _by_phrase(headers: Mapping[str, str], meaning: Meaning, free: Iterable[str]) -> _Candidates:
    found = {key: match for key in free if (match := match_words(headers[key], meaning))}
    return [(key, found[key].unit) for key in sorted(found, key=lambda key: found[key].rank)]


_FINDERS: tuple[Callable[[Mapping[str, str], Meaning, Iterable[str]], _Candidates], ...] = (
    partial(_by_name, column_key, column_key),
    partial(_by_name, column_key, _letters),
    partial(_by_name, words_of, _letters),
    _by_phrase,
)
"""The ways to match a header, from the strictest on."""


def _unit_of(name: str, kind: Kind) -> tuple[str, str | None]:
    """Split a header into a key and its unit, also in camel case: ``ramBytes`` into ("ram", "bytes")."""
    base, unit = _unit_behind(column_key(name), kind)
    return (base, unit) if unit else _unit_behind(words_of(name), kind)


@lru_cache(maxsize=8 * KNOWN_HEADERS)
def _unit_behind(key: str, kind: Kind) -> tuple[str, str | None]:
    """Split ``mem_gb`` or ``mem (gb)`` into ("mem", "gb")."""
    if kind == "price":
        return _period_of_price(key)
    if kind in ("time", "duration") and (slots := slots_in_header(key)):
        return re.split(r"[(\[]", key)[0].strip("_ "), slots
    found = re.fullmatch(r"(.+?)[_ ]?[_ (\[/]([a-z%]+)[)\]]?", key.replace("\N{GREEK SMALL LETTER MU}s", "us"))
    if found and found[2] in UNITS.get(kind, ()):
        return found[1].strip("_ "), found[2]
    return key, None


def _period_of_price(key: str) -> tuple[str, str | None]:
    """Split ``monthly_cost`` or ``cost_(usd/month)`` into "cost" and the period. ``$/h`` is a price too."""
    periods = "|".join(UNITS["price"])
    money = f"(?:(?:in)?({CURRENCY}))?"
    found = re.fullmatch(rf"({periods})?(.*?){money}(?:(?:per)?({periods}))?{money}", re.sub(r"[_()\[\]/,]", "", key))
    assert found is not None  # every part is optional
    period = found[1] or found[4]
    if period and (found[2] == "rate" or (not found[2] and (found[3] or found[5]))):
        return "price", period
    return found[2], period
