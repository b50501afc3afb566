"""RuntimeClass: a pod gets the overhead, the node selector and the tolerations of the class it names."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.objects.core.pod import Pod, Toleration

if TYPE_CHECKING:  # simulated clusters have no such objects, and need not load their models
    from ksched.objects.core.limits import RuntimeClass

_CLASSES = "runtimeclasses.node.k8s.io"


class RuntimeClasses(Plugin):
    """Copies overhead, node selector and tolerations of the class into the pod."""

    resources = ("pods",)
    reads = (_CLASSES,)

    def create(self, pod: Pod) -> Pod:
        runtime = self._class_of(pod)
        if runtime is None:
            return pod
        spec = pod.spec
        if runtime.overhead is not None:
            if spec.overhead and spec.overhead != runtime.overhead.pod_fixed:
                raise _other_overhead(pod)
            spec = spec.replaced(overhead=runtime.overhead.pod_fixed)
        if runtime.scheduling is not None:
            wanted = runtime.scheduling.node_selector
            for key, value in wanted.items():
                if (own := spec.node_selector.get(key, value)) != value:
                    place = f"runtimeClass.scheduling.nodeSelector[{key}] = {value}"
                    raise refused(pod, f"conflict: {place}; pod.spec.nodeSelector[{key}] = {own}")
            tolerations = _merged(spec.tolerations, runtime.scheduling.tolerations)
            spec = spec.replaced(node_selector={**spec.node_selector, **wanted}, tolerations=tolerations)
        return pod.replaced(spec=spec)

    def check(self, pod: Pod, old: Pod | None) -> None:
        if old is not None or not self.context.is_strict:
            return
        runtime, overhead = self._class_of(pod), pod.spec.overhead
        if runtime is not None and runtime.overhead is not None:
            if overhead != runtime.overhead.pod_fixed:
                raise _other_overhead(pod)
        elif overhead:
            raise refused(pod, "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead")

    def _class_of(self, pod: Pod) -> RuntimeClass | None:
        name = pod.spec.runtime_class_name
        if name is None:
            return None
        found: RuntimeClass | None = self.context.objects.find(_CLASSES, None, name)
        if found is None and self.context.is_strict:
            raise refused(pod, f'pod rejected: RuntimeClass "{name}" not found')
        return found


def _other_overhead(pod: Pod) -> Exception:
    return refused(pod, "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")


def _merged(own: tuple[Toleration, ...], added: tuple[Toleration, ...]) -> tuple[Toleration, ...]:
    """All of both but those that another one implies."""
    merged: list[Toleration] = []
    every = (*own, *added)
    for index, toleration in enumerate(every):
        others = (*merged, *every[index + 1 :])
        if not any(_implies(other, toleration) for other in others):
            merged.append(toleration)
    return tuple(merged)


def _implies(wide: Toleration, narrow: Toleration) -> bool:
    """Whether ``wide`` tolerates every taint that ``narrow`` does, and as long."""
    if wide == narrow:
        return True
    if wide.key != narrow.key and (wide.key or wide.operator != "Exists"):
        return False
    if wide.effect != narrow.effect and wide.effect:
        return False
    if wide.effect == "NoExecute" and wide.toleration_seconds is not None:
        seconds = narrow.toleration_seconds
        if seconds is None or seconds > wide.toleration_seconds:
            return False
    if wide.operator in (None, "", "Equal"):
        return narrow.operator in (None, "", "Equal") and wide.value == narrow.value
    return wide.operator == "Exists"
