"""The credentials of a kubeconfig's user, from its files or its exec plugin, renewed as client-go renews them."""

from __future__ import annotations

import asyncio
import base64
import json
import math
import os
import shutil
import ssl
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal, NamedTuple

from pydantic import AwareDatetime, Field

from ksched.common.sockets import verify_like_go
from ksched.errors import InputError
from ksched.live.kubeconfig import ExecPlugin, Kubeconfig, Section, parse_secret, read_section

REREAD_S = 60.0
"""How long the content of a token's or a certificate's file is used."""
_EXEC_EXTENSION = "client.authentication.k8s.io/exec"


class Credential(NamedTuple):
    """The headers and the TLS context of a request, valid until the Unix time ``expiry``."""

    headers: dict[str, str]
    tls: ssl.SSLContext | Literal[True]
    expiry: float


class _Status(Section):
    token: str = ""
    certificate: str = Field("", alias="clientCertificateData")
    key: str = Field("", alias="clientKeyData")
    expiry: AwareDatetime | None = Field(None, alias="expirationTimestamp")


class _ExecCredential(Section):
    kind: Literal["ExecCredential"] = "ExecCredential"
    api_version: str = Field(alias="apiVersion")
    status: _Status


class Credentials:
    """Provides the credential for each request of one event loop. A failure never yields an anonymous one."""

    def __init__(self, config: Kubeconfig) -> None:
        self._config = config
        self._lock = asyncio.Lock()
        self._current: Credential | None = None
        self._tls: tuple[tuple[bytes, bytes], ssl.SSLContext] | None = None
        """The last TLS context, with the authority and the key pair that it was made from."""

    async def get(self, rejected: Credential | None = None) -> Credential:
        """Return the credential, renewed if it has expired or is the ``rejected`` one. Raise InputError on failure."""
        async with self._lock:  # concurrent requests wait for one run of the plugin
            if self._current is None or self._current is rejected or self._current.expiry <= time.time():
                self._current = await self._renew()
            return self._current

    async def _renew(self) -> Credential:
        user = self._config.user
        if self._config.server.scheme == "http":  # kubectl sends no credentials without TLS
            return Credential({}, True, math.inf)
        if user.exec is not None and not (user.token or user.token_file or user.has_password or user.has_certificate):
            return await self._from_plugin(user.exec)
        try:
            return self._from_files()
        except InputError:
            if self._current is None:
                raise
            # The files may be in the middle of a rotation, and their last content may still be valid.
            return self._current._replace(expiry=time.time() + REREAD_S)

    def _from_files(self) -> Credential:
        user = self._config.user
        key_pair = b""
        if user.has_certificate:
            certificate = self._content("client-certificate", user.client_certificate, user.client_certificate_data)
            key_pair = certificate + b"\n" + self._content("client-key", user.client_key, user.client_key_data)
        if user.has_password:
            encoded = base64.b64encode(f"{user.username}:{user.password}".encode()).decode()
            headers = {"Authorization": f"Basic {encoded}"}
        else:
            headers = self._bearer(self._token())
        return Credential(headers, self._tls_context(key_pair), time.time() + REREAD_S)

    def _token(self) -> str:
        user = self._config.user
        if not user.token_file:
            return user.token
        try:
            return self._content("tokenFile", user.token_file, "").decode(errors="replace").strip()
        except InputError:
            if user.token and self._current is None:  # it serves until the file can be read
                return user.token
            raise

    def _bearer(self, token: str) -> dict[str, str]:
        if not token.isprintable():
            raise InputError("the token contains a line break or a control character", where=self._config.where)
        return {"Authorization": f"Bearer {token}"} if token else {}

    def _content(self, key: str, file: str, data: str) -> bytes:
        """Read a value that is given as a ``file`` or as base64 ``data``; empty if it is given as neither."""
        where = self._config.where
        if not file:
            try:
                return base64.b64decode("".join(data.split()), validate=True)
            except ValueError:
                raise InputError(f"{key}-data is not valid base64", where=where) from None
        path = self._config.path(file)
        try:
            content = path.read_bytes()
        except OSError as error:
            raise InputError(f"cannot read {key} {path}: {error.strerror}", where=where) from None
        if not content.strip():
            raise InputError(f"{key} {path} is empty", where=where)
        return content

    def _authority(self) -> bytes:
        cluster = self._config.cluster
        return self._content("certificate-authority", cluster.certificate_authority, cluster.certificate_authority_data)

    def _tls_context(self, key_pair: bytes) -> ssl.SSLContext:
        """Keep the context until a certificate changes: aiohttp reuses a connection only for the same context."""
        sources = self._authority(), key_pair
        if self._tls is None or self._tls[0] != sources:
            self._tls = sources, _new_tls_context(self._config, *sources)
        return self._tls[1]

    async def _from_plugin(self, plugin: ExecPlugin) -> Credential:
        where = f"{self._config.where}: the output of {plugin.command}"
        output = await _run_plugin(plugin, self._config, self._cluster_info() if plugin.provide_cluster_info else None)
        printed = read_section(_ExecCredential, parse_secret(output, where))
        status = printed.status
        if printed.api_version != plugin.api_version:
            raise InputError(f"expected the apiVersion {plugin.api_version}", where=where)
        if bool(status.certificate) != bool(status.key) or not (status.token or status.key):
            raise InputError("expected a token, or both clientCertificateData and clientKeyData", where=where)
        key_pair = f"{status.certificate}\n{status.key}".strip().encode()
        expiry = math.inf if status.expiry is None else status.expiry.timestamp()
        return Credential(self._bearer(status.token), self._tls_context(key_pair), expiry)

    def _cluster_info(self) -> dict[str, Any]:
        cluster = self._config.cluster
        info = cluster.model_dump(by_alias=True, exclude_defaults=True, exclude={"certificate_authority", "extensions"})
        if authority := self._authority():
            info["certificate-authority-data"] = base64.b64encode(authority).decode()
        info["config"] = {entry.name: entry.extension for entry in cluster.extensions}.get(_EXEC_EXTENSION)
        return info


def _new_tls_context(config: Kubeconfig, authority: bytes, key_pair: bytes) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cadata=authority.decode("ascii", errors="ignore") or None)
    except (ssl.SSLError, ValueError):
        raise InputError("certificate-authority holds no PEM certificate", where=config.where) from None
    verify_like_go(context)
    if config.cluster.insecure_skip_tls_verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if not key_pair:
        return context
    try:
        with tempfile.TemporaryDirectory() as folder:  # ssl reads a key only from a file; the folder is private
            file = Path(folder, "client.pem")
            file.write_bytes(key_pair)
            context.load_cert_chain(file, password="")
    except OSError as error:
        hint = "expected a PEM certificate and its unencrypted key"
        raise InputError(f"cannot load the client certificate: {error}", where=config.where, hint=hint) from None
    return context


async def _run_plugin(plugin: ExecPlugin, config: Kubeconfig, cluster: dict[str, Any] | None) -> str:
    """Run an exec plugin and return what it prints. Its standard error is this process's, for prompts."""
    title = f"the exec plugin {plugin.command}"
    is_interactive = plugin.interactive_mode != "Never" and os.isatty(0)
    if plugin.interactive_mode == "Always" and not is_interactive:
        raise InputError(f"{title} has interactiveMode Always, but there is no terminal", where=config.where)
    program = shutil.which(config.path(plugin.command) if os.sep in plugin.command else plugin.command)
    if program is None:
        hint = " ".join("".join(filter(str.isprintable, line)) for line in plugin.install_hint.splitlines())
        raise InputError(f"{title} is missing or not executable", where=config.where, hint=hint or None)
    spec: dict[str, Any] = {"interactive": is_interactive}
    if cluster is not None:
        spec["cluster"] = cluster
    request = {"kind": "ExecCredential", "apiVersion": plugin.api_version, "spec": spec}
    environment = os.environ | {variable.name: variable.value for variable in plugin.env}
    environment["KUBERNETES_EXEC_INFO"] = json.dumps(request)
    stdin = None if is_interactive else asyncio.subprocess.DEVNULL
    try:
        process = await asyncio.create_subprocess_exec(
            program, *plugin.args, env=environment, stdin=stdin, stdout=asyncio.subprocess.PIPE
        )
    except (OSError, ValueError) as error:
        raise InputError(f"{title} cannot be run: {error}", where=config.where) from None
    try:
        output, _ = await process.communicate()
    except asyncio.CancelledError:
        with suppress(ProcessLookupError):
            process.kill()
        raise
    if process.returncode:
        raise InputError(f"{title} failed with exit code {process.returncode}", where=config.where)
    return output.decode(errors="replace")
