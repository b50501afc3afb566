"""How long the containers of a workload run and how they exit.

Only the runtime reads this: no scheduler may know a run time. An experiment enters it under the workload's id, pods
carry that id as an annotation, and the runtime looks it up when it starts a container. Manifests say it themselves
(:mod:`ksched.cluster.kubelet.execution.behavior`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol

from ksched.cluster.kubelet.execution.behavior import Usage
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


class Progress(Protocol):
    """Knows what of a workload's work is done already."""

    def start(self, pod: Pod, work: tuple[str, int], run_ns: int | None) -> int | None:
        """How long a pod has to run that starts now with the work (workload, index), which takes ``run_ns`` in all."""

    def stop(self, uid: str) -> None:
        """Note that a pod's process has exited or received a signal."""


class Processes:
    """The table. All containers of a workload's pod run equally long; its init containers end at once.

    A pod's index within its workload is its Job completion index (annotation or label), else its ordinal: pods are
    counted from 0 in the order the runtime first meets them. An index past the end of the list starts over at its
    beginning, so that a replacement does its predecessor's work.
    """

    def __init__(self) -> None:
        self._workloads: dict[str, _Workload] = {}
        self._ordinals: dict[str, int] = {}  # by pod uid
        self.progress: Progress | None = None
        """Without it a pod that takes another's place does all of its work again."""
        self.work: Work | None = None
        """Without it every pod runs as fast as every other."""
        self.usage: Usage | None = None
        """Without it containers use what their pods say, and nothing otherwise."""

    def add(
        self,
        workload: str,
        run_ns: Sequence[int | None],
        exit_codes: Sequence[int | Sequence[int]] = (),
    ) -> None:
        """Say how long each pod of ``workload`` runs (ns, None: until deleted) and how it exits (default 0).

        An exit code given as a sequence is per attempt, the last one standing for all further ones.
        """
        if not run_ns:
            raise ValueError(f"workload {workload!r}: at least one run time is required")
        codes = tuple((code,) if isinstance(code, int) else tuple(code) for code in exit_codes)
        self._workloads[workload] = _Workload(tuple(run_ns), codes)

    def add_pods(self, workload: str, run_ns: Mapping[int, int | None]) -> None:
        """Say how long some more pods of ``workload`` run, by the completion index that each of them carries."""
        known = self._workloads.setdefault(workload, _Workload((None,), ()))
        if known.by_index is None:
            known.by_index = {}
        known.by_index.update(run_ns)

    def discard(self, workload: str) -> None:
        """Forget a workload; its pods, if any are left, then run until deleted."""
        self._workloads.pop(workload, None)

    def run_ns(self, pod: Pod) -> int | None:
        """How long the pod's process runs from each start; None: until it is deleted."""
        workload = self._of(pod)
        if workload is None:
            return None
        if workload.by_index is not None:
            return workload.by_index.get(int(pod.metadata.annotations[COMPLETION_INDEX]))
        return workload.run_ns[self._index(pod, workload) % len(workload.run_ns)]

    def start(self, pod: Pod, container: Container | None = None) -> Process:
        """What happens on this start of a container; each call is one attempt of the workload's pod."""
        init = pod.spec.init_containers
        if init and container is not None and any(each is container for each in init):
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

    def stop(self, pod: Pod) -> None:
        """Note that a pod's process does no more work."""
        if self.progress is not None:
            self.progress.stop(pod.metadata.uid or "")

    def _left(self, pod: Pod, index: int, run_ns: int | None) -> int | None:
        if self.progress is None:
            return run_ns
        return self.progress.start(pod, (pod.metadata.annotations.get(WORKLOAD_ANNOTATION, pod.key), index), run_ns)

    def forget(self, pod: Pod) -> None:
        """The pod is gone for good. If it succeeded, no other will do its work, and what was entered for it can go."""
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
