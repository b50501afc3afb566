"""Run times and exit codes of workloads, visible to the runtime but never to a scheduler.

Entries are keyed by the workload ID that pods carry as an annotation. Manifests use
:mod:`ksched.cluster.kubelet.execution.behavior` instead.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ksched.cluster.kubelet.execution.progress import WorkProgress
from ksched.cluster.kubelet.execution.usage import Usage
from ksched.cluster.kubelet.execution.work import Work
from ksched.objects.core.pod import Container, Pod
from ksched.objects.wellknown import COMPLETION_INDEX, SUCCEEDED, WORKLOAD_ANNOTATION


class Process(NamedTuple):
    """One start of a container: it ends by itself after ``run_ns`` (None: never) with ``exit_code``."""

    run_ns: int | None
    exit_code: int


class _Workload:
    __slots__ = ("attempts", "by_index", "exit_codes", "next_ordinal", "run_ns")

    def __init__(self, run_ns: tuple[int | None, ...], exit_codes: tuple[tuple[int, ...], ...]) -> None:
        self.run_ns = run_ns
        self.exit_codes = exit_codes
        self.by_index: dict[int, int | None] | None = None
        self.next_ordinal = 0
        self.attempts: dict[int, int] = {}


class Processes:
    """The process table. All containers of a workload's pod run equally long; its init containers exit immediately.

    A pod's index within its workload is its Job completion index (annotation or label), else its ordinal: pods are
    counted from 0 in the order the runtime first sees them. An index past the end of the list wraps around, so that a
    replacement does its predecessor's work.
    """

    def __init__(self) -> None:
        self._workloads: dict[str, _Workload] = {}
        self._ordinals: dict[str, int] = {}  # by pod uid
        self.progress: WorkProgress | None = None
        """If None, a replacement pod repeats all work."""
        self.work: Work | None = None
        """If None, all pods run at the same speed."""
        self.usage: Usage | None = None
        """If None, containers use only what their pods declare."""

    def add(
        self,
        workload: str,
        run_ns: Sequence[int | None],
        exit_codes: Sequence[int | Sequence[int]] = (),
    ) -> None:
        """Register each pod's run time (ns; None: until deleted) and exit code (default 0).

        A sequence of exit codes is indexed by attempt, and its last entry repeats.
        """
        if not run_ns:
            raise ValueError(f"workload {workload!r}: at least one run time is required")
        codes = tuple((code,) if isinstance(code, int) else tuple(code) for code in exit_codes)
        self._workloads[workload] = _Workload(tuple(run_ns), codes)

    def add_pods(self, workload: str, run_ns: Mapping[int, int | None]) -> None:
        """Register the run times of further pods of ``workload``, by completion index."""
        known = self._workloads.setdefault(workload, _Workload((None,), ()))
        if known.by_index is None:
            known.by_index = {}
        known.by_index.update(run_ns)

    def discard(self, workload: str) -> None:
        """Forget a workload; its pods, if any are left, then run until deleted."""
        self._workloads.pop(workload, None)

    def run_ns(self, pod: Pod) -> int | None:
        """Return the pod's run time per attempt, or None if it runs until deleted."""
        workload = self._of(pod)
        if workload is None:
            return None
        if workload.by_index is not None:
            return workload.by_index.get(int(pod.metadata.annotations[COMPLETION_INDEX]))
        return workload.run_ns[self._index(pod, workload) % len(workload.run_ns)]

    def start(self, pod: Pod, container: Container | None = None) -> Process:
        """Return the run time and exit code of a container start. Each call counts as one attempt."""
        init = pod.spec.init_containers
        if init and container is not None and any(each.name == container.name for each in init):
            return _ENDLESS if container.restart_policy == "Always" else _DONE
        workload = self._of(pod)
        if workload is None:
            return _ENDLESS if self.progress is None else Process(self._left(pod, 0, None), 0)
        if workload.by_index is not None:
            return Process(self._left(pod, int(pod.metadata.annotations[COMPLETION_INDEX]), self.run_ns(pod)), 0)
        index = self._index(pod, workload)
        run_ns = self._left(pod, index % len(workload.run_ns), workload.run_ns[index % len(workload.run_ns)])
        if not workload.exit_codes:
            return Process(run_ns, 0)
        slot = index % len(workload.exit_codes)
        attempt = workload.attempts.get(slot, 0)
        workload.attempts[slot] = attempt + 1
        codes = workload.exit_codes[slot]
        return Process(run_ns, codes[min(attempt, len(codes) - 1)])

    def work_done(self, pod: Pod) -> int:
        """Return the saved work with which a pod has just started, less the overhead of that start (ns)."""
        return 0 if self.progress is None else self.progress.head_start(pod, (pod.key, 0))

    def stop(self, pod: Pod) -> None:
        """Note that a pod's process does no more work."""
        if self.progress is not None:
            self.progress.stop(pod.metadata.uid or "")

    def _left(self, pod: Pod, index: int, run_ns: int | None) -> int | None:
        if self.progress is None:
            return run_ns
        return self.progress.start(pod, (pod.metadata.annotations.get(WORKLOAD_ANNOTATION, pod.key), index), run_ns)

    def forget(self, pod: Pod) -> None:
        """Drop a deleted pod, and its entry too if it succeeded."""
        meta = pod.metadata
        self._ordinals.pop(meta.uid or "", None)
        if self.work is not None:
            self.work.forget(meta.uid or "")
        workload = self._of(pod)
        if workload is None or meta.owner_references or pod.status.phase != SUCCEEDED:
            return
        name = meta.annotations[WORKLOAD_ANNOTATION]
        if workload.by_index is not None:
            workload.by_index.pop(int(meta.annotations[COMPLETION_INDEX]), None)
        if name == meta.name if workload.by_index is None else not workload.by_index:
            self.discard(name)

    def _of(self, pod: Pod) -> _Workload | None:
        return self._workloads.get(pod.metadata.annotations.get(WORKLOAD_ANNOTATION, ""))

    def _index(self, pod: Pod, workload: _Workload) -> int:
        if len(workload.run_ns) == 1 and len(workload.exit_codes) <= 1:
            return 0
        meta = pod.metadata
        text = meta.annotations.get(COMPLETION_INDEX) or meta.labels.get(COMPLETION_INDEX)
        if text is not None and text.isdecimal():
            return int(text)
        uid = meta.uid or ""
        ordinal = self._ordinals.get(uid)
        if ordinal is None:
            ordinal = self._ordinals[uid] = workload.next_ordinal
            workload.next_ordinal += 1
        return ordinal


_ENDLESS = Process(None, 0)
_DONE = Process(0, 0)
