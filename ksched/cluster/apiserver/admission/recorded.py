"""Run the api-server's admission on new pods, with the objects that a trace has."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ksched.cluster.apiserver.admission.admission import PLUGINS
from ksched.cluster.apiserver.admission.dry_run import dry_run, with_status
from ksched.cluster.apiserver.admission.plugin import AdmissionContext
from ksched.cluster.apiserver.registry import Names, resource_name
from ksched.cluster.clock import Clock
from ksched.cluster.quota import total_usage
from ksched.common.times import EPOCH
from ksched.objects import KubeObject, Pod, default
from ksched.objects.core.limits import ResourceQuota
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams


class RecordedAdmission:
    """The admission plugins whose input is among ``objects``. A kind that is absent may still exist in the cluster."""

    def __init__(self, objects: Iterable[KubeObject]) -> None:
        self._objects: defaultdict[str, list[KubeObject]] = defaultdict(list)
        for obj in objects:
            self._objects[resource_name(type(obj))].append(obj)
        context = AdmissionContext(self, Clock(Kernel(), EPOCH), Names(Streams(0)), None, is_strict=True)
        self._plugins = [
            plugin(context) for plugin in PLUGINS if "pods" in plugin.resources and any(map(self.every, plugin.reads))
        ]

    def find(self, resource_name: str, namespace: str | None, name: str) -> Any | None:
        """Look up an object for a plugin."""
        return next((obj for obj in self.every(resource_name, namespace) if obj.name == name), None)

    def every(self, resource_name: str, namespace: str | None = None) -> list[Any]:
        """List objects for a plugin."""
        return [obj for obj in self._objects[resource_name] if namespace in (None, obj.namespace)]

    def admit(self, pod: Pod) -> tuple[Pod, str | None]:
        """Return a new pod as admission completes it, and the reason why it is refused, if it is."""
        # Quotas count as unused here. What is left of them depends on the other replacements: see over_quota.
        quotas = self.every(ResourceQuota.PLURAL, pod.namespace)
        unused = [with_status(quota.replaced(status=quota.status.replaced(used={})), ()) for quota in quotas]
        return dry_run(default(pod), self._plugins, unused)

    def over_quota(self, namespace: str, pairs: Sequence[tuple[Pod, Pod]]) -> Iterator[tuple[Pod, ResourceQuota]]:
        """Yield the pods whose replacements exceed a quota, if all earlier ones of ``pairs`` are replaced too."""
        for quota in self.every(ResourceQuota.PLURAL, namespace):
            used = total_usage(quota, (pod for pod, _ in pairs)) | quota.status.used
            left = {name: limit.nano - used[name].nano for name, limit in quota.spec.hard.items()}
            for pod, replacement in pairs:
                freed = total_usage(quota, [pod])
                taken = total_usage(quota, [replacement])
                growth = {name: taken[name].nano - freed[name].nano for name in left if taken[name].nano}
                if any(amount > left[name] for name, amount in growth.items()):
                    yield pod, quota
                else:
                    left |= {name: left[name] - amount for name, amount in growth.items()}
