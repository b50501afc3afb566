"""A passive record of a cluster: etcd history, acknowledged writes, running containers and informer updates.

:mod:`ksched.testing.verify.cluster_invariants` checks it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeVar
from unittest.mock import patch

from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.apiserver.registry import RESOURCES
from ksched.cluster.cluster import Cluster
from ksched.cluster.etcd.errors import EtcdError
from ksched.cluster.etcd.member import Member, Observer, Proposal
from ksched.cluster.etcd.ops import WatchBatch, prefix_end
from ksched.cluster.etcd.raft import Entry
from ksched.cluster.kubelet.runtime.cri import RUNNING, RuntimeContainer
from ksched.cluster.kubelet.runtime.runc import Runc
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import KubeObject

K = TypeVar("K", bound=KubeObject)
_EVERYTHING = b"/registry/"


class Version(NamedTuple):
    """A key's value from ``time`` (ns) and ``revision`` on; None if it was deleted."""

    time: int
    revision: int
    value: Any


class Acknowledgement(NamedTuple):
    """An acknowledged write: ``verb`` succeeded at ``time`` and returned ``result``."""

    time: int
    verb: str
    result: Any


@dataclass(slots=True)
class Ran:
    """The interval, in sample numbers, during which a pod's containers ran."""

    pod: Pod
    first: int
    last: int

    @property
    def node(self) -> str:
        return self.pod.spec.node_name or ""

    def overlaps(self, other: Ran) -> bool:
        """Return whether both ran at some moment."""
        return self.first <= other.last and other.first <= self.last


class Record(Observer):
    """An observer of etcd's members that applies committed entries to its own store, once and in order."""

    def __init__(self, cluster: Cluster, spy: ComponentSpy) -> None:
        self.cluster = cluster
        self.spy = spy
        self.versions: dict[bytes, list[Version]] = {}
        self.acknowledgements: list[Acknowledgement] = []
        self.ran: list[Ran] = []
        self._running: dict[str, Ran] = {}
        self._samples = 0
        group = cluster.etcd.group
        first = next(iter(group.members.values()))
        self.store = first.store.fork()
        self._applied = first.applied
        self.store.watch(self._note, _EVERYTHING, prefix_end(_EVERYTHING), start_revision=2)
        group.observers.append(self)

    # -- etcd -------------------------------------------------------------------------------------------------

    def applied(self, member: Member, entry: Entry) -> None:
        if entry.index <= self._applied:
            return
        self._applied = entry.index
        if isinstance(entry.data, Proposal):
            try:
                self.store.apply(entry.data.op)
            except EtcdError:
                return
            self.sample()

    def _note(self, batch: WatchBatch) -> None:
        now = self.cluster.kernel.now
        for kv in batch.kvs:
            value = kv.value if kv.version else None
            self.versions.setdefault(kv.key, []).append(Version(now, batch.revision, value))

    def lives(self, cls: type[K]) -> Iterator[list[Version]]:
        """Yield the version history of each object of a kind; a deleted object ends with the value None."""
        prefix = RESOURCES[cls].prefix
        for key in [key for key in self.versions if key.startswith(prefix)]:
            history: list[Version] = []
            for version in self.versions[key]:
                history.append(version)
                if version.value is None:
                    yield history
                    history = []
            if history:
                yield history

    def now(self, cls: type[K]) -> list[K]:
        """Return the current objects of a kind."""
        return [history[-1].value for history in self.lives(cls) if history[-1].value is not None]

    # -- clients and nodes ------------------------------------------------------------------------------------

    def acknowledger(self, verb: str) -> Callable[[Any, Any], None]:
        """Return a client callback that records a successful call."""

        def then(result: Any, error: Any) -> None:
            if error is None:
                self.acknowledgements.append(Acknowledgement(self.cluster.kernel.now, verb, result))

        return then

    def sample(self) -> None:
        """Sample the running pods."""
        self._samples = sample = self._samples + 1
        before, self._running = self._running, {}
        for pod in self.spy.running():
            uid = pod.metadata.uid or ""
            ran = before.get(uid)
            if ran is None:
                ran = Ran(pod, sample, sample)
                self.ran.append(ran)
            ran.last = sample
            self._running[uid] = ran


class ComponentSpy:
    """The internal state of components that are created and run within :meth:`noted`.

    ``steps_back``: cases where an informer saw an older version of an object after a newer one.
    """

    def __init__(self) -> None:
        self.informers: dict[int, Informer[Any]] = {}
        self.steps_back: list[str] = []
        self._containers: list[RuntimeContainer] = []

    @contextmanager
    def noted(self) -> Iterator[None]:
        """Track every informer and every process that is started."""
        start, start_process = Informer.start, Runc.start

        def started(informer: Informer[Any]) -> None:
            if id(informer) not in self.informers:
                self.informers[id(informer)] = informer
                informer.add_handler(on_update=lambda old, new: self._check(informer, old, new))
            start(informer)

        def process_started(runc: Runc, container: RuntimeContainer) -> None:
            self._containers.append(container)
            start_process(runc, container)

        with patch.object(Informer, "start", started), patch.object(Runc, "start", process_started):
            yield

    def running(self) -> list[Pod]:
        """Return the pods that have a running process, regardless of their reported status."""
        self._containers = [container for container in self._containers if container.state == RUNNING]
        return list({pod.metadata.uid: pod for pod in (one.sandbox.pod for one in self._containers)}.values())

    def _check(self, informer: Informer[Any], old: KubeObject, new: KubeObject) -> None:
        before, after = old.metadata.resource_version, new.metadata.resource_version
        if int(before or 0) >= int(after or 0):
            user = informer._client.user
            self.steps_back.append(f"{user} was shown {new.KIND} {new.key} at revision {after} after {before}")
