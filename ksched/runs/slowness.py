"""Name the cause of a slow run, if the user can change it. It is judged by counts, so that results stay repeatable."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework.decide.cached import Algorithm
from ksched.framework.protocols import POINTS
from ksched.framework.shortcuts import disabled_shortcuts
from ksched.framework.signing import RETRY_POINTS, RetrySigner, blocks_bulk_retries
from ksched.runs.builder import AssembledCluster

MANY_RETRIES = 50_000
"""Single retries from which they take about ten seconds or more."""
_RETRIES_PER_POD = 5
"""From this many on, they are most of the run."""
_DECLARE = "`ksched plugins check` says what to declare"
_DO_WITHOUT = "do without that unless your study needs it"


def slowness_warnings(cluster: AssembledCluster, pods: int, not_direct: str | None) -> tuple[str, ...]:
    """Return at most one warning for a finished run. ``not_direct`` is why it took the full model, if it did."""
    retries = sum(scheduler.state.progress.single_retries for scheduler in cluster.schedulers)
    is_slow_on_purpose = disabled_shortcuts() or cluster.scheduler.config.algorithm is Algorithm.PLAIN
    if is_slow_on_purpose or retries < max(MANY_RETRIES, _RETRIES_PER_POD * pods):
        return ()
    cause = next(_causes(cluster.scheduler, not_direct), None)
    return () if cause is None else (f"the run was slow, as waiting pods were retried one by one: {cause}",)


def _causes(scheduler: Scheduler, not_direct: str | None) -> Iterator[str]:
    frameworks = scheduler.frameworks.values()
    for framework in frameworks:
        for point in RETRY_POINTS:
            for plugin in framework.at[point]:
                if not plugin.is_shipped and blocks_bulk_retries(plugin, point):
                    yield f"each attempt calls {plugin.name}.{POINTS[point]}; {_DECLARE}"
    if scheduler.config.rate_limit:
        yield f"the scheduler has a rate limit; {_DO_WITHOUT}"
    if not scheduler.config.decides_at_once:
        yield f"decisions take time; {_DO_WITHOUT}"
    if not_direct is not None:  # the full model writes each change of a waiting pod's message
        yield f"{not_direct}; {_DO_WITHOUT}"
    for framework in frameworks:
        for name in sorted(RetrySigner(framework).undeclared):
            yield f"{name}.filter may return a different result each time; {_DECLARE}"
