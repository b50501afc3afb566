"""check_plugin: the plugin contract as tests, run on a plugin in one line, and warnings of likely mistakes.

    from ksched.testing import check_plugin
    check_plugin(MyPolicy, {"weight": 3})

or, one test per clause:

    @pytest.mark.parametrize("check", plugin_checks(MyPolicy), ids=str)
    def test_contract(check): check()
"""

from __future__ import annotations

import io
import sys
import zlib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NoReturn, TextIO

from ksched.errors import InputError, KschedError
from ksched.framework.configure.private_copy import PrivateCopy
from ksched.framework.configure.registry import PluginClass, find, refuse_model
from ksched.framework.diagnostics.mistakes import (
    check_methods,
    definition,
    line_of,
    meant_methods,
)
from ksched.framework.plugin_record import PluginRecord, read_plugin
from ksched.framework.protocols import POINTS
from ksched.framework.signing import RETRY_POINTS, blocks_bulk_retries, is_undeclared_filter
from ksched.tables import NodeTable, NodeView, PodView
from ksched.tables.factories import make_pod, make_table
from ksched.tables.network import Distances, JobKey, Link, Network, showing_network
from ksched.tables.own_columns import OwnColumns, showing_columns
from ksched.tables.signals import Signals, showing_signals
from ksched.testing.contract.clauses import CLAUSES, Clause, Subject
from ksched.testing.contract.clusters import complete_node
from ksched.testing.contract.probe import TakesTooLong
from ksched.testing.contract.snapshots import kept_state

_WANTED_REPLICAS = 3


class PluginContractError(InputError):
    """A plugin breaks the contract; the message lists every violated clause."""

    violations: tuple[str, ...] = ()


@dataclass(frozen=True)
class PluginCheck:
    """One clause of the contract for one plugin; calling it raises PluginContractError if the clause is violated.

    Examples:
        >>> [check.name for check in ksched.testing.plugin_checks("FreeMemory") if check.violation()]
        []
    """

    subject: Subject
    clause: Clause

    @property
    def name(self) -> str:
        """Short name of the clause."""
        return self.clause.__name__

    @property
    def rule(self) -> str:
        """The clause in words."""
        return (self.clause.__doc__ or "").strip()

    def violation(self) -> str | None:
        """Return the first violation found, None if the clause holds."""
        try:
            with self.subject.copy.resumed(), _invented_inputs(self.subject):
                return next(self.clause(self.subject), None)
        except TakesTooLong as error:  # the time ran out between two calls of the plugin
            self.subject.endless = True
            return f"{error} If the machine is overloaded, try again"
        return None

    def __call__(self) -> None:
        found = self.violation()
        if found is not None:
            raise _error(self.subject, [(self, found)])

    def __str__(self) -> str:
        return self.name


def plugin_warnings(checks: Sequence[PluginCheck], *, names: bool = True) -> list[str]:
    """List likely mistakes that violate no clause; with ``names``, include unknown resources and labels."""
    subject = checks[0].subject
    warnings: list[str] = []
    if names and not subject.endless:
        with _invented_inputs(subject):
            warnings += (f"in the clusters of this check {sentence}" for sentence in subject.unknown_names.values())
    for detect in WARNING_CHECKS:
        if not subject.endless:
            with _invented_inputs(subject):
                warnings += detect(subject)
    if names and subject.needed_input is not None:
        warnings.append(
            f"the clusters of this check have no {subject.needed_input}, so the clauses that need it were "
            "skipped; try the plugin on your tables with `ksched compare`"
        )
    return [*warnings, *subject.run_warnings]


class _InputNeeded(BaseException):
    """Ends a check that reads a user's column or signal, which cannot be invented. No plugin should catch it."""


class InventedNetwork(Network):
    """A pod calls some of the jobs that are placed, and is called by others. About one in four has no peers."""

    def __init__(self) -> None:
        super().__init__(lambda pod: ([(pod.namespace, pod.job)], ()), lambda jobs: _WANTED_REPLICAS, Distances())

    def links(self, table: NodeTable, pod: PodView) -> tuple[Sequence[JobKey], Sequence[Link]]:
        own, _ = super().links(table, pod)
        if zlib.crc32(pod.job.encode()) % 4 == 0:
            return own, ()
        links = [Link("unplaced", (), 1.0, 1.0, 0.0)]
        for job in table._replica_counts().jobs():
            draw = zlib.crc32(f"{pod.job} {job}".encode())
            outgoing = 10.0 * (draw % 2)
            incoming = 25.0 * (draw % 3 == 0)
            if outgoing or incoming:
                links.append(Link(job[1], [job], outgoing + incoming, outgoing, incoming))
        return own, links


class _NoColumns(OwnColumns):
    def check_absent(self, subject: str, name: str, present: Collection[str]) -> None:
        raise _InputNeeded(f'column "{name}"')


class _NoSignals(Signals):
    def refuse(self, name: str) -> NoReturn:
        raise _InputNeeded(f'signal "{name}"')


@contextmanager
def _invented_inputs(subject: Subject) -> Iterator[None]:
    """Show plugins an invented network, and skip the rest of the block if one reads a column or a signal."""
    try:
        with showing_network(InventedNetwork()), showing_columns(_NoColumns()), showing_signals(_NoSignals()):
            yield
    except _InputNeeded as needed:
        subject.needed_input = str(needed)


def plugin_checks(plugin: type | str, args: Mapping[str, Any] | None = None) -> list[PluginCheck]:
    """List the checks of :func:`check_plugin`, for example to parametrize a test with them.

    Args:
        plugin: A class, an entry-point name, ``module:Class`` or ``file.py:Class``.
        args: The plugin's arguments.

    Returns:
        One check per clause of the contract. Calling it runs it.

    Raises:
        InputError: The plugin cannot be loaded.

    Examples:
        >>> check = ksched.testing.plugin_checks("FreeMemory")[0]
        >>> check.name
        'answers'
        >>> check()
    """
    copy = PrivateCopy()
    if isinstance(plugin, str):
        with copy.active():  # the checks must not change what later runs start from
            found = find(plugin)
    else:
        found = PluginClass(_name(plugin), plugin, plugin.__qualname__)
    subject = Subject(found, dict(args) if args else None, copy)
    return [PluginCheck(subject, clause) for clause in CLAUSES]


def _name(plugin: type) -> str:
    refuse_model(plugin, plugin.__qualname__)
    name = getattr(plugin, "name", None)
    if not isinstance(name, str) or not name:
        raise PluginContractError(f"plugin class {plugin.__qualname__} has no name", hint='write name = "MyPolicy"')
    if not any(map(read_plugin(plugin).implements, POINTS)):
        hint = meant_methods(plugin) or f"write one of: {', '.join(POINTS.values())}"
        raise PluginContractError(f"plugin {name} implements no extension point", hint=hint)
    check_methods(plugin, name)
    return name


def check_plugin(plugin: type | str, args: Mapping[str, Any] | None = None) -> None:
    """Check a plugin against the plugin contract, on small random clusters.

    Behaviour that a short test cannot see, such as reading the date once a day, remains the author's responsibility.

    Args:
        plugin: A class, an entry-point name, ``module:Class`` or ``file.py:Class``.
        args: The plugin's arguments.

    Raises:
        PluginContractError: The plugin violates the contract. The message lists every violated clause.
        InputError: The plugin cannot be loaded.

    Examples:
        >>> ksched.check_plugin("FreeMemory")
    """
    raise_violations(plugin_checks(plugin, args))


def raise_violations(checks: Sequence[PluginCheck]) -> None:
    """Run one plugin's ``checks`` and raise PluginContractError for all failures; stop early if it hangs."""
    violations = []
    for check in checks:
        found = check.violation()
        if found is not None:
            violations.append((check, found))
        if check.subject.endless:
            break
    if violations:
        raise _error(checks[0].subject, violations)


def _error(subject: Subject, violations: list[tuple[PluginCheck, str]]) -> PluginContractError:
    lines = [f"{check.name}: {found}\n    rule: {check.rule}" for check, found in violations]
    error = PluginContractError(f"plugin {subject.found.name} breaks the plugin contract:\n  " + "\n  ".join(lines))
    error.violations = tuple(text for _, text in violations)
    return error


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
    """Detect attributes that look like declarations but are none."""
    yield from subject.found.record.ignored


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


@contextmanager
def printing(lines: int = 5) -> Iterator[Printed]:
    """Capture standard output during a plugin check, showing only the first ``lines``.

    Breakpoints are skipped, since the debugger's prompt would be captured too.
    """
    import pdb

    hooks = (sys.breakpointhook, pdb.set_trace)
    sys.breakpointhook = pdb.set_trace = _skip_breakpoint
    try:
        with redirect_stdout(Printed(sys.stdout, lines)) as printed:
            yield printed
    finally:
        sys.breakpointhook, pdb.set_trace = hooks


def _skip_breakpoint(*args: object, **kwargs: object) -> None:
    """Continue without a debugger."""


def cost_notes(plugin: PluginRecord) -> Iterator[str]:
    """Describe the calls that a plugin's declarations keep ksched from saving, and how to allow that."""
    points = [point for point in RETRY_POINTS if plugin.implements(point) and blocks_bulk_retries(plugin, point)]
    if points:
        remedy = "define retry_signature(self, cycle, pod) if equal pods fail alike in an unchanged cluster"
        if {"preFilter", "filter"}.issuperset(points):
            remedy = f"set node_local = True if a node's result depends only on that node and the pod, or {remedy}"
        elif "place" in points or plugin.order_changes:
            remedy = "keep the queue short"
        yield (
            f"because of {', '.join(POINTS[point] for point in points)}, each waiting pod is retried individually "
            f"after each completion: a backlog of 1,000 pods takes about 500,000 calls. To avoid that, {remedy}"
        )
    elif plugin.implements("filter") and is_undeclared_filter(plugin):
        yield (
            "each pod that filter keeps waiting is retried individually after each completion. To avoid that, "
            "set node_local = True if a node's result depends only on that node and the pod"
        )
    if plugin.implements("score") and not plugin.node_local:
        yield (
            "score is computed for all feasible nodes at each placement. If a node's score depends only on that node "
            "and the pod, set node_local = True to recompute only the nodes that changed"
        )
