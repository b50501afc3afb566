"""Recordings of the control plane, one a line: sessions of requests, and runs of scenarios."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ValidationError

from ksched.errors import InputError
from ksched.testing.conformance.cases import read_cases


class _Answer(BaseModel):
    status: int


class _Step(BaseModel):
    method: str
    path: str
    answer: _Answer


class _Session(BaseModel):
    id: str
    tags: list[str] = []
    steps: list[_Step]


class _Request(BaseModel):
    t: float
    method: str
    path: str


class _Note(BaseModel):
    t: float
    note: str


class _Metadata(BaseModel):
    name: str
    uid: str


class _Object(BaseModel):
    metadata: _Metadata


class _Event(BaseModel):
    t: float
    type: str
    kind: str
    object: _Object


class _Run(BaseModel):
    id: str
    scenario: str
    tags: list[str]
    namespace: str
    actions: list[_Request | _Note]
    events: list[_Event]


def read_sessions(path: Path) -> Iterator[dict[str, Any]]:
    """Read sessions from a ``.jsonl.gz`` file; raise InputError for an invalid line."""
    return _read(path, _Session, "session of requests")


def read_runs(path: Path) -> Iterator[dict[str, Any]]:
    """Read scenario runs from a ``.jsonl.gz`` file; raise InputError for an invalid line."""
    return _read(path, _Run, "run of a scenario")


def _read(path: Path, shape: type[BaseModel], what: str) -> Iterator[dict[str, Any]]:
    for number, line in enumerate(read_cases(path), start=1):
        try:
            shape.model_validate(line)
        except ValidationError as error:
            first = error.errors(include_url=False)[0]
            place = ".".join(map(str, first["loc"]))
            raise InputError(
                f"not a {what}: {place}: {first['msg']}" if place else f"not a {what}", where=f"{path}:{number}"
            ) from None
        yield line
