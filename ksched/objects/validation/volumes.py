"""Rules for the volumes of a pod."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.core.settings import (
    ConfigMapVolumeSource,
    DownwardAPIVolumeFile,
    DownwardAPIVolumeSource,
    EmptyDirVolumeSource,
    FCVolumeSource,
    FlexVolumeSource,
    GitRepoVolumeSource,
    HostPathVolumeSource,
    KeyToPath,
    NFSVolumeSource,
    ProjectedVolumeSource,
    SecretVolumeSource,
    ServiceAccountTokenProjection,
)
from ksched.objects.machinery.base import json_names
from ksched.objects.validation import names
from ksched.objects.validation.claims import check_claim_template
from ksched.objects.validation.environment import FILE_FIELDS, check_field, check_resource_field
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import (
    check,
    check_file_name,
    check_mode,
    check_no_backsteps,
    check_relative,
    check_required,
    parsed,
    read,
)

if TYPE_CHECKING:
    from ksched.objects.core.volumes import (
        AWSElasticBlockStoreVolumeSource,
        AzureDiskVolumeSource,
        CSIVolumeSource,
        EphemeralVolumeSource,
        GCEPersistentDiskVolumeSource,
        ImageVolumeSource,
        ISCSIVolumeSource,
        PersistentVolumeClaimVolumeSource,
        RBDVolumeSource,
        Volume,
    )

_HOST_PATH_TYPES: Final = (
    *("", "BlockDevice", "CharDevice", "Directory"),
    *("DirectoryOrCreate", "File", "FileOrCreate", "Socket"),
)
_ISCSI_NAMES: Final = (
    r".*iqn\.\d{4}-\d{2}\.([A-Za-z0-9-.]+)(:[^,;*&$|\s]+)",
    r"eui.[A-Za-z0-9]{16}",
    r"naa.[A-Za-z0-9]{32}",
)
_CACHING_MODES: Final = ("None", "ReadOnly", "ReadWrite")
_AZURE_KINDS: Final = ("Dedicated", "Managed", "Shared")
_AZURE_MANAGED: Final = (
    "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}",
)
_AZURE_BLOB: Final = ("https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd",)


def check_volumes(errors: FieldErrors, path: str, volumes: tuple[Volume, ...]) -> dict[str, Volume]:
    """Validate volumes and return the valid ones by name."""
    valid: dict[str, Volume] = {}
    for index, volume in enumerate(volumes):
        at, name, before = f"{path}[{index}]", volume.name or "", len(errors)
        _check_source(errors, at, volume)
        check_required(errors, f"{at}.name", name, names.dns_label)
        if name in valid:
            errors.duplicate(f"{at}.name", name)
        if len(errors) == before:
            valid[name] = volume
    return valid


def _check_source(errors: FieldErrors, path: str, volume: Volume) -> None:
    """Require exactly one valid source."""
    found = False
    fields = dict(json_names(type(volume)))
    for name, rule in _RULES.items():
        source = getattr(volume, name)
        if source is None:
            continue
        field = fields[name]
        if found:
            errors.forbidden(f"{path}.{field}", "may not specify more than 1 volume type")
        else:
            rule(errors, f"{path}.{field}", source)
        found = True
    errors.present(path, found, "must specify a volume type")


def _empty_dir(errors: FieldErrors, path: str, source: EmptyDirVolumeSource) -> None:
    if source.size_limit is not None and source.size_limit.nano < 0:
        errors.forbidden(f"{path}.sizeLimit", "SizeLimit field must be a valid resource quantity")


def check_host_path(errors: FieldErrors, path: str, written: Any) -> None:
    """Validate the hostPath source of a pod volume or PersistentVolume."""
    source = read(errors, path, HostPathVolumeSource, written)
    if source is None:
        return
    if not source.path:
        errors.required(f"{path}.path")
        return
    check_no_backsteps(errors, f"{path}.path", source.path)
    errors.one_of(f"{path}.type", source.type, _HOST_PATH_TYPES)


def _git_repo(errors: FieldErrors, path: str, source: GitRepoVolumeSource) -> None:
    errors.present(f"{path}.repository", source.repository)
    check_relative(errors, f"{path}.directory", source.directory or "")


def _check_partition(
    errors: FieldErrors, path: str, source: GCEPersistentDiskVolumeSource | AWSElasticBlockStoreVolumeSource
) -> None:
    if not 0 <= (source.partition or 0) <= 255:
        errors.invalid(f"{path}.partition", source.partition, "must be between 1 and 255, inclusive")


def _gce_persistent_disk(errors: FieldErrors, path: str, source: GCEPersistentDiskVolumeSource) -> None:
    path = path.replace("gcePersistentDisk", "persistentDisk")  # as upstream calls it here
    errors.present(f"{path}.pdName", source.pd_name)
    _check_partition(errors, path, source)


def _aws_elastic_block_store(errors: FieldErrors, path: str, source: AWSElasticBlockStoreVolumeSource) -> None:
    errors.present(f"{path}.volumeID", source.volume_id)
    _check_partition(errors, path, source)


def _secret(errors: FieldErrors, path: str, source: SecretVolumeSource) -> None:
    errors.present(f"{path}.secretName", source.secret_name)
    _check_files(errors, path, source.default_mode, source.items)


def _config_map(errors: FieldErrors, path: str, source: ConfigMapVolumeSource) -> None:
    errors.present(f"{path}.name", source.name)
    _check_files(errors, path, source.default_mode, source.items)


def _check_files(errors: FieldErrors, path: str, mode: int | None, items: tuple[KeyToPath, ...]) -> None:
    check_mode(errors, f"{path}.defaultMode", mode)
    for index, item in enumerate(items):
        at = f"{path}.items[{index}]"
        errors.present(f"{at}.key", item.key)
        errors.present(f"{at}.path", item.path)
        check_file_name(errors, f"{at}.path", item.path or "")
        check_mode(errors, f"{at}.mode", item.mode)


def check_nfs(errors: FieldErrors, path: str, written: Any) -> None:
    """Validate the NFS source of a pod volume or PersistentVolume."""
    source = read(errors, path, NFSVolumeSource, written)
    if source is None:
        return
    errors.present(f"{path}.server", source.server)
    errors.present(f"{path}.path", source.path)
    if not (source.path or "").startswith("/"):
        errors.invalid(f"{path}.path", source.path or "", "must be an absolute path")


def _iscsi(errors: FieldErrors, path: str, source: ISCSIVolumeSource) -> None:
    errors.present(f"{path}.targetPortal", source.target_portal)
    if not source.iqn:
        errors.required(f"{path}.iqn")
    else:
        _check_iscsi_name(errors, f"{path}.iqn", source.iqn)
    errors.within(f"{path}.lun", source.lun, 0, 255)
    if (source.chap_auth_discovery or source.chap_auth_session) and source.secret_ref is None:
        errors.required(f"{path}.secretRef")
    if source.initiator_name is not None:
        _check_iscsi_name(errors, f"{path}.initiatorname", source.initiator_name)


def _check_iscsi_name(errors: FieldErrors, path: str, name: str) -> None:
    if not name.startswith(("iqn", "eui", "naa")):
        errors.invalid(path, name, "must be valid format starting with iqn, eui, or naa")
    elif not any(re.fullmatch(form, name, re.ASCII) for form in _ISCSI_NAMES):
        errors.invalid(path, name, "must be valid format")


def _claim(errors: FieldErrors, path: str, source: PersistentVolumeClaimVolumeSource) -> None:
    errors.present(f"{path}.claimName", source.claim_name)


def _rbd(errors: FieldErrors, path: str, source: RBDVolumeSource) -> None:
    errors.present(f"{path}.monitors", source.monitors)
    errors.present(f"{path}.image", source.image)


def _downward_api(errors: FieldErrors, path: str, source: DownwardAPIVolumeSource) -> None:
    check_mode(errors, f"{path}.defaultMode", source.default_mode)
    for file in source.items:
        _check_pod_file(errors, path, file)


def _check_pod_file(errors: FieldErrors, path: str, file: DownwardAPIVolumeFile) -> None:
    """Validate a downward API file. As upstream, errors have no index."""
    errors.present(f"{path}.path", file.path)
    check_file_name(errors, f"{path}.path", file.path or "")
    if file.field_ref is not None:
        check_field(errors, f"{path}.fieldRef", file.field_ref, FILE_FIELDS)
        if file.resource_field_ref is not None:
            errors.invalid(path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously")
    elif file.resource_field_ref is not None:
        check_resource_field(errors, f"{path}.resourceFieldRef", file.resource_field_ref, needs_container=True)
    else:
        errors.required(path, "one of fieldRef and resourceFieldRef is required")
    check_mode(errors, f"{path}.mode", file.mode)


def _fc(errors: FieldErrors, path: str, source: FCVolumeSource) -> None:
    if not source.target_wwns and not source.wwids:
        errors.required(f"{path}.targetWWNs", "must specify either targetWWNs or wwids, but not both")
    if source.target_wwns and source.wwids:
        detail = "targetWWNs and wwids can not be specified simultaneously"
        errors.invalid(f"{path}.targetWWNs", source.target_wwns, detail)
    if source.target_wwns:
        if source.lun is None:
            errors.required(f"{path}.lun", "lun is required if targetWWNs is specified")
        errors.within(f"{path}.lun", source.lun, 0, 255)


def _flex_volume(errors: FieldErrors, path: str, source: FlexVolumeSource) -> None:
    errors.present(f"{path}.driver", source.driver)
    for key in source.options:
        if f".{key.partition('/')[0].lower()}".endswith((".kubernetes.io", ".k8s.io")):
            errors.invalid(f"{path}.options[{key}]", key, "kubernetes.io and k8s.io namespaces are reserved")


def _azure_disk(errors: FieldErrors, path: str, source: AzureDiskVolumeSource) -> None:
    uri, kind = source.disk_uri or "", source.kind
    errors.present(f"{path}.diskName", source.disk_name)
    errors.present(f"{path}.diskURI", uri)
    errors.one_of(f"{path}.cachingMode", source.caching_mode, _CACHING_MODES)
    errors.one_of(f"{path}.kind", kind, _AZURE_KINDS)
    if kind == "Managed" and not uri.startswith("/subscriptions/"):
        errors.unsupported(f"{path}.diskURI", uri, _AZURE_MANAGED)
    elif kind is not None and kind != "Managed" and not uri.startswith("https://"):
        errors.unsupported(f"{path}.diskURI", uri, _AZURE_BLOB)


def _csi(errors: FieldErrors, path: str, source: CSIVolumeSource) -> None:
    check_csi_driver(errors, f"{path}.driver", source.driver or "")
    secret = source.node_publish_secret_ref
    if secret is not None:
        errors.present(f"{path}.nodePublishSecretRef.name", secret.name)
        check(errors, f"{path}.name", secret.name or None, names.dns_subdomain)


def check_csi_driver(errors: FieldErrors, path: str, driver: str) -> None:
    """Validate a CSI driver name, ignoring case."""
    if not driver:
        errors.required(path)
        return
    if len(driver) > 63:
        errors.too_long(path, 63)
    if (problems := names.dns_subdomain(driver.lower())) is not None:
        errors.invalid(path, driver, problems)


def _ephemeral(errors: FieldErrors, path: str, source: EphemeralVolumeSource) -> None:
    if source.volume_claim_template is None:
        errors.required(f"{path}.volumeClaimTemplate")
    else:
        check_claim_template(errors, f"{path}.volumeClaimTemplate", source.volume_claim_template)


def _image(errors: FieldErrors, path: str, source: ImageVolumeSource) -> None:
    errors.one_of(f"{path}.pullPolicy", source.pull_policy, ("Always", "IfNotPresent", "Never"))


def _having(*required: str) -> Callable[[FieldErrors, str, Any], None]:
    """Build a rule that only requires the given string fields of a source."""

    def rule(errors: FieldErrors, path: str, written: Any) -> None:
        source = written if isinstance(written, Mapping) else {}
        for field in required:
            errors.present(f"{path}.{field}", source.get(field))

    return rule


# --- several sources in one directory -------------------------------------------------------------------------------


def _projected(errors: FieldErrors, path: str, volume: ProjectedVolumeSource) -> None:
    check_mode(errors, f"{path}.defaultMode", volume.default_mode)
    taken: set[str] = set()

    def take(file: str | None, shown: str | None) -> None:
        if file and file in taken:
            errors.invalid(path, shown or "", "conflicting duplicate paths")
        taken.add(file or "")

    for index, source in enumerate(volume.sources):
        at = f"{path}.sources[{index}]"
        for field, files in (("secret", source.secret), ("configMap", source.config_map)):
            if files is not None:
                errors.present(f"{at}.{field}.name", files.name)
                _check_files(errors, f"{at}.{field}", None, files.items)
                for item in files.items:
                    take(item.path, files.name)
        if source.downward_api is not None:
            for file in source.downward_api.items:
                _check_pod_file(errors, f"{at}.downwardAPI", file)
                take(file.path, file.path)
        if source.service_account_token is not None:
            _check_token(errors, path, f"{at}.serviceAccountToken", source.service_account_token)
        kinds = (source.secret, source.config_map, source.downward_api, source.service_account_token)
        if sum(kind is not None for kind in kinds) > 1:
            errors.forbidden(at, "may not specify more than 1 volume type per source")


def _check_token(errors: FieldErrors, path: str, at: str, token: ServiceAccountTokenProjection) -> None:
    seconds = token.expiration_seconds
    if seconds is not None and seconds < 600:
        errors.invalid(f"{at}.expirationSeconds", seconds, "may not specify a duration less than 10 minutes")
    if seconds is not None and seconds > 2**32:
        errors.invalid(f"{at}.expirationSeconds", seconds, "may not specify a duration larger than 2^32 seconds")
    errors.present(f"{path}.path", token.path)
    check_file_name(errors, f"{path}.path", token.path or "")


_RULES: Final[dict[str, Callable[[FieldErrors, str, Any], None]]] = {
    "empty_dir": parsed(EmptyDirVolumeSource, _empty_dir),
    "host_path": check_host_path,
    "git_repo": parsed(GitRepoVolumeSource, _git_repo),
    "gce_persistent_disk": _gce_persistent_disk,
    "aws_elastic_block_store": _aws_elastic_block_store,
    "secret": parsed(SecretVolumeSource, _secret),
    "nfs": check_nfs,
    "iscsi": _iscsi,
    "glusterfs": _having("endpoints", "path"),
    "flocker": _having(),
    "persistent_volume_claim": _claim,
    "rbd": _rbd,
    "cinder": _having("volumeID"),
    "cephfs": _having("monitors"),
    "quobyte": _having("registry", "volume"),
    "downward_api": parsed(DownwardAPIVolumeSource, _downward_api),
    "fc": parsed(FCVolumeSource, _fc),
    "flex_volume": parsed(FlexVolumeSource, _flex_volume),
    "config_map": parsed(ConfigMapVolumeSource, _config_map),
    "azure_file": _having("secretName", "shareName"),
    "vsphere_volume": _having("volumePath"),
    "photon_persistent_disk": _having("pdID"),
    "portworx_volume": _having("volumeID"),
    "azure_disk": _azure_disk,
    "storageos": _having("volumeName"),
    "projected": parsed(ProjectedVolumeSource, _projected),
    "scale_io": _having("gateway", "system", "volumeName"),
    "csi": _csi,
    "ephemeral": _ephemeral,
    "image": _image,
}
"""The rule of each source, in upstream's order."""
