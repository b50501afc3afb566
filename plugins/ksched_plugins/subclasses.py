"""Refuse the hooks of a job policy's subclass that would not do what they seem to."""

from __future__ import annotations

from ksched.errors import InputError
from ksched.framework.diagnostics.mistakes import line_of
from ksched.framework.protocols import has_method


def refuse_sort_key(cls: type, remedy: str) -> None:
    """Raise InputError if a policy that orders jobs also sorts pods, which it has admitted by then."""
    if has_method(cls, "queue_sort_key"):
        problem = f"queue_sort_key{line_of(cls, 'queue_sort_key')} cannot change the order in which jobs start"
        raise InputError(f"job policy {cls.__name__}: {problem}; {remedy} instead")
