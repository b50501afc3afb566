"""YAML as Go's library writes it."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.serve.codecs.encoding import yaml_text


@pytest.mark.parametrize(
    ("document", "text"),
    [
        ({"b": 1, "a": [], ".": {}, "f:a": None}, ".: {}\na: []\nb: 1\nf:a: null\n"),
        ({"a10": "x", "a9": "x"}, "a9: x\na10: x\n"),
        (
            ["1", "true", "y", "1e3", "2025-01-01T00:00:00Z", ""],
            '- "1"\n- "true"\n- "y"\n- "1e3"\n- "2025-01-01T00:00:00Z"\n- ""\n',
        ),
        (["100m", "a: b", "it's"], "- 100m\n- 'a: b'\n- it's\n"),
        ({"a": "one\ntwo\n"}, "a: |\n  one\n  two\n"),
        (["x " * 99 + "x"], "- " + "x " * 99 + "x\n"),
    ],
)
def test_yaml_text(document: Any, text: str) -> None:
    assert yaml_text(document) == text
