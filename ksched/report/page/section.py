"""The type of a section of the report's page."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

import pandas as pd

from ksched.report.charts.figure import Figure
from ksched.report.page.tables import Matrix


@dataclass(frozen=True)
class Section:
    """A titled part of one workload's report.

    A section without sentences, tables and figures does not appear. ``data`` are frames that the report writes beside
    the page as ``tables/<name>.parquet`` and ``.csv``, with a first column ``workload``.
    """

    title: str
    sentences: Sequence[str] = ()
    tables: Sequence[Matrix] = ()
    figures: Sequence[Figure] = ()
    data: Mapping[str, pd.DataFrame] = field(default_factory=dict)

    @property
    def has_content(self) -> bool:
        """Whether there is anything to show."""
        return bool(self.sentences or self.tables or self.figures)
