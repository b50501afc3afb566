from __future__ import annotations

from typing import Any

import pytest

from ksched.serve.patch import json_patch

DOCUMENT = {"a": {"b": "1", "c/d": 2}, "l": [1, 2, 3], "n": None}


@pytest.mark.parametrize(
    ("operation", "expected"),
    [
        ({"op": "add", "path": "/a/x", "value": 1}, {"a": {"b": "1", "c/d": 2, "x": 1}}),
        ({"op": "add", "path": "/l/-", "value": 4}, {"l": [1, 2, 3, 4]}),
        ({"op": "add", "path": "/l/0", "value": 0}, {"l": [0, 1, 2, 3]}),
        ({"op": "add", "path": "/l/-1", "value": 0}, {"l": [1, 2, 3, 0]}),
        ({"op": "remove", "path": "/a/c~1d"}, {"a": {"b": "1"}}),
        ({"op": "remove", "path": "/l/-1"}, {"l": [1, 2]}),
        ({"op": "replace", "path": "/l/1", "value": None}, {"l": [1, None, 3]}),
        ({"op": "replace", "path": "/a/new", "value": 1}, {"a": {"b": "1", "c/d": 2, "new": 1}}),
        ({"op": "move", "from": "/a/b", "path": "/l/0"}, {"a": {"c/d": 2}, "l": ["1", 1, 2, 3]}),
        ({"op": "copy", "from": "/l", "path": "/a/b"}, {"a": {"b": [1, 2, 3], "c/d": 2}}),
        ({"op": "test", "path": "/a", "value": {"c/d": 2, "b": "1"}}, {}),
        ({"op": "test", "path": "/missing", "value": None}, {}),
    ],
)
def test_an_operation_changes_what_it_names(operation: dict[str, Any], expected: dict[str, Any]) -> None:
    before = repr(DOCUMENT)
    assert json_patch.apply(DOCUMENT, [operation]) == DOCUMENT | expected
    assert repr(DOCUMENT) == before


@pytest.mark.parametrize(
    "operation",
    [
        {"op": "bogus", "path": "/a"},
        {"op": "add", "value": 1},
        {"op": "add", "path": "/missing/x", "value": 1},
        {"op": "add", "path": "/l/9", "value": 1},
        {"op": "add", "path": "/l/x", "value": 1},
        {"op": "remove", "path": "/missing"},
        {"op": "remove", "path": "/l/3"},
        {"op": "remove", "path": ""},
        {"op": "replace", "path": "", "value": "text"},
        {"op": "move", "path": "/x", "from": "/missing"},
        {"op": "test", "path": "/a/b", "value": 1},
        {"op": "test", "path": "/l/0", "value": True},
    ],
)
def test_an_operation_that_does_not_apply_fails(operation: dict[str, Any]) -> None:
    with pytest.raises(json_patch.PatchFailed):
        json_patch.apply(DOCUMENT, [operation])
