"""Descriptions of tables and their columns: name, type, meaning, unit."""

from __future__ import annotations

from typing import Literal, NamedTuple

ColumnType = Literal["integer", "number", "text", "yes or no", "list"]
TIME = "us of virtual time"


class Column(NamedTuple):
    """One column. ``unit`` is empty where a value has none."""

    name: str
    type: ColumnType
    meaning: str
    unit: str = ""


class Table(NamedTuple):
    """A table schema: the meaning of a row, and the columns in output order."""

    name: str
    row: str
    columns: tuple[Column, ...]

    @property
    def names(self) -> list[str]:
        """The columns' names, in order."""
        return [column.name for column in self.columns]


def time_column(name: str, meaning: str) -> Column:
    """Describe a column of times."""
    return Column(name, "integer", meaning, TIME)


WORKLOAD = Column("workload", "text", "All other axes but the seed, joined.")
POLICY = Column("policy", "text", "The compared values of the run, joined.")
