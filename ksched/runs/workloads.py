"""How a run submits workloads to a cluster and observes their pods, in the full model and on the direct path."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ksched.cluster.apiserver.cacher import ADDED, DELETED, MODIFIED, WatchEvent
from ksched.cluster.apiserver.client import PersistentClient, Then
from ksched.cluster.apiserver.server import ApiServer
from ksched.objects import KubeObject, Pod
from ksched.traces.replay import Arrival


class WorkloadClient(PersistentClient):
    """The client of a trace's users."""

    def submit(self, arrival: Arrival, then: Then) -> None:
        """Create the objects of an arrival; ``then`` receives each response."""
        for obj in (*arrival.groups, *arrival.objects):
            self.create(obj, then)

    def withdraw(self, arrival: Arrival) -> None:
        """Delete the objects of an arrival."""
        self.delete_objects((*arrival.objects, *arrival.groups))

    def delete_objects(self, objects: Iterable[KubeObject]) -> None:
        """Delete objects with their dependents, as kubectl does. By default a Job leaves its pods behind."""
        for obj in objects:
            self.delete(type(obj), obj.metadata.namespace, obj.name, propagation="Background")


class PodObservers:
    """Callbacks that receive a pod and the time (us) when a change is committed, in order of registration."""

    def __init__(self, api: ApiServer) -> None:
        self.added: list[Callable[[Pod, int], object]] = []
        self.changed: list[Callable[[Pod, int], object]] = []
        self.deleted: list[Callable[[Pod, int, bool], object]] = []
        """These also receive whether the deletion was requested. Otherwise a finished pod was garbage-collected."""
        self._kernel = api.kernel
        api.observe(Pod, self._dispatch)

    def _dispatch(self, event: WatchEvent) -> None:
        pod, t_us = event.object, self._kernel.now // 1000
        if event.type == DELETED:
            for deleted in self.deleted:
                deleted(pod, t_us, pod.metadata.deletion_timestamp is not None)
        elif event.type in (ADDED, MODIFIED):
            for notify in self.added if event.type == ADDED else self.changed:
                notify(pod, t_us)
