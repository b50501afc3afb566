"""Tracking of the gang members that count toward the quorum.

This covers gangs declared by the gang annotation, as those of a trace are, and by the label of scheduler-plugins, whose
members stop counting when they succeed. Kubernetes' own PodGroup keeps upstream's rule: every pod counts until it ends.
"""

from __future__ import annotations

from collections.abc import Collection, Set
from dataclasses import dataclass, field

from ksched.objects import Pod
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.wellknown import GANG, WORKLOAD_ANNOTATION
from ksched.tables import PodView

_Key = tuple[str, str | None]
"""The namespace and name of a gang."""


@dataclass(slots=True)
class _LivePods:
    """The uids of a gang's pods that have not ended."""

    bound: set[str] = field(default_factory=set)
    pending: dict[str, None] = field(default_factory=dict)
    leaving: set[str] = field(default_factory=set)


class Gangs:
    """The members of every gang. The scheduler keeps it current; plugins read it as ``cycle.objects.gangs``."""

    def __init__(self) -> None:
        self.version = 0
        """Changes with any member, and with any object that may define a quorum."""
        self._live: dict[_Key, _LivePods] = {}
        self._succeeded: dict[_Key, dict[str, set[int]]] = {}
        """The completion indexes by workload, which a replacement shares with the pod that it replaces."""

    def succeeded(self, pod: PodView) -> int:
        """Return how many members of the pod's gang have succeeded."""
        return sum(map(len, done.values())) if (done := self._succeeded.get(_key(pod))) else 0

    def leaving(self, pod: PodView) -> Set[str]:
        """Return the uids of the pods of its gang that still exist but are being evicted or deleted."""
        live = self._live.get(_key(pod))
        return frozenset() if live is None else live.leaving

    def count_staying(self, pod: PodView, uids: Collection[str]) -> int:
        """Return how many of ``uids``, which are pods of its gang, are not leaving."""
        leaving = self.leaving(pod) if uids else None
        return len(uids) - sum(uid in uids for uid in leaving) if leaving else len(uids)

    def bound(self, pod: PodView) -> Set[str]:
        """Return the uids of the pods of its gang that are bound, by whichever scheduler."""
        live = self._live.get(_key(pod))
        return frozenset() if live is None else live.bound

    def pending(self, pod: Pod | PodView) -> list[str]:
        """Return the uids of the pods of its gang that are not bound."""
        live = self._live.get(_key(pod if isinstance(pod, PodView) else PodView(pod)))
        return [] if live is None else list(live.pending)

    def put(self, pod: PodView) -> None:
        """Record a pod of a gang that was added or updated."""
        self.version += 1
        key = _key(pod)
        live = self._live.get(key) or self._live.setdefault(key, _LivePods())
        succeeded = self._succeeded.get(key, {}).get(pod.workload, set())
        if pod.node_name and not pod.is_assumed:
            live.bound.add(pod.uid)
            live.pending.pop(pod.uid, None)
        else:
            live.pending[pod.uid] = None
            succeeded.discard(pod.index)  # it has to run again
        if pod.is_leaving or pod.index in succeeded:
            live.leaving.add(pod.uid)
        else:
            live.leaving.discard(pod.uid)

    def remove(self, pod: PodView) -> None:
        """Forget a pod of a gang that has ended or was deleted."""
        self.version += 1
        key = _key(pod)
        live = self._live.get(key)
        if live is None:
            return
        live.bound.discard(pod.uid)
        live.leaving.discard(pod.uid)
        live.pending.pop(pod.uid, None)
        if not live.bound and not live.pending:
            del self._live[key]
            if not _is_from_trace(pod):
                self._succeeded.pop(key, None)

    def record_success(self, pod: PodView) -> None:
        """Count a pod of a gang that has succeeded, before or after it is removed."""
        self.version += 1
        key = _key(pod)
        live = self._live.get(key)
        if live is not None or _is_from_trace(pod):
            self._succeeded.setdefault(key, {}).setdefault(pod.workload, set()).add(pod.index)
        if live is not None and (pod.uid in live.bound or pod.uid in live.pending):  # or it would count twice
            live.leaving.add(pod.uid)


def tracked_gang(pod: Pod) -> str | None:
    """Return the name under which the pod's gang is tracked, or None if it is not."""
    meta = pod.metadata
    return meta.annotations.get(GANG) or meta.labels.get(POD_GROUP_LABEL) or None


def _key(pod: PodView) -> _Key:
    return pod.namespace, pod.plain_annotations.get(GANG) or pod.plain_labels.get(POD_GROUP_LABEL) or None


def _is_from_trace(pod: PodView) -> bool:
    """Return whether the pod is from a trace, where gang names are never reused."""
    return WORKLOAD_ANNOTATION in pod.plain_annotations
