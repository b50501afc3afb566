"""Markdown that GitHub, an editor and the site read alike."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Mapping, Sequence

_CODE = re.compile(r"(`[^`]+`)")
_MIN_REPEATED_WORDS = 12
"""Fewer words are easier to read again than to look up."""

Row = Sequence[str]
"""A name, followed by the cells that describe it."""


def markdown_table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Render cells that are Markdown already, without the columns that are empty in every row."""
    columns = [column for column in zip(header, *rows, strict=True) if any(column[1:])]
    lines = ["| " + " | ".join(map(cell, cells)) + " |" for cells in zip(*columns, strict=True)]
    return "\n".join([lines[0], "|" + "---|" * len(columns), *lines[1:]])


def join_equal_rows(rows: Iterable[Sequence[str]]) -> list[list[str]]:
    """Join adjacent rows that differ only in their first cell, a name, and have a meaning in their last or a link."""
    joined: list[list[str]] = []
    for name, *cells in rows:
        is_described = bool(cells[-1]) or "](#" in cells[0]
        if is_described and joined and joined[-1][1:] == cells:
            joined[-1][0] += f", {name}"
        else:
            joined.append([name, *cells])
    return joined


def find_repeated(rows: Sequence[Row], printed: Mapping[str, Sequence[Row]]) -> tuple[str, list[Row]]:
    """Return the link of the earlier table that has the most words of ``rows``, and the rows that it has.

    Both are empty if no table in ``printed`` has enough of them to be worth a link.
    """
    best_link = ""
    best_rows: list[Row] = []
    best_words = _MIN_REPEATED_WORDS - 1
    for link, earlier in printed.items():
        shared = [row for row in rows if row in earlier]
        words = sum(len(" ".join(row).split()) for row in shared)
        if words > best_words:
            best_link = link
            best_rows = shared
            best_words = words
    return best_link, best_rows


def anchor(heading: str) -> str:
    """The anchor that GitHub and the site both give a heading."""
    return re.sub(r"[^\w\s-]", "", heading).strip().lower().replace(" ", "-")


def cell(text: str) -> str:
    """Text for a cell. A bar in code becomes HTML: the dialects differ on how to escape it there."""
    parts = _CODE.split(" ".join(text.split()))
    return "".join(_code(part) if part.startswith("`") else _escaped(part) for part in parts)


def _code(part: str) -> str:
    return f"<code>{_escaped(part.strip('`'))}</code>" if "|" in part else part


def _escaped(part: str) -> str:
    return part.replace("<", "&lt;").replace("|", "&#124;")


def plain_docstring(text: str) -> str:
    """A docstring as Markdown: roles become code, ``::`` before an indented block becomes a colon."""
    text = inspect.cleandoc(text)
    text = re.sub(r":(?:class|func|meth|mod|attr|data|exc):`~?(?:[\w.]*\.)?(\w+)`", r"`\1`", text)
    text = re.sub(r"``([^`]+)``", r"`\1`", text)
    text = re.sub(r"^::\n+", "", text, flags=re.MULTILINE)
    return re.sub(r"::$", ":", text, flags=re.MULTILINE)
