"""Execute a plan: keep finished runs, record failures, and retry runs whose worker died."""

from __future__ import annotations

import time
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from statistics import fmean, median

from ksched.common.nouns import count
from ksched.common.user_frames import interrupted
from ksched.experiments.executors import Executor
from ksched.experiments.reuse import current_state
from ksched.experiments.store import Claimed, ResultStore
from ksched.experiments.worker import Task, kept_outcome, record_failure
from ksched.runs.run_spec import RunOutcome, RunSpec, Simulate

_POLL_S = 0.2
_MAX_TIMED = 50
_SECONDS_PER_POD = 2e-4
"""Of a plain replay. Any other kind takes longer, which its first run shows."""
LOSSES_ALLOWED = 1
"""The number of worker crashes after which a run counts as failed."""


class Interrupted(KeyboardInterrupt):
    """Ctrl-C during a sweep. The message says what is finished and how to resume."""


class Watcher:
    """A receiver of sweep progress. This one shows nothing; see ksched.experiments.progress."""

    def planned(self, specs: Sequence[RunSpec]) -> None: ...
    def running(self, run_id: str, done: int, total: int) -> None: ...
    def finished(self, outcome: RunOutcome) -> None: ...
    def waiting(self, reason: str) -> None: ...
    def tick(self) -> None: ...


@dataclass
class SweepResult:
    """The outcomes of the runs of one invocation, by run id; ``failed`` holds one message per run."""

    done: list[str] = field(default_factory=list)
    kept: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{count(len(self.done), 'run')} done, {len(self.kept)} kept, {len(self.failed)} failed"

    def add(self, outcome: RunOutcome) -> None:
        """Record one outcome."""
        if outcome.status == "failed":
            self.failed[outcome.run_id] = outcome.message
        else:
            (self.done if outcome.status == "done" else self.kept).append(outcome.run_id)


def run_all(
    specs: Sequence[RunSpec],
    store: ResultStore,
    simulate: Simulate,
    executor: Executor,
    watcher: Watcher | None = None,
) -> SweepResult:
    """Execute every unfinished run, including those that failed before.

    ``simulate`` must be importable by name from another process. Every executor gives the same bytes. The caller closes
    the executor. Raises InputError if results cannot be written, and Interrupted on Ctrl-C.
    """
    result, watcher = SweepResult(), watcher or Watcher()
    watcher.planned(specs)
    try:
        for outcome in _outcomes(specs, store, simulate, executor, watcher):
            result.add(outcome)
            watcher.finished(outcome)
    except BaseException as error:
        executor.cancel(error)  # before the caller indexes the finished runs
        if not isinstance(error, KeyboardInterrupt):
            raise
        finished = len(result.done) + len(result.kept)
        progress = f"{finished} of {len(specs)} runs are finished in {store.root}"
        raise Interrupted(f"{interrupted(error)}: {progress}\n  repeat the command to resume") from None
    return result


def _outcomes(
    specs: Sequence[RunSpec], store: ResultStore, simulate: Simulate, executor: Executor, watcher: Watcher
) -> Iterator[RunOutcome]:
    """Yield each run's final outcome. Until then, a run is queued, in the executor, or claimed by another process."""
    waiting, losses = WaitingRuns(), Counter[str]()
    running: dict[str, RunSpec] = {}
    elsewhere: deque[RunSpec] = deque()
    unfinished = []
    for spec in specs:
        if current_state(spec, store) == "done":
            store.relabel(spec)
            yield kept_outcome(spec, store)
        else:
            _discard_outdated(spec, store)
            unfinished.append(spec)
    executor.expect(len(unfinished), _expected_seconds(specs, unfinished, store))
    # A group keeps its place even if its first run is finished, so that every policy soon has a first value.
    places = {group: place for place, group in enumerate(dict.fromkeys(spec.group for spec in specs))}
    for spec in sorted(unfinished, key=lambda spec: places[spec.group]):
        waiting.add(spec)
    while waiting or running or elsewhere:
        if not waiting and not running:
            # Runs claimed by another process are kept if it commits them, and executed here if it dies.
            watcher.waiting(f"waiting for {count(len(elsewhere), 'run')} of another process")
            time.sleep(_POLL_S)
            while elsewhere:
                waiting.add(elsewhere.popleft())
        # Serve workers whose group still has runs first, so that other workers do not take those runs.
        for group in sorted(executor.room() if waiting else (), key=waiting.has, reverse=True)[: len(waiting)]:
            spec = waiting.take(group)
            running[spec.run_id] = spec
            executor.submit(Task(spec, store, simulate))
        for outcome in executor.completed(watcher.running):
            spec = running.pop(outcome.run_id)
            if outcome.status == "busy":
                elsewhere.append(spec)
            elif outcome.status != "lost":
                yield outcome
            elif losses[spec.run_id] < LOSSES_ALLOWED:
                losses[spec.run_id] += 1
                waiting.add(spec)
            else:
                message = "the worker process died twice during this run (it crashed, ran out of memory, or was killed)"
                record_failure(spec, store, message, message + "\n")
                yield RunOutcome(spec.run_id, "failed", message)
        watcher.tick()


def _expected_seconds(specs: Sequence[RunSpec], unfinished: Sequence[RunSpec], store: ResultStore) -> float:
    """Estimate a run's time from the finished ones of the same sweep, and otherwise from the size of its trace."""
    if not unfinished:
        return 0.0
    earlier = [(store.timing(spec.run_id).get("wall_s"), spec.pods) for spec in specs[:_MAX_TIMED]]
    measured = [seconds / max(pods, 1) for seconds, pods in earlier if seconds is not None]
    per_pod = median(measured) if measured else _SECONDS_PER_POD
    return float(per_pod * fmean(max(spec.pods, 1) for spec in unfinished))


def _discard_outdated(spec: RunSpec, store: ResultStore) -> None:
    """Remove an outdated run before any run starts, so that an interrupted sweep does not mix old and new results."""
    if store.run_folder(spec.run_id).is_dir():
        with suppress(Claimed), store.claim(spec.run_id):
            if current_state(spec, store) != "done":
                store.discard(spec.run_id)


class WaitingRuns:
    """The queue of runs, by group, with the groups in order of arrival.

    Runs of one group build the same objects from their trace and seed. A process that has executed one has those in
    memory, so it gets the others too. The order changes no result.
    """

    def __init__(self) -> None:
        self._groups: dict[str, deque[RunSpec]] = {}
        self._begun: set[str] = set()

    def __len__(self) -> int:
        return sum(map(len, self._groups.values()))

    def has(self, group: str) -> bool:
        """Return whether a run of this group is queued."""
        return group in self._groups

    def add(self, spec: RunSpec) -> None:
        """Queue a run behind those of its group."""
        self._groups.setdefault(spec.group, deque()).append(spec)

    def take(self, after: str) -> RunSpec:
        """Take the next run for a worker whose last run was of group ``after``. Raises IndexError if none is queued.

        It prefers the same group, then a group that no worker has started, then the group with the most queued runs.
        """
        group = after if self.has(after) else self._another()
        self._begun.add(group)
        runs = self._groups[group]
        spec = runs.popleft()
        if not runs:
            del self._groups[group]
        return spec

    def _another(self) -> str:
        if not self._groups:
            raise IndexError("no run is pending")
        fresh = (group for group in self._groups if group not in self._begun)
        return next(fresh, None) or max(self._groups, key=lambda group: len(self._groups[group]))
