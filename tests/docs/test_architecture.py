"""ARCHITECTURE.md has every package, and its functions are where it says."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8")
FUNCTIONS = re.findall(r"^\| *\d+ \| `([\w.]+)` \| `([\w./]+)` \|", PAGE, re.MULTILINE)


def test_every_package_is_on_the_map() -> None:
    packages = {f"ksched/{path.parent.name}" for path in ROOT.glob("ksched/*/__init__.py")}
    assert packages <= set(re.findall(r"^\| `([\w./]+)` \|", PAGE, re.MULTILINE))


@pytest.mark.parametrize(("name", "path"), FUNCTIONS)
def test_a_function_to_read_is_where_the_page_says(name: str, path: str) -> None:
    found = ast.parse((ROOT / path).read_text(encoding="utf-8")).body
    for part in name.split("."):
        found = next(node.body for node in found if getattr(node, "name", None) == part)
    assert found
