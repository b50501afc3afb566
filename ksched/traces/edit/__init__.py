"""Edit a trace before it is replayed: cut, filter, sample, join, or change its load and nodes.

Where to change what:

- To change how a recorded trace is resampled: ``resampling.py``; for invented rollouts, ``rollouts.py``.
- To change what a cut in time does to usage: ``with_inherited_past`` and ``resumed`` in ``tables.py``.
"""

from __future__ import annotations

from ksched.traces.edit.edits import TraceEdits, edit_trace

__all__ = ["TraceEdits", "edit_trace"]
