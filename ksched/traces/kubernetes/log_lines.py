"""Read logs with one JSON object per line as streams, and merge them in time order with bounded memory."""

from __future__ import annotations

import codecs
import heapq
import io
import json
import sqlite3
import zlib
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple

from ksched.common.files import opened
from ksched.errors import InputError

WINDOW_BYTES = 1 << 26
"""How much of a log is held back to be reordered."""
TORN = "a last line that is cut off"


class Line(NamedTuple):
    """A line with its time, the position of its file, and its number. Lines sort by these."""

    time: float
    file: int
    number: int
    text: bytes


def numbered_lines(path: Path) -> Generator[tuple[int, bytes]]:
    """Yield the lines of a plain or gzipped file that are not blank, in UTF-8."""
    with opened(path) as file:
        encoding = json.detect_encoding(file.read(4))
        file.seek(len(codecs.BOM_UTF8) if encoding == "utf-8-sig" else 0)
        with io.TextIOWrapper(file, encoding, errors="replace") as text:  # PowerShell redirects output as UTF-16
            lines: Iterable[bytes] = file if encoding.startswith("utf-8") else map(str.encode, text)
            yield from ((number, line) for number, line in enumerate(lines, 1) if not line.isspace())


def is_torn(number: int, line: bytes) -> bool:
    """Return whether a line is the last of a log whose writer was interrupted."""
    if number == 1 or line.endswith(b"\n"):
        return False
    try:
        json.loads(line)
    except ValueError:
        return True
    return False


@contextmanager
def reading(path: Path, number: int, what: str, hint: str) -> Iterator[None]:
    """Report a line that has the wrong structure, or a malformed object, with its place."""
    try:
        yield
    except InputError as error:
        raise InputError(error.message, where=f"{path}:{number}", hint=error.hint) from None
    except (ValueError, AttributeError, LookupError, TypeError, RecursionError):
        raise InputError(f"is not {what}", where=f"{path}:{number}", hint=hint) from None


def merged(sources: Sequence[Callable[[], Generator[Line]]]) -> Iterator[Line]:
    """Interleave files that are each roughly in order. A file is open only while it overlaps the current time."""
    heap: list[tuple[Line, int, Iterator[Line] | None]] = []
    for number, source in enumerate(sources):
        with closing(source()) as start:
            if (first := next(start, None)) is not None:
                heap.append((first, number, None))
    heapq.heapify(heap)
    while heap:
        line, number, rest = heapq.heappop(heap)
        if rest is None:
            rest = sources[number]()
            next(rest)
        yield line
        if (following := next(rest, None)) is not None:
            heapq.heappush(heap, (following, number, rest))


def reordered(lines: Iterable[Line]) -> Iterator[Line]:
    """Sort lines that are at most :data:`WINDOW_BYTES` late. Later ones stay out of order, for the caller to detect."""
    heap: list[Line] = []
    size = 0
    for line in lines:
        heapq.heappush(heap, line)
        size += len(line.text)
        while size > WINDOW_BYTES:
            size -= len(heap[0].text)
            yield heapq.heappop(heap)
    yield from sorted(heap)


def sorted_on_disk(lines: Iterable[Line]) -> Iterator[Line]:
    """Sort any number of lines, in a temporary database."""
    try:
        with closing(sqlite3.connect("")) as database:
            database.execute("CREATE TABLE lines (time, file, number, text)")
            rows = ((*line[:3], zlib.compress(line.text, 1)) for line in lines)
            database.executemany("INSERT INTO lines VALUES (?, ?, ?, ?)", rows)
            database.execute("CREATE INDEX by_time ON lines (time, file, number)")
            for time, file, number, text in database.execute("SELECT * FROM lines ORDER BY time, file, number"):
                yield Line(time, file, number, zlib.decompress(text))
    except sqlite3.OperationalError as error:
        hint = "set TMPDIR to a folder with free space"
        raise InputError(f"the log is out of order and cannot be sorted on disk: {error}", hint=hint) from None
