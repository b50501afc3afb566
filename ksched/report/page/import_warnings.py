"""Shorten the import warnings of a cluster for the one-screen summary. The report keeps them whole."""

from __future__ import annotations

from ksched.common.nouns import count, first_of
from ksched.report.analysis.comparison import Comparison

_WITHOUT_EFFECT = ("kubelet-field", "unmodelled-kind")
"""A packing does not depend on pod fields that only a kubelet reads, or on custom resources, whose pods are listed."""


def is_of_dumps(comparison: Comparison) -> bool:
    """Return whether the imported traces are all cluster dumps, and there is one."""
    imports = comparison.results.plan.get("imports", {}).values()
    return bool(imports) and all(one.get("is_dump") for one in imports)


def short_texts(comparison: Comparison) -> dict[str, str]:
    """Map the note of each import warning to a short text, or to "" if a packing does not depend on it.

    Only the first text says how to export a complete dump. Traces and results of earlier releases have only notes,
    which stay whole.
    """
    texts: dict[str, str] = {}
    is_advised = False
    for imported in comparison.results.plan.get("imports", {}).values():
        for warning in imported.get("warnings", ()):
            text = "" if warning["kind"] in _WITHOUT_EFFECT else f"in the dump, {warning['text']}"
            if warning["hint"] and not is_advised:
                text, is_advised = f"{text}; `ksched snapshot` exports everything", True
            texts.setdefault(warning["note"], text)
    return texts


def history_losses(comparison: Comparison) -> list[str]:
    """Name what is missing from a history in a few words each. The summary never leaves these out."""
    losses = []
    for imported in comparison.results.plan.get("imports", {}).values():
        for warning in imported.get("warnings", ()):
            number = warning.get("count") or 0
            phrases = {
                "no-initial-state": "no snapshot",
                "unmatched-pods": f"{count(number, 'pod', ',')} without a match",
                "unmatched-nodes": f"{count(number, 'node', ',')} without a match",
                "guessed-instance-types": f"{count(number, 'node', ',')} of a guessed or unknown type",
                "missing-metrics": f"{count(number, 'missing metric')} ({first_of(warning.get('names') or (), 2)})",
                "recording-gaps": count(number, "gap", ","),
            }
            if warning["kind"] in phrases:
                losses.append(phrases[warning["kind"]])
    return list(dict.fromkeys(losses))
