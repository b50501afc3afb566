"""The state that the kubelet's components share, and deferral of their callbacks during a stall."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any, Protocol

from ksched.cluster.clock import Clock
from ksched.cluster.kubelet.config import KubeletConfig
from ksched.cluster.kubelet.node.admission import NodeAllocation
from ksched.cluster.kubelet.runtime.cri import ContainerRuntime
from ksched.objects.core.pod import Pod
from ksched.sim.kernel import Kernel


class KubeletContext(Protocol):
    """The kubelet as its components see it. A component that needs others extends this protocol with them."""

    node_name: str
    kernel: Kernel
    clock: Clock
    config: KubeletConfig
    runtime: ContainerRuntime
    capacity: NodeAllocation
    is_stopped: bool
    held: list[tuple[Callable[..., None], Sequence[Any]]] | None
    on_event: list[Callable[[Pod, str, str, str], object]]

    def record_event(self, pod: Pod, kind: str, reason: str, message: str) -> None: ...


class _Part(Protocol):
    @property
    def kubelet(self) -> KubeletContext: ...


def deferred_while_stalled(method: Callable[..., None]) -> Callable[..., None]:
    """Defer calls while the kubelet is stalled. Apply it to callbacks of runtimes, timers and informers."""

    def call(self: _Part, *args: Any) -> None:
        held = self.kubelet.held
        if held is None:
            method(self, *args)
        else:
            held.append((method, (self, *args)))

    # Most are called for every pod, and passing *args on takes several times as long as the call itself.
    def call_with_none(self: _Part) -> None:
        if self.kubelet.held is None:
            method(self)
        else:
            call(self)

    def call_with_one(self: _Part, arg: Any) -> None:
        if self.kubelet.held is None:
            method(self, arg)
        else:
            call(self, arg)

    def call_with_two(self: _Part, first: Any, second: Any) -> None:
        if self.kubelet.held is None:
            method(self, first, second)
        else:
            call(self, first, second)

    chosen: Any = [call_with_none, call_with_one, call_with_two, call][min(method.__code__.co_argcount - 1, 3)]
    return wraps(method)(chosen)
