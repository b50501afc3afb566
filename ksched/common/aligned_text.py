"""Split text whose columns are separated by spaces.

Columns are found by position where all lines agree on them, which allows empty cells and cells with spaces. Otherwise
each line is split on its own. A date and its time are one cell in both cases.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise

IsKnown = Callable[[str], bool]
"""Tells whether a text is a known column name."""

_MONTH = r"(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)[a-z]*"
_CLOCK = r"\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[AaPp][Mm]\b)?(?: UTC\b| [+-]\d\d:?\d\d\b)?"
_SPACED_DATE = re.compile(
    rf"(?<!\S)(?:(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? )?(?:\d+[-/.]\w+[-/.]\d+ {_CLOCK}"
    rf"|{_MONTH}  ?\d\d? {_CLOCK} \d{{4}}|(?:\d\d? {_MONTH}|{_MONTH}  ?\d\d?),? \d{{4}}(?:,? {_CLOCK})?)"
)
_RULER = re.compile(r"\s*[-=]{2}[-=\s]*|\s*-( +-+)+\s*")
_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_GLUE = "\x01"
"""Stands for a space within a date."""
_FILLED = bytes(b"10"[byte in b" \r\n"] for byte in range(256))


def find_header(head: Sequence[str], is_known: IsKnown, separators: Sequence[str]) -> int | None:
    """Return the index of the header among a file's first lines; None if one of ``separators`` delimits the cells."""

    def known(cells: Sequence[str]) -> int:
        return sum(map(is_known, cells))

    head = [_COLOUR.sub("", line) for line in head]
    delimited = any(known(_delimited(line, mark)) > 1 for line in head for mark in separators)
    candidates: dict[int, tuple[bool, int]] = {}  # a report's summary can use the same words as its header
    for index, (line, below) in enumerate(pairwise(head)):
        if any(mark in line and known(_delimited(line, mark)) for mark in separators):
            if not candidates:
                return None
            break
        count = max(known(line.split()), known(_wide_cells(line)))
        if (line.strip() and _ruler_groups(below)) or (count > 1 and not delimited):
            candidates[index] = (not _has_number(line.split()), count)
    if candidates:
        return max(candidates, key=candidates.__getitem__)
    filled = [(index, line) for index, line in enumerate(head) if line.strip() and not _RULER.fullmatch(line)]
    for (index, line), (_, below) in pairwise(() if delimited else filled):
        if any(line.count(mark) == below.count(mark) > 0 for mark in separators):
            return None
        names, cells = line.split(), below.split()
        has_names = len(names) > 2 and not _has_number(names) and not any(mark in line for mark in separators)
        if has_names and _has_number(cells) and len(cells) >= len(_wide_cells(line)) / 2:
            return index
    return None


def split_lines(lines: Sequence[str], is_known: IsKnown) -> Iterator[list[str]]:
    """Yield the cells of the header, which is the first line, and of each further line. A ruler has none."""
    lines = list(map(_as_shown, lines))
    header = lines[0]
    groups = _ruler_groups(lines[1]) if len(lines) > 1 else []
    body = ["" if _RULER.fullmatch(line) else _glued(line.rstrip()) for line in lines[1:]]
    rows = list(filter(None, body))
    words = header.split()
    starts = _column_starts(header, rows, groups, is_known)
    names = _sliced(header, starts)
    if starts and len(names) < len(words) and all(len(row.split()) == len(words) for row in rows):
        # Unaligned words can run together by chance.
        starts = starts if groups or _known_words(names, is_known) >= _known_words(words, is_known) else []
    if starts:
        yield names
        yield from (_unglued(_sliced(line, starts)) for line in body)
        return
    readings = [names for names in (words, _wide_cells(header)) if len(names) > 1] or [words]
    names = max(readings, key=lambda names: sum(len(_cells(row, names)) == len(names) for row in rows[:100]))
    yield names
    yield from (_cells(line, names) for line in body)


def _column_starts(header: str, rows: Sequence[str], groups: Sequence[int], is_known: IsKnown) -> list[int]:
    """Return the position at which each column begins; empty if the lines are not aligned.

    A column is a run of positions that some line fills. ``groups`` are the bit masks of a ruler's dashes.
    """
    data = 0
    for row in rows:
        data |= _mask(row)
    titles = _mask(header) | sum(groups)
    has_wide_gap = len(_wide_cells(header)) > 1
    starts: list[int] = []
    end, pending = 0, False  # the last column's end, and whether it still lacks a title
    for run in re.finditer("1+", f"{data | titles:b}"[::-1]):
        block = (1 << run.end()) - (1 << run.start())
        title, touches = header[run.start() : run.end()].strip(), bool(starts) and run.start() == end + 1
        if sum(bool(block & group) for group in groups) > 1:
            return []
        if not groups and " " in title and ("  " in title or not has_wide_gap):
            return []
        if not block & titles:  # the second word of a cell, or the first if it is aligned to the right
            joins = touches
        elif pending:
            joins = touches
            if not joins and len(starts) > 1:  # only the first column, such as a data frame's index, may lack a title
                return []
        elif touches and not groups and header[end - 1 : end + 2].count(" ") == 1 and title:
            left = header[starts[-1] : end].strip()
            both_filled = bool(data & block) and bool(data & (1 << end) - (1 << starts[-1]))
            joins = is_known(f"{left} {title}") or not (is_known(left) and is_known(title))
            joins = joins and has_wide_gap and not both_filled
        else:
            joins = False
        if not joins:
            starts.append(run.start())
        pending = not block & titles and (pending or not joins)
        end = run.end()
    return starts if len(starts) > 1 and not pending else []


def _cells(line: str, names: Sequence[str]) -> list[str]:
    """Split a line in the first way that gives a cell for each name."""
    free_text = len(names) - 1 if names[-1] == "REASON" else -1  # the last column of sinfo
    words = line.split(maxsplit=free_text)
    if len(words) != len(names):
        others = (_wide_cells(line), line.replace(_GLUE, " ").split())
        words = next((cells for cells in others if len(cells) == len(names)), words)
    return _unglued(words)


def _ruler_groups(line: str) -> list[int]:
    """Return the bit mask of each group of dashes, if the line is a ruler with several."""
    runs = list(re.finditer(r"\S+", line)) if _RULER.fullmatch(line) else []
    return [(1 << run.end()) - (1 << run.start()) for run in runs] if len(runs) > 1 else []


def _mask(line: str) -> int:
    """Set a bit for each position that is not blank."""
    return int(line.encode("ascii", "replace").translate(_FILLED)[::-1] or b"0", 2)


def _known_words(names: Sequence[str], is_known: IsKnown) -> int:
    return sum(len(name.split()) for name in names if is_known(name))


def _has_number(words: Sequence[str]) -> bool:
    return any(word[0].isdigit() for word in words)


def _delimited(line: str, separator: str) -> list[str]:
    return [cell.strip().strip('"') for cell in line.split(separator)]


def _wide_cells(line: str) -> list[str]:
    return re.split(r"\s{2,}", line.strip())


def _sliced(line: str, starts: Sequence[int]) -> list[str]:
    return [line[start:end].strip() for start, end in pairwise([*starts, None])]


def _as_shown(line: str) -> str:
    return _COLOUR.sub("", line).replace("\xa0", " ").replace("\u202f", " ").expandtabs()


def _glued(line: str) -> str:
    return _SPACED_DATE.sub(lambda date: date[0].replace(" ", _GLUE), line)


def _unglued(cells: Sequence[str]) -> list[str]:
    return [cell.replace(_GLUE, " ") for cell in cells]
