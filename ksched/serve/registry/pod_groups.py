"""Workload and PodGroup over HTTP, which real clusters serve with the feature gate GenericWorkload.

Here they are served where the scheduler's profile has a plugin for them.
"""

from __future__ import annotations

from typing import Any, Final

from ksched.objects import PodGroup, Workload
from ksched.serve.discovery import Entry, api_resource
from ksched.serve.registry.resources import Catalogue

_VERBS: Final = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]
_NAME, _, _VERSION = PodGroup.API_VERSION.partition("/")


def _entry(model: type[PodGroup] | type[Workload], subresources: tuple[str, ...] = ()) -> Entry:
    kind = {"group": _NAME, "version": _VERSION, "kind": model.KIND}
    parts = [{"subresource": part, "responseKind": kind, "verbs": ["get", "patch", "update"]} for part in subresources]
    entry = {"resource": model.PLURAL, "responseKind": kind, "scope": "Namespaced", "verbs": _VERBS}
    return entry | {"singularResource": model.KIND.lower()} | ({"subresources": parts} if parts else {})


GROUP: Final[dict[str, Any]] = {
    "metadata": {"name": _NAME},
    "versions": [
        {"version": _VERSION, "resources": [_entry(PodGroup, ("status",)), _entry(Workload)], "freshness": "Current"}
    ],
}
"""The group's discovery entry."""


def serve_pod_groups(catalogue: Catalogue) -> None:
    """Register Workload and PodGroup."""
    for version in GROUP["versions"]:
        for entry in version["resources"]:
            catalogue.add(api_resource(_NAME, version["version"], entry))
