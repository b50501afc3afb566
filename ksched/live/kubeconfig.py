"""Read the current context of a kubeconfig by client-go's rules: which cluster, through which proxy, and as whom."""

from __future__ import annotations

import ipaddress
import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, TypeVar
from urllib.parse import quote

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator
from yarl import URL

from ksched.common.documents import Document, KeyPath, load_documents, read_text
from ksched.errors import InputError

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_EXEC_V1BETA1 = "client.authentication.k8s.io/v1beta1"
_EXEC_V1 = "client.authentication.k8s.io/v1"
_HEADER_NAME_MARKS = "!#$&'*+-.^_`|~"
_FAULTS = {
    "missing": "is missing",
    "string_too_short": "is empty",
    "model_type": "expected a mapping",
    "tuple_type": "expected a list",
}
_THROUGH_KUBECTL = "or run `kubectl proxy`, and name its address as the server"


class Section(BaseModel):
    """A part of a kubeconfig or of a plugin's output. As in Go, unknown keys and nulls count as absent."""

    model_config = ConfigDict(frozen=True, alias_generator=lambda name: name.replace("_", "-"))

    @model_validator(mode="before")
    @classmethod
    def _drop_nulls(cls, data: Any) -> Any:
        if isinstance(data, dict):
            return {key: value for key, value in data.items() if value is not None}
        return data


class _Extension(Section):
    name: str = ""
    extension: Any = None


class ClusterEntry(Section):
    """An entry of ``clusters``."""

    server: str
    tls_server_name: str = ""
    insecure_skip_tls_verify: bool = Field(False, strict=True)
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    proxy_url: str = ""
    disable_compression: bool = Field(False, strict=True)
    extensions: tuple[_Extension, ...] = ()


class _Variable(Section):
    name: str = Field(min_length=1)
    value: str = ""


class ExecPlugin(Section):
    """A program that prints credentials."""

    command: str = Field(min_length=1)
    args: tuple[str, ...] = ()
    env: tuple[_Variable, ...] = ()
    api_version: str = Field(alias="apiVersion")
    install_hint: str = Field("", alias="installHint")
    provide_cluster_info: bool = Field(False, alias="provideClusterInfo", strict=True)
    interactive_mode: Literal["", "Never", "IfAvailable", "Always"] = Field("", alias="interactiveMode")


class UserEntry(Section):
    """An entry of ``users``."""

    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    token: str = ""
    token_file: str = Field("", alias="tokenFile")
    username: str = ""
    password: str = ""
    as_user: str = Field("", alias="as")
    as_uid: str = ""
    as_groups: tuple[str, ...] = ()
    as_user_extra: dict[str, tuple[str, ...]] = {}
    auth_provider: Any = None
    exec: ExecPlugin | None = None

    @property
    def has_certificate(self) -> bool:
        """Whether it names a client certificate."""
        return bool(self.client_certificate or self.client_certificate_data)

    @property
    def has_password(self) -> bool:
        """Whether it uses basic authentication."""
        return bool(self.username)

    def impersonation_headers(self) -> Iterator[tuple[str, str]]:
        """Yield the headers that make a request with another user's rights."""
        if self.as_user:
            yield "Impersonate-User", self.as_user
        if self.as_uid:
            yield "Impersonate-Uid", self.as_uid
        for group in self.as_groups:
            yield "Impersonate-Group", group
        for key, values in self.as_user_extra.items():
            for value in values:
                yield f"Impersonate-Extra-{quote(key, safe=_HEADER_NAME_MARKS)}", value


class _Context(Section):
    cluster: str
    user: str = ""


class _Named(Section):
    name: str = ""


class _File(Section):
    current_context: str = Field(min_length=1)
    contexts: tuple[_Named, ...] = ()
    clusters: tuple[_Named, ...] = ()
    users: tuple[_Named, ...] = ()


_SectionT = TypeVar("_SectionT", bound=Section)


@dataclass(frozen=True, repr=False)
class Kubeconfig:
    """The cluster and the user of one context. ``where`` names their source, and paths are relative to ``folder``."""

    cluster: ClusterEntry
    user: UserEntry
    where: str
    folder: Path

    @property
    def server(self) -> URL:
        """The address of the api-server. Its path, if any, precedes that of every request."""
        return URL(self.cluster.server).with_query(None).with_fragment(None)

    @property
    def proxy(self) -> str | None:
        """The address of the proxy, from ``proxy-url`` or the environment."""
        return self.cluster.proxy_url or _environment_proxy(self.server)

    def path(self, name: str) -> Path:
        """Resolve a path that the kubeconfig names."""
        return Path(os.path.normpath(self.folder / name))


def load_kubeconfig(path: Path | None) -> Kubeconfig:
    """Read a kubeconfig, or without one describe the service account of the pod that this process runs in.

    Raises:
        InputError: kubectl would refuse the file, or ksched cannot act as kubectl would. It quotes no credential.
    """
    config = _service_account() if path is None else _current_context(path)
    _check_cluster(config)
    _check_user(config.user, config.where)
    return config


def _service_account() -> Kubeconfig:
    host = os.environ.get("KUBERNETES_SERVICE_HOST")
    port = os.environ.get("KUBERNETES_SERVICE_PORT")
    if not host or not port:
        raise InputError("not running inside a cluster", where="--kubeconfig", hint="name the kubeconfig of a cluster")
    if os.environ.get("KUBECONFIG"):
        hint = "name that file, or unset KUBECONFIG to use the pod's service account"
        raise InputError("kubectl would use $KUBECONFIG, which ksched does not read", where="--kubeconfig", hint=hint)
    if ":" in host:
        host = f"[{host}]"
    cluster = ClusterEntry.model_validate({"server": f"https://{host}:{port}", "certificate-authority": "ca.crt"})
    user = UserEntry.model_validate({"tokenFile": "token"})
    return Kubeconfig(cluster, user, "the pod's service account", SERVICE_ACCOUNT)


def _current_context(path: Path) -> Kubeconfig:
    document = parse_secret(read_text(path, "kubeconfig"), str(path))
    file = read_section(_File, document)

    def entry(model: type[_SectionT], kind: str, entries: tuple[_Named, ...], name: str) -> _SectionT:
        positions = [position for position, named in enumerate(entries) if named.name == name]
        if len(positions) != 1:
            raise InputError(f"expected one {kind} named {name!r}, found {len(positions)}", where=str(path))
        return read_section(model, document, (f"{kind}s", positions[0], kind))

    context = entry(_Context, "context", file.contexts, file.current_context)
    cluster = entry(ClusterEntry, "cluster", file.clusters, context.cluster)
    user = UserEntry.model_validate({})
    if context.user:
        user = entry(UserEntry, "user", file.users, context.user)
    return Kubeconfig(cluster, user, str(path), path.absolute().parent)


def parse_secret(text: str, where: str) -> Document:
    """Parse YAML or JSON. Raise InputError with the line of a mistake, but without its text."""
    try:
        documents = load_documents(text, where)
    except InputError as error:
        raise InputError("not valid YAML or JSON", where=error.where) from None
    if not documents:
        raise InputError("it is empty", where=where)
    return documents[0]


def read_section(model: type[_SectionT], document: Document, path: KeyPath = ()) -> _SectionT:
    """Validate the value at ``path``. Raise InputError with the key of a mistake, but without its value."""
    data = document.data
    for step in path:
        data = data[step] if isinstance(step, int) else data.get(step) or {}
    try:
        return model.model_validate(data)
    except ValidationError as error:
        fault = error.errors()[0]
        message = _FAULTS.get(fault["type"], fault["msg"])
        raise InputError(message, where=document.where((*path, *fault["loc"]))) from None


def _check_cluster(config: Kubeconfig) -> None:
    cluster = config.cluster
    where = config.where
    if not _is_http(cluster.server):
        raise InputError("server must be an address that begins with https:// or http://", where=where)
    if config.server.user is not None or config.server.password is not None:
        raise InputError("server contains credentials", where=where, hint="move them to the entry of the user")
    if config.proxy and not _is_http(config.proxy):
        source = "proxy-url" if cluster.proxy_url else f"${config.server.scheme.upper()}_PROXY"
        raise InputError(f"{source} is no HTTP or HTTPS proxy", where=where, hint=f"use one, {_THROUGH_KUBECTL}")
    if cluster.certificate_authority and cluster.certificate_authority_data:
        raise _contradiction("certificate-authority", "certificate-authority-data", where)
    has_authority = cluster.certificate_authority or cluster.certificate_authority_data
    if has_authority and cluster.insecure_skip_tls_verify and config.server.scheme == "https":
        raise _contradiction("certificate-authority", "insecure-skip-tls-verify", where)


def _check_user(user: UserEntry, where: str) -> None:
    if user.auth_provider is not None:
        hint = f"use an exec plugin, such as kubelogin for OpenID Connect, {_THROUGH_KUBECTL}"
        raise InputError("auth-provider is not supported", where=where, hint=hint)
    if (user.username or user.password) and (user.token or user.token_file):
        raise _contradiction("a token", "username and password", where)
    if user.client_certificate and user.client_certificate_data:
        raise _contradiction("client-certificate", "client-certificate-data", where)
    if user.has_certificate and bool(user.client_key) == bool(user.client_key_data):
        raise InputError("a client certificate needs either client-key or client-key-data", where=where)
    has_other_credential = user.token or user.token_file or user.has_password or user.exec
    if (user.client_key or user.client_key_data or user.password) and not (
        user.has_certificate or has_other_credential
    ):
        raise InputError("a client key needs its certificate, and a password its username", where=where)
    if not user.as_user and (user.as_uid or user.as_groups or user.as_user_extra):
        raise InputError("as-uid, as-groups and as-user-extra need `as`, the user to impersonate", where=where)
    if not all(value.isprintable() for _, value in user.impersonation_headers()):
        raise InputError("a name to impersonate contains a control character", where=where)
    if user.exec is None:
        return
    if user.exec.api_version not in (_EXEC_V1, _EXEC_V1BETA1):
        raise InputError(f"exec.apiVersion must be {_EXEC_V1} or {_EXEC_V1BETA1}", where=where)
    if user.exec.api_version == _EXEC_V1 and not user.exec.interactive_mode:
        raise InputError("exec.interactiveMode is missing", where=where, hint="use Never, IfAvailable or Always")


def _contradiction(first: str, second: str, where: str) -> InputError:
    return InputError(f"{first} cannot be combined with {second}", where=where, hint="remove one of them")


def _is_http(address: str) -> bool:
    try:
        url = URL(address)
    except ValueError:
        return False
    return url.scheme in ("http", "https") and bool(url.host)


def _environment_proxy(server: URL) -> str | None:
    """Choose the proxy as Go does. Python's own rules lack the address ranges that clusters put in NO_PROXY."""
    proxy = _variable(f"{server.scheme}_proxy")
    exceptions = ["127.0.0.0/8", "::1", *_variable("no_proxy").lower().split(",")]
    if not proxy or server.host == "localhost" or any(_covers(entry.strip(), server) for entry in exceptions):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def _variable(name: str) -> str:
    return os.environ.get(name.upper()) or os.environ.get(name, "")


def _covers(entry: str, server: URL) -> bool:
    """Return whether an entry of NO_PROXY applies: ``*``, an address, a range or a domain, perhaps with a port."""
    if entry == "*":
        return True
    host = server.raw_host or ""
    entry = entry.removesuffix(f":{server.port}").strip("[]")
    with suppress(ValueError):  # a name instead of an address
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry, strict=False)
    if entry.startswith((".", "*.")):
        return host.endswith(entry.removeprefix("*"))
    return bool(entry) and f".{host}".endswith(f".{entry}")
