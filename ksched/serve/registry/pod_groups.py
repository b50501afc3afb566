"""The pod group resources, which are served where the scheduler's profile has a plugin for them.

Real clusters serve Workload and PodGroup with the feature gate GenericWorkload; scheduler-plugins installs its own.
"""

from __future__ import annotations

from typing import Any, Final

from ksched.cluster.cluster import Cluster
from ksched.framework.events import COSCHEDULING_GROUP_CHANGE
from ksched.objects import PodGroup, Workload
from ksched.objects.apis.coscheduling import CoschedulingGroup
from ksched.objects.apis.definitions import CustomResourceDefinition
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


def install_definition(cluster: Cluster) -> None:
    """Create the CustomResourceDefinition, which applying upstream's own replaces."""
    if not any(scheduler.queue.awaits(COSCHEDULING_GROUP_CHANGE) for scheduler in cluster.schedulers):
        return
    model = CoschedulingGroup
    group, _, version = model.API_VERSION.partition("/")
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": model.KIND, "plural": model.PLURAL, "shortNames": list(model.SHORT_NAMES)},
        "versions": [
            {"name": version, "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
        ],
    }
    definition = CustomResourceDefinition.model_validate(
        {"metadata": {"name": f"{model.PLURAL}.{group}"}, "spec": spec}
    )
    cluster.api.create(definition, lambda result, error: None)  # a snapshot may have brought it
