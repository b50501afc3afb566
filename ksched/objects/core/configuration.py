"""ConfigMaps, Secrets and ServiceAccounts (k8s.io/api/core/v1)."""

import base64
import json
from typing import Final

from pydantic import Field

from ksched.objects.core.defaulting import filled
from ksched.objects.machinery.base import Bool, Many, Str, StrMap
from ksched.objects.machinery.kind import CHANGE, METADATA, METADATA_CHANGE, RULES, Kind
from ksched.objects.machinery.meta import KubeObject, LocalObjectReference, ObjectReference
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check

_MAX_BYTES: Final = 1024 * 1024
"""The size limit for all values together."""
_SEALED: Final = "field is immutable when `immutable` is set"


class ConfigMap(KubeObject):
    """Configuration as key-value pairs; ``binary_data`` is base64."""

    API_VERSION = "v1"
    SHORT_NAMES = ("cm",)

    immutable: Bool | None = None
    data: StrMap = Field(default_factory=dict)
    binary_data: StrMap = Field(default_factory=dict)


def _config_map_rules(errors: FieldErrors, config_map: ConfigMap) -> None:
    size = sum(len(value.encode()) for value in config_map.data.values())
    size += sum(len(base64.b64decode(value)) for value in config_map.binary_data.values())
    for key in config_map.data:
        check(errors, f"data[{key}]", key, names.config_key)
        if key in config_map.binary_data:
            errors.invalid(f"data[{key}]", key, "duplicate of key present in binaryData")
    for key in config_map.binary_data:
        check(errors, f"binaryData[{key}]", key, names.config_key)
    if size > _MAX_BYTES:
        errors.too_long("", _MAX_BYTES)


def _config_map_update_rules(errors: FieldErrors, new: ConfigMap, old: ConfigMap) -> None:
    _immutable_rules(errors, new, old)
    if old.immutable and new.binary_data != old.binary_data:
        errors.forbidden("binaryData", _SEALED)


def _immutable_rules(errors: FieldErrors, new: "ConfigMap | Secret", old: "ConfigMap | Secret") -> None:
    """Forbid changes to the data or the ``immutable`` flag of an immutable object."""
    if old.immutable:
        if not new.immutable:
            errors.forbidden("immutable", _SEALED)
        if new.data != old.data:
            errors.forbidden("data", _SEALED)


CONFIG_MAP = Kind(
    ConfigMap,
    rules=_config_map_rules,
    update_rules=_config_map_update_rules,
    update_order=(METADATA_CHANGE, CHANGE, METADATA, RULES),
    collected=True,
)


class Secret(KubeObject):
    """Named values in base64; ``string_data`` are added to them as they are written."""

    API_VERSION = "v1"

    immutable: Bool | None = None
    data: StrMap = Field(default_factory=dict)
    string_data: StrMap = Field(default_factory=dict)
    type: Str | None = None


def _secret_defaults(secret: Secret) -> Secret:
    if secret.string_data:
        written = {key: base64.b64encode(text.encode()).decode() for key, text in secret.string_data.items()}
        secret = secret.replaced(data=secret.data | written, string_data={})
    return filled(secret, type="Opaque")


_ACCOUNT_NAME: Final = "kubernetes.io/service-account.name"
_JSON_KEYS: Final = {
    "kubernetes.io/dockercfg": ".dockercfg",
    "kubernetes.io/dockerconfigjson": ".dockerconfigjson",
}
"""By type, the key whose value must be JSON."""


def _secret_rules(errors: FieldErrors, secret: Secret) -> None:
    data = {key: base64.b64decode(value) for key, value in secret.data.items()}
    for key in data:
        check(errors, f"data[{key}]", key, names.config_key)
    if sum(map(len, data.values())) > _MAX_BYTES:
        errors.too_long("data", _MAX_BYTES)
    _check_type(errors, secret, data)


def _check_type(errors: FieldErrors, secret: Secret, data: dict[str, bytes]) -> None:
    """Check the keys that the Secret's type requires."""
    json_key = _JSON_KEYS.get(secret.type or "")
    if json_key is not None:
        _check_json(errors, json_key, data.get(json_key))
    elif secret.type == "kubernetes.io/service-account-token":
        if not secret.metadata.annotations.get(_ACCOUNT_NAME):
            errors.required(f"metadata.annotations[{_ACCOUNT_NAME}]")
    elif secret.type == "kubernetes.io/basic-auth":
        if not data.keys() & {"username", "password"}:
            errors.required("data[username]")
            errors.required("data[password]")
    elif secret.type == "kubernetes.io/ssh-auth":
        if not data.get("ssh-privatekey"):
            errors.required("data[ssh-privatekey]")
    elif secret.type == "kubernetes.io/tls":
        for key in ("tls.crt", "tls.key"):
            if key not in data:
                errors.required(f"data[{key}]")


def _check_json(errors: FieldErrors, key: str, value: bytes | None) -> None:
    path = f"data[{key}]"
    if value is None:
        errors.required(path)
        return
    try:
        json.loads(value)
    except ValueError:
        errors.invalid(path, "<secret contents redacted>", _go_json_error(value))


def _go_json_error(value: bytes) -> str:
    """Return the error of Go's JSON parser for the first invalid character."""
    text = value.decode("utf-8", "replace").lstrip()
    if not text or text[0] in '{["':
        return "unexpected end of JSON input"
    literal = {"t": "true", "f": "false", "n": "null"}.get(text[0], "")
    for found, expected in zip(text, literal, strict=False):
        if found != expected:
            return f"invalid character '{found}' in literal {literal} (expecting '{expected}')"
    return f"invalid character '{text[0]}' looking for beginning of value"


SECRET = Kind(
    Secret,
    defaults=_secret_defaults,
    rules=_secret_rules,
    immutable=("type",),
    update_rules=_immutable_rules,
    update_order=(METADATA_CHANGE, CHANGE, METADATA, RULES),
    fields={"type": lambda secret: secret.type},
    collected=True,
)


class ServiceAccount(KubeObject):
    """The identity of a pod's processes in the API."""

    API_VERSION = "v1"
    SHORT_NAMES = ("sa",)

    secrets: Many[ObjectReference] = ()
    image_pull_secrets: Many[LocalObjectReference] = ()
    automount_service_account_token: Bool | None = None


def _with_names_of_secrets(account: ServiceAccount, _: ServiceAccount | None = None) -> ServiceAccount:
    """Reduce the account's secret references to their names."""
    kept = tuple(ObjectReference(name=secret.name) for secret in account.secrets)
    return account if kept == account.secrets else account.replaced(secrets=kept)


SERVICE_ACCOUNT = Kind(
    ServiceAccount,
    prepare=_with_names_of_secrets,
    prepare_update=_with_names_of_secrets,
    update_order=(METADATA_CHANGE, METADATA),
    collected=True,
)
