"""Tell a user who named first fit that it does not follow the order of the node table."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.common.warning_record import Rank, WarningRecord
from ksched.experiments.study.flags import advice
from ksched.experiments.study.request import Request
from ksched.runs.policies.names import FIRST_IN_TABLE
from ksched.traces import Trace

_FIRST_FIT = "FirstFit"


def warn_of_node_order(request: Request) -> Iterator[WarningRecord]:
    """Offer the order of the node table if a listed policy takes the nodes by name, and the two orders differ."""
    for label, policy in request.policies.items():
        if _FIRST_FIT not in (*(policy.keys.get("score") or ()), *(policy.keys.get("plugins") or ())):
            continue
        if "order" in policy.keys.get("args", {}).get(_FIRST_FIT, {}):
            continue
        swapped = next(filter(None, (_first_swap(given.trace) for given in request.traces)), None)
        if swapped is None:
            return
        name = "+".join(FIRST_IN_TABLE if part == _FIRST_FIT else part for part in policy.names)
        remedy = "`args: {FirstFit: {order: table}}`"
        if FIRST_IN_TABLE in name:
            remedy = advice(request.given, f"{_option(request, label)} {name}", name)
        text = f"{label} takes the nodes in the order of their names, so {swapped}; for the table's order, use {remedy}"
        yield WarningRecord("node-order", text, label, Rank.DECISIVE)


def _first_swap(trace: Trace) -> str | None:
    """Name two nodes that a user's table lists against the order of their names."""
    if not any(field.startswith("nodes.") for field in trace.manifest.columns):
        return None
    names = trace.nodes["name"].to_pylist()
    for in_table, by_name in zip(names, sorted(names), strict=True):
        if in_table != by_name:
            return f"{by_name} comes before {in_table}"
    return None


def _option(request: Request, label: str) -> str:
    if label in request.given.focus:
        return "--policy"
    return "--baseline" if label == request.baseline else "--rival"
