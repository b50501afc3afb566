"""Resolve the cells that name other rows of a job table."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import pyarrow as pa

from ksched.traces.rows import Array

_WHOLE_NUMBER = re.compile(r"(\d+)\.0+")
"""pandas writes a column of whole numbers like this if one of its cells is empty."""
_BRACKETED = re.compile(r"(?:set|c)?[\[({](.*)[\])}]", re.DOTALL)
_NUMPY_SCALAR = re.compile(r"np\.\w+\((.*?)\)")
_QUOTED = re.compile(r"""(['"])(.*?)\1""")
_SLURM_CONDITION = re.compile(r"\bafter(?:ok|any|notok|corr)?((?::[\d_]+)+)(?:\(\w+\))?\??")
_VALUE_OF_KEY = re.compile(r":\s*[\d.]+")
_NO_JOB = ("-1", "nan", "None", "null", "nil", "no", "No", "\N{EN DASH}", "\N{EM DASH}")
"""What a job without predecessors may list, unless a job has that name."""


def _plain(name: str) -> str:
    number = _WHOLE_NUMBER.fullmatch(name)
    return name if number is None else number[1]


def qualified(scope: str, name: str) -> str:
    """Name a task together with its job or workflow."""
    return f"{_plain(scope)}/{_plain(name)}"


class JobNames:
    """The jobs that each name stands for.

    Args:
        jobs: The number of each row's job.
        names: Columns that name the rows. Of two that have the same name, the first counts.
    """

    def __init__(self, jobs: Array, names: Sequence[pa.Array]) -> None:
        self._jobs: dict[str, dict[int, None]] = {}
        for column in reversed(names):
            exact: dict[str, dict[int, None]] = {}
            for name, job in zip(column.to_pylist(), jobs.tolist(), strict=True):
                if name is not None:
                    exact.setdefault(name, {})[job] = None
            self._jobs |= {_plain(name): named for name, named in exact.items()}
            self._jobs |= exact
        self._has_spaced_names = any(" " in name for name in self._jobs)

    def find(self, name: str, scope: str | None) -> list[int]:
        """Return the jobs of a name, preferably a task of the ``scope``; none if it is unknown."""
        if scope is not None and (own := self._jobs.get(qualified(scope, name))):
            return list(own)
        return list(self._jobs.get(name) or self._jobs.get(_plain(name), {}))

    def listed(self, cell: str, scope: str | None) -> list[tuple[str, list[int]]]:
        """Split a cell into names, and find the jobs of each."""
        if jobs := self.find(cell, scope):
            return [(cell, jobs)]
        found = [(name, self.find(name, scope)) for name in self._split(cell, scope) if name]
        return [(name, jobs) for name, jobs in found if jobs or name.removesuffix(".0") not in _NO_JOB]

    def _split(self, cell: str, scope: str | None) -> Iterator[str]:
        """Split a list of Python, JSON or Slurm, or at bars, semicolons, commas and spaces that belong to no name."""
        cell = _SLURM_CONDITION.sub(lambda condition: condition[1].replace(":", "|"), cell)
        if bracketed := _BRACKETED.fullmatch(cell):
            cell = _NUMPY_SCALAR.sub(r"\1", bracketed[1])
            if bracketed[0].startswith("{"):
                cell = _VALUE_OF_KEY.sub("", cell)
            yield from (name for _, name in _QUOTED.findall(cell))
            cell = _QUOTED.sub("", cell)
        for part in re.split(r"[|;,\n]", cell):
            name = part.strip()
            words = name.split()
            if self.find(name, scope) or (self._has_spaced_names and not all(self.find(word, scope) for word in words)):
                yield name
            else:
                yield from words
