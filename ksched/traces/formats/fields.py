"""Declare the fields of a published file, and read the file by that declaration.

A reader has a :class:`Fields` for each of its files. The same object selects the columns that are parsed, goes into the
manifest, from which a conversion prints its first rows and omissions, and generates the reader's rows in the manual.
"""

from __future__ import annotations

import csv
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from importlib import import_module
from pathlib import Path
from typing import Any

import pyarrow as pa

from ksched.common.csv_files import NUMBER, TEXT, column_key, read_plain, text_lines
from ksched.common.entry_points import entry_points
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.traces.formats import ENTRY_POINT_GROUP
from ksched.traces.formats.raw_files import is_header
from ksched.traces.rows import TableRows, read_csv
from ksched.traces.schema import SourceFile

LEFT_OUT = ""
KEY = "key"
"""The meaning of a field that only joins, orders or selects rows."""
_TEXTS = (
    KEY, "job", "task", "role", "state", "node", "user", "tenant", "queue", "app", "model", "gpu_model", "preemptible",
    "name", "rack", "zone", "platform",
)  # fmt: skip


@dataclass(frozen=True)
class Fields:
    """The fields of one published file.

    Attributes:
        file: Its name in messages and in the manual.
        meanings: For each field, in the order of the file, the columns of a job table that it gives, or ``LEFT_OUT``.
            Those of a node table have the prefix ``nodes.``.
        types: The types that do not follow from the meaning: names are strings, and all else numbers.
        has_header: Whether the file names its fields. Otherwise it has exactly these.
    """

    file: str
    meanings: Mapping[str, str]
    types: Mapping[str, pa.DataType] = field(default_factory=dict)
    has_header: bool = True

    @property
    def used(self) -> list[str]:
        """The fields that are not left out."""
        return [name for name, meaning in self.meanings.items() if meaning]

    def type_of(self, name: str) -> pa.DataType:
        """Return the type as which a field is parsed."""
        meaning = self.meanings[name].partition(",")[0].removeprefix("nodes.")
        return self.types.get(name, TEXT if meaning in (LEFT_OUT, *_TEXTS) else NUMBER)

    def values(self, rows: TableRows, name: str) -> Any:
        """Read a field as text or as numbers, by its type."""
        return rows.text(name).to_pandas() if self.type_of(name) == TEXT else rows.numbers(name)

    def only(self, file: str, *names: str) -> Fields:
        """Declare another use of the file, which leaves out all but these fields."""
        meanings = {name: meaning if name in names else LEFT_OUT for name, meaning in self.meanings.items()}
        return replace(self, file=file, meanings=meanings)


def left_out(*names: str) -> dict[str, str]:
    """Return the meanings of successive fields that are not read."""
    return dict.fromkeys(names, LEFT_OUT)


def unread_files(*names: str) -> Fields:
    """Declare the files of a data set that are not read at all."""
    return Fields("the data set", left_out(*names))


def declared_fields(reader: str) -> list[Fields]:
    """List the declarations in the module of a reader."""
    module = import_module(entry_points(ENTRY_POINT_GROUP)[reader].module)
    return [value for value in vars(module).values() if isinstance(value, Fields)]


class RawFiles:
    """The files and fields from which the reader ``importer`` makes one trace. Those ``declared`` always apply."""

    def __init__(self, importer: str, *declared: Fields) -> None:
        self._importer = importer
        self._paths: list[Path] = []
        self._fields: dict[str, dict[str, str]] = {fields.file: dict(fields.meanings) for fields in declared}

    def add(self, path: Path, fields: Fields, found: Iterable[str] | None = None) -> None:
        """Record a file. Of the names ``found`` in it, those that are not declared are left out."""
        self._paths.append(path)
        declared = {column_key(name): meaning for name, meaning in fields.meanings.items()}
        meanings = self._fields.setdefault(fields.file, {})
        for name in filter(None, fields.meanings if found is None else found):
            meanings[name] = declared.get(column_key(name), LEFT_OUT)

    def table(self, path: Path, fields: Fields, keep: Callable[[pa.RecordBatch], pa.Array] | None = None) -> pa.Table:
        """Read the used fields of a large CSV file, as :func:`~ksched.common.csv_files.read_plain` does."""
        header = _header(path, fields)
        columns = {name: fields.type_of(name) for name in (fields.used if fields.has_header else fields.meanings)}
        table = read_plain(path, columns, header=header is not None, wanted=fields.used, keep=keep)
        self.add(path, fields, header)
        return table

    def rows(self, path: Path, fields: Fields, optional: Iterable[str] = ()) -> TableRows:
        """Read a CSV file that a spreadsheet may have saved. It must have all used fields but the ``optional`` ones."""
        rows = read_csv(path, [name for name in fields.used if name not in optional]).without_labelled_totals()
        self.add(path, fields, rows.names.values())
        return rows

    def columns(self, path: Path, fields: Fields, table: pa.Table, required: Iterable[str]) -> pa.Table:
        """Select the used fields of a table that was read from Parquet or JSON."""
        for name in required:
            if name not in table.column_names:
                hint = "there: " + ", ".join(table.column_names)
                raise InputError(f"column {name} is missing", where=str(path), hint=hint)
        self.add(path, fields, table.column_names)
        return table.select([name for name in fields.used if name in table.column_names])

    def facts(self, *paths: Path) -> dict[str, Any]:
        """Return what the manifest says about the reader and its files, with the further ones at ``paths``."""
        sources = tuple(SourceFile.of(path) for path in dict.fromkeys([*self._paths, *paths]) if path.is_file())
        return {"importer": self._importer, "source_files": sources, "source_fields": self._fields}


def _header(path: Path, fields: Fields) -> list[str] | None:
    """Read the names in a file's first line; None if it has none. A header that somebody added must be as declared."""
    line = next(text_lines(path), "")
    names = next(csv.reader([line]), [])
    if fields.has_header or names == list(fields.meanings):
        return names
    if is_header(line) and NUMBER in map(fields.type_of, fields.meanings):
        hint = f"remove that line, or read the columns by name: ksched traces import {quoted(path)}"
        raise InputError("has a header, unlike the published file", where=f"{path}:1", hint=hint)
    return None
