"""The cluster model in the state of a snapshot, for questions about what its controllers would do.

Kubelets and node controllers do not run, because they would repair unready nodes and evict or refuse pods that the real
cluster has. Instead, pods stop at once, and start after a given time.
The caller starts the controllers that its question needs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.errors import ApiError, Then
from ksched.cluster.apiserver.registry import Names
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.kubelet.config import KubeletConfig
from ksched.cluster.scheduler import SchedulerModel
from ksched.framework import SchedulerConfiguration, TieBreak
from ksched.objects import Condition, KubeObject, Pod
from ksched.objects.kinds import DECLARED
from ksched.objects.wellknown import FAILED, PENDING, RUNNING
from ksched.runs.builder import build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.sim.streams import Streams

_NAME_SEEDS = 2**31
"""Keeps new UIDs apart from those in a snapshot of ``ksched serve``."""
_LONG_AGO = "2000-01-01T00:00:00Z"
"""Since when existing pods have been ready, so that minReadySeconds has passed."""


class CompletingClient(Client):
    """A client that passes each new pod through ``complete``, as a mutating webhook would.

    ``on_refusal`` receives the pods that admission refuses, with the reason.
    """

    def __init__(
        self,
        complete: Callable[[Pod], Pod],
        api: ApiServer,
        user: str,
        on_refusal: Callable[[Pod, str], object] = lambda pod, reason: None,
    ) -> None:
        super().__init__(api, user)
        self._complete = complete
        self._on_refusal = on_refusal

    def create(self, obj: Any, then: Then | None = None) -> None:
        def answered(result: Any, error: ApiError | None) -> None:
            if error is not None and error.code == HTTPStatus.FORBIDDEN:
                self._on_refusal(obj, error.message)
            if then is not None:
                then(result, error)

        if isinstance(obj, Pod):
            super().create(self._complete(obj), answered)
        else:
            super().create(obj, then)


class RestoredCluster:
    """An api-server and a scheduler. ``context`` is for controllers, whose client ``new_client`` creates.

    ``start_time`` returns how long a pod takes from its binding until it is ready (ns), or None if it never is.
    """

    def __init__(
        self,
        configuration: SchedulerConfiguration,
        seed: int,
        *,
        tie_break: TieBreak = TieBreak.RANDOM,
        new_client: Callable[[ApiServer, str], Client] = Client,
        start_time: Callable[[Pod], int | None] = lambda pod: 0,
    ) -> None:
        self._start_time = start_time
        options = ClusterOptions(
            controllers=ControllersConfig(enabled=False),
            kubelet=KubeletConfig(enabled=False),
            scheduler=SchedulerModel(tie_break=tie_break),
            kubernetes=configuration.kubernetes.name,
        )
        self.cluster = cluster = build_cluster(options, _without_binders(configuration), seed=seed)
        cluster.api.names = Names(Streams(seed + _NAME_SEEDS))
        client = new_client(cluster.api, "kube-controller-manager")
        self.context = Context(cluster.kernel, cluster.clock, client, ControllersConfig())
        # A controller must not start before its informers have synced.
        for kind in self.context.kinds():
            self.context.informer(kind.model)
        cluster.run(0)

    def restore(self, objects: Iterable[KubeObject]) -> None:
        """Store objects with their UIDs and status. Of two with one name, the first counts."""
        self.context.informer(Pod).add_handler(self._stop_if_deleted, self._pod_updated)
        for obj in sorted(objects, key=_is_pending):
            if type(obj) in DECLARED:  # the caller serves any other kind
                self.cluster.api.serve(DECLARED[type(obj)])
            self.cluster.api.restore(obj)
        self.cluster.run(0)

    def _pod_updated(self, old: Pod, new: Pod) -> None:
        if new.spec.node_name and not old.spec.node_name:
            delay = self._start_time(new)
            if delay == 0:
                self._start(new)
            elif delay is not None:
                self.cluster.kernel.call_later(delay, self._start, new)
        if old.metadata.deletion_timestamp is None:
            self._stop_if_deleted(new)

    def _start(self, pod: Pod) -> None:
        ready = partial(_ready, since=self.cluster.clock.timestamp())
        self.cluster.client.patch(Pod, pod.namespace, pod.name, ready, subresource="status", uid=pod.metadata.uid)

    def _stop_if_deleted(self, pod: Pod) -> None:
        if pod.metadata.deletion_timestamp is None:
            return
        client = self.cluster.client
        if pod.metadata.finalizers:  # its Job waits to see how it ends
            client.patch(Pod, pod.namespace, pod.name, _failed, subresource="status", uid=pod.metadata.uid)
        client.delete(Pod, pod.namespace, pod.name, uid=pod.metadata.uid, grace_seconds=0)


def as_running(pod: Pod) -> Pod:
    """Return a pod as ready if it has a node, and otherwise as pending."""
    if _is_pending(pod):
        return pod.replaced(status=pod.status.replaced(phase=PENDING, conditions=()))
    return _ready(pod, _LONG_AGO)


def _is_pending(obj: KubeObject) -> bool:
    return isinstance(obj, Pod) and not obj.spec.node_name


def _ready(pod: Pod, since: str) -> Pod:
    condition = Condition(type="Ready", status="True", last_transition_time=since)
    status = pod.status.replaced(phase=RUNNING, conditions=(condition,), start_time=pod.status.start_time or since)
    return pod.replaced(status=status)


def _failed(pod: Pod) -> Pod:
    return pod.replaced(status=pod.status.replaced(phase=FAILED))


def _without_binders(configuration: SchedulerConfiguration) -> SchedulerConfiguration:
    """Keep extenders from binding pods, which they would do in the real cluster."""
    profiles = []
    for profile in configuration.profiles:
        extenders = tuple(extender.model_copy(update={"bind_verb": ""}) for extender in profile.extenders)
        profiles.append(replace(profile, extenders=extenders))
    return replace(configuration, profiles=tuple(profiles))
