"""Load counters of an api-server: requests, watch events and the latency of its writes to etcd.

An api-server counts only if it is given a :class:`Load`.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable
from typing import Any

from ksched.cluster.etcd.errors import EtcdError
from ksched.cluster.etcd.ops import DeleteIf, PutIf
from ksched.sim.kernel import Kernel

_COMPONENTS = {
    "kube-scheduler": "scheduler_requests",
    "kube-controller-manager": "controller_requests",
    "system:node:": "kubelet_requests",
    "kubelets": "kubelet_requests",
}
"""Maps the prefix of a component's user names to the counter of its requests."""
_OTHERS = "other_requests"
_EVENTS = "watch_events"
COUNTS = (*_COMPONENTS.values(), _OTHERS, _EVENTS)


class Load:
    """Counts by name, and the latency of each write (ns), since they were last taken.

    If the control plane ``is_studied``, controllers also make the syncs that have nothing to do.
    """

    def __init__(self, kernel: Kernel, *, is_studied: bool = True) -> None:
        self.is_studied = is_studied
        self._kernel = kernel
        self._counts = dict.fromkeys(COUNTS, 0)
        self._write_ns = array("q")

    def take(self) -> tuple[dict[str, int], array[int]]:
        """Return the counts and the write latencies since the last call."""
        taken = dict(self._counts), self._write_ns[:]
        self._counts.update(dict.fromkeys(self._counts, 0))
        del self._write_ns[:]
        return taken

    def counted(self, verbs: Any, user: str) -> Any:
        """Wrap the api-server's verbs to count each call as a request of this user."""
        name = next((name for prefix, name in _COMPONENTS.items() if user.startswith(prefix)), _OTHERS)
        return _Counted(verbs, self._counts, name)

    def sent(self, send: Callable[[Any], object]) -> Callable[[Any], object]:
        """Wrap a watch's ``send`` to count each event."""

        def counted(event: Any) -> None:
            self._counts[_EVENTS] += 1
            send(event)

        return counted

    def timed(self, etcd: Any) -> Any:
        """Wrap etcd to time each write of an object."""
        return _Timed(etcd, self._kernel, self._write_ns)


class _Counted:
    def __init__(self, verbs: Any, counts: dict[str, int], name: str) -> None:
        self._verbs = verbs
        self._counts = counts
        self._name = name

    def __getattr__(self, verb: str) -> Any:  # counts calls, since clients look a verb up for each
        self._counts[self._name] += 1
        return getattr(self._verbs, verb)


class _Timed:
    def __init__(self, etcd: Any, kernel: Kernel, write_ns: array[int]) -> None:
        self._etcd = etcd
        self._kernel = kernel
        self._write_ns = write_ns

    def __getattr__(self, name: str) -> Any:
        return getattr(self._etcd, name)

    def submit(self, op: Any, then: Callable[[Any, EtcdError | None], object]) -> None:
        if not isinstance(op, PutIf | DeleteIf):
            self._etcd.submit(op, then)
            return
        began = self._kernel.now

        def answered(response: Any, error: EtcdError | None) -> None:
            self._write_ns.append(self._kernel.now - began)
            then(response, error)

        self._etcd.submit(op, answered)
