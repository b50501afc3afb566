"""ServiceAccount: every pod runs as an account of its namespace, and gets a token for it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.objects.core.pod import Container, Pod, PodSpec, VolumeMount
from ksched.objects.core.volumes import Volume
from ksched.objects.wellknown import MIRROR_POD

if TYPE_CHECKING:  # simulated clusters have no such objects, and need not load their models
    from ksched.objects.core.configuration import ServiceAccount

_DEFAULT: Final = "default"
_VOLUME: Final = "kube-api-access-"
_MOUNT_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
_ENFORCED: Final = "kubernetes.io/enforce-mountable-secrets"
_TRUE: Final = ("1", "t", "T", "TRUE", "true", "True")
_TOKEN: Final = {
    "defaultMode": 420,
    "sources": [
        {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {
            "downwardAPI": {
                "items": [{"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}]
            }
        },
    ],
}


class ServiceAccounts(Plugin):
    """Sets the account, its image pull secrets, and the volume with the token."""

    resources = ("pods",)
    reads = ("serviceaccounts",)
    only_strict = True

    def create(self, pod: Pod) -> Pod:
        if MIRROR_POD in pod.metadata.annotations:
            _check_mirror(pod)
            return pod
        name = pod.spec.service_account_name or _DEFAULT
        account: ServiceAccount | None = self.context.objects.find("serviceaccounts", pod.namespace, name)
        if account is None:
            where = f"{pod.namespace}/{name}"
            raise refused(pod, f'error looking up service account {where}: serviceaccount "{name}" not found')
        spec = pod.spec.replaced(service_account_name=name, service_account=name)
        wishes = (spec.automount_service_account_token, account.automount_service_account_token)
        if next((wish for wish in wishes if wish is not None), True):
            spec = self._with_token(spec)
        if not spec.image_pull_secrets and account.image_pull_secrets:
            spec = spec.replaced(image_pull_secrets=account.image_pull_secrets)
        pod = pod.replaced(spec=spec)
        if account.metadata.annotations.get(_ENFORCED) in _TRUE:
            _check_secrets(pod, account)
        return pod

    def _with_token(self, spec: PodSpec) -> PodSpec:
        existing = next((volume.name for volume in spec.volumes if (volume.name or "").startswith(_VOLUME)), None)
        name = existing or self.context.names.generate(_VOLUME)
        mount = VolumeMount(name=name, read_only=True, mount_path=_MOUNT_PATH)
        containers = tuple(_mounting(container, mount) for container in spec.containers)
        init_containers = tuple(_mounting(container, mount) for container in spec.init_containers)
        if containers == spec.containers and init_containers == spec.init_containers:
            return spec
        spec = spec.replaced(containers=containers)
        if init_containers:
            spec = spec.replaced(init_containers=init_containers)
        if existing is None:
            volume = Volume.model_validate({"name": name, "projected": _TOKEN})
            spec = spec.replaced(volumes=(*spec.volumes, volume))
        return spec


def _mounting(container: Container, mount: VolumeMount) -> Container:
    if any(there.mount_path == mount.mount_path for there in container.volume_mounts):
        return container
    return container.replaced(volume_mounts=(*container.volume_mounts, mount))


def _check_mirror(pod: Pod) -> None:
    """Reject a mirror pod that uses an account or secrets: it only represents a kubelet's static pod."""
    if pod.spec.service_account_name:
        raise refused(pod, "a mirror pod may not reference service accounts")
    if next(_secrets(pod.spec), None) is not None:
        raise refused(pod, "a mirror pod may not reference secrets")


def _check_secrets(pod: Pod, account: ServiceAccount) -> None:
    """Reject secrets that the account does not list, if it enforces mountable secrets."""
    mountable = {secret.name for secret in account.secrets}
    for name, user in _secrets(pod.spec):
        if name not in mountable:
            why = f"is not allowed because service account {account.name} does not reference that secret"
            raise refused(pod, f'{user}secret.secretName="{name}" {why}')
    pull_secrets = {secret.name for secret in account.image_pull_secrets}
    for index, reference in enumerate(pod.spec.image_pull_secrets):
        if reference.name not in pull_secrets:
            why = f"is not allowed because service account {account.name} does not reference that imagePullSecret"
            raise refused(pod, f'imagePullSecrets[{index}].name="{reference.name}" {why}')


def _secrets(spec: PodSpec) -> Iterator[tuple[str, str]]:
    """List the secrets in volumes and environments, each as (name, what refers to it)."""
    for volume in spec.volumes:
        if secret := volume.to_dict().get("secret"):
            yield secret.get("secretName", ""), "volume with "
    for kind, containers in (("init container", spec.init_containers), ("container", spec.containers)):
        for container in containers:
            document = container.to_dict()
            for variable in document.get("env") or ():
                if reference := (variable.get("valueFrom") or {}).get("secretKeyRef"):
                    who = f"{kind} {container.name} with envVar {variable.get('name')} referencing "
                    yield reference.get("name", ""), who
            for source in document.get("envFrom") or ():
                if reference := source.get("secretRef"):
                    yield reference.get("name", ""), f"{kind} {container.name} with envFrom referencing "
