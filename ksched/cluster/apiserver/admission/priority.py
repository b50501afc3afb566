"""Priority: a pod's priority is its class's."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.objects.apis.scheduling import SYSTEM_CLASSES, PriorityClass, priority_class
from ksched.objects.core.pod import Pod, PodSpec

_CLASSES = "priorityclasses.scheduling.k8s.io"
_PREEMPTS = "PreemptLowerPriority"


class Priority(Plugin):
    """Gives pods the number and the preemption policy of their class, and refuses others.

    Traces give priorities as bare numbers, without any class. Where admission is lenient such a number counts.
    """

    resources = ("pods", _CLASSES)
    reads = (_CLASSES,)

    def create(self, obj: Any) -> Any:
        return obj.replaced(spec=self._prioritized(obj)) if isinstance(obj, Pod) else obj

    def _prioritized(self, pod: Pod) -> PodSpec:
        spec = pod.spec
        named = spec.priority_class_name
        chosen = priority_class(named, self.context.objects.every(_CLASSES))
        if named and chosen is None:  # the watch cache may lag behind a class that was just created
            chosen = self.context.objects.find(_CLASSES, None, named)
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
        """What a client left out stays as it is."""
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
        default = priority_class(None, self.context.objects.every(_CLASSES))
        if default is not None and (old is None or default.name != obj.name):
            why = f"PriorityClass {default.name} is already marked as default. Only one default can exist"
            raise refused(obj, why)

    def delete(self, obj: Any) -> None:
        if isinstance(obj, PriorityClass) and obj.name in SYSTEM_CLASSES:
            raise refused(obj, "this is a system priority class and cannot be deleted")


def _differs(pod: Pod, given: str, computed: int | str) -> Exception:
    why = f"{given} must not be provided in pod spec; priority admission controller computed {computed}"
    return refused(pod, f"{why} from the given PriorityClass name")
