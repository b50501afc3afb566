"""Shorten the import warnings of a cluster for the one-screen summary. The report keeps them whole."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from ksched.common.nouns import count, first_of
from ksched.common.stored_notes import import_records
from ksched.common.warning_record import WarningRecord
from ksched.report.analysis.comparison import Comparison

_WITHOUT_EFFECT = ("kubelet-field", "unmodelled-kind")
"""A packing does not depend on pod fields that only a kubelet reads, or on custom resources, whose pods are listed."""


def is_of_dumps(comparison: Comparison) -> bool:
    """Return whether the imported traces are all cluster dumps, and there is one."""
    imports = comparison.results.plan.get("imports", {}).values()
    return bool(imports) and all(one.get("is_dump") for one in imports)


def shortened(warnings: Iterable[WarningRecord]) -> Iterator[WarningRecord]:
    """Shorten a run's warnings about a dump, and drop those on which a packing does not depend.

    Only the first says how to export a complete dump. Those that an earlier release stored without a kind stay whole.
    """
    advice = "`ksched snapshot` exports everything"
    for warning in warnings:
        if not warning.about or warning.kind == "unknown":
            yield warning
        elif warning.kind not in _WITHOUT_EFFECT:
            yield replace(warning, about="", text=f"in the dump, {warning.text}", hint=warning.hint and advice)
            if warning.hint:
                advice = ""


def history_losses(comparison: Comparison) -> list[str]:
    """Name what is missing from a history in a few words each. The summary never leaves these out."""
    losses = []
    for _, warning in import_records(comparison.results.plan):
        number = warning.count or 0
        phrases = {
            "no-initial-state": "no snapshot",
            "unmatched-pods": f"{count(number, 'pod', ',')} without a match",
            "unmatched-nodes": f"{count(number, 'node', ',')} without a match",
            "guessed-instance-types": f"{count(number, 'node', ',')} of a guessed or unknown type",
            "missing-metrics": f"{count(number, 'missing metric')} ({first_of(warning.names, 2)})",
            "missing-usage": f"{count(number, 'pod', ',')} without usage",
            "usage-gaps": "gaps in usage",
            "recording-gaps": count(number, "gap", ","),
        }
        if warning.kind in phrases:
            losses.append(phrases[warning.kind])
    return list(dict.fromkeys(losses))
