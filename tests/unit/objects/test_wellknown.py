"""Well-known keys have one definition."""

from __future__ import annotations

from pathlib import Path

import ksched
from ksched.objects.wellknown import UNREACHABLE_TAINT


def test_the_unreachable_taint_is_spelled_in_one_module():
    assert UNREACHABLE_TAINT == "node.kubernetes.io/unreachable"
    literal = f'"{UNREACHABLE_TAINT}"'.encode()
    modules = [path.name for path in Path(ksched.__file__).parent.rglob("*.py") if literal in path.read_bytes()]
    assert modules == ["wellknown.py"]
