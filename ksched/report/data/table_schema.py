"""The name, type, unit and meaning of every column in a result directory, from ``tables.yaml`` and the features.

The reference pages are generated from them, and tests check them against real output. This package is no part of a
run's identity, so rewording changes no result.
"""

from __future__ import annotations

from pathlib import Path

from ksched import features
from ksched.documents import read_document
from ksched.report.data.columns import Column, Table, time_column
from ksched.report.metrics.fragmentation import FRAGMENTATION

_WRITTEN = read_document(Path(__file__).with_name("tables.yaml"), "table descriptions").data


def _tables(group: str) -> list[Table]:
    return [
        Table(
            name,
            table["row"],
            tuple(
                time_column(column, *rest) if kind == "time" else Column(column, kind, *rest)
                for column, (kind, *rest) in table["columns"].items()
            ),
        )
        for name, table in _WRITTEN[group].items()
    ]


def _of_features(attribute: str) -> list[Table]:
    return [table for module in features.modules("report") for table in getattr(module, attribute, ())]


RECORDED = {
    table.name: table for table in (*_tables("recorded"), FRAGMENTATION, *_tables("optional"), *_of_features("TABLES"))
}
"""The tables of one run. Those from ``fragmentation`` on are optional."""
RUNS, LISTING, TIMING = _tables("listings")
REPORT = {table.name: table for table in (*_tables("report"), *_of_features("REPORT_TABLES"))}
"""The tables of a report, by the name of their file under ``report/tables/``."""
