"""A finished run's decisions, for lookup and for verifying a re-simulation."""

from __future__ import annotations

from pathlib import Path
from typing import Any, NamedTuple

from ksched.errors import InputError, nearest
from ksched.framework import Decision
from ksched.inspection.reopen import read_table
from ksched.result_directory.layout import read_json

_MEASURES = ("feasible", "score")
"""Checked too, because a changed plugin may choose the same node for other reasons."""


class Choice(NamedTuple):
    """The columns of the table ``decisions`` that say what was chosen, for whom and when."""

    t_us: int
    pod: str
    attempt: int
    result: str
    node: str | None

    def __str__(self) -> str:
        return f"{self.pod} (attempt {self.attempt} at {self.t_us / 1e6:g} s) -> {self.node or self.result}"


class RecordedChoices:
    """The choices of one run, in order."""

    def __init__(self, columns: dict[str, list[Any]], where: str, offset_us: int = 0) -> None:
        self.offset_us = offset_us
        """Recorded time minus the time of a re-simulation."""
        self._where = where
        self._measures = {name: columns[name] for name in _MEASURES if name in columns}
        self.rows = [Choice(*row) for row in zip(*(columns[name] for name in Choice._fields), strict=True)]

    @classmethod
    def read(cls, folder: Path) -> RecordedChoices:
        """Read a run's ``decisions`` table; raise InputError if it is unreadable."""
        table = read_table(folder, "decisions", [*Choice._fields, *_MEASURES])
        return cls(table.to_pydict(), str(folder / "decisions.parquet"), _clock_offset(folder))

    def at(self, number: int) -> Choice | None:
        """Return choice ``number``, or None past the end."""
        return self.rows[number] if number < len(self.rows) else None

    def find(self, pod: str, attempt: int | None, start: int = 0) -> int:
        """Return the number of the next decision about a pod from ``start`` on, or of an ``attempt`` anywhere."""
        mine = [i for i, row in enumerate(self.rows) if row.pod == pod]
        if not mine:
            guess = nearest(pod, {row.pod for row in self.rows})
            raise InputError(
                f"no decision was made about a pod {pod!r}",
                where=self._where,
                hint=f"did you mean {guess!r}?" if guess else None,
            )
        found = [i for i in mine if (i >= start if attempt is None else self.rows[i].attempt == attempt)]
        if not found:
            raise InputError(
                f"there is no later decision about {pod}"
                if attempt is None
                else f"there is no attempt {attempt} to place {pod}; attempts: {len(mine)}",
                where=self._where,
            )
        return next((i for i in found if i >= start), found[0])

    def last(self, pod: str) -> int:
        """Return the number of the last decision about a pod."""
        self.find(pod, None)
        return max(i for i, row in enumerate(self.rows) if row.pod == pod)

    def check(self, number: int, decision: Decision) -> None:
        """Raise InputError if decision ``number`` is not what was recorded."""
        simulated = Choice(
            decision.time_ns // 1000 + self.offset_us,
            decision.pod.key,
            decision.attempt,
            decision.outcome.value,
            decision.node,
        )
        recorded = self.at(number)
        if simulated != recorded:
            raise self.mismatch(number, f"{simulated}, recorded {recorded or 'nothing'}")
        for name, values in self._measures.items():
            if getattr(decision, name) != values[number]:
                raise self.mismatch(number, f"{name} {getattr(decision, name)}, recorded {values[number]}")

    def mismatch(self, number: int, difference: str) -> InputError:
        """Build the error for a re-simulated decision that differs from the recorded one."""
        return InputError(
            f"decision {number} does not come out as recorded: {difference}",
            hint="ksched or a plugin changed, or a plugin depends on the wall clock, a global random generator or "
            "the order of a set",
        )

    def check_end(self, simulated: int) -> None:
        """Raise InputError if more decisions were recorded than were ``simulated``."""
        if simulated < len(self.rows):
            raise InputError(
                f"the run ends after {simulated} decisions, recorded were {len(self.rows)}", where=self._where
            )


def _clock_offset(folder: Path) -> int:
    """Return the first submission time of a run of 0.1.0, which kept the trace's clock. Later runs start at 0."""
    config = read_json(folder / "run.json").get("config")
    if config is None or "kubernetes" in config["cluster"] or config["replay"]["mode"] != "timestamp":
        return 0
    created = read_table(folder, "pods", ["t_create_us"])["t_create_us"]
    return int(created[0].as_py()) if len(created) else 0
