"""Shorten the import warnings of a cluster dump for the one-screen summary. The report keeps them whole."""

from __future__ import annotations

import re
from collections.abc import Iterable

from ksched.report.analysis.comparison import Comparison

_DUMP_NOTE = "a snapshot of survivors"
_IMPORTED = re.compile(r"(?P<who>.*?)[Ii]n (?P<part>the imported cluster|imported pods), (?P<text>.*)\.", re.DOTALL)
_EXPORT = "; use `ksched snapshot`"
_UNMODELLED = re.compile(r"\w+ of \S+ \(\d+ left out\)")


def is_of_dumps(comparison: Comparison) -> bool:
    """Return whether the imported traces are all cluster dumps, and there is one."""
    imports = comparison.results.plan.get("imports", {}).values()
    return bool(imports) and all(any(note.startswith(_DUMP_NOTE) for note in one["notes"]) for one in imports)


def shortened(warnings: Iterable[str]) -> list[str]:
    """Keep the warnings on which a packing depends, and say only once how to export a complete dump.

    It does not depend on pod fields that only a kubelet reads, or on custom resources, whose pods are in the dump.
    """
    kept, is_advised = [], False
    for warning in warnings:
        if (found := _IMPORTED.fullmatch(warning)) is None:
            kept.append(warning)
            continue
        text, export, _ = found["text"].partition(_EXPORT)
        if _UNMODELLED.match(text) or (found["part"] == "imported pods" and " left out: " not in text):
            continue
        if export and not is_advised:
            text, is_advised = f"{text}; `ksched snapshot` exports everything", True
        kept.append(f"{found['who'] or 'Dump: '}{text}.")
    return kept
