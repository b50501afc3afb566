"""Admission plugins that complete a pod from the classes it names: its PriorityClass and its RuntimeClass."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.objects.apis.scheduling import SYSTEM_CLASSES, PriorityClass, priority_class
from ksched.objects.core.pod import Pod, PodSpec, Toleration

if TYPE_CHECKING:  # simulated clusters have no such objects, and need not load their models
    from ksched.objects.core.limits import RuntimeClass


_PRIORITY_CLASSES = "priorityclasses.scheduling.k8s.io"
_PREEMPTS = "PreemptLowerPriority"


class Priority(Plugin):
    """Sets a pod's priority and preemption policy from its class, and rejects conflicting values.

    Traces give priorities as numbers without a class. Lenient admission accepts those.
    """

    resources = ("pods", _PRIORITY_CLASSES)
    reads = (_PRIORITY_CLASSES,)

    def create(self, obj: Any) -> Any:
        return obj.replaced(spec=self._prioritized(obj)) if isinstance(obj, Pod) else obj

    def _prioritized(self, pod: Pod) -> PodSpec:
        spec = pod.spec
        named = spec.priority_class_name
        chosen = priority_class(named, self.context.objects.every(_PRIORITY_CLASSES))
        if named and chosen is None:  # the watch cache may lag behind a class that was just created
            chosen = self.context.objects.find(_PRIORITY_CLASSES, None, named)
        if named and chosen is None:
            raise refused(pod, f"no PriorityClass with name {named} was found")
        value, policy = (chosen.value or 0, chosen.preemption_policy or _PREEMPTS) if chosen else (0, _PREEMPTS)
        if chosen is None and not self.context.is_strict:
            value = value if spec.priority is None else spec.priority
            policy = spec.preemption_policy or policy
        if spec.priority not in (None, value):
            raise _differs(pod, f"the integer value of priority ({spec.priority})", value)
        if spec.preemption_policy not in (None, policy):
            raise _differs(pod, f"the string value of PreemptionPolicy ({spec.preemption_policy})", policy)
        changes: dict[str, Any] = {"priority": value, "preemption_policy": policy}
        if chosen is not None and chosen.name != named:
            changes["priority_class_name"] = chosen.name
        return spec.replaced(**changes)

    def update(self, obj: Any, old: Any) -> Any:
        """Keep the stored values of the fields that the client omitted."""
        if not isinstance(obj, Pod) or obj.spec is old.spec:
            return obj
        kept = {
            name: getattr(old.spec, name)
            for name in ("priority", "preemption_policy")
            if getattr(obj.spec, name) is None and getattr(old.spec, name) is not None
        }
        return obj.replaced(spec=obj.spec.replaced(**kept)) if kept else obj

    def check(self, obj: Any, old: Any | None) -> None:
        if not self.context.is_strict or not isinstance(obj, PriorityClass) or not obj.global_default:
            return
        default = priority_class(None, self.context.objects.every(_PRIORITY_CLASSES))
        if default is not None and (old is None or default.name != obj.name):
            why = f"PriorityClass {default.name} is already marked as default. Only one default can exist"
            raise refused(obj, why)

    def delete(self, obj: Any) -> None:
        if isinstance(obj, PriorityClass) and obj.name in SYSTEM_CLASSES:
            raise refused(obj, "this is a system priority class and cannot be deleted")


def _differs(pod: Pod, given: str, computed: int | str) -> Exception:
    why = f"{given} must not be provided in pod spec; priority admission controller computed {computed}"
    return refused(pod, f"{why} from the given PriorityClass name")


_RUNTIME_CLASSES = "runtimeclasses.node.k8s.io"


class RuntimeClasses(Plugin):
    """Copies overhead, node selector and tolerations of the class into the pod."""

    resources = ("pods",)
    reads = (_RUNTIME_CLASSES,)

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
        found: RuntimeClass | None = self.context.objects.find(_RUNTIME_CLASSES, None, name)
        if found is None and self.context.is_strict:
            raise refused(pod, f'pod rejected: RuntimeClass "{name}" not found')
        return found


def _other_overhead(pod: Pod) -> Exception:
    return refused(pod, "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")


def _merged(own: tuple[Toleration, ...], added: tuple[Toleration, ...]) -> tuple[Toleration, ...]:
    """Merge two lists of tolerations, and drop each that another one implies."""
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
