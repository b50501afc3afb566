"""Choose the users, tenants and queues that a comparison lists by name."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from functools import cached_property
from typing import TYPE_CHECKING

from ksched.report.data.job_classes import OWNERS

if TYPE_CHECKING:
    from ksched.report.data.results import Run

MAX_LISTED = 8
OTHERS = "all others"


class SharedOwners:
    """The owners of some runs that are measured together. Only their inputs decide, so no policy changes the list."""

    def __init__(self, runs: Iterable[Run]) -> None:
        self._inputs = {run.trace.get("content_hash"): run for run in runs if "submitters" in run.counts}

    @cached_property
    def listed(self) -> dict[str, list[str]]:
        """For each kind of owner, those with the most jobs in each trace, counted over all its replicates."""
        counts: dict[tuple[str, object], Counter[str]] = defaultdict(Counter)
        for run in self._inputs.values():
            submitters = run.arrow("submitters", OWNERS)
            for by in OWNERS:
                for row in submitters[by].drop_null().value_counts().to_pylist():
                    counts[by, run.trace.get("name")][row["values"]] += row["counts"]

        listed: dict[str, list[str]] = {by: [] for by in OWNERS}
        for (by, _), jobs in counts.items():
            names = sorted(jobs, key=lambda name: (-jobs[name], name))
            if len(names) > MAX_LISTED + 1:  # a single other one can have its name
                names = names[:MAX_LISTED] + [name for name in names if self._is_primary(by, name)]
            listed[by] = list(dict.fromkeys([*listed[by], *names]))
        return listed

    def _is_primary(self, by: str, name: str) -> bool:
        """Return whether a primary metric is about this owner, as ``waiting_by_user_mean.ann`` is."""
        experiment = next(iter(self._inputs.values())).experiment
        metrics = (str(text).partition(".") for text in experiment.get("primary") or ())
        return any(by in metric and part == name for metric, _, part in metrics)


def listed_owners(run: Run) -> dict[str, list[str]]:
    """Return the owners that a run measures one by one, by kind. The rest are measured together, as :data:`OTHERS`."""
    return (run._owners or SharedOwners([run])).listed
