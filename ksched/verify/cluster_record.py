"""What there is to judge a cluster by: all that etcd ever held, what its clients were told, what ran where, and what
each component was shown.

Nothing is judged here (:mod:`ksched.verify.cluster_invariants`), and nothing in the cluster is changed by looking.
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
from ksched.cluster.etcd.member import Member, Proposal
from ksched.cluster.etcd.ops import WatchBatch, prefix_end
from ksched.cluster.etcd.raft import Entry, Snapshot, SoftState
from ksched.cluster.kubelet.runtime.cri import RUNNING, RuntimeContainer
from ksched.cluster.kubelet.runtime.runc import Runc
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import KubeObject

K = TypeVar("K", bound=KubeObject)
_EVERYTHING = b"/registry/"


class Version(NamedTuple):
    """What a key held from ``time`` (ns) and ``revision`` on; ``value`` None: nothing."""

    time: int
    revision: int
    value: Any


class Told(NamedTuple):
    """What a client was told at ``time``: that ``verb`` succeeded, with this object as its result."""

    time: int
    verb: str
    result: Any


@dataclass(slots=True)
class Ran:
    """The containers of a pod ran from the look ``first`` to the look ``last``."""

    pod: Pod
    first: int
    last: int

    @property
    def node(self) -> str:
        return self.pod.spec.node_name or ""

    def overlaps(self, other: Ran) -> bool:
        """Whether both ran at some moment."""
        return self.first <= other.last and other.first <= self.last


class Record:
    """An observer of etcd's members: it applies what they agree on to a store of its own, once and in order."""

    def __init__(self, cluster: Cluster, inside: Inside) -> None:
        self.cluster = cluster
        self.inside = inside
        self.versions: dict[bytes, list[Version]] = {}
        self.told: list[Told] = []
        self.ran: list[Ran] = []
        self._running: dict[str, Ran] = {}
        self._looks = 0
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
            self.look()

    def restored(self, member: Member, snapshot: Snapshot) -> None: ...

    def role_changed(self, member: Member, state: SoftState) -> None: ...

    def _note(self, batch: WatchBatch) -> None:
        now = self.cluster.kernel.now
        for kv in batch.kvs:
            value = kv.value if kv.version else None
            self.versions.setdefault(kv.key, []).append(Version(now, batch.revision, value))

    def lives(self, cls: type[K]) -> Iterator[list[Version]]:
        """Of each object of a kind that ever was, all its versions; the last has the value None once it is gone."""
        prefix = RESOURCES[cls].prefix
        for key in [key for key in self.versions if key.startswith(prefix)]:
            life: list[Version] = []
            for version in self.versions[key]:
                life.append(version)
                if version.value is None:
                    yield life
                    life = []
            if life:
                yield life

    def now(self, cls: type[K]) -> list[K]:
        """The objects of a kind that there are."""
        return [life[-1].value for life in self.lives(cls) if life[-1].value is not None]

    # -- clients and nodes ------------------------------------------------------------------------------------

    def tells(self, verb: str) -> Callable[[Any, Any], None]:
        """A ``then`` for a call of a client that notes a success."""

        def then(result: Any, error: Any) -> None:
            if error is None:
                self.told.append(Told(self.cluster.kernel.now, verb, result))

        return then

    def look(self) -> None:
        """Note what runs at this moment."""
        self._looks = look = self._looks + 1
        before, self._running = self._running, {}
        for pod in self.inside.running():
            uid = pod.metadata.uid or ""
            ran = before.get(uid)
            if ran is None:
                ran = Ran(pod, look, look)
                self.ran.append(ran)
            ran.last = look
            self._running[uid] = ran


class Inside:
    """What shows inside the components of a cluster that is made and run in :meth:`noted`.

    ``steps_back``: where an informer was shown an older version of an object after a newer one.
    """

    def __init__(self) -> None:
        self.informers: dict[int, Informer[Any]] = {}
        self.steps_back: list[str] = []
        self._containers: list[RuntimeContainer] = []

    @contextmanager
    def noted(self) -> Iterator[None]:
        """Look at every informer and every process that is started."""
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
        """The pods with a container whose process runs: not what is reported, but what is."""
        self._containers = [container for container in self._containers if container.state == RUNNING]
        return list({pod.metadata.uid: pod for pod in (one.sandbox.pod for one in self._containers)}.values())

    def _check(self, informer: Informer[Any], old: KubeObject, new: KubeObject) -> None:
        before, after = old.metadata.resource_version, new.metadata.resource_version
        if int(before or 0) >= int(after or 0):
            who = informer._client.user
            self.steps_back.append(f"{who} was shown {new.KIND} {new.key} at revision {after} after {before}")
