"""The metrics-server API (``metrics.k8s.io``), used by ``kubectl top``.

A pod uses what its node's kubelet measures, or what it requests where nothing says how much that is. A workload's load
(:mod:`ksched.cluster.controllers.apps.scaling`) goes before both.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from ksched.cluster.apiserver.errors import not_found
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.controllers.apps.scaling import LOADED_KINDS, UsageSource, has_load, selected_pods, usage_of
from ksched.cluster.controllers.common.pods import is_active, ready_since
from ksched.objects import KubeObject, Node, Pod
from ksched.objects.machinery.quantity import Quantity
from ksched.serve.backend import Backend
from ksched.serve.discovery import api_group
from ksched.serve.handlers.reading import selection_of
from ksched.serve.messages import Request, Response, not_served, wrong_method

_GROUP, _VERSION = "metrics.k8s.io", "v1beta1"
_API: Final = f"{_GROUP}/{_VERSION}"
PREFIX: Final = f"/apis/{_API}/"
_RESOURCES = ("cpu", "memory")


def _resource(plural: str, kind: str, scope: str) -> dict[str, Any]:
    return {
        "resource": plural,
        "responseKind": {"group": _GROUP, "version": _VERSION, "kind": kind},
        "scope": scope,
        "singularResource": "",
        "verbs": ["get", "list"],
    }


_ENTRIES = [_resource("nodes", "NodeMetrics", "Cluster"), _resource("pods", "PodMetrics", "Namespaced")]
GROUP: Final = api_group(_GROUP, {_VERSION: _ENTRIES})
"""The group's discovery entry."""

Usage = dict[str, dict[str, int]]
"""Usage by container and resource, in milli-units."""


class Metrics:
    """Handler of the paths under ``PREFIX``."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend

    async def answer(self, request: Request) -> Response:
        """Return the metrics of one node or pod, or a list of them."""
        if request.method != "GET":
            raise wrong_method()
        parts = request.path.removeprefix(PREFIX).strip("/").split("/")
        namespace = None
        if parts[0] == "namespaces" and len(parts) >= 3:
            namespace, parts = parts[1], parts[2:]
        if parts[0] not in ("nodes", "pods") or len(parts) > 2 or (namespace is not None and parts[0] == "nodes"):
            raise not_served()
        model: type[KubeObject] = Node if parts[0] == "nodes" else Pod
        selected = await self._all(selection_of(model, namespace, request), model)
        if len(parts) == 2:
            selected = [obj for obj in selected if obj.name == parts[1]]
        found = await (self._of_nodes(selected) if model is Node else self._of_pods(selected))
        kind = f"{model.KIND}Metrics"
        if len(parts) == 1:
            return Response(200, {"kind": f"{kind}List", "apiVersion": _API, "metadata": {}, "items": found})
        if not found:
            raise not_found(f"{parts[0]}.metrics.k8s.io", parts[1])
        return Response(200, {"kind": kind, "apiVersion": _API} | found[0])

    async def _all(self, selection: Selection, model: type[KubeObject]) -> Sequence[Any]:
        page = await self._backend.ask(self._backend.api.page_cached, model, selection)
        found: Sequence[Any] = page.items
        return found

    async def _of_nodes(self, nodes: Sequence[Node]) -> list[dict[str, Any]]:
        used: dict[str | None, Counter[str]] = {node.name: Counter() for node in nodes}
        pods = [pod for pod in await self._all(Selection(Pod), Pod) if pod.spec.node_name in used]
        for pod, usage in await self._usages(pods):
            for container in usage.values():
                used[pod.spec.node_name].update(container)
        return [self._item(node) | {"usage": _quantities(used[node.name])} for node in nodes]

    async def _of_pods(self, pods: Sequence[Pod]) -> list[dict[str, Any]]:
        return [
            self._item(pod)
            | {"containers": [{"name": name, "usage": _quantities(used)} for name, used in usage.items()]}
            for pod, usage in await self._usages(pods)
        ]

    def _item(self, obj: KubeObject) -> dict[str, Any]:
        now, meta = self._backend.cluster.clock.timestamp(), obj.metadata
        described: dict[str, Any] = {"name": meta.name, "creationTimestamp": now}
        if meta.namespace:
            described["namespace"] = meta.namespace
        if meta.labels:
            described["labels"] = dict(meta.labels)
        return {"metadata": described, "timestamp": now, "window": "15s"}

    async def _usages(self, pods: Sequence[Pod]) -> Iterable[tuple[Pod, Usage]]:
        """Return the running pods with their usage."""
        running = [pod for pod in pods if is_active(pod) and ready_since(pod) is not None]
        measure = self._backend.cluster.kubelets.usage
        found = {pod.metadata.uid or "": (pod, _requested(pod) | measure(pod)) for pod in running}
        loaded = [
            workload
            for model in LOADED_KINDS
            for workload in await self._all(Selection(model), model)
            if has_load(workload)
        ]
        if found and loaded:
            everyone = await self._all(Selection(Pod), Pod)
            for workload in loaded:
                _put_load(workload, everyone, found, measure)
        return found.values()


def _requested(pod: Pod) -> Usage:
    requests = {container.name or "": container.resources.requests for container in pod.spec.containers}
    return {
        name: {resource: requested[resource].milli_value() if resource in requested else 0 for resource in _RESOURCES}
        for name, requested in requests.items()
    }


def _put_load(workload: Any, pods: Sequence[Pod], found: Mapping[str, tuple[Pod, Usage]], measure: UsageSource) -> None:
    """Spread a workload's load over the containers of its pods in ``found``."""
    mine = selected_pods(workload, pods)
    for resource in _RESOURCES:
        for uid, used in (usage_of(workload, mine, resource, measure) or {}).items():
            containers = found[uid][1] if uid in found else {}
            for name in containers.keys() & used.keys():
                containers[name][resource] = used[name]


def _quantities(usage: Mapping[str, int]) -> dict[str, str]:
    return {resource: str(Quantity.of_milli(usage.get(resource, 0))) for resource in _RESOURCES}
