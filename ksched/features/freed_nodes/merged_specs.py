"""Combine the spec of a running pod with the one that its controller's template gives today.

A dump does not show what admission webhooks do. Whatever only the running pod has, such as a sidecar or a larger
request, may be injected again. So the result asks for everything that either spec asks for.
"""

from __future__ import annotations

from typing import Any

from ksched.objects import Quantity
from ksched.traces.kubernetes.reduction import Json

_AMOUNTS = ("requests", "limits", "overhead")
_IDENTITIES = {
    "containers": ("name",),
    "initContainers": ("name",),
    "topologySpreadConstraints": ("topologyKey", "whenUnsatisfiable"),
}
"""The fields by which the items of a list correspond."""


def merged_spec(running: Json, created: Json, *, is_current: bool) -> Json:
    """Merge two reduced specs. ``is_current`` says that the running pod is known to come from this template."""
    spec: Json = _merged("", running, created)
    if not is_current and "tolerations" in running:
        # A toleration permits something, and may have been removed from the template. The api-server adds timed ones.
        own = created.get("tolerations", ())
        spec["tolerations"] = [item for item in spec["tolerations"] if item in own or _is_default(item)]
    return spec


def _is_default(toleration: Json) -> bool:
    return "tolerationSeconds" in toleration and toleration.get("key", "").startswith("node.kubernetes.io/")


def _merged(field: str, running: Any, created: Any) -> Any:
    if created is None or running == created or field == "image":
        return running
    if running is None or field == "labelSelector":
        return created
    if field in _AMOUNTS:
        return running | {name: _larger(running.get(name, amount), amount) for name, amount in created.items()}
    if isinstance(running, dict):
        merged = {key: _merged(key, value, created.get(key)) for key, value in running.items()}
        return _within_limits(created | merged)
    if field == "nodeSelectorTerms":  # these are alternatives, and a node has to satisfy one of each list
        return [_merged("", old, new) for old in running for new in created]
    if field in _IDENTITIES:
        return _merged_items(field, running, created)
    if isinstance(running, list):
        return running + [item for item in created if item not in running]
    return created


def _merged_items(field: str, running: list[Json], created: list[Json]) -> list[Json]:
    old = {tuple(map(item.get, _IDENTITIES[field])): item for item in running}
    new = {tuple(map(item.get, _IDENTITIES[field])): item for item in created}
    return [_merged("", old.get(key), new.get(key)) for key in old | new]


def _larger(first: str, second: str) -> str:
    return max(first, second, key=lambda amount: Quantity.parse(amount).nano)


def _within_limits(resources: Json) -> Json:
    """Raise a limit that only one spec has to the request of the other."""
    if "limits" not in resources or "requests" not in resources:
        return resources
    requests = resources["requests"]
    limits = {name: _larger(limit, requests.get(name, limit)) for name, limit in resources["limits"].items()}
    return {**resources, "limits": limits}
