"""Read job records from JSON one at a time, and give those of ``sacct --json`` the fields of sacct's text."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ksched.errors import InputError

_BETWEEN_OBJECTS = re.compile(r"[\s,\[\]]*")
_SECTION = re.compile(r'(\{\s*)?"(jobs|meta|errors|warnings)"\s*:')
"""A member of the object in which Slurm wraps its jobs."""
_LOOKAHEAD = 1 << 16
_NO_VAL = 2**32 - 2
"""Slurm's "not set" in 32 bits. The next number is "unlimited", and signed output has them as -2 and -1."""
_STATE_FLAGS = ("REQUEUED", "RESIZING", "REVOKED")
"""Flags that sacct prints instead of the base state, which can be PENDING although the job ran."""
_TEXTS = {
    "JobName": "name",
    "User": "user",
    "Account": "account",
    "Partition": "partition",
    "Cluster": "cluster",
    "QOS": "qos",
}
_NUMBERS = {
    "Submit": "time.submission",
    "Eligible": "time.eligible",
    "Start": "time.start",
    "End": "time.end",
    "TimelimitRaw": "time.limit",
    "NNodes": "allocation_nodes",
    "ReqCPUS": "required.CPUs",
}
"""Fields in which 0 means that there is no value."""
SACCT_KEYS = {path.partition(".")[0] for path in (*_TEXTS.values(), *_NUMBERS.values())}
SACCT_KEYS |= {"job_id", "array", "het", "state", "priority", "tres"}
"""The keys of a job that :func:`sacct_fields` reads."""


class _Window:
    """The unread part of a text, of which only the next lines are held. ``line`` is the number of the first."""

    def __init__(self, lines: Iterable[tuple[int, str]], line: int) -> None:
        self.lines, self.line = iter(lines), line
        self.text, self.at = "", 0

    def extend(self) -> bool:
        """At least double the text at hand, so that retries take linear time. Return False at the end of the file."""
        more, missing = [], max(len(self.text) - self.at, 2 * _LOOKAHEAD)
        for _, line in self.lines:
            more.append(line)
            if (missing := missing - len(line) - 1) <= 0:
                break
        if more:
            self.text, self.at = "\n".join([self.text[self.at :] + more[0], *more[1:], ""]), 0
        return bool(more)

    def move(self, to: int) -> None:
        self.line += self.text.count("\n", self.at, to)
        self.at = to

    def skip_to_value(self) -> bool:
        """Skip commas and the brackets of arrays. Return whether any text remains."""
        while gap := _BETWEEN_OBJECTS.match(self.text, self.at):
            self.move(gap.end())
            if len(self.text) - self.at >= _LOOKAHEAD or not self.extend():
                break
        return self.at < len(self.text)

    def value(self) -> Any:
        while True:
            try:
                value, end = json.JSONDecoder().raw_decode(self.text, self.at)
            except json.JSONDecodeError as error:
                # No token spans lines, so more lines can only mend an error at the end of the text.
                if error.pos < len(self.text) or not self.extend():
                    self.move(min(error.pos, len(self.text) - 1))
                    raise
            else:
                self.move(end)
                return value


def json_jobs(
    lines: Iterable[tuple[int, str]], first: int, place: Callable[[int], str]
) -> Iterator[tuple[int, dict[str, Any]]]:
    """Yield each job with its line: from an array, from a sequence of objects, or from Slurm's ``{"jobs": [...]}``.

    Args:
        lines: The numbered lines of a file.
        first: The number of the first.
        place: Returns ``file:line`` for a number.
    """
    window, section = _Window(lines, first), None
    while window.skip_to_value():
        number = window.line
        if (found := _SECTION.match(window.text, window.at)) and (section or found[1]):
            section = found[2]
            window.move(found.end())
        elif section and window.text[window.at] == "}":
            section = None
            window.move(window.at + 1)
        else:
            try:
                value = window.value()
            except (json.JSONDecodeError, RecursionError) as error:
                text = f"not valid JSON: {getattr(error, 'msg', 'nested too deeply')}"
                raise InputError(text, where=place(window.line), hint="export it again") from None
            if section in (None, "jobs"):
                if not isinstance(value, dict):
                    raise InputError("expected a JSON object for each job", where=place(number))
                yield number, value
    if section:
        raise InputError("not valid JSON: the file ends early", where=place(window.line - 1), hint="export it again")


def sacct_fields(job: dict[str, Any]) -> dict[str, str]:
    """Return a job of ``sacct --json`` as the fields of ``sacct -X -P``, with Unix times.

    Raises:
        ValueError: A field has a type that no version of Slurm writes.
    """
    numbers = {name: _number(job, path) for name, path in _NUMBERS.items()}
    elapsed, state = _number(job, "time.elapsed"), _at(job, "state.current")
    end = numbers["End"]
    if isinstance(state, str) and end and elapsed is not None and numbers["Start"] == numbers["Eligible"]:
        # Early versions wrote the eligible time as the start.
        numbers["Start"] = numbers["Start"] and end - elapsed - (_number(job, "time.suspended") or 0)
    if isinstance(state, list):
        state = next((flag for flag in _STATE_FLAGS if flag in state), state[0] if state else None)
    # The older required.memory is not read, since some versions omit whether it is per CPU. The TRES have the total.
    per_cpu, per_node = _number(job, "required.memory_per_cpu"), _number(job, "required.memory_per_node")
    fields = {
        "JobID": _job_id(job),
        **{name: _at(job, path) for name, path in _TEXTS.items()},
        **{name: number or None for name, number in numbers.items()},
        "ElapsedRaw": elapsed,
        "State": state,
        "Priority": _number(job, "priority"),
        "ReqMem": f"{per_cpu}Mc" if per_cpu else f"{per_node}Mn" if per_node else None,
        "ReqTRES": _tres(job, "tres.requested"),
        "AllocTRES": _tres(job, "tres.allocated"),
    }
    return {name: "" if value is None else str(value).strip() for name, value in fields.items()}


def _at(value: Any, path: str) -> Any:
    for key in path.split("."):
        if value is None:
            break
        if not isinstance(value, dict):
            raise ValueError(f"expected an object around {path}, found {value!r:.40}")
        value = value.get(key)
    return value


def _number(record: Any, path: str) -> int | None:
    """Read a plain number or ``{set, infinite, number}``; None if it is not set or is unlimited."""
    value = _at(record, path)
    if isinstance(value, dict):
        value = value.get("number") if value.get("set") and not value.get("infinite") else None
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if value is not None and not isinstance(value, int):
        raise ValueError(f"expected a whole number as {path}, found {value!r:.40}")
    return None if value is None or value < 0 or value in (_NO_VAL, _NO_VAL + 1) or value >= 2**63 else value


def _job_id(job: dict[str, Any]) -> str:
    """Name an array task ``ID_N`` and a heterogeneous component ``ID+N``, as sacct does."""
    for parent, mark, part in (("array.job_id", "_", "array.task_id"), ("het.job_id", "+", "het.job_offset")):
        if (whole := _number(job, parent)) and (index := _number(job, part)) is not None:
            return f"{whole}{mark}{index}"
    if (number := _number(job, "job_id")) is None:
        raise ValueError("expected a job_id")
    return str(number)


def _tres(job: dict[str, Any], path: str) -> str:
    """Write a list of trackable resources as ``cpu=4,mem=8192M,gres/gpu=1``."""
    resources, entries = _at(job, path) or [], []
    if not isinstance(resources, list):
        raise ValueError(f"expected a list as {path}, found {resources!r:.40}")
    for resource in resources:
        if (count := _number(resource, "count")) is not None:
            name = "/".join(str(resource[key]) for key in ("type", "name") if resource.get(key))
            entries.append(f"{name}={count}{'M' * (name == 'mem')}")
    return ",".join(entries)
