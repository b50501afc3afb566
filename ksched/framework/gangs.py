"""Tracking of the gang members that count toward the quorum.

This covers gangs declared by the gang annotation, as those of a trace are, and by the label of scheduler-plugins, whose
members stop counting when they succeed. Kubernetes' own PodGroup keeps upstream's rule: every pod counts until it ends.
"""

from __future__ import annotations

from collections.abc import Collection, Set
from dataclasses import dataclass, field

from ksched.objects import Pod
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.machinery.meta import condition_of
from ksched.objects.wellknown import DISRUPTION_TARGET, GANG, WORKLOAD_ANNOTATION
from ksched.tables import PodView

_Key = tuple[str, str | None]
"""The namespace and name of a gang."""
_Member = tuple[str, int]
"""The workload and completion index of a pod, which its replacement shares."""


@dataclass(slots=True)
class _LivePods:
    """The uids of a gang's pods that have not ended."""

    bound: set[str] = field(default_factory=set)
    pending: dict[str, None] = field(default_factory=dict)
    leaving: set[str] = field(default_factory=set)


class Gangs:
    """The members of every gang. The scheduler keeps it current; plugins read it as ``cycle.objects.gangs``."""

    def __init__(self) -> None:
        self._live: dict[_Key, _LivePods] = {}
        self._succeeded: dict[_Key, set[_Member]] = {}

    def succeeded(self, pod: PodView) -> int:
        """Return how many members of the pod's gang have succeeded."""
        return len(self._succeeded.get(_key(pod), ()))

    def leaving(self, pod: PodView) -> Set[str]:
        """Return the uids of the pods of its gang that still exist but are being evicted or deleted."""
        live = self._live.get(_key(pod))
        return frozenset() if live is None else live.leaving

    def count_staying(self, pod: PodView, uids: Collection[str]) -> int:
        """Return how many of ``uids``, which are pods of its gang, are not leaving."""
        return len(uids) - sum(uid in uids for uid in self.leaving(pod))

    def bound(self, pod: PodView) -> Set[str]:
        """Return the uids of the pods of its gang that are bound, by whichever scheduler."""
        live = self._live.get(_key(pod))
        return frozenset() if live is None else live.bound

    def pending(self, pod: PodView) -> list[str]:
        """Return the uids of the pods of its gang that are not bound."""
        live = self._live.get(_key(pod))
        return [] if live is None else list(live.pending)

    def put(self, pod: PodView) -> None:
        """Record a pod that was added or updated."""
        key, member = _key(pod), _member(pod)
        live = self._live.get(key) or self._live.setdefault(key, _LivePods())
        succeeded = self._succeeded.get(key, set())
        if pod.pod.spec.node_name:
            live.bound.add(pod.uid)
            live.pending.pop(pod.uid, None)
        else:
            live.pending[pod.uid] = None
            succeeded.discard(member)  # it has to run again
        if is_leaving(pod.pod) or member in succeeded:
            live.leaving.add(pod.uid)
        else:
            live.leaving.discard(pod.uid)

    def remove(self, pod: PodView) -> None:
        """Forget a pod that has ended or was deleted."""
        key = _key(pod)
        live = self._live.get(key)
        if live is None:
            return
        live.bound.discard(pod.uid)
        live.pending.pop(pod.uid, None)
        live.leaving.discard(pod.uid)
        if not live.bound and not live.pending:
            del self._live[key]
            if not _is_from_trace(pod):
                self._succeeded.pop(key, None)

    def record_success(self, pod: PodView) -> None:
        """Count a pod that has succeeded, before or after it is removed."""
        key = _key(pod)
        live = self._live.get(key)
        if live is not None or _is_from_trace(pod):
            self._succeeded.setdefault(key, set()).add(_member(pod))
        if live is not None and (pod.uid in live.bound or pod.uid in live.pending):
            live.leaving.add(pod.uid)  # or it would count twice


def is_leaving(pod: Pod) -> bool:
    """Return whether the pod is being evicted or deleted."""
    disruption = condition_of(pod.status.conditions, DISRUPTION_TARGET)
    return pod.metadata.deletion_timestamp is not None or (disruption is not None and disruption.status == "True")


def tracked_gang(pod: Pod) -> str | None:
    """Return the name under which the pod's gang is tracked, or None if it is not."""
    meta = pod.metadata
    return meta.annotations.get(GANG) or meta.labels.get(POD_GROUP_LABEL) or None


def _key(pod: PodView) -> _Key:
    return pod.namespace, tracked_gang(pod.pod)


def _member(pod: PodView) -> _Member:
    return pod.workload, pod.index


def _is_from_trace(pod: PodView) -> bool:
    """Return whether the pod is from a trace, where gang names are never reused."""
    return WORKLOAD_ANNOTATION in pod.annotations
