"""Recompute quota usage after deletions and for new quotas (pkg/controller/resourcequota)."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.pod_resources import Amounts
from ksched.cluster.apiserver.registry import resource_name
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import is_finished
from ksched.cluster.controllers.common.workqueue import Steps, if_found
from ksched.cluster.quota import total_usage, usage
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import KubeObject

Key = tuple[str, str]


class ResourceQuotaController(Controller):
    """Keys are (namespace, name) of quotas. Other objects are watched from the first quota on."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._quotas = context.informer(ResourceQuota)
        self._watches = False
        self._quotas.add_handler(self._quota_added, self._quota_updated)

    def _quota_added(self, quota: ResourceQuota) -> None:
        if not self._watches:
            self._watches = True
            for kind in self._kinds():
                self._context.informer(kind.model).add_handler(on_update=self._updated, on_delete=self._gone)
        self.queue.add((quota.namespace, quota.name))

    def _quota_updated(self, old: ResourceQuota, new: ResourceQuota) -> None:
        if old.spec.hard != new.spec.hard:
            self.queue.add((new.namespace, new.name))

    def _kinds(self) -> list[Kind[Any]]:
        return [kind for kind in self._context.kinds() if kind.model.NAMESPACED and kind.name != "Event"]

    def _updated(self, old: KubeObject, new: KubeObject) -> None:
        """Requeue quotas when a pod finishes or a claim is resized."""
        ended = isinstance(new, Pod) and isinstance(old, Pod) and is_finished(new) and not is_finished(old)
        if ended or (isinstance(new, PersistentVolumeClaim) and usage(old) != usage(new)):
            self._gone(new)

    def _gone(self, obj: KubeObject) -> None:
        for quota in self._quotas.store.values():
            if quota.namespace == obj.namespace:
                self.queue.add((quota.namespace, quota.name))

    def sync(self, key: Key) -> Steps:
        """Recompute the quota's usage."""
        quota = self._quotas.get(*key)
        if quota is None:
            return
        status = quota.status.replaced(hard=quota.spec.hard, used=self._used(quota))
        if (status.hard, status.used) != (quota.status.hard, quota.status.used):
            yield from if_found(self._client.update_status, quota.replaced(status=status))

    def _used(self, quota: ResourceQuota) -> Amounts:
        kinds = [kind for kind in self._kinds() if _concerns(kind, quota.spec.hard)]
        stores = [self._context.informer(kind.model).store for kind in kinds]
        return total_usage(quota, (obj for store in stores for obj in store.values()))


def _concerns(kind: Kind[Any], hard: Amounts) -> bool:
    """Return whether a quota limits anything that objects of this kind take."""
    name = resource_name(kind.model)
    if f"count/{name}" in hard or name in hard or kind.model in (Pod, PersistentVolumeClaim):
        return True
    return name == "services" and any(limit.startswith("services.") for limit in hard)
