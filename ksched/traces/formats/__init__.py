"""Readers of public data sets and file formats, found through the entry point group ``ksched.traces``.

Where to change what:

- To read another public trace: a ``TraceFormat`` in this package, named in ``pyproject.toml`` under
  ``ksched.traces``.
- To use or leave out a field: its file's ``Fields`` (``fields.py``), at the top of the reader.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from ksched.common.entry_points import entry_points
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.traces.trace import Trace

ENTRY_POINT_GROUP = "ksched.traces"


@dataclass(frozen=True)
class TraceFormat:
    """A reader of a data set or file format.

    Attributes:
        name: The FORMAT in ``FORMAT:NAME``.
        title: A one-line description.
        variants: Finds the traces in a data folder or file, as name -> path.
        read: Reads one of them, given the folder and its name.
        verified: Whether it was tested on real data, rather than synthetic rows.
        files: The files that it looks for.
        read_files: Only for ``kubectl``, which also reads files that are given without the format's name.
    """

    name: str
    title: str
    variants: Callable[[Path], Mapping[str, Path]]
    read: Callable[[Path, str], Trace]
    verified: bool = True
    files: str = ""
    read_files: Callable[..., Trace] | None = None


def format_names() -> list[str]:
    """List the installed formats."""
    return sorted(entry_points(ENTRY_POINT_GROUP))


def trace_format(name: str) -> TraceFormat:
    """Load a format. Raise InputError if it is unknown or cannot be imported."""
    point = entry_points(ENTRY_POINT_GROUP).get(name)
    if point is None:
        hint = (
            did_you_mean(name, entry_points(ENTRY_POINT_GROUP), quoted=False) or f"known: {', '.join(format_names())}"
        )
        raise InputError(f"unknown format {name!r}", hint=hint)
    try:
        found = point.load()
    except ImportError as error:
        raise InputError(f"the reader of {name} cannot be loaded: {error}", where=point.value) from None
    if not isinstance(found, TraceFormat):
        raise InputError(f"expected a TraceFormat, found {type(found).__name__}", where=point.value)
    return found


def found_files(data: Path, *patterns: str) -> Iterator[Path]:
    """Find the raw files of a data set.

    Args:
        data: One file, or a folder that has the files directly, in a subfolder or in ``traces/*/``.
        *patterns: Glob patterns for their names.

    Returns:
        The matching files. A gzipped file hides its plain copy.

    Examples:
        >>> from pathlib import Path
        >>> from ksched.traces.formats import found_files
        >>> Path("tasks.csv").touch()
        >>> [path.name for path in found_files(Path(), "*.csv")]
        ['tasks.csv']
    """
    if data.is_file():
        if any(data.match(pattern) for pattern in patterns):
            yield data
        return
    seen: set[str] = set()
    for place in ("", "*/", "traces/*/"):
        for pattern in patterns:
            for path in sorted(data.glob(place + pattern), reverse=True):
                plain = str(path).removesuffix(".gz")
                if path.is_file() and plain not in seen:
                    seen.add(plain)
                    yield path
