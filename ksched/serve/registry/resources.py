"""The catalogue of served resources, each with its storage model and Go type."""

from __future__ import annotations

import types
from typing import Any, Final, NamedTuple

from ksched.cluster.apiserver.server import ApiServer
from ksched.objects.kinds import DECLARED, declare
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.machinery.kind import SCALE, STATUS, Kind, without_status
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.unsimulated import UNSIMULATED
from ksched.objects.validation import names
from ksched.serve.codecs.encoding import encode
from ksched.serve.discovery import ApiResource, built_in
from ksched.serve.registry.conversions import from_stored, to_stored
from ksched.serve.schema import Type, package_of, type_of

_CONTENT: Final = {
    "PodTemplate": "template",
    "MutatingWebhookConfiguration": "webhooks",
    "ValidatingWebhookConfiguration": "webhooks",
}
"""Fields whose changes increment the generation, for kinds where that is not the spec."""
_WITHOUT_GENERATION: Final = ("APIService", "CertificateSigningRequest", "IPAddress", "ServiceCIDR")
_ADMISSION: Final = "admissionregistration.k8s.io"
_RBAC: Final = "rbac.authorization.k8s.io"


class StoredObject(KubeObject):
    """An object of an undeclared kind, which is stored but not read by any component."""

    spec: Any = None
    status: Any = None
    template: Any = None
    webhooks: Any = None


def stored_model(resource: ApiResource) -> type[KubeObject]:
    """Create and declare a model for a storage-only kind."""
    attributes = {
        "KIND": resource.kind,
        "API_VERSION": resource.api_version,
        "PLURAL": resource.plural,
        "NAMESPACED": resource.namespaced,
        "__module__": __name__,
        "__doc__": f"A stored {resource.kind}.",
    }
    model: type[KubeObject] = types.new_class(
        resource.kind, (StoredObject,), {}, lambda namespace: namespace.update(attributes)
    )
    is_elsewhere = resource.is_custom or resource.group == _ADMISSION  # checked by no code of kube-apiserver's own
    parts = tuple(part for part in (STATUS, SCALE) if part in resource.subresources)
    declare(
        Kind(
            model,
            name_rule=names.path_segment if resource.group == _RBAC else names.dns_subdomain,
            prepare=without_status if STATUS in parts else None,
            strict_finalizers=not is_elsewhere,
            unconditional=not is_elsewhere,
            subresources=parts,
            generation=_generation(resource),
            stored="get" in resource.verbs,
            is_built_in=not resource.is_custom,
            collected=True,
        )
    )
    return model


def _generation(resource: ApiResource) -> tuple[str, ...]:
    if resource.is_custom:
        return ("spec",)
    if resource.group == _RBAC or resource.kind in _WITHOUT_GENERATION:
        return ()
    return (_CONTENT.get(resource.kind, "spec"),)


_MODELS: dict[tuple[str, str], type[KubeObject]] = {
    (kind.model.API_VERSION.rpartition("/")[0], kind.name): kind.model for kind in (*DECLARED.values(), *UNSIMULATED)
}
"""The models of all kinds that a module declares, by group and name."""
_STORED_ELSEWHERE = {("events.k8s.io", "Event"): ""}
"""Kinds that are stored under another group."""


class Served(NamedTuple):
    """A resource as it is served."""

    resource: ApiResource
    model: type[KubeObject]
    go_type: Type

    def encode(self, obj: KubeObject) -> dict[str, Any]:
        """Encode an object in this version. The result is cached and must not be mutated."""
        known = _ENCODED.get(obj)
        if known is not None and known[0] is self.go_type:
            return known[1]
        document = encode(from_stored(obj.to_dict(), self.resource), self.go_type)
        document |= {"kind": self.resource.kind, "apiVersion": self.resource.api_version}
        _ENCODED.put(obj, (self.go_type, document))
        return document

    def model_of(self, document: dict[str, Any]) -> Any:
        """Convert a decoded document to its storage model."""
        return self.model.model_validate(to_stored(document, self.resource))


_ENCODED: IdentityCache[KubeObject, tuple[Type, dict[str, Any]]] = IdentityCache(1 << 14)


class RequestTarget(NamedTuple):
    """What the path of a request names. A collection has the ``name`` ""."""

    served: Served
    namespace: str | None
    name: str
    subresource: str | None = None
    watch: bool = False


class Catalogue:
    """Everything that one api-server serves, by group, version and plural."""

    def __init__(self, api: ApiServer) -> None:
        self._api = api
        self._served: dict[tuple[str, str, str], Served] = {}
        for resource in built_in():
            self.add(resource)

    def add(self, resource: ApiResource) -> Served:
        """Register a resource."""
        model = self._model(resource)
        # A custom resource's full group name matches no Go type, even if its kind has a built-in name.
        package = resource.group if resource.is_custom else package_of(resource.group)
        go_type = type_of(f"{package}/{resource.version}.{resource.kind}")
        served = self._served[resource.group, resource.version, resource.plural] = Served(resource, model, go_type)
        if DECLARED[model].stored:
            self._api.serve(DECLARED[model])
        return served

    def remove(self, resource: ApiResource) -> None:
        """Unregister a resource."""
        self._served.pop((resource.group, resource.version, resource.plural), None)

    def find(self, group: str, version: str, plural: str) -> Served | None:
        """Look up a resource."""
        return self._served.get((group, version, plural))

    def has_group(self, group: str) -> bool:
        """Return whether any resource of the group is served."""
        return any(key[0] == group for key in self._served)

    def _model(self, resource: ApiResource) -> type[KubeObject]:
        group = _STORED_ELSEWHERE.get((resource.group, resource.kind), resource.group)
        for served in self._served.values():
            if (served.resource.group, served.resource.kind) == (group, resource.kind):
                return served.model
        return _MODELS.get((group, resource.kind)) or stored_model(resource)
