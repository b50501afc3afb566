"""CustomResourceDefinitions (k8s.io/apiextensions-apiserver pkg/apis/apiextensions/v1)."""

from typing import Any

from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.validation.field_errors import FieldErrors


class CustomResourceDefinition(KubeObject):
    """A kind that was added to the api-server. ``spec`` and ``status`` are as in JSON."""

    API_VERSION = "apiextensions.k8s.io/v1"
    SHORT_NAMES = ("crd", "crds")
    NAMESPACED = False

    spec: Any = None
    status: Any = None


def _with_defaults(obj: CustomResourceDefinition) -> CustomResourceDefinition:
    spec = _part(obj.spec)
    names = _part(spec.get("names"))
    kind = str(names.get("kind") or "")
    missing = {
        key: value for key, value in (("singular", kind.lower()), ("listKind", f"{kind}List")) if not names.get(key)
    }
    if not missing and spec.get("conversion"):
        return obj
    return obj.replaced(spec={"conversion": {"strategy": "None"}} | spec | {"names": names | missing})


def _part(value: Any) -> dict[str, Any]:
    """Return ``value`` if it is a dict, otherwise an empty one."""
    return value if isinstance(value, dict) else {}


def _versions(obj: CustomResourceDefinition) -> list[dict[str, Any]]:
    versions = obj.spec.get("versions")
    return [_part(version) for version in versions] if isinstance(versions, list) else []


def _with_initial_status(obj: CustomResourceDefinition) -> CustomResourceDefinition:
    """Set the initial status, in which the names are not yet accepted."""
    stored = [version.get("name") for version in _versions(obj) if version.get("storage")]
    status = {"conditions": None, "acceptedNames": {"plural": "", "kind": ""}, "storedVersions": stored}
    return obj.replaced(status=status)


def _check(errors: FieldErrors, obj: CustomResourceDefinition) -> None:
    spec = obj.spec
    names = spec["names"]
    for path, value in (
        ("spec.group", spec.get("group")),
        ("spec.scope", spec.get("scope")),
        ("spec.names.plural", names.get("plural")),
        ("spec.names.kind", names.get("kind")),
    ):
        if not value:
            errors.required(path)
        elif not isinstance(value, str):
            errors.invalid(path, value, "must be a string")
    if obj.name != f"{names.get('plural')}.{spec.get('group')}":
        errors.invalid("metadata.name", obj.name, 'must be spec.names.plural+"."+spec.group')
    errors.one_of("spec.scope", spec.get("scope") or None, ("Cluster", "Namespaced"))
    versions = _versions(obj)
    if not versions or not all(version.get("name") for version in versions):
        errors.required("spec.versions", "must have at least one version, each with a name")
    elif sum(bool(version.get("storage")) for version in versions) != 1:
        errors.invalid("spec.versions", versions, "must have exactly one version marked as storage version")


CUSTOM_RESOURCE_DEFINITION = Kind(
    CustomResourceDefinition,
    defaults=_with_defaults,
    rules=_check,
    prepare=_with_initial_status,
    generation=("spec",),
    collected=True,
)
