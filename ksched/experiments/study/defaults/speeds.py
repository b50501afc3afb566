"""Ask whether the nodes' MIPS are their speeds. Run times may include the speed of a node, or be meant for any."""

from __future__ import annotations

import json

from ksched.common.shell import quoted
from ksched.common.warning_record import UNREAD_MIPS
from ksched.errors import InputError
from ksched.experiments.file import Experiment
from ksched.experiments.inline import is_inline
from ksched.experiments.study.facts import Fact, Facts
from ksched.experiments.study.flags import advice
from ksched.experiments.study.request import StudyRequest
from ksched.report.metrics.registry import has_shipped_code
from ksched.traces.speeds import has_speeds
from ksched.traces.trace import valid

_SOURCES_OF_SPEEDS = ("factors", "pairs", "model")
"""The options of ``run_time`` by which nodes differ."""


def ask_about_mips(request: StudyRequest, facts: Facts) -> None:
    """Raise InputError if the nodes differ in their MIPS, and neither a run time nor a policy depends on that."""
    if request.is_search:  # its candidates may read the column
        return
    if not all(map(has_shipped_code, request.metrics.known.values())):  # so may a user's metric
        return
    if any(request.cluster_values(f"run_time.{name}") for name in _SOURCES_OF_SPEEDS):
        return
    for given in request.traces:
        trace = given.trace
        if has_speeds(trace) or not given.is_timed or not valid(trace.pods, "run_us").any():
            continue
        headers = [record.subject for record in trace.manifest.records if record.kind == UNREAD_MIPS]
        for header in headers:
            if header not in facts.get(Fact.NODE_COLUMNS, frozenset(headers)):
                raise _question(request.given, header)


def _question(given: Experiment, header: str) -> InputError:
    as_speeds = _setting(given, f"--column {quoted(f'nodes.mips={header}')}", "node_columns", {"mips": header})
    ignored = _setting(given, f"--drop-column {quoted(f'nodes.{header}')}", "drop_columns", [f"nodes.{header}"])
    problem = f"the nodes differ in {header}, but the jobs have run times. Does a job end sooner on a faster node?"
    if_so = f"if so, import the tables with {as_speeds} and the run times hold on the slowest node"
    return InputError(problem, hint=f"{if_so}; if not, with {ignored}")


def _setting(given: Experiment, flag: str, key: str, value: object) -> str:
    """Write an option of the import as a flag, a keyword argument or a key of the trace."""
    text = json.dumps(value, ensure_ascii=False)
    if is_inline(given):
        return f"`{key}={text}`"
    return advice(given, flag, f"{key}: {text}")
