"""Merging of PreFilter results, following upstream."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from ksched.framework.mistakes import wrong_answer
from ksched.framework.protocols import PreFilterResult
from ksched.framework.status import Code, Status

Answer = Status | PreFilterResult | None


@dataclass(frozen=True, slots=True)
class PreFilterOutcome:
    """``status`` rejects the pod everywhere; ``node_names`` narrows the search; ``skipped`` filters are not run.

    ``narrowing`` are the plugins that left nodes out.
    """

    skipped: frozenset[str]
    status: Status | None = None
    node_names: frozenset[str] | None = None
    narrowing: tuple[str, ...] = ()


def merge(answers: Iterable[tuple[Any, Answer]]) -> PreFilterOutcome:
    """Merge (plugin, answer) pairs in profile order (upstream: frameworkImpl.RunPreFilterPlugins, v1.30).

    "Unschedulable" is recorded and later plugins still run; "UnschedulableAndUnresolvable" stops the loop. ``answers``
    may be lazy: the remaining plugins are then never called.
    """
    skipped: set[str] = set()
    rejected: Status | None = None
    names: frozenset[str] | None = None
    narrowing: list[str] = []
    for plugin, result in answers:
        if isinstance(result, Status):
            if result.code is Code.SKIP:
                skipped.add(plugin.name)
            elif result.code is Code.UNSCHEDULABLE:
                rejected = result.by(plugin.name)
            elif result.code is not Code.SUCCESS:
                return PreFilterOutcome(frozenset(skipped), result.by(plugin.name))
        elif isinstance(result, PreFilterResult):
            if result.node_names is None:
                continue
            narrowing.append(plugin.name)
            names = result.node_names if names is None else names & result.node_names
            if not names:
                return PreFilterOutcome(frozenset(skipped), _no_nodes_status(narrowing), names)
        elif result is not None:
            expected = "None, a Status or a PreFilterResult"
            raise wrong_answer(plugin, "pre_filter", result, expected, "keep what you computed in cycle.state")
    return PreFilterOutcome(frozenset(skipped), rejected, names, tuple(narrowing))


def _no_nodes_status(narrowing: list[str]) -> Status:
    if len(narrowing) == 1:
        reason = f"node(s) didn't satisfy plugin {narrowing[0]}"
    else:
        reason = f"node(s) didn't satisfy plugin(s) [{' '.join(narrowing)}] simultaneously"
    return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,))
