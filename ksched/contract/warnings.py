"""Detection of likely plugin mistakes that do not violate the contract."""

from __future__ import annotations

import io
import sys
from collections.abc import Callable, Iterator
from contextlib import redirect_stdout
from pathlib import Path
from typing import TextIO

from ksched.contract.clauses import Subject
from ksched.contract.clusters import complete_node
from ksched.contract.snapshots import kept_state
from ksched.errors import KschedError
from ksched.framework.mistakes import definition, line_of, misspelt
from ksched.framework.protocols import POINTS, implements
from ksched.framework.signing import RETRY_POINTS, blocks_bulk_retries
from ksched.tables import NodeView, PodView
from ksched.tables.factories import make_pod, make_table

WarningCheck = Callable[[Subject], Iterator[str]]


def the_opposite(subject: Subject) -> Iterator[str]:
    """Detect an inverted filter, which accepts a full node and rejects an empty one."""
    probe = subject.probe()
    if not probe.has("filter"):
        return
    empty = complete_node()
    full = make_pod("full", cpu=4, memory="16Gi", gpu_milli=1000, requests={"example.com/fpga": 1})
    asking = [make_pod("a", cpu=1, memory="1Gi"), make_pod("b", cpu=2, memory="2Gi", gpu_milli=1000)]
    passing = []
    for placed in ((), ((full, "all"),)):
        table = make_table([empty], placed)
        for pod in map(PodView, asking):
            try:
                args = probe.args(table, pod)
                outcome = probe.pre_filter(args)
                if outcome is not None and (outcome.status is not None or outcome.skipped):
                    return
                codes, _ = probe.filter(args, NodeView(table))
            except KschedError:
                return
            passing.append(bool(codes[0] == 0))
    if passing == [False, False, True, True]:
        place = line_of(type(probe.plugin), "filter")
        yield (
            f"filter rejects an empty node and lets a full one pass{place}: a bool array has True for the nodes to "
            "keep, {reason: array} for the nodes to reject"
        )


def never_undone(subject: Subject) -> Iterator[str]:
    """Detect a Reserve that keeps state without an Unreserve."""
    probe = subject.probe()
    if not probe.has("reserve") or probe.has("unreserve"):
        return
    table, pod = make_table([complete_node()]), PodView(make_pod())
    before = kept_state(probe.plugin)
    try:
        probe.plugin.reserve(probe.args(table, pod).cycle, pod, "all")
    except Exception:  # the clause on Reserve reports it
        return
    if kept_state(probe.plugin) != before:
        place = line_of(type(probe.plugin), "reserve")
        yield (
            f"reserve remembers something{place}, and nothing takes it back when the pod is not bound after all: write "
            f"{definition('unreserve')}"
        )


def misnamed(subject: Subject) -> Iterator[str]:
    """Detect misspelt hook names."""
    return misspelt(subject.found.cls)


WARNING_CHECKS: tuple[WarningCheck, ...] = (misnamed, the_opposite, never_undone)


class Printed(io.TextIOBase):
    """Standard output while a plugin is checked: shows the first ``lines`` it prints and notes where it does."""

    def __init__(self, shown: TextIO, lines: int) -> None:
        self._shown = shown
        self._left = lines
        self.place = ""

    def write(self, text: str) -> int:
        """Forward the first lines and record the caller of ``print``."""
        if not self.place:
            code, line = sys._getframe(1).f_code, sys._getframe(1).f_lineno
            self.place = f"{code.co_qualname}, {Path(code.co_filename).name}:{line}"
        if self._left > 0:
            self._shown.write(text)
        self._left -= text.count("\n")
        return len(text)

    def warning(self) -> str | None:
        """Return a warning if the plugin printed anything."""
        return f"it prints ({self.place}), and a run asks it thousands of times" if self.place else None


def printing(lines: int = 5) -> redirect_stdout[Printed]:
    """Capture standard output during a plugin check, showing only the first ``lines``."""
    return redirect_stdout(Printed(sys.stdout, lines))


def cost_notes(plugin: object) -> Iterator[str]:
    """Describe the calls that a plugin's declarations keep ksched from saving, and how to allow that."""
    points = [point for point in RETRY_POINTS if implements(plugin, point) and blocks_bulk_retries(plugin, point)]
    if points:
        remedy = "define retry_signature(self, cycle, pod) if equal pods fail alike in an unchanged cluster"
        if {"preFilter", "filter"}.issuperset(points):
            remedy = f"set node_local = True if a node's result depends only on that node and the pod, or {remedy}"
        elif "place" in points or getattr(plugin, "order_changes", False):
            remedy = "keep the queue short"
        yield (
            f"because of {', '.join(POINTS[point] for point in points)}, each waiting pod is retried individually "
            f"after each completion: a backlog of 1,000 pods takes about 500,000 calls. To avoid that, {remedy}"
        )
    if implements(plugin, "score") and not getattr(plugin, "node_local", False):
        yield (
            "score is computed for all feasible nodes at each placement. If a node's score depends only on that node "
            "and the pod, set node_local = True to recompute only the nodes that changed"
        )
