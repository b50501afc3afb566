"""Tell the files of a report from those that the user keeps in its folder."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from ksched.common.ownership import OwnFiles

PAGE = "index.html"
_CHART = b'class="marks"'
_TITLE = b"ksched report</title>"


def own_report(folder: Path) -> OwnFiles:
    """Return the files of the report in a folder."""
    return OwnFiles(folder, "report", _unlisted_files)


def _unlisted_files(folder: Path) -> Iterator[Path]:
    """Find a report that has no list of its files. It has each table and figure in two formats."""
    page = folder / PAGE
    if not page.is_file() or _TITLE not in page.read_bytes():
        return
    yield from (folder / name for name in (PAGE, "statistics.html", "made-from.json", "tables/main.tex"))
    charts = [file for file in folder.glob("figures/**/*.svg") if _CHART in file.read_bytes()]
    page_tables = list(folder.glob("page-tables/**/*.csv"))
    for files, other_suffix in ((folder.glob("tables/*.parquet"), ".csv"), (charts, ".pdf"), (page_tables, ".tex")):
        for file in files:
            if file.with_suffix(other_suffix).is_file():
                yield file
                yield file.with_suffix(other_suffix)
    yield from page_tables  # releases up to 0.17 wrote no LaTeX beside them
    yield from folder.glob("requests/*/requests.csv")
    yield from folder.glob("requests/**/[0-9][0-9][0-9]-*.yaml")
