"""Edit a trace before it is replayed: cut, filter, sample, join, or change its load and nodes."""

from __future__ import annotations

from ksched.traces.edit.edits import TraceEdits, edit_trace

__all__ = ["TraceEdits", "edit_trace"]
