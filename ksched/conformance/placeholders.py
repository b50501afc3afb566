"""Placeholders in recordings (``${uid:3}``), each bound to the first value that it matches."""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

from ksched.common.times import format_timestamp

_HOLE = re.compile(r"\$\{(\w+)(?::(\w+)|([+-]\d+))?\}")
_STAMP = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z"
_FORMS = {
    "now": _STAMP,
    "uid": r"[0-9a-f-]{36}",
    "gen": r"[a-z0-9]{5}",
    "rand": r"[a-z0-9]{5}",
    "ip": r"[0-9a-f.:]+",
    "podip": r"[0-9a-f.:]+",
    "port": r"\d+",
    "rv": r"\d+",
    "age": r"\S+",
}
_TOLERANCE = timedelta(seconds=3)
_SHOWN = 100
_MANAGED = "${managedFields:"
_OF_LIST = ("metadata", "resourceVersion")
"""The location of a list's or bookmark's own revision."""


class Placeholders:
    """The values that the placeholders of one session stand for.

    Revisions need not be equal to anything, but must be in the recorded order; a list's own is the cluster's current
    one, which may be higher than that of any object.
    """

    def __init__(self) -> None:
        self._values: dict[tuple[str, str], str] = {}
        self._revisions: dict[int, int] = {}
        self._now: datetime | None = None

    # -- into requests --------------------------------------------------------------------------------------------

    def filled(self, value: Any) -> Any:
        """Substitute the bound placeholders in ``value``."""
        if isinstance(value, dict):
            return {self.filled(key): self.filled(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self.filled(item) for item in value]
        if not isinstance(value, str) or "${" not in value:
            return value
        text = _HOLE.sub(self._value, value)
        return int(text) if value.startswith("${port:") and text.isdecimal() else text

    def _value(self, hole: re.Match[str]) -> str:
        kind, name, offset = hole.groups()
        if kind == "now":
            moment = (self._now or datetime.now(UTC)) + timedelta(seconds=int(offset or 0))
            return format_timestamp(moment)
        if kind == "uid":  # one that no answer gave: the client made it up
            return self._values.setdefault((kind, name), str(uuid.UUID(int=int(name), version=4)))
        return self._values.get((kind, name), hole[0])

    # -- out of answers -------------------------------------------------------------------------------------------

    def differences(self, expected: Any, got: Any, path: str = "", *, of_list: bool = False) -> Iterator[str]:
        """Find the differences between an answer and the recorded one."""
        if isinstance(expected, dict) and isinstance(got, dict):
            holds_many = "items" in expected or "rows" in expected or expected.get("type") == "BOOKMARK"
            for key in sorted(expected.keys() | got.keys()):
                if key == "managedFields" and _is_summary(expected.get(key)):
                    continue
                inner = f"{path}.{key}"
                if key not in got:
                    yield f"{inner} is missing: {_shown(expected[key])}"
                elif key not in expected:
                    yield f"{inner} is not expected: {_shown(got[key])}"
                else:
                    own_revision = (holds_many and key in ("metadata", "object")) or (of_list and key in _OF_LIST)
                    yield from self.differences(expected[key], got[key], inner, of_list=own_revision)
        elif isinstance(expected, list) and isinstance(got, list):
            if len(expected) != len(got):
                yield f"{path} has {len(got)} entries, not {len(expected)}"
            for index, (one, other) in enumerate(zip(expected, got, strict=False)):
                yield from self.differences(one, other, f"{path}[{index}]")
        elif isinstance(expected, str) and "${" in expected:
            if not self._fits(expected, str(got), of_list=of_list):
                yield f"{path}: {_shown(got)}, not {_shown(expected)}"
        elif expected != got or isinstance(expected, bool) != isinstance(got, bool):
            yield f"{path}: {_shown(got)}, not {_shown(expected)}"

    def _fits(self, expected: str, got: str, *, of_list: bool) -> bool:
        holes = list(_HOLE.finditer(expected))
        pattern, at = "", 0
        for hole in holes:
            pattern += f"{re.escape(expected[at : hole.start()])}({_FORMS.get(hole[1], '.+?')})"
            at = hole.end()
        match = re.fullmatch(pattern + re.escape(expected[at:]), got, re.DOTALL)
        if match is None:
            return False
        return all(
            self._binds(hole[1], hole[2], int(hole[3] or 0), value, of_list=of_list)
            for hole, value in zip(holes, match.groups(), strict=True)
        )

    def _binds(self, kind: str, name: str | None, offset: int, value: str, *, of_list: bool) -> bool:
        if kind == "now":
            moment = datetime.fromisoformat(value) - timedelta(seconds=offset)
            if not offset:
                self._now = moment
            return self._now is None or abs(moment - self._now) <= _TOLERANCE
        if name is None:
            return True
        if kind == "rv":
            return self._binds_revision(name, value, of_list=of_list)
        return self._values.setdefault((kind, name), value) == value

    def _binds_revision(self, name: str, value: str, *, of_list: bool) -> bool:
        number, revision = int(name), int(value)
        if of_list:
            self._values.setdefault(("rv", name), value)
            return True
        if number in self._revisions:
            return self._revisions[number] == revision
        self._revisions[number] = revision
        self._values["rv", name] = value
        return all((revision > other) == (number > earlier) for earlier, other in self._revisions.items())


def _is_summary(value: Any) -> bool:
    """Return whether the recording lists only the field managers."""
    return value is None or (isinstance(value, str) and value.startswith(_MANAGED))


def _shown(value: Any) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= _SHOWN else f"{text[:_SHOWN]}..."
