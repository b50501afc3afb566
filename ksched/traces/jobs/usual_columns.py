"""Match headers to the names of known columns, in tables of jobs, nodes, prices and requests.

The headers of usage and limits have too many forms for a list of names: ``usage_headers`` parses those left over.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import product

from ksched.common.csv_files import column_key
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.traces.jobs.vocabulary import (
    CAPACITY_TYPES,
    CURRENCY,
    FOUND_BY_CONTEXT,
    NODE_COLUMNS,
    SHARES,
    SPOT_FLAGS,
    UNITS,
    USED,
    Kind,
    Meaning,
    words_of,
)
from ksched.traces.rows import Rows, matches

_MILLICORES = re.compile(r"milli|(?<![a-z])m_?(cpu|core)")
_VAGUE_DISKS = ("root", "local", "ephemeral")
"""These name a disk only with a unit, as in ``root_gb``."""
_KINDS_OF_DISK = ("ssd", "nvme", "hdd", "localssd", "localdisk", "localstorage", "rootdisk")
"""These may as well say whether there is one."""
_WRITTEN = {"us": "µs", "cpus": "cores"}
_WRITTEN_PERIODS = {UNITS["price"][period]: period for period in ("hour", "day", "month", "year")}
_UNIT_NAMES = {
    "memory": ("gib", "gb", "mib", "mb"),
    "cpu": ("millicores",),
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
            return f"name the column '{self.meaning.name} ({' or '.join(units)})'"
        return f"give --unit {self.option}={' or '.join(units)}"

    def cell_hint(self, example: str) -> str:
        """Say what to do about an invalid cell."""
        ignore = f", or ignore the column: --column {self.option}=" if self.has_options else ""
        return f"write for example {example}{ignore}"

    def __str__(self) -> str:
        if self.meaning.kind == "price" and self.unit:
            return f"{self.column} per {_WRITTEN_PERIODS[UNITS['price'][self.unit]]}"
        unit = f" in {_WRITTEN.get(self.unit, self.unit)}" if self.unit else ""
        return f"{self.column}{unit}"


def counts_nodes(pods: Taken) -> bool:
    """Return whether the column of pods is named as a number of nodes, as in batch systems."""
    return re.search("node|machine|(?<!min)host", _letters(column_key(pods.column))) is not None  # MinHosts are slots


def states_unit(meaning: Meaning, column: str) -> bool:
    """Return whether a column's name ends with a unit of this meaning."""
    return _unit_of(column, meaning.kind)[1] is not None


def bare_name(column: str, meaning: Meaning) -> str:
    """Return the key of a column without separators, and without a unit of this meaning."""
    return _letters(_unit_of(column, meaning.kind)[0])


def is_alias(column: str, meaning: Meaning) -> bool:
    """Return whether a header is one of the names of a meaning."""
    return bare_name(column, meaning) in map(_letters, _names(meaning))


def match_header(headers: Iterable[str], meaning: Meaning) -> Taken | None:
    """Return the header that best names a meaning, with its unit, whatever the cells hold."""
    names = {column_key(header): header for header in headers}
    for spelling in _SPELLINGS:
        if found := _find(names, meaning, names, spelling):
            key, unit = found
            return _with_millicores(Taken(meaning, names[key], unit))
    return None


def _with_millicores(taken: Taken) -> Taken:
    """Give a column of CPU the unit that a header such as ``mcpu`` states without a suffix."""
    if taken.meaning.name == "cpu" and taken.unit is None and _MILLICORES.search(column_key(taken.column)):
        return replace(taken, unit="millicores")
    return taken


def usual_names(meanings: Iterable[Meaning]) -> set[str]:
    """Return all names and aliases of these meanings, without unit suffixes."""
    return {name for meaning in meanings for name in _names(meaning)}


def assign(
    rows: Rows, meanings: Iterable[Meaning], columns: Mapping[str, str], units: Mapping[str, str]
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
            taken[name] = Taken(known[name], column, _unit_of(column, known[name].kind)[1])
    for spelling, (name, meaning) in product(_SPELLINGS, known.items()):
        if meaning in FOUND_BY_CONTEXT:
            continue
        found = None if name in columns or name in taken else _find(rows.names, meaning, free, spelling)
        if name == "disk" and found:  # a flag such as `ssd` must not hide the column with the size
            named = [key for key in free if _find(rows.names, meaning, [key], spelling)]
            found = _find(
                rows.names, meaning, [key for key in named if _is_disk(rows, key, taken.get("cpu"))], spelling
            )
        if found and _is_plausible(rows, meaning, found[0]):
            free.pop(found[0])
            taken[name] = Taken(meaning, rows.names[found[0]], found[1])
    for one in taken.values():
        rows.check_unique(one.column)
    if "cpu" in taken:
        taken["cpu"] = _with_millicores(taken["cpu"])
    if (memory := taken.get("memory")) and memory.unit is None and "_byte_req" in words_of(memory.column):
        taken["memory"] = Taken(memory.meaning, memory.column, "bytes")
    for name, text in units.items():
        unit = _known_unit(known[name], text)
        if name in taken:
            taken[name] = Taken(known[name], taken[name].column, unit)
    return taken


def _is_plausible(rows: Rows, meaning: Meaning, column: str) -> bool:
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


def _is_disk(rows: Rows, column: str, cpu: Taken | None) -> bool:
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


def rival_columns(rows: Rows, meaning: Meaning, ignored: Iterable[str]) -> list[str]:
    """List the ignored columns, given by key, whose headers name this meaning."""
    named = [key for key in ignored if _find(rows.names, meaning, [key], _SPELLINGS[-1])]
    return [rows.names[key] for key in named if meaning.name != "disk" or _is_disk(rows, key, None)]


def _names(meaning: Meaning) -> tuple[str, ...]:
    return (meaning.name, *meaning.aliases, *_UNIT_NAMES.get(meaning.name, ()))


def _letters(name: str) -> str:
    """Drop word separators and count signs, so that ``SubmitTime`` and ``# GPUs`` match."""
    return re.sub(r"[_#.]", "", name)


_Spelling = tuple[Callable[[str], str], Callable[[str], str]]
_SPELLINGS: tuple[_Spelling, ...] = ((column_key, column_key), (column_key, _letters), (words_of, _letters))
"""The ways to divide a header into words and to compare it with a name, from the strictest on."""


def _find(
    names: Mapping[str, str], meaning: Meaning, free: Iterable[str], spelling: _Spelling
) -> tuple[str, str | None] | None:
    """Return the unassigned column that best matches a meaning, and its unit."""
    words, plain = spelling
    split = {key: _unit_behind(words(names[key]), meaning.kind) for key in free}
    for name in _names(meaning):
        for key, (base, unit) in split.items():
            if plain(name) == plain(key):
                return key, name if name in _UNIT_NAMES.get(meaning.name, ()) else None
            if plain(name) == plain(base):
                return key, unit
    return None


def _unit_of(name: str, kind: Kind) -> tuple[str, str | None]:
    """Split a header into a key and its unit, also in camel case: ``ramBytes`` into ("ram", "bytes")."""
    base, unit = _unit_behind(column_key(name), kind)
    return (base, unit) if unit else _unit_behind(words_of(name), kind)


def _unit_behind(key: str, kind: Kind) -> tuple[str, str | None]:
    """Split ``mem_gb`` or ``mem (gb)`` into ("mem", "gb")."""
    if kind == "price":
        return _period_of_price(key)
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


def _known_unit(meaning: Meaning, unit: str) -> str:
    known = list(UNITS.get(meaning.kind, ()))
    if meaning.name in USED:
        known += [share for share in SHARES if share != "%core" or meaning.kind == "cpu"]
    if unit.casefold() not in known:
        listed = f"known: {', '.join(known)}" if known else "it has none"
        hint = did_you_mean(unit.casefold(), known, quoted=False) or listed
        raise InputError(f"{unit!r} is not a unit of {meaning.name!r}", hint=hint)
    return unit.casefold()
