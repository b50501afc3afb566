"""Runs of a plan over an executor: what is finished is kept, what fails is recorded, what is lost is tried again."""

from __future__ import annotations

import time
from collections import Counter, deque
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field

from ksched.experiments.executors import Executor
from ksched.experiments.store import ResultStore
from ksched.experiments.worker import Task, record_failure
from ksched.runs.run_spec import Outcome, RunSpec, Simulate

_POLL_S = 0.2
LOSSES_ALLOWED = 1
"""The number of worker crashes after which a run counts as failed."""


class Interrupted(KeyboardInterrupt):
    """Ctrl-C during a sweep; the message says what is finished and how to go on."""


class Watcher:
    """A receiver of sweep progress. This one shows nothing; see ksched.experiments.progress."""

    def running(self, run_id: str, done: int, total: int) -> None: ...
    def finished(self, outcome: Outcome) -> None: ...
    def waiting(self, reason: str) -> None: ...
    def tick(self) -> None: ...


@dataclass
class SweepResult:
    """The outcomes of the runs of one invocation, by run id; ``failed`` holds one message per run."""

    done: list[str] = field(default_factory=list)
    kept: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{len(self.done)} runs done, {len(self.kept)} kept, {len(self.failed)} failed"

    def add(self, outcome: Outcome) -> None:
        """File one outcome."""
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
    *,
    is_open: bool = False,
) -> SweepResult:
    """Do every run that is not finished; finished ones are kept, failed ones tried again.

    ``simulate`` must be importable by name from another process. Every executor gives the same bytes. One that
    ``is_open`` stays so: its processes take seconds to start, and can do further runs. Raises InputError when results
    cannot be written, Interrupted on Ctrl-C.
    """
    sweep = _Sweep(specs, store, simulate, executor, watcher or Watcher())
    try:
        with nullcontext() if is_open else executor:
            sweep.run()
    except KeyboardInterrupt:
        finished = len(sweep.result.done) + len(sweep.result.kept)
        raise Interrupted(
            f"interrupted: {finished} of {len(specs)} runs are finished in {store.root}\n  repeat the command to resume"
        ) from None
    return sweep.result


class WaitingRuns:
    """Runs that wait to be handed out, by group; groups in the order they came in.

    Runs of one group create the same objects from their trace and seed. A process that did one has them in memory, so
    it gets the others too. The order changes no result.
    """

    def __init__(self) -> None:
        self._groups: dict[str, deque[RunSpec]] = {}
        self._begun: set[str] = set()

    def __len__(self) -> int:
        return sum(map(len, self._groups.values()))

    def has(self, group: str) -> bool:
        """Whether a run of this group waits."""
        return group in self._groups

    def add(self, spec: RunSpec) -> None:
        """Queue a run behind those of its group."""
        self._groups.setdefault(spec.group, deque()).append(spec)

    def take(self, after: str) -> RunSpec:
        """The next run for a worker that did one of group ``after``; IndexError when none waits.

        One of the same group; else the first of a group that no worker has begun; else of the group with most runs
        waiting, so that no worker is idle while another has a whole group before it.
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


class _Sweep:
    """The runs of one invocation: those that wait, those an executor has, those another process has."""

    def __init__(
        self, specs: Sequence[RunSpec], store: ResultStore, simulate: Simulate, executor: Executor, watcher: Watcher
    ) -> None:
        self.result = SweepResult()
        self._store = store
        self._simulate = simulate
        self._executor = executor
        self._watcher = watcher
        self._specs = specs
        self._waiting = WaitingRuns()
        self._running: dict[str, RunSpec] = {}
        self._elsewhere: list[RunSpec] = []
        self._losses: Counter[str] = Counter()

    def run(self) -> None:
        for spec in self._specs:
            if self._store.state(spec.run_id) == "done":
                self._store.relabel(spec.run_id, spec.axes)
                self._note(Outcome(spec.run_id, "kept"))
            else:
                self._waiting.add(spec)
        while self._waiting or self._running or self._elsewhere:
            if not self._waiting and not self._running:
                self._wait_for_others()
            self._hand_out()
            for outcome in self._executor.completed(self._watcher.running):
                self._ended(outcome)
            self._watcher.tick()

    def _hand_out(self) -> None:
        if not self._waiting:
            return
        # Workers whose group has runs left come first, before others choose from it.
        for group in sorted(self._executor.room(), key=self._waiting.has, reverse=True)[: len(self._waiting)]:
            spec = self._waiting.take(group)
            self._running[spec.run_id] = spec
            self._executor.submit(Task(spec, self._store, self._simulate))

    def _wait_for_others(self) -> None:
        # When the other process commits its runs they are kept, when it dies they are ours.
        self._watcher.waiting(f"waiting for {len(self._elsewhere)} runs of another process")
        time.sleep(_POLL_S)
        for spec in self._elsewhere:
            self._waiting.add(spec)
        self._elsewhere.clear()

    def _ended(self, outcome: Outcome) -> None:
        spec = self._running.pop(outcome.run_id)
        if outcome.status == "busy":
            self._elsewhere.append(spec)
        elif outcome.status == "lost":
            self._losses[spec.run_id] += 1
            if self._losses[spec.run_id] <= LOSSES_ALLOWED:
                self._waiting.add(spec)
            else:
                self._note(self._given_up(spec))
        else:
            self._note(outcome)

    def _given_up(self, spec: RunSpec) -> Outcome:
        message = "the worker process died twice during this run (it crashed, ran out of memory, or was killed)"
        record_failure(spec, self._store, message, message + "\n")
        return Outcome(spec.run_id, "failed", message)

    def _note(self, outcome: Outcome) -> None:
        self.result.add(outcome)
        self._watcher.finished(outcome)
