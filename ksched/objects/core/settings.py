"""Settings of pods that only a kubelet acts on (k8s.io/api/core/v1, v1.36).

Objects keep them as they were written, which is quicker and smaller than a model for each. These models read them when
their rules are checked.
"""

from __future__ import annotations

from pydantic import Field

from ksched.objects.machinery.base import Bool, Int, IntOrStr, KubeModel, Many, Str, StrMap
from ksched.objects.machinery.quantity import Quantity


class ObjectFieldSelector(KubeModel):
    """A field of the pod itself."""

    api_version: Str | None = None
    field_path: Str | None = None


class ResourceFieldSelector(KubeModel):
    """A request or limit of a container."""

    container_name: Str | None = None
    resource: Str | None = None
    divisor: Quantity | None = None


class KeySelector(KubeModel):
    """A key of a ConfigMap or Secret."""

    name: Str | None = None
    key: Str | None = None
    optional: Bool | None = None


class FileKeySelector(KubeModel):
    """A key of a file of variables in an emptyDir volume."""

    volume_name: Str | None = None
    path: Str | None = None
    key: Str | None = None
    optional: Bool | None = None


class EnvVarSource(KubeModel):
    """The source of an environment variable; exactly one field is set."""

    field_ref: ObjectFieldSelector | None = None
    resource_field_ref: ResourceFieldSelector | None = None
    config_map_key_ref: KeySelector | None = None
    secret_key_ref: KeySelector | None = None
    file_key_ref: FileKeySelector | None = None


class EnvFromSource(KubeModel):
    """All keys of a ConfigMap or Secret as environment variables."""

    prefix: Str | None = None
    config_map_ref: KeySelector | None = None
    secret_ref: KeySelector | None = None


class HTTPHeader(KubeModel):
    """A header of a probe's request."""

    name: Str | None = None
    value: Str | None = None


class SleepAction(KubeModel):
    """A hook that waits."""

    seconds: Int | None = None


class ExecAction(KubeModel):
    """A probe or hook by command."""

    command: Many[Str] = ()


class HTTPGetAction(KubeModel):
    """A probe or hook by HTTP GET."""

    path: Str | None = None
    port: IntOrStr | None = None
    host: Str | None = None
    scheme: Str | None = None
    http_headers: Many[HTTPHeader] = ()


class TCPSocketAction(KubeModel):
    """A probe or hook by opening a connection."""

    port: IntOrStr | None = None
    host: Str | None = None


class LifecycleHandler(KubeModel):
    """The action of a hook; exactly one field is set."""

    exec: ExecAction | None = None
    http_get: HTTPGetAction | None = None
    tcp_socket: TCPSocketAction | None = None
    sleep: SleepAction | None = None


class Lifecycle(KubeModel):
    """Hooks after a container's start and before its end."""

    post_start: LifecycleHandler | None = None
    pre_stop: LifecycleHandler | None = None
    stop_signal: Str | None = None


class ContainerResizePolicy(KubeModel):
    """Whether a container is restarted when one of its resources is resized."""

    resource_name: Str | None = None
    restart_policy: Str | None = None


class ContainerRestartRuleOnExitCodes(KubeModel):
    """Exit codes a restart rule is for."""

    operator: Str | None = None
    values: Many[Int] = ()


class SecurityProfile(KubeModel):
    """A seccomp or AppArmor profile."""

    type: Str | None = None
    localhost_profile: Str | None = None


class Capabilities(KubeModel):
    """Linux capabilities to add and drop."""

    add: Many[Str] = ()
    drop: Many[Str] = ()


class WindowsSecurityContextOptions(KubeModel):
    """Windows-specific security settings."""

    gmsa_credential_spec_name: Str | None = None
    gmsa_credential_spec: Str | None = None
    run_as_user_name: Str | None = None
    host_process: Bool | None = None


class SecurityContext(KubeModel):
    """The user and privileges of a container."""

    capabilities: Capabilities | None = None
    privileged: Bool | None = None
    se_linux_options: StrMap | None = None
    windows_options: WindowsSecurityContextOptions | None = None
    run_as_user: Int | None = None
    run_as_group: Int | None = None
    run_as_non_root: Bool | None = None
    read_only_root_filesystem: Bool | None = None
    allow_privilege_escalation: Bool | None = None
    proc_mount: Str | None = None
    seccomp_profile: SecurityProfile | None = None
    app_armor_profile: SecurityProfile | None = None


class Sysctl(KubeModel):
    """A kernel parameter of the pod."""

    name: Str | None = None
    value: Str | None = None


class PodSecurityContext(KubeModel):
    """Security settings for all containers and volumes of a pod."""

    se_linux_options: StrMap | None = None
    windows_options: WindowsSecurityContextOptions | None = None
    run_as_user: Int | None = None
    run_as_group: Int | None = None
    run_as_non_root: Bool | None = None
    supplemental_groups: Many[Int] = ()
    supplemental_groups_policy: Str | None = None
    fs_group: Int | None = None
    sysctls: Many[Sysctl] = ()
    fs_group_change_policy: Str | None = None
    seccomp_profile: SecurityProfile | None = None
    app_armor_profile: SecurityProfile | None = None
    se_linux_change_policy: Str | None = None


class PodDNSConfigOption(KubeModel):
    """An option of the resolver."""

    name: Str | None = None
    value: Str | None = None


class PodDNSConfig(KubeModel):
    """Resolver settings in addition to those of the DNS policy."""

    nameservers: Many[Str] = ()
    searches: Many[Str] = ()
    options: Many[PodDNSConfigOption] = ()


class KeyToPath(KubeModel):
    """A key of a ConfigMap or Secret as a file."""

    key: Str | None = None
    path: Str | None = None
    mode: Int | None = None


class DownwardAPIVolumeFile(KubeModel):
    """A field of the pod as a file."""

    path: Str | None = None
    field_ref: ObjectFieldSelector | None = None
    resource_field_ref: ResourceFieldSelector | None = None
    mode: Int | None = None


class HostPathVolumeSource(KubeModel):
    """A path of the node."""

    path: Str | None = None
    type: Str | None = None


class EmptyDirVolumeSource(KubeModel):
    """A directory that lives as long as the pod."""

    medium: Str | None = None
    size_limit: Quantity | None = None


class GitRepoVolumeSource(KubeModel):
    """A clone of a git repository."""

    repository: Str | None = None
    revision: Str | None = None
    directory: Str | None = None


class SecretVolumeSource(KubeModel):
    """Keys of a Secret as files."""

    secret_name: Str | None = None
    items: Many[KeyToPath] = ()
    default_mode: Int | None = None
    optional: Bool | None = None


class ConfigMapVolumeSource(KubeModel):
    """Keys of a ConfigMap as files."""

    name: Str | None = None
    items: Many[KeyToPath] = ()
    default_mode: Int | None = None
    optional: Bool | None = None


class DownwardAPIVolumeSource(KubeModel):
    """Fields of the pod as files."""

    items: Many[DownwardAPIVolumeFile] = ()
    default_mode: Int | None = None


class ServiceAccountTokenProjection(KubeModel):
    """A token of the pod's service account as a file."""

    audience: Str | None = None
    expiration_seconds: Int | None = None
    path: Str | None = None


class VolumeProjection(KubeModel):
    """A part of a projected volume: one of these."""

    secret: ConfigMapVolumeSource | None = None
    config_map: ConfigMapVolumeSource | None = None
    downward_api: DownwardAPIVolumeSource | None = Field(default=None, alias="downwardAPI")
    service_account_token: ServiceAccountTokenProjection | None = None


class ProjectedVolumeSource(KubeModel):
    """Several sources in one directory."""

    sources: Many[VolumeProjection] = ()
    default_mode: Int | None = None


class NFSVolumeSource(KubeModel):
    """A directory of an NFS server."""

    server: Str | None = None
    path: Str | None = None
    read_only: Bool | None = None


class FCVolumeSource(KubeModel):
    """A Fibre Channel disk."""

    target_wwns: Many[Str] = Field(default=(), alias="targetWWNs")
    lun: Int | None = None
    fs_type: Str | None = None
    read_only: Bool | None = None
    wwids: Many[Str] = ()


class FlexVolumeSource(KubeModel):
    """A volume of an exec driver."""

    driver: Str | None = None
    options: StrMap = Field(default_factory=dict)


# --- of Jobs (k8s.io/api/batch/v1) ----------------------------------------------------------------------------------


class OnExitCodes(KubeModel):
    """The container exit codes that a rule matches."""

    container_name: Str | None = None
    operator: Str | None = None
    values: Many[Int] = ()


class OnPodCondition(KubeModel):
    """The condition of a failed pod that a rule matches."""

    type: Str | None = None
    status: Str | None = None


class PodFailurePolicyRule(KubeModel):
    """A Job's response to a pod failure."""

    action: Str | None = None
    on_exit_codes: OnExitCodes | None = None
    on_pod_conditions: Many[OnPodCondition] = ()


class PodFailurePolicy(KubeModel):
    """Failure rules, of which the first match applies."""

    rules: Many[PodFailurePolicyRule] = ()


class SuccessPolicyRule(KubeModel):
    """The indexes, or number of indexes, that must succeed."""

    succeeded_indexes: Str | None = None
    succeeded_count: Int | None = None


class SuccessPolicy(KubeModel):
    """Rules that let an Indexed Job succeed before all its pods do."""

    rules: Many[SuccessPolicyRule] = ()
