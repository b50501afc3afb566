"""Track the work of each attempt, so that a replacement pod runs only what its predecessors did not save.

Times are read from the pod's clock: virtual time, or the work it has done where pods run at different speeds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from pydantic import Field, SerializerFunctionWrapHandler, model_serializer

from ksched.common.options import Options
from ksched.common.randomness import keyed_bits
from ksched.objects import Pod
from ksched.objects.wellknown import QUEUE_LABEL, WORKLOAD_ANNOTATION
from ksched.sim.delays import Duration
from ksched.sim.kernel import Kernel


class Checkpoints(Options):
    """A checkpoint rule for the workloads that match all given selectors."""

    every: Duration = Field(description="checkpoint interval, in run time at full speed; 0: no work is lost")
    kind: str | None = Field(None, description="kind of the pods' controller, such as `Job`; `Pod` has none")
    queue: str | None = Field(None, description="the queue that the trace names")
    labels: dict[str, str] = Field({}, description="labels of the pods")
    share: float = Field(1.0, gt=0, le=1, description="fraction of the matching workloads, sampled by seed")
    restart: Duration = Field(0, description="restart overhead when resuming from a checkpoint")

    @model_serializer(mode="wrap")
    def _as_before(self, dumped: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit unset fields of later releases, to keep run IDs stable."""
        fields: dict[str, Any] = dumped(self)
        if not self.restart:
            del fields["restart"]
        return fields

    def apply_to(self, pod: Pod, seed: int) -> bool:
        """Return whether this rule matches the pod's workload."""
        meta = pod.metadata
        kind = "Pod" if meta.controller is None else meta.controller.kind
        wanted = self.labels if self.queue is None else {QUEUE_LABEL: self.queue, **self.labels}
        if self.kind not in (None, kind) or not wanted.items() <= meta.labels.items():
            return False
        if self.share == 1:
            return True
        name = meta.annotations.get(WORKLOAD_ANNOTATION, pod.key)
        return keyed_bits(seed, "checkpoints", self.every, name, size=7) < self.share * (1 << 56)


Work = tuple[str, int]
"""A workload and the index of one of its replicas."""


@dataclass(slots=True, eq=False)
class _Run:
    """One execution of a pod's process."""

    pod: Pod
    work: Work
    since: int
    done: int
    """Work that had been saved when it started."""
    left: int | None
    """Remaining run time, including ``restart``; None if it runs until deleted."""
    restart: int
    was_current: bool
    until: int | None = None
    stopped_ns: int | None = None
    """``until`` in virtual time."""
    saved: int = 0
    frozen: bool = False
    """Whether it writes no more checkpoints."""
    suspension: Checkpoints | None = None
    """Replaces the checkpoint rules when a job policy stops it."""


class WorkProgress:
    """Work done by the processes of a cluster. Of several checkpoint rules, the first that matches applies.

    ``clock`` reads a pod's clock by uid; the default is virtual time.
    """

    def __init__(
        self, kernel: Kernel, rules: Sequence[Checkpoints], seed: int, clock: Callable[[str], int] | None = None
    ) -> None:
        self.is_current: Callable[[str], bool] = lambda uid: True
        """Whether a pod is the latest attempt of its replica. A stalled kubelet may start one that was replaced."""
        self.on_settled: Callable[[str, int, int, int | None], object] = lambda uid, useful, wasted, stopped: None
        """Receives the useful and wasted work of each execution, and the virtual time at which it stopped (ns)."""
        self.on_service_started: Callable[[Pod], object] = lambda pod: None
        self.on_service_stopped: Callable[[str], object] = lambda uid: None
        """These are told of each execution of a process that runs until it is deleted."""
        self.on_changed: list[Callable[[str], object]] = []
        """Called with the uid of a pod whose process has started or stopped."""
        self.as_work: Callable[[Pod, int], int] = lambda pod, duration_ns: duration_ns
        """Converts a checkpoint interval or an overhead to the clock of a pod on its node."""
        self._kernel = kernel
        self._clock = clock or (lambda uid: kernel.now)
        self.rules = rules
        self.start_overhead = 0
        """Run time without progress for a process that has no saved work (ns)."""
        self._resume_overheads: dict[Work, int] = {}
        self._seed = seed
        self._saved: dict[Work, int] = {}
        self._runs: dict[str, _Run] = {}
        self._latest: dict[Work, _Run] = {}

    def start(self, pod: Pod, work: Work, run_ns: int | None, since: int | None = None) -> int | None:
        """Start a pod's process now or ``since`` then, and return how long it runs if all its work takes ``run_ns``."""
        uid = pod.metadata.uid or ""
        before = self._runs.get(uid)
        if before is not None:
            if before.until is None:
                return before.left  # another container of the pod
            self.lose(uid)
        since = self._clock(uid) if since is None else since
        run = self._runs[uid] = _Run(pod, work, since, 0, None, 0, self.is_current(uid))
        if run_ns is None:
            self.on_service_started(pod)
            self._notify(uid)
            return None
        if run.was_current:
            if work in self._latest:  # its predecessor still runs on an unreachable node
                self._freeze(self._latest[work])
            self._latest[work] = run
        run.done = self._saved.get(work, 0)
        overhead = self._resume_overheads.pop(work, self._restart(pod)) if run.done else self.start_overhead
        run.restart = self.as_work(pod, overhead)
        run.left = run_ns - run.done + run.restart
        self._notify(uid)
        return run.left

    def done(self, uid: str) -> int | None:
        """Return a pod's work so far, with its :meth:`head_start` (ns); None unless its process has started."""
        run = self._runs.get(uid)
        return None if run is None else run.done - run.restart + self._elapsed(run)

    def is_interrupted(self, uid: str) -> bool:
        """Test whether a pod's process has stopped before its work was done."""
        return self._runs[uid].until is not None and not self.is_done(uid)

    def head_start(self, pod: Pod, work: Work) -> int:
        """Return the saved work that a pod begins with, less the overhead of its start (ns)."""
        run = self._runs.get(pod.metadata.uid or "")
        if run is not None:
            return run.done - run.restart
        saved = self._saved.get(work, 0)
        if not saved:
            return -self.start_overhead
        return saved - self._resume_overheads.get(work, self._restart(pod))

    def stop(self, uid: str) -> None:
        """Note that a pod's process has exited or received a signal."""
        run = self._runs.get(uid)
        if run is not None and run.until is None:
            run.until, run.stopped_ns = self._clock(uid), self._kernel.now
            if run.left is None:
                self.on_service_stopped(uid)
            self._notify(uid)

    def _notify(self, uid: str) -> None:
        for listener in self.on_changed:
            listener(uid)

    def is_executing(self, uid: str) -> bool:
        """Test whether a pod's process is working toward its end."""
        run = self._runs.get(uid)
        return run is not None and run.until is None and run.left is not None and self._elapsed(run) < run.left

    def executing(self) -> Iterator[str]:
        """Iterate over the uids of the pods for which that holds."""
        return filter(self.is_executing, self._runs)

    def is_done(self, uid: str) -> bool:
        """Test whether a pod's process has done all its work."""
        run = self._runs.get(uid)
        return run is not None and self._elapsed(run) == run.left

    def suspend(self, uid: str, overhead: int | None) -> None:
        """Let a pod save all its work when it stops, and resume with ``overhead`` (ns).

        Without an overhead its checkpoint rule applies instead, if it has one.
        """
        run = self._runs.get(uid)
        if run is not None and (overhead is not None or self.rule_of(run.pod) is None):
            run.suspension = Checkpoints.model_construct(every=0, restart=overhead or 0)

    def freeze(self, uid: str) -> None:
        """Make a pod's latest checkpoint its last."""
        if uid in self._runs:
            self._freeze(self._runs[uid])

    def forfeit(self, uid: str) -> None:
        """End a pod's work now, and let it keep none, whatever its checkpoints."""
        self.stop(uid)
        if uid in self._runs:
            self._runs[uid].frozen = True

    def lose(self, uid: str) -> int | None:
        """Settle an interrupted pod.

        Returns:
            The work that its successor repeats, plus the restart overhead (ns); None if the pod did not run.
        """
        run = self._runs.get(uid)
        if run is None:
            return None
        self._freeze(run)
        self._settle(uid, run, self._elapsed(run))
        if run.left is None:
            return 0
        restart = self._resume_overheads.get(run.work, self._restart(run.pod))
        overhead = restart if self._saved.get(run.work) else self.start_overhead
        return self._worked(run) - run.saved + self.as_work(run.pod, overhead)

    def end(self, uid: str) -> None:
        """Settle a pod that keeps all its work: it completed, its user deleted it, or the simulation is over."""
        run = self._runs.get(uid)
        if run is not None:
            elapsed = self._elapsed(run)
            gain = run.done + max(elapsed - run.restart, 0) - self._saved.pop(run.work, 0)
            if gain > 0:
                run.saved += gain
            self._settle(uid, run, elapsed)

    def _settle(self, uid: str, run: _Run, elapsed: int) -> None:
        del self._runs[uid]
        if run.left is None and run.until is None:
            self.on_service_stopped(uid)
        if self._latest.get(run.work) is run:
            del self._latest[run.work]
        useful = elapsed if run.left is None else run.saved
        self.on_settled(uid, useful, elapsed - useful, run.stopped_ns)

    def _freeze(self, run: _Run) -> None:
        rule = None if run.frozen else run.suspension or self.rule_of(run.pod)
        run.frozen = True
        if rule is not None and (run.was_current or self.is_current(run.pod.metadata.uid or "")):
            worked = self._worked(run)
            unsaved = worked % self.as_work(run.pod, rule.every) if rule.every else 0
            self._save(run, worked - unsaved)
            if run.suspension is not None and run.work in self._saved:
                self._resume_overheads[run.work] = rule.restart

    def _save(self, run: _Run, worked: int) -> None:
        gain = run.done + worked - self._saved.get(run.work, 0)
        if gain > 0 and run.left is not None:
            run.saved += gain
            self._saved[run.work] = run.done + worked

    def _elapsed(self, run: _Run) -> int:
        elapsed = (self._clock(run.pod.metadata.uid or "") if run.until is None else run.until) - run.since
        return elapsed if run.left is None or elapsed < run.left else run.left

    def _worked(self, run: _Run) -> int:
        return max(self._elapsed(run) - run.restart, 0)

    def _restart(self, pod: Pod) -> int:
        rule = self.rule_of(pod)
        return 0 if rule is None else rule.restart

    def rule_of(self, pod: Pod) -> Checkpoints | None:
        """Find the checkpoint rule that applies to a pod."""
        return next((rule for rule in self.rules if rule.apply_to(pod, self._seed)), None)
