"""Let the full model leave the messages of waiting pods as they first were, where nothing could tell.

kube-scheduler patches a pod's status whenever a node count in its message changes. In an ideal control plane such a
write has no effect but on the load counters, which get it without the write.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar, Token
from threading import Lock
from typing import Any

from ksched.cluster.scheduler.api_port import ApiServerPort
from ksched.common.entry_points import is_shipped_module
from ksched.framework.decide.cached import Algorithm
from ksched.framework.shortcuts import Shortcut
from ksched.objects import ObjectMeta
from ksched.objects.core.pod import PodStatus
from ksched.objects.machinery.base import KubeModel, values_of
from ksched.runs.builder import AssembledCluster
from ksched.runs.direct.cluster import changed_options
from ksched.runs.direct.omitted import field_title, guarded, report_read
from ksched.runs.feature import Setup

_AFFECTED_FIELDS = ((PodStatus, "conditions"), (ObjectMeta, "resource_version"))
"""The fields in which a refresh shows without a read of its message."""
_is_omitting = ContextVar("is_omitting", default=False)
_active_runs: list[Token[bool]] = []
"""One token for each run that omits refreshes, in any thread."""
_lock = Lock()


def message_observers(setup: Setup) -> Iterator[str]:
    """Name what could tell whether messages are refreshed. A plugin that reads one is noticed during the run."""
    model = setup.options.scheduler
    if model.rate_limit:
        yield "the scheduler has a rate limit"
    if not model.decides_at_once:
        yield "decisions take time"
    if model.instances > 1:
        yield "there are several schedulers"
    if model.algorithm is Algorithm.PLAIN or not Shortcut.OMITTED_WRITES.is_on():
        yield "the plain algorithm is chosen"
    yield from changed_options(setup, ("etcd", "apiserver", "controllers"))
    yield from filter(None, (feature.observes_writes() for feature in setup.features()))
    assert setup.scheduler is not None
    if any(profile.extenders for profile in setup.scheduler.profiles):
        yield "extenders receive whole pods"


@contextmanager
def omitting_refreshes(cluster: AssembledCluster) -> Iterator[None]:
    """Stop refreshing messages. A read that could tell raises NeedsFullModel."""
    scheduler = cluster.scheduler
    if scheduler.jobs is not None:  # a job policy keeps waiting pods out of the queue, and writes messages of its own
        yield
        return
    port = scheduler.cluster
    assert isinstance(port, ApiServerPort)
    port.not_scheduled = guarded(port.not_scheduled)
    scheduler.state.messages.are_refreshed = False
    if cluster.api.load is not None:
        scheduler.state.messages.on_omitted = cluster.api.count_scheduler_writes
    with _watching_fields():
        yield


@contextmanager
def _watching_fields() -> Iterator[None]:
    """Watch the affected fields in this context. That slows all their reads, so it ends with the last such run."""
    with _lock:
        token = _is_omitting.set(True)
        _active_runs.append(token)
        for model, name in _AFFECTED_FIELDS:
            setattr(model, name, _WatchedField(name, field_title(model, name)))
    try:
        yield
    finally:
        with _lock:
            _is_omitting.reset(token)
            _active_runs.remove(token)
            if not _active_runs:
                for model, name in _AFFECTED_FIELDS:
                    delattr(model, name)


class _WatchedField:
    """A field that only ksched's own code may read while refreshes are omitted. At other times it is an ordinary one.

    The cluster's components read the same objects as plugins, so these cannot be guarded as on the direct path.
    """

    def __init__(self, name: str, title: str) -> None:
        self._name = name
        self._title = title

    def __get__(self, model: KubeModel | None, owner: type) -> Any:
        if model is None:  # pydantic would take a class attribute for a default
            raise AttributeError(self._name)
        if _is_omitting.get():
            reader = sys._getframe(1).f_globals.get("__name__", "")
            if not is_shipped_module(reader):
                report_read(self._title)
        return values_of(model)[self._name]

    def __set__(self, model: KubeModel, value: Any) -> None:
        values_of(model)[self._name] = value
