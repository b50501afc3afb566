"""The migrations of traces: complete the manifest of an earlier release when it is read.

The texts here are those that these releases wrote, so they stay as they are when a message is reworded. Tables need no
migration, since ``conform`` gives a missing column its default.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence

from ksched.common.warning_record import Rank, WarningRecord
from ksched.traces.applied_edits import AppliedEdits
from ksched.traces.schema import AUDIT_LOG_SOURCE, JOB_HISTORY_VERSION, RECORDING_SOURCE, Manifest

_HISTORY_OF_PODS = (
    "ksched 0.5.0 or earlier converted this history, so it lacks gangs and waits in queues, runs replacement pods as "
    "new work, and replays every node's departure as a crash; convert it again"
)


def migrated_manifest(manifest: Manifest, stored_keys: Collection[str]) -> Manifest:
    """Recover the values that releases up to 0.10 stored only as sentences."""
    recovered: dict[str, object] = {}
    if "applied" not in stored_keys:
        recovered["applied"] = _applied_edits(manifest.edits)
    if "has_proposed_nodes" not in stored_keys:
        proposal = "nodes: none given, proposed"
        recovered["has_proposed_nodes"] = any(change.startswith(proposal) for change in manifest.changes)
    return manifest.model_copy(update=recovered)


def unrecoverable(manifest: Manifest) -> Iterator[WarningRecord]:
    """Warn of what a trace lacks because an earlier release imported it."""
    is_history = manifest.source in (AUDIT_LOG_SOURCE, RECORDING_SOURCE)
    if is_history and manifest.importer_version < JOB_HISTORY_VERSION:
        yield WarningRecord("old-history", _HISTORY_OF_PODS, rank=Rank.DECISIVE)


def _applied_edits(edits: Sequence[str]) -> AppliedEdits:
    load = 1.0
    for edit in edits:
        if match := re.match(r"load (\d+(\.\d+)?(e[+-]\d+)?):", edit):
            load *= float(match[1])
    return AppliedEdits(
        is_as_recorded=all(edit.startswith(("from ", "prices")) for edit in edits),
        load=load,
        is_cell=any(edit.startswith("cell ") for edit in edits),
        is_draw=any(edit.startswith("draw ") for edit in edits),
        # "nodes 50%" keeps some of the nodes, and "nodes machines.csv" replaces them.
        has_other_nodes=any(re.match(r"nodes (?![\d.]+%?:)", edit) for edit in edits),
        has_synthetic_requests=any(edit.startswith("requested run times: ") for edit in edits),
        warnings=tuple(edit for edit in edits if "no node of these kinds is left" in edit),
    )
