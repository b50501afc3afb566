"""A Griffe extension that lets mkdocstrings render the reStructuredText roles and literal blocks in docstrings."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import griffe

sys.path.insert(0, str(Path(__file__).parent))  # Griffe loads this file by its path

from markup import plain_docstring


class Markdown(griffe.Extension):
    """Convert each docstring to Markdown before its sections are parsed, and hide members that would be empty."""

    def on_instance(self, *, obj: griffe.Object, **_: Any) -> None:
        if obj.docstring is not None:
            obj.docstring.value = plain_docstring("\n" + obj.docstring.value)

    def on_class_members(self, *, cls: griffe.Class, **_: Any) -> None:
        described = cls.docstring.value if cls.docstring else ""
        for name, member in cls.members.items():
            if name.startswith("_"):
                member.public = name == "__call__"
            elif isinstance(member, griffe.Attribute) and member.docstring is None:
                member.public = member.annotation is not None and f"    {name}: " not in described
