"""The name, type, unit and meaning of every column in a result directory, from ``tables.yaml`` and the features.

The reference pages are generated from them, and tests check them against real output. This package is no part of a
run's identity, so rewording changes no result.
"""

from __future__ import annotations

from pathlib import Path

from ksched.common import features
from ksched.report.data.columns import Table, read_tables
from ksched.report.metrics.fragmentation import FRAGMENTATION

_HERE = Path(__file__).parent


def _of_features(group: str) -> list[Table]:
    return [table for package in features.modules() for table in read_tables(Path(package.__path__[0]), group)]


RECORDED = {
    table.name: table
    for table in (
        *read_tables(_HERE, "recorded"),
        FRAGMENTATION,
        *read_tables(_HERE, "optional"),
        *_of_features("recorded"),
    )
}
"""The tables of one run. Those from ``fragmentation`` on are optional."""
RUNS, LISTING, TIMING = read_tables(_HERE, "listings")
REPORT = {table.name: table for table in (*read_tables(_HERE, "report"), *_of_features("report"))}
"""The tables of a report, by the name of their file under ``report/tables/``."""
