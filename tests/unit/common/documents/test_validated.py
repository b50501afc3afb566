"""A user's data against a model: names as typed, numbers that are numbers, and one message for what is wrong."""

from __future__ import annotations

from typing import Literal

import pytest
from pydantic import BaseModel, ConfigDict, Field

from ksched.common.documents import load_documents, validated
from ksched.errors import InputError
from ksched.sim.delays import Delay, Duration
from tests.unit.messages import pattern


class Track(BaseModel):
    model_config = ConfigDict(extra="forbid")

    name: str
    length: float = Field(1.0, gt=0)
    open: bool = True


class Line(BaseModel):
    model_config = ConfigDict(extra="forbid")

    name: str = ""
    trains: int | None = Field(None, ge=1)
    load: float = Field(0.5, le=1)
    gauge: int | str = 1435
    kind: Literal["metro", "tram"] = "metro"
    tracks: tuple[Track, ...] = ()
    stops: dict[str, str] = {}
    every: Duration = 0
    late: Delay = Field(0, validate_default=True)


def read(text: str, **options: bool) -> Line:
    (document,) = load_documents(text, "line.yaml")
    return validated(Line, document, **options)


@pytest.mark.parametrize("name", ["off", "on", "null", "1.10", "12:30", "1:30", "007", "y", "2024", "1e3"])
def test_a_name_is_what_was_typed(name: str) -> None:
    line = read(f"name: {name}\ntracks: [{{name: {name}}}]\nstops: {{{name}: {name}}}\n")
    assert (line.name, line.tracks[0].name, line.stops) == (name, name, {name: name})


def test_a_strict_file_wants_names_that_look_like_something_else_quoted() -> None:
    with pytest.raises(InputError, match=pattern("line.yaml:1", "name", "string", "boolean", '"off"')):
        read("name: off\n", strict=True)


WRONG = [
    ("a boolean for a whole number", "trains: yes", "1: trains: must be a whole number, not the boolean yes"),
    (
        "a boolean for a number",
        "tracks:\n- {name: a, length: on}",
        "2: tracks[0].length: must be a number, not the boole",
    ),
    ("a boolean for a number or a text", "gauge: yes", "1: gauge: must be a whole number, not the boolean yes"),
    ("a leading zero", "trains: 010", '1: trains: a number cannot begin with 0, as 010 does\n  write 10, or "010"'),
    ("an octal that is none", "trains: 08", "as 08 does\n  write 8"),
    (
        "per cent for a fraction",
        "load: 80",
        "load: must be at most 1, not the number 80\n  this is a fraction: write 0.8",
    ),
    (
        "a misspelt key",
        "tracks:\n- name: a\n  lenght: 1",
        "3: unknown key 'tracks[0].lenght'\n  did you mean 'length'?",
    ),
    ("a misspelt value", "kind: trem", "kind: must be 'metro' or 'tram', not the text 'trem'\n  did you mean 'tram'?"),
    ("a duration without a unit", "every: 30", "1: every: 30 has no unit: write for example 30s"),
    ("a delay without a unit", "late: {kind: uniform, high: 2}", "1: late.high: 2 has no unit"),
    (
        "a misspelt kind",
        "late: {kind: unifrom, high: 2s}",
        "or 'exponential' or 'lognormal', not 'unifrom'\n  did you mean 'uniform'?",
    ),
    ("nothing for a name", "name:", "1: name: must be a string, not null"),
    ("a key left out", "tracks: [{length: 2}]", "1: 'tracks[0].name' is missing"),
    ("an invisible space", "trains: 5\u00a0000", "not the text '5\\xa0000', which has a no-break space (U+00A0) in it"),
]


@pytest.mark.parametrize("row", WRONG, ids=[row[0] for row in WRONG])
def test_what_is_wrong_is_said_with_line_value_and_remedy(row) -> None:
    with pytest.raises(InputError) as caught:
        read(row[1])
    assert str(caught.value).startswith("line.yaml:")
    assert row[2] in str(caught.value)


def test_json_null_is_no_name() -> None:
    with pytest.raises(InputError, match="must be a string, not null"):
        read('{"name": null}')
