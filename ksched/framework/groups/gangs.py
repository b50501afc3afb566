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

    def put(self, *pods: PodView) -> None:
        """Record pods of one gang that were added or updated."""
        self.version += 1
        key = _key(pods[0])
        live = self._live.get(key) or self._live.setdefault(key, _LivePods())
        succeeded = self._succeeded.get(key)
        for pod in pods:
            uid = pod.uid
            if pod.node_name and not pod.is_assumed:
                live.bound.add(uid)
                live.pending.pop(uid, None)
            else:
                live.pending[uid] = None
                if succeeded and pod.workload in succeeded:
                    succeeded[pod.workload].discard(pod.index)  # it has to run again
            if pod.is_leaving or (succeeded and pod.index in succeeded.get(pod.workload, ())):
                live.leaving.add(uid)
            elif live.leaving:
                live.leaving.discard(uid)

    def remove(self, *pods: PodView) -> None:
        """Forget pods of one gang that have ended or were deleted."""
        self.version += 1
        key = _key(pods[0])
        live = self._live.get(key)
        if live is None:
            return
        uids = [pod.uid for pod in pods]
        live.bound.difference_update(uids)
        live.leaving.difference_update(uids)
        for uid in uids if live.pending else ():
            live.pending.pop(uid, None)
        if not live.bound and not live.pending:
            del self._live[key]
            if not _is_from_trace(pods[0]):
                self._succeeded.pop(key, None)

    def record_success(self, *pods: PodView) -> None:
        """Count pods of one gang and workload that have succeeded, before or after they are removed."""
        self.version += 1
        key = _key(pods[0])
        live = self._live.get(key)
        if live is not None or _is_from_trace(pods[0]):
            self._succeeded.setdefault(key, {}).setdefault(pods[0].workload, set()).update([pod.index for pod in pods])
        if live is not None:  # or they would count twice
            live.leaving.update(pod.uid for pod in pods if pod.uid in live.bound or pod.uid in live.pending)


def tracked_gang(pod: Pod) -> str | None:
    """Return the name under which the pod's gang is tracked, or None if it is not."""
    meta = pod.metadata
    return meta.annotations.get(GANG) or meta.labels.get(POD_GROUP_LABEL) or None


def _key(pod: PodView) -> _Key:
    return pod.namespace, pod.plain_annotations.get(GANG) or pod.plain_labels.get(POD_GROUP_LABEL) or None


def _is_from_trace(pod: PodView) -> bool:
    """Return whether the pod is from a trace, where gang names are never reused."""
    return WORKLOAD_ANNOTATION in pod.plain_annotations
