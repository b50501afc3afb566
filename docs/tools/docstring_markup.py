"""A Griffe extension that lets mkdocstrings render the reStructuredText roles and literal blocks in docstrings."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import griffe

sys.path.insert(0, str(Path(__file__).parent))  # Griffe loads this file by its path

from markup import plain_docstring


class Markdown(griffe.DataclassesExtension):
    """Convert each docstring to Markdown before its sections are parsed, and hide members that would be empty."""

    def on_instance(self, *, obj: griffe.Object, **_: Any) -> None:
        if obj.docstring is not None:
            obj.docstring.value = plain_docstring("\n" + obj.docstring.value)

    def on_package(self, *, pkg: griffe.Module, **others: Any) -> None:
        super().on_package(pkg=pkg, **others)  # a dataclass's signature needs all its fields
        _hide_empty_attributes(pkg)


def _hide_empty_attributes(owner: griffe.Object) -> None:
    """Remove the attributes without a docstring that have no type either, or that ``Attributes:`` lists."""
    described = owner.docstring.value if owner.docstring else ""
    for name, member in list(owner.members.items()):
        if isinstance(member, griffe.Module | griffe.Class):
            _hide_empty_attributes(member)
        elif owner.is_class and isinstance(member, griffe.Attribute) and member.docstring is None:
            is_listed = f"    {name}: " in described
            if is_listed or member.annotation is None:
                del owner.members[name]
