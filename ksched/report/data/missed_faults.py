"""Find the runs that say nothing about faults, because none of theirs was reached."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ksched.report.data.results import POLICY_AXIS, SEED_AXIS, Run


def with_missed_faults(runs: Sequence[Run]) -> list[Run]:
    """Mark the runs of each setting that has faults, although none occurred and no pod was interrupted otherwise.

    All policies and seeds decide this together. A seed that draws no failure counts as zero beside one that does,
    since leaving it out would overstate the mean.
    """
    reached = {_setting(run) for run in runs if run.counts.get("faults") or run.counts.get("losses")}
    marked = []
    for run in runs:
        faults = (run.config.get("cluster") or {}).get("faults") or {}
        has_faults = bool(faults.get("schedule") or faults.get("rates"))
        marked.append(replace(run, _missed_faults=has_faults and _setting(run) not in reached))
    return marked


def _setting(run: Run) -> frozenset[tuple[str, str]]:
    return frozenset((axis, value) for axis, value in run.axes.items() if axis not in (POLICY_AXIS, SEED_AXIS))
