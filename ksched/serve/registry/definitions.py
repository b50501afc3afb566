"""Resources that only some clusters serve: custom resources and pod groups.

A custom resource is registered for as long as its CustomResourceDefinition exists. This replaces the discovery, naming
and finalizer controllers of apiextensions-apiserver.

Pod groups are served where the scheduler's profile has a plugin for them. Real clusters serve Workload and PodGroup
with the feature gate GenericWorkload; scheduler-plugins installs its own.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.apiserver.deletion import DeleteOptions
from ksched.cluster.apiserver.errors import ignore
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.cluster import Cluster
from ksched.framework.events import COSCHEDULING_GROUP_CHANGE
from ksched.objects import PodGroup, Workload
from ksched.objects.apis.coscheduling import CoschedulingGroup
from ksched.objects.apis.definitions import CustomResourceDefinition
from ksched.serve.discovery import Entry, api_group, api_resource
from ksched.serve.discovery.custom import resources
from ksched.serve.discovery.documents import Documents
from ksched.serve.registry.resources import Catalogue


class Definitions:
    """The definitions of one API server. ``extensions`` describes groups served by aggregated servers."""

    def __init__(self, api: ApiServer, catalogue: Catalogue, extensions: Sequence[dict[str, Any]] = ()) -> None:
        self._api = api
        self._catalogue = catalogue
        self._defined: dict[str, CustomResourceDefinition] = {}
        self._extensions = extensions
        self.documents = Documents([], extensions)
        """The discovery documents."""
        everything = Selection(CustomResourceDefinition)
        api.page_cached(CustomResourceDefinition, everything, self._begin)
        api.watch(CustomResourceDefinition, everything, api.etcd.store.revision, self._changed)

    def _begin(self, page: Any, _: Any) -> None:
        for definition in page.items:
            self._define(definition)

    def _changed(self, event: WatchEvent) -> None:
        if event.type == DELETED:
            self._forget(event.object)
        else:
            self._define(event.object)

    def _define(self, definition: CustomResourceDefinition) -> None:
        known = self._defined.get(definition.name)
        if known is None or known.spec != definition.spec:
            wanted = resources(definition.spec)
            for resource in wanted:
                self._catalogue.add(resource)
            for resource in resources(known.spec) if known is not None else ():
                if resource.version not in {kept.version for kept in wanted}:
                    self._catalogue.remove(resource)
        self._defined[definition.name] = definition
        self._publish()
        if not (definition.status or {}).get("conditions"):
            self._api.patch(CustomResourceDefinition, None, definition.name, self._established, "status", None, ignore)

    def _forget(self, definition: CustomResourceDefinition) -> None:
        """Unregister the definition's resources and delete their objects."""
        self._defined.pop(definition.name, None)
        self._publish()
        found = resources(definition.spec)
        for resource in found:
            served = self._catalogue.find(resource.group, resource.version, resource.plural)
            self._catalogue.remove(resource)
            if served is not None and resource is found[0]:
                self._delete_all(served.model)

    def _delete_all(self, model: Any) -> None:
        def delete(page: Any, _: Any) -> None:
            for obj in page.items:
                self._api.delete(model, obj.metadata.namespace, obj.name, DeleteOptions(), ignore)

        self._api.page_cached(model, Selection(model), delete)

    def _publish(self) -> None:
        self.documents = Documents([definition.spec for definition in self._defined.values()], self._extensions)

    def _established(self, definition: CustomResourceDefinition) -> CustomResourceDefinition:
        """Mark the definition as established, assuming that its names do not conflict."""
        now = self._api.clock.timestamp()
        conditions = [
            {"type": kind, "status": "True", "lastTransitionTime": now, "reason": reason, "message": message}
            for kind, reason, message in (
                ("NamesAccepted", "NoConflicts", "no conflicts found"),
                ("Established", "InitialNamesAccepted", "the initial names have been accepted"),
            )
        ]
        accepted = {"conditions": conditions, "acceptedNames": definition.spec["names"]}
        return definition.replaced(status=(definition.status or {}) | accepted)


_VERBS: Final = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]
_NAME, _, _VERSION = PodGroup.API_VERSION.partition("/")


def _entry(model: type[PodGroup] | type[Workload], subresources: tuple[str, ...] = ()) -> Entry:
    kind = {"group": _NAME, "version": _VERSION, "kind": model.KIND}
    parts = [{"subresource": part, "responseKind": kind, "verbs": ["get", "patch", "update"]} for part in subresources]
    entry = {"resource": model.PLURAL, "responseKind": kind, "scope": "Namespaced", "verbs": _VERBS}
    return entry | {"singularResource": model.KIND.lower()} | ({"subresources": parts} if parts else {})


_ENTRIES: Final = [_entry(PodGroup, ("status",)), _entry(Workload)]
GROUP: Final = api_group(_NAME, {_VERSION: _ENTRIES})
"""The group's discovery entry."""


def serve_pod_groups(catalogue: Catalogue) -> None:
    """Register Workload and PodGroup."""
    for entry in _ENTRIES:
        catalogue.add(api_resource(_NAME, _VERSION, entry))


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
    cluster.api.create(definition, ignore)  # a snapshot may have brought it
