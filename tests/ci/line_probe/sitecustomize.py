"""Mark each line of ksched's functions that this process executes. ``tests.ci.executed_lines`` puts it on PYTHONPATH.

The marks go straight into a shared file, so those of a fork or of a killed worker are not lost.
"""

import json
import mmap
import os
import sys

# inspect.CO_OPTIMIZED. The lines of modules and classes run only in whichever test imports them first.
_IS_FUNCTION = 1


def watch(offsets_path, marks_path):
    """Start to mark lines, and return the marks: one byte for each line of the source."""
    with open(offsets_path, encoding="utf-8") as file:
        offsets = json.load(file)
    with open(marks_path, "r+b") as file:
        marks = mmap.mmap(file.fileno(), 0)

    disable = sys.monitoring.DISABLE  # lines still run at exit, when this module's globals are gone

    def mark(code, line):
        offset = offsets.get(code.co_filename)
        if offset is not None and code.co_flags & _IS_FUNCTION:
            marks[offset + line] = 1
        return disable

    tool = sys.monitoring.COVERAGE_ID
    sys.monitoring.use_tool_id(tool, "line probe")
    sys.monitoring.register_callback(tool, sys.monitoring.events.LINE, mark)
    sys.monitoring.set_events(tool, sys.monitoring.events.LINE)
    return marks


# Tests also start other versions of Python, which may be too old to be watched.
if __name__ == "sitecustomize" and hasattr(sys, "monitoring"):
    watch(os.environ["LINE_PROBE_OFFSETS"], os.environ["LINE_PROBE_MARKS"])
