"""Descriptions of tables and their columns: name, type, meaning, unit."""

from __future__ import annotations

from pathlib import Path
from typing import Literal, NamedTuple

from ksched.common.documents import read_document

ColumnType = Literal["integer", "number", "string", "boolean", "list"]


class ResultColumn(NamedTuple):
    """One column. ``unit`` is empty where a value has none."""

    name: str
    type: ColumnType
    meaning: str
    unit: str = ""


class Table(NamedTuple):
    """A table schema: the meaning of a row, and the columns in output order."""

    name: str
    row: str
    columns: tuple[ResultColumn, ...]

    @property
    def names(self) -> list[str]:
        """The columns' names, in order."""
        return [column.name for column in self.columns]


def read_tables(folder: Path, group: str) -> list[Table]:
    """Read a group of tables from the ``tables.yaml`` in ``folder``, if it has one."""
    path = folder / "tables.yaml"
    written = read_document(path, "table descriptions").data.get(group, {}) if path.exists() else {}
    return [
        Table(name, table["row"], tuple(_column(column, *parts) for column, parts in table["columns"].items()))
        for name, table in written.items()
    ]


def _column(name: str, kind: ColumnType | Literal["time"], meaning: str, unit: str = "") -> ResultColumn:
    if kind == "time":
        return ResultColumn(name, "integer", meaning, "us of virtual time")
    return ResultColumn(name, kind, meaning, unit)
