"""Rules for security contexts, host namespaces and operating systems."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.core.settings import (
    PodSecurityContext,
    SecurityContext,
    SecurityProfile,
    Sysctl,
    WindowsSecurityContextOptions,
)
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check, check_id, check_relative, read

if TYPE_CHECKING:
    from ksched.objects.core.pod import Container, PodSpec

_PROFILES: Final = ("Localhost", "RuntimeDefault", "Unconfined")
_SYSCTL: Final = r"([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_LONGEST_SYSCTL: Final = 253
_LONGEST_PATH: Final = 4095
_NOT_ON_WINDOWS: Final = "cannot be set for a windows pod"


def check_container_security(errors: FieldErrors, path: str, written: Any, *, host_users: bool) -> None:
    """Validate a container's own security context."""
    context = read(errors, path, SecurityContext, written)
    if context is None:
        return
    check_id(errors, f"{path}.runAsUser", context.run_as_user)
    check_id(errors, f"{path}.runAsGroup", context.run_as_group)
    errors.one_of(f"{path}.procMount", context.proc_mount, ("Default", "Unmasked"))
    if host_users and context.proc_mount == "Unmasked":
        errors.invalid(f"{path}.procMount", context.proc_mount, "`hostUsers` must be false to use `Unmasked`")
    _check_seccomp(errors, f"{path}.seccompProfile", context.seccomp_profile)
    if context.allow_privilege_escalation is False:
        if context.privileged:
            detail = "cannot set `allowPrivilegeEscalation` to false and `privileged` to true"
            errors.invalid(path, context, detail)
        if context.capabilities is not None and "CAP_SYS_ADMIN" in context.capabilities.add:
            detail = "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN"
            errors.invalid(path, context, detail)
    _check_windows_options(errors, f"{path}.windowsOptions", context.windows_options)
    _check_app_armor(errors, f"{path}.appArmorProfile", context.app_armor_profile)


def check_pod_security(errors: FieldErrors, path: str, spec: PodSpec) -> None:
    """Validate the pod's security context."""
    if not spec.security_context and not spec.share_process_namespace:
        return  # most pods
    context = read(errors, path, PodSecurityContext, spec.security_context)
    if context is None:
        return
    check_id(errors, f"{path}.fsGroup", context.fs_group)
    check_id(errors, f"{path}.runAsUser", context.run_as_user)
    check_id(errors, f"{path}.runAsGroup", context.run_as_group)
    for index, group in enumerate(context.supplemental_groups):
        check_id(errors, f"{path}.supplementalGroups[{index}]", group)
    if spec.share_process_namespace and spec.host_pid:
        detail = "ShareProcessNamespace and HostPID cannot both be enabled"
        errors.invalid(f"{path}.shareProcessNamespace", True, detail)
    _check_sysctls(errors, f"{path}.sysctls", context.sysctls, spec)
    errors.one_of(f"{path}.fsGroupChangePolicy", context.fs_group_change_policy, ("Always", "OnRootMismatch"))
    _check_seccomp(errors, f"{path}.seccompProfile", context.seccomp_profile)
    _check_windows_options(errors, f"{path}.windowsOptions", context.windows_options)
    _check_app_armor(errors, f"{path}.appArmorProfile", context.app_armor_profile)
    errors.one_of(f"{path}.supplementalGroupsPolicy", context.supplemental_groups_policy, ("Merge", "Strict"))
    errors.one_of(f"{path}.seLinuxChangePolicy", context.se_linux_change_policy, ("MountOption", "Recursive"))


def _check_seccomp(errors: FieldErrors, path: str, profile: SecurityProfile | None) -> None:
    if profile is None:
        return
    errors.required_one_of(f"{path}.type", profile.type, _PROFILES, "type is required when seccompProfile is set")
    if profile.type != "Localhost":
        if profile.localhost_profile is not None:
            errors.invalid(f"{path}.localhostProfile", profile, "can only be set when seccomp type is Localhost")
    elif profile.localhost_profile is None:
        errors.required(f"{path}.localhostProfile", "must be set when seccomp type is Localhost")
    else:
        check_relative(errors, f"{path}.localhostProfile", profile.localhost_profile)


def _check_app_armor(errors: FieldErrors, path: str, profile: SecurityProfile | None) -> None:
    if profile is None:
        return
    name, at = profile.localhost_profile, f"{path}.localhostProfile"
    if not profile.type:
        errors.required(f"{path}.type", "type is required when appArmorProfile is set")
    elif profile.type != "Localhost":
        errors.one_of(f"{path}.type", profile.type, _PROFILES)
        if profile.type in _PROFILES and name is not None:
            errors.invalid(at, name, "can only be set when AppArmor type is Localhost")
    elif not name:
        errors.required(at, "must be set when AppArmor type is Localhost")
    else:
        if name != name.strip():
            errors.invalid(at, name, "must not be padded with whitespace")
        if len(name) > _LONGEST_PATH:
            errors.too_long(at, _LONGEST_PATH)


# --- sysctls --------------------------------------------------------------------------------------------------------

_IPC_SYSCTLS: Final = frozenset(
    f"kernel.{name}"
    for name in (
        *("sem", "shm", "shmall", "shmmax", "shmmni", "shm_rmid_forced"),
        *("msg", "msgmax", "msgmnb", "msgmni"),
    )
)


def _check_sysctls(errors: FieldErrors, path: str, sysctls: tuple[Sysctl, ...], spec: PodSpec) -> None:
    seen: set[str] = set()
    for index, sysctl in enumerate(sysctls):
        at, name = f"{path}[{index}].name", sysctl.name or ""
        if not name:
            errors.required(at)
        elif len(name) > _LONGEST_SYSCTL or not re.fullmatch(_SYSCTL, name):
            errors.invalid(at, name, f"must have at most {_LONGEST_SYSCTL} characters and match regex ^{_SYSCTL}$")
        elif name in seen:
            errors.duplicate(at, name)
        seen.add(name)
        namespace = _namespace(name)
        if spec.host_network and namespace == "net":
            errors.invalid(at, name, "may not be specified when 'hostNetwork' is true")
        elif spec.host_ipc and namespace == "ipc":
            errors.invalid(at, name, "may not be specified when 'hostIPC' is true")


def _namespace(sysctl: str) -> str | None:
    """Return the kernel namespace of a sysctl (component-helpers node/util/sysctl)."""
    name = sysctl.replace("/", ".")
    if name in _IPC_SYSCTLS or name.startswith("fs.mqueue."):
        return "ipc"
    return "net" if name.startswith("net.") else None


# --- user namespaces ------------------------------------------------------------------------------------------------


def check_host_users(errors: FieldErrors, path: str, spec: PodSpec, containers: Mapping[str, Container]) -> None:
    """Forbid host namespaces for a pod with its own user namespace."""
    if spec.host_users is not False:
        return
    detail = "when `hostUsers` is false"
    for field, value in (("hostNetwork", spec.host_network), ("HostPID", spec.host_pid), ("HostIPC", spec.host_ipc)):
        if value:
            errors.forbidden(f"{path}.{field}", detail)
    for at, container in containers.items():
        if container.volume_devices:
            errors.forbidden(f"{at}.volumeDevices", detail)


# --- operating systems ----------------------------------------------------------------------------------------------


def check_os(errors: FieldErrors, path: str, spec: PodSpec, containers: Mapping[str, Container]) -> None:
    """Reject settings that the pod's operating system does not support."""
    if spec.os is None:
        return
    system = spec.os.name
    if not system:
        errors.required(f"{path}.os.name")
    elif system == "linux":
        detail = "windows options cannot be set for a linux pod"
        for at, context in _contexts(path, spec, containers):
            if context.get("windowsOptions") is not None:
                errors.forbidden(f"{at}.windowsOptions", detail)
    elif system == "windows":
        _check_windows(errors, path, spec, containers)
    else:
        errors.unsupported(f"{path}.os", system, ("linux", "windows"))


def _contexts(path: str, spec: PodSpec, containers: Mapping[str, Container]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the raw security contexts of the pod and its containers, with their paths."""
    found = {path: spec.security_context} | {at: container.security_context for at, container in containers.items()}
    for at, context in found.items():
        if isinstance(context, dict):
            yield f"{at}.securityContext", context


_LINUX_ONLY: Final = (
    "appArmorProfile",
    "seLinuxOptions",
    "seccompProfile",
    "fsGroup",
    "fsGroupChangePolicy",
    "sysctls",
    "capabilities",
    "readOnlyRootFilesystem",
    "privileged",
    "allowPrivilegeEscalation",
    "procMount",
    "runAsUser",
    "runAsGroup",
    "supplementalGroups",
    "supplementalGroupsPolicy",
    "seLinuxChangePolicy",
)


def _check_windows(errors: FieldErrors, path: str, spec: PodSpec, containers: Mapping[str, Container]) -> None:
    for field, value in (
        ("hostUsers", spec.host_users),
        ("hostPID", spec.host_pid or None),
        ("hostIPC", spec.host_ipc or None),
        ("shareProcessNamespace", spec.share_process_namespace),
    ):
        if value is not None:
            errors.forbidden(f"{path}.{field}", _NOT_ON_WINDOWS)
    for at, context in _contexts(path, spec, containers):
        for field in _LINUX_ONLY:
            if context.get(field) is not None:
                errors.forbidden(f"{at}.{field}", _NOT_ON_WINDOWS)


def check_host_processes(errors: FieldErrors, path: str, spec: PodSpec, containers: Mapping[str, Container]) -> None:
    """Require either all or none of a Windows pod's containers to be host processes."""
    of_pod = _is_host_process(spec.security_context)
    count = 0
    for at, container in containers.items():
        own = _is_host_process(container.security_context)
        if own is not None and of_pod is not None and own != of_pod:
            detail = f"pod hostProcess value must be identical if both are specified, was {str(of_pod).lower()}"
            errors.invalid(f"{at}.securityContext.windowsOptions.hostProcess", own, detail)
        count += bool(of_pod if own is None else own)
    if not count:
        return
    if count != len(containers):
        detail = "If pod contains any hostProcess containers then all containers must be HostProcess containers"
        errors.invalid(path, "", detail)
    if not spec.host_network:
        detail = "hostNetwork must be true if pod contains any hostProcess containers"
        errors.invalid(f"{path}.hostNetwork", False, detail)


def _is_host_process(context: Any) -> bool | None:
    options = context.get("windowsOptions") if isinstance(context, dict) else None
    value = options.get("hostProcess") if isinstance(options, dict) else None
    return value if isinstance(value, bool) else None


_DNS_LABEL: Final = "[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_DOMAIN: Final = re.compile(rf'[^\\/:*?"<>|.][^\\/:*?"<>|]{{0,14}}|{_DNS_LABEL}(?:\.{_DNS_LABEL})*')


def _check_windows_options(errors: FieldErrors, path: str, options: WindowsSecurityContextOptions | None) -> None:
    if options is None:
        return
    check(errors, f"{path}.gmsaCredentialSpecName", options.gmsa_credential_spec_name, names.dns_subdomain)
    spec = options.gmsa_credential_spec
    if spec == "":
        errors.invalid(f"{path}.gmsaCredentialSpec", spec, "gmsaCredentialSpec cannot be an empty string")
    elif spec is not None and len(spec) > 64 * 1024:
        errors.invalid(f"{path}.gmsaCredentialSpec", spec, "gmsaCredentialSpec size must be under 64 KiB")
    name = options.run_as_user_name
    if name is not None:
        for problem in _user_name(name):
            errors.invalid(f"{path}.runAsUserName", name, f"runAsUserName{problem}")


def _user_name(text: str) -> Iterator[str]:
    """Yield the problems of a Windows user name: ``DOMAIN\\user`` or ``user``."""
    domain, backslash, user = text.rpartition("\\")
    if not text:
        yield " cannot be an empty string"
    elif re.search(r"[\x00-\x1f\x7f]", text):
        yield " cannot contain control characters"
    elif "\\" in domain:
        yield " cannot contain more than one backslash"
    else:
        if len(domain) >= 256:
            yield "'s Domain length must be under 256 characters"
        if backslash and not _DOMAIN.fullmatch(domain):
            yield "'s Domain doesn't match the NetBios nor the DNS format"
        if not user:
            yield "'s User cannot be empty"
        elif len(user) > 104:
            yield "'s User length must not be longer than 104 characters"
        if user and not user.strip(". "):
            yield "'s User cannot contain only periods or spaces"
        if re.search(r'["/\\:;|=,+*?<>@\[\]]', user):
            yield "'s User cannot contain the following characters: \"/\\:;|=,+*?<>@[]"
