"""Recorded HTTP sessions with kube-apiserver, held against the answers of the modelled one.

A session is a list of requests that were sent one by one. Every request counts, also those after a wrong answer; what
cannot be answered at all is a difference. A placeholder in a recording (``${uid:3}``) is bound to the first value that
it matches.
"""

from __future__ import annotations

import asyncio
import json
import re
import uuid
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from ksched.common.times import format_timestamp
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import JSON, Request, Response
from ksched.serve.start import api_server_alone

RECORDED = "2026-12-17T12:00:00Z"
"""About when: tables show how old things are."""
CLIENT = "oracle/1"
"""The User-Agent of the recorded requests."""


class Deviation(NamedTuple):
    """A known deviation of the modelled api-server; ``part`` occurs in the first difference."""

    name: str
    why: str
    verb: str
    resource: str
    part: str


DEVIATIONS = (
    Deviation(
        "raw revisions",
        "upstream compares the data of a ControllerRevision byte by byte, so that every patch of one is refused",
        "patch",
        "controllerrevisions",
        "status 200, not 422",
    ),
    Deviation(
        "labels of new jobs",
        "upstream stores the labels that a Job takes from its template with the first update, which thus always writes",
        "patch",
        "jobs",
        ".metadata.resourceVersion",
    ),
    Deviation(
        "watch-lists",
        "the recorded api-server refused them, because its etcd was too old to report the progress of a watch",
        "watch",
        "configmaps",
        " has 2 entries, not 1",
    ),
)


@dataclass(frozen=True, slots=True)
class Answered:
    """One request and how its answer compares."""

    session: str
    step: int
    tags: tuple[str, ...]
    verb: str
    resource: str
    request: str
    differences: tuple[str, ...]

    @property
    def agrees(self) -> bool:
        """The answer is the recorded one."""
        return not self.differences

    @property
    def deviation(self) -> str:
        """The name of the known deviation that explains the difference, "" if none does."""
        if self.agrees:
            return ""
        known = (one for one in DEVIATIONS if self.verb.startswith(one.verb) and self.resource == one.resource)
        return next((one.name for one in known if one.part in self.differences[0]), "")


@dataclass
class SessionAgreement:
    """Requests and agreeing answers, by verb, resource and tag."""

    total: Counter[tuple[str, str]] = field(default_factory=Counter)
    agreeing: Counter[tuple[str, str]] = field(default_factory=Counter)

    def note(self, answered: Answered) -> None:
        """Count one request."""
        groups = [("all", ""), ("verb", answered.verb), ("resource", answered.resource)]
        groups += [("tag", tag) for tag in answered.tags]
        self.total.update(groups)
        if answered.agrees:
            self.agreeing.update(groups)


def replay(sessions: Iterable[Mapping[str, Any]]) -> Iterator[Answered]:
    """Send all requests of the sessions to one modelled api-server without controllers."""
    handler = RequestHandler(Backend(api_server_alone(RECORDED)))
    with asyncio.Runner() as runner:
        for session in sessions:
            yield from runner.run(_replayed(handler, session))


async def _replayed(handler: RequestHandler, session: Mapping[str, Any]) -> list[Answered]:
    holes = Placeholders()
    found = []
    for index, step in enumerate(session["steps"]):
        differences = await _compared(handler, holes, step)
        if step.get("setup") or step.get("unstable"):
            continue
        found.append(
            Answered(
                session["id"],
                index,
                tuple(session.get("tags", ())),
                _verb(step),
                _resource(step["path"]),
                f"{step['method']} {step['path']}",
                tuple(differences),
            )
        )
    return found


async def _compared(handler: RequestHandler, holes: Placeholders, step: Mapping[str, Any]) -> list[str]:
    expected = step["answer"]
    try:
        response = await handler.answer(_request(holes, step))
        got = await _content(response)
    except Exception as error:
        return [f"no answer: {type(error).__name__}: {error}"]
    if response.status != expected["status"]:
        message = got.get("message") if isinstance(got, dict) else ""
        return [f"status {response.status}, not {expected['status']}: {message or ''}".rstrip(": ")]
    warnings = [_warning_text(text) for text in expected.get("headers", {}).get("warning", ())]
    differences = list(
        holes.differences(
            _without_descriptions(expected.get("events", expected.get("body"))), _without_descriptions(got)
        )
    )
    if sorted(warnings) != sorted(response.warnings):
        differences.append(f"warnings {response.warnings}, not {warnings}")
    return differences


def _without_descriptions(body: Any) -> Any:
    """Blank the column descriptions of a Table or of watch events: ksched does not ship upstream's."""
    match body:
        case list():
            return [_without_descriptions(event) for event in body]
        case {"object": table}:
            return {**body, "object": _without_descriptions(table)}
        case {"columnDefinitions": list(columns)}:
            return {**body, "columnDefinitions": [column | {"description": ""} for column in columns]}
    return body


def _request(holes: Placeholders, step: Mapping[str, Any]) -> Request:
    headers = {"accept": step.get("accept", JSON), "user-agent": CLIENT}
    body = b""
    if "body" in step:
        headers["content-type"] = step.get("contentType", JSON)
        content = holes.filled(step["body"])
        body = (content if isinstance(content, str) else json.dumps(content)).encode()
    query = {
        name: [_text(item) for item in (value if isinstance(value, list) else [value])]
        for name, value in holes.filled(step.get("query") or {}).items()
    }
    return Request(step["method"], holes.filled(step["path"]), query, headers, body)


def _text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value)


async def _content(response: Response) -> Any:
    """Decode a response as JSON, text or watch events."""
    if response.stream is not None:
        return [json.loads(json.dumps(event)) async for event in response.stream]
    text = response.encoded().decode()
    try:
        return json.loads(text) if text else None
    except ValueError:
        return text


def _warning_text(header: str) -> str:
    """Extract the text of a Warning header: ``299 - "text"``."""
    return str(json.loads(header.split(" ", 2)[2]))


_VERBS = {"POST": "create", "PUT": "update", "DELETE": "delete"}


def _verb(step: Mapping[str, Any]) -> str:
    """Return the request's API verb: patch with its type, and list or watch in place of GET."""
    method, query = str(step["method"]), step.get("query") or {}
    if method == "PATCH":
        return f"patch {str(step.get('contentType', '')).removeprefix('application/').partition('+')[0]}"
    if method != "GET":
        return _VERBS.get(method, method)
    if "watch" in query or "/watch/" in step["path"]:
        return "watch"
    return "get" if len(_parts(step["path"])) > 1 else "list"


def _resource(path: str) -> str:
    """Return ``pods/binding`` for a subresource, ``pods`` for anything else about pods."""
    parts = _parts(path)
    return "/".join((parts[0], *parts[2:])) if parts else path


def _parts(path: str) -> list[str]:
    """Split the path after its version and namespace into resource, name and subresource."""
    parts = path.strip("/").split("/")
    parts = parts[2:] if parts[0] == "api" else parts[3:]
    if parts and parts[0] == "watch":
        parts = parts[1:]
    in_namespace = len(parts) > 2 and parts[0] == "namespaces" and parts[2] not in ("status", "finalize")
    return parts[2:] if in_namespace else parts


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
